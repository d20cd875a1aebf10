#!/usr/bin/env bash
# Installs gameday, and tries its main commands in an empty folder outside the checkout, without Rust.
#
#   scripts/check-install.sh archive     the release archive and the wheel
#   scripts/check-install.sh git         cargo install --git of the current commit
#   scripts/check-install.sh plugin      type-checks a copy of tests/plugin outside the checkout
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/prefix"

# Tries the gameday in the folder $2, which was installed from $1.
try() (
    mkdir "$work/empty-$1"
    cd "$work/empty-$1"
    cp -R "$root/scenarios/imports/k8s" shop
    tools=$(dirname "$(command -v grep)")
    PATH=$2
    gameday run worldcup98 --quiet
    "$tools/grep" -E '^  "requests": 45[0-9]{6},' results/worldcup98/summary.json
    gameday sweep autoscalers --quiet > sweep.txt
    "$tools/grep" '^Choose Scheduled' sweep.txt
    # The shop misses its target, so the estimate ends with 99.
    gameday availability five-nines --quiet --format json > year.json || [ $? = 99 ]
    "$tools/grep" -E '"availability": 0\.99' year.json
    # The audit finds weak points, so it ends with 99.
    gameday audit shop > audit.txt || [ $? = 99 ]
    "$tools/grep" 'with a tested remedy' audit.txt
    gameday new service --out service.ron
    gameday test service.ron
    echo "$1: ok"
)

case ${1:-} in
    archive)
        "$root/scripts/release.sh" "$work/release"
        (cd "$work/release" && sha256sum --check SHA256SUMS)
        python3 -m venv "$work/venv"
        "$work/venv/bin/pip" install --quiet --disable-pip-version-check --no-index "$work"/release/*.whl
        ls "$work"/venv/lib/*/site-packages/gameday-*.dist-info/licenses/target/notices/DEPENDENCIES.txt
        try wheel "$work/venv/bin"
        cd "$work/prefix"
        tar -xzf "$work"/release/*.tar.gz --strip-components 1
        for file in LICENSE-{MIT,APACHE} notices/{WORLDCUP98-NOTICE,AZURE-LLM-NOTICE,LICENSE-OFL,DEPENDENCIES}.txt \
            completions/{gameday.bash,_gameday,gameday.fish} share/man/man1/gameday{,-run}.1 gameday.html; do
            [ -s "$file" ] || { echo "the archive lacks $file" >&2; exit 1; }
        done
        ;;
    plugin)
        cargo fetch --locked --manifest-path "$root/Cargo.toml"
        mkdir "$work/plugin"
        cp -R "$root/Cargo.lock" "$root"/tests/plugin/{Cargo.toml,shop.ron,src,tests} "$work/plugin"
        sed -i "s|path = \"../..\"|path = '$root'|" "$work/plugin/Cargo.toml"
        printf '\n[lints.rust]\nwarnings = "deny"\n' >> "$work/plugin/Cargo.toml"
        cd "$work/plugin"
        # This finds a feature that only the workspace enables. The plugin's tests run with those of the workspace.
        cargo check --all-targets --offline --target-dir "$target"
        exit
        ;;
    git)
        cd "$work"
        cargo install --locked --git "file://$root" --root "$work/prefix" gameday
        ;;
    *)
        echo "usage: check-install.sh archive|git|plugin" >&2
        exit 2
        ;;
esac

try "$1" "$work/prefix/bin"
