# Runs every scenario in scenarios/ on each pull request and each push to main. The job fails if a check
# (`expect` in the scenario) fails or is inconclusive, or if a metric differs by more than 1% from
# scenarios/snapshots/. A longer run or more `replications` decide an inconclusive check.
#
# After an intended change, update the snapshots and commit them:
#   gameday snapshot scenarios/*.ron --update
name: gameday
on:
  pull_request:
  push:
    branches: [main]

jobs:
  rehearse:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - name: Install gameday
        # Set the variable GAMEDAY_REPOSITORY to gameday's Git URL. Add --tag to pin a release and its results.
        run: cargo install --locked --git "$GAMEDAY_REPOSITORY" gameday
        env:
          GAMEDAY_REPOSITORY: ${{ vars.GAMEDAY_REPOSITORY }}
      - name: Validate scenarios
        run: gameday check scenarios/*.ron
      - name: Run checks
        run: |
          status=0
          mkdir -p junit
          for file in scenarios/*.ron; do
            name=$(basename "$file" .ron)
            gameday run "$file" --quiet --fail-on-inconclusive --out "results/$name" \
              --junit "junit/$name.xml" --github-summary "$GITHUB_STEP_SUMMARY" || status=$?
          done
          exit "$status"
      - name: Compare with snapshots
        # Also runs after a failed check, because the differences help to explain it.
        if: success() || failure()
        run: gameday snapshot scenarios/*.ron --tolerance 1%
      - name: Upload reports
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: gameday
          path: |
            results/
            junit/
