#!/usr/bin/env bash
# Builds the release archive for this machine and prints its path.
#
#   scripts/release.sh [FOLDER]      default: target/archive
#
# GAMEDAY_BINARY names an existing binary to pack instead of a build with the dist profile.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
mkdir -p "${1:-$root/target/archive}"
out=$(cd "${1:-$root/target/archive}" && pwd)
cd "$root"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

host=$(rustc --print host-tuple)
gameday=${GAMEDAY_BINARY:-${CARGO_TARGET_DIR:-target}/dist/gameday}
[ "${GAMEDAY_BINARY:-}" ] || cargo build --locked --profile dist --features full --bin gameday
name=$("$gameday" --version | tr ' ' -)-$host
stage=$work/$name

mkdir -p "$stage"/{bin,completions,notices}
cp "$gameday" "$stage/bin"
cp README.md README.ar.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md LICENSE-* "$stage"
cp -R docs "$stage"
cp scenarios/data/*-NOTICE.txt reports/fonts/LICENSE-OFL.txt "$stage/notices"
python3 scripts/licences.py "$host" > "$stage/notices/DEPENDENCIES.txt"
for entry in bash:gameday.bash zsh:_gameday fish:gameday.fish powershell:_gameday.ps1 elvish:gameday.elv; do
    "$gameday" completions "${entry%:*}" > "$stage/completions/${entry#*:}"
done
"$gameday" --quiet man "$stage/share/man/man1"

tar -czf "$out/$name.tar.gz" -C "$work" "$name"
echo "$out/$name.tar.gz"
