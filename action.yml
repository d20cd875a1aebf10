# Inputs reach the scripts only through `env`, so a shell never interprets them. See docs/reference/ci.md.
name: gameday
description: Test scenarios, audit a deployment or review a pull request with gameday

inputs:
  command:
    description: test, audit or review; install only puts gameday on the PATH
    default: test
  paths:
    description: The files and folders, one per line
    default: .
  arguments:
    description: More options for the command, with quotes as in a shell; nothing is expanded
    default: ""
  working-directory:
    description: The folder in which gameday runs
    default: .
  base:
    description: The old version for a review; by default, the base of the pull request or merge group
    default: ""
  fail-on-inconclusive:
    description: Whether an inconclusive audit or review fails the job; an inconclusive test always does
    default: "true"
  comment:
    description: Whether to keep a comment on the pull request up to date
    default: "true"
  comment-key:
    description: A name that keeps the comments apart if one job runs the same command twice
    default: ""
  sha256:
    description: The checksum that the release archive must have, instead of the one in the release's SHA256SUMS
    default: ""
  release-url:
    description: The address of a folder with the release's files, instead of the release in the Action's repository
    default: ""

outputs:
  verdict:
    description: pass, fail or inconclusive; empty if there is no result
    value: ${{ steps.run.outputs.verdict }}

runs:
  using: composite
  steps:
    # This step must be the first: `action_repository` and `action_ref` are unreliable after a nested action has run.
    - name: Download the release
      id: download
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/install.py" download
      env:
        ACTION_REPOSITORY: ${{ github.action_repository }}
        ACTION_REF: ${{ github.action_ref }}
        INPUT_SHA256: ${{ inputs.sha256 }}
        INPUT_RELEASE_URL: ${{ inputs.release-url }}
    - name: Restore an earlier build
      if: steps.download.outputs.cache-key != ''
      uses: actions/cache/restore@v5
      with:
        path: ${{ steps.download.outputs.folder }}
        key: ${{ steps.download.outputs.cache-key }}
    - name: Install gameday
      id: install
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/install.py" finish
      env:
        FOLDER: ${{ steps.download.outputs.folder }}
    # The build is saved at once, because `actions/cache` would save it only if the job passed.
    - name: Save the build
      if: steps.install.outputs.built == 'true'
      uses: actions/cache/save@v5
      with:
        path: ${{ steps.download.outputs.folder }}
        key: ${{ steps.download.outputs.cache-key }}
    - name: Locate the stored runs
      id: runs
      if: inputs.command == 'test'
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/cache.py" locate
      env:
        INPUT_PATHS: ${{ inputs.paths }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
        INPUT_WORKING_DIRECTORY: ${{ inputs.working-directory }}
    - name: Restore the stored runs
      id: restore
      if: steps.runs.outputs.folder != ''
      uses: actions/cache/restore@v5
      with:
        path: ${{ steps.runs.outputs.folder }}
        key: ${{ steps.runs.outputs.prefix }}
        restore-keys: ${{ steps.runs.outputs.prefix }}
    - name: Run gameday
      id: run
      if: inputs.command != 'install'
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/run.py"
      env:
        BINARY: ${{ steps.install.outputs.binary }}
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_PATHS: ${{ inputs.paths }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
        INPUT_WORKING_DIRECTORY: ${{ inputs.working-directory }}
        INPUT_BASE: ${{ inputs.base }}
        INPUT_FAIL_ON_INCONCLUSIVE: ${{ inputs.fail-on-inconclusive }}
    # The runs are saved after a failure too, because the commit that fixes one test leaves the others unchanged.
    - name: Name the stored runs
      id: entry
      if: ${{ !cancelled() && steps.runs.outputs.folder != '' }}
      continue-on-error: true
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/cache.py" name
      env:
        FOLDER: ${{ steps.runs.outputs.folder }}
        PREFIX: ${{ steps.runs.outputs.prefix }}
        RESTORED: ${{ steps.restore.outputs.cache-matched-key }}
    - name: Save the stored runs
      if: ${{ !cancelled() && steps.entry.outputs.key != '' }}
      uses: actions/cache/save@v5
      with:
        path: ${{ steps.runs.outputs.folder }}
        key: ${{ steps.entry.outputs.key }}
    # Only this script gets the token. It also runs after a failure, so that no earlier result stays on display.
    - name: Update the comment
      id: comment
      if: ${{ !cancelled() && inputs.command != 'install' }}
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/comment.py"
      env:
        TOKEN: ${{ github.token }}
        MATRIX: ${{ toJSON(matrix) }}
        REPORT: ${{ steps.run.outputs.report }}
        QUIET: ${{ steps.run.outputs.quiet }}
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_COMMENT: ${{ inputs.comment }}
        INPUT_COMMENT_KEY: ${{ inputs.comment-key }}
