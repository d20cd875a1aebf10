# Reviews the configuration in each merge request. The job fails if the change makes the system less resilient, or if
# the review is inconclusive.
#
# `gameday audit --list` shows the deployments that it finds, and `gameday new project` writes a file to adjust them.
# Charts and overlays need Helm and Kustomize, which this image lacks.
gameday-review:
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: "0"
    GIT_SUBMODULE_STRATEGY: recursive
  image: rust:1.95
  timeout: 1h
  cache:
    key: gameday
    paths: [.gameday-build/]
    when: always
  before_script:
    # Build gameday from its submodule or copy in .gameday/, unless the cache has this version of it.
    - version=$(git rev-parse --verify HEAD:.gameday)
    - build="$PWD/.gameday-build/$version"
    - |
      if [ ! -x "$build/bin/gameday" ]; then
        rm -rf .gameday-build
        cargo install --locked --path .gameday --root "$build" --target-dir "$(mktemp -d)" || exit 1
      fi
    - export PATH="$build/bin:$PATH"
  script:
    # Only a pipeline for merged results has the first variable. `git merge-base` fails if history is missing.
    - base=$(git merge-base "${CI_MERGE_REQUEST_TARGET_BRANCH_SHA:-$CI_MERGE_REQUEST_DIFF_BASE_SHA}" HEAD)
    - gameday review --base "$base" . --fail-on-inconclusive --junit junit.xml
  artifacts:
    when: always
    paths: [results/review/]
    exclude: [results/review/cells/**/*]
    reports:
      junit: junit.xml
