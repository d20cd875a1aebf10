# Tests every scenario in scenarios/ on each pull request and each push to main. The job fails unless all
# of them pass, and agree with their snapshots if they have any.
#
# After an intended change, update the snapshots and commit them:
#   gameday test scenarios --update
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
      - name: Test scenarios
        run: gameday test scenarios --junit junit.xml --github-summary "$GITHUB_STEP_SUMMARY"
      - name: Check formatting
        run: gameday fmt scenarios --check
      - name: Upload reports
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: gameday
          path: |
            results/
            junit.xml
