#!/usr/bin/env bash
# Records the public API of a release as a program that later versions must compile.
#
#   scripts/record-api.sh COMMIT tests/fixtures/format-N/api
#
# It leaves out what the release does not offer, and what the record of an earlier release already has.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
out=$(realpath -m "${2:?usage: record-api.sh COMMIT FOLDER}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$root" archive "$1" | tar -xm -C "$work"
cd "$work"

# JSON output is an unstable feature of rustdoc. It omits hidden items: an alias of an old name is in an earlier record.
RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS="-Z unstable-options --output-format=json" \
    cargo doc --locked --no-deps --lib --workspace --exclude my-strategies --features full --target-dir target
python3 -B "$root/scripts/api_test/generate.py" "$out" target/doc/*.json
