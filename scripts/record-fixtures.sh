#!/usr/bin/env bash
# Records the compatibility fixtures of a release.
#
#   scripts/record-fixtures.sh BINARY tests/fixtures/format-N
set -euo pipefail

gameday=$(realpath "${1:?usage: record-fixtures.sh BINARY FOLDER}")
out=$(realpath -m "${2:?usage: record-fixtures.sh BINARY FOLDER}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$(dirname "${BASH_SOURCE[0]}")"/../tests/fixtures/inputs/* "$work"
cd "$work"

"$gameday" run shop.ron --reps 3 --out run
"$gameday" run shop.ron --reps 3 --set 'services.web.endpoints.get[0].mean=35ms' --out slow-run
"$gameday" compare run slow-run --metric web.latency.mean --format json > comparison.json
"$gameday" sweep study.ron --out sweep
"$gameday" sweep study.ron --shard 1/2 --out shard-1
"$gameday" sweep study.ron --shard 2/2 --out shard-2
"$gameday" snapshot shop.ron --update
# The first release has no search. Exit code 99 means that it found a failure.
if "$gameday" help search > /dev/null 2>&1; then
    "$gameday" search shop.ron --runs 60 --expect 'run.ok_share > 99%' --out search || [ $? = 99 ]
fi

# No subcommand reads charts, series or reports, so only their names are kept.
find run sweep -type f -not -path '*/cells/*' -not -name build -not -name plan.json | LC_ALL=C sort > files.txt
rm -rf ./*/plots ./*/series ./*/report.html ./*/timing.json
mkdir -p "$out"
cp -R files.txt comparison.json ./*/ "$out"
