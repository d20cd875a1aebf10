# shellcheck shell=bash
# Functions that the scripts in this folder share.

log=$(mktemp -d)
trap 'rm -rf "$log"' EXIT

export PATH=$PWD/target/tools/conda/bin:$PATH:/usr/sbin
# The file that lists the skipped steps and tests of a whole run.
export GAMEDAY_SKIPS=${GAMEDAY_SKIPS:-$log/skips}
if [ "$(id -u)" = 0 ] && [ -d ../shared/cases ]; then
    unset GAMEDAY_ALLOW_SKIPS
else
    export GAMEDAY_ALLOW_SKIPS=1
fi

# Records a step that cannot run. On a machine that can run everything, this ends the script instead.
skip() {
    [ "${GAMEDAY_ALLOW_SKIPS:-}" ] || { echo "cannot skip $1" >&2; exit 1; }
    echo "skipped $1"
    echo "$1" >> "$GAMEDAY_SKIPS"
}

# Succeeds if the program $1 is installed, and otherwise skips the step $2.
has() {
    command -v "$1" > /dev/null || { skip "$2: $1 is not installed"; return 1; }
}

# Succeeds if this run includes the part $1 of the second tier, and otherwise says that it leaves out $2.
in_part() {
    case ,${GAMEDAY_FULL:-}, in
        *,all,* | *,tools,*) return 0 ;;
    esac
    if [ "${GAMEDAY_PART:-}" = "$1" ]; then
        return 0
    fi
    printf '\n== not in the sample: %s; GAMEDAY_PART=%s runs it\n' "$2" "$1"
    return 1
}

step() {
    printf '\n== %s (at %d s)\n' "$*" "$SECONDS"
    "$@"
}

# Runs tests, then says how many there were, whether they passed or not.
tested() {
    local status=0
    step "$@" 2>&1 | tee "$log/tests" || status=$?
    awk -v command="$*" '
        # The sum that the conformance test prints, whose report is its own.
        /^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { cases_ok += $1; cases_not += $3 }
        /SKIPPED \(/ { skipped++ }
        /^test result:/ { for (i = 2; i <= NF; i++) if ($i ~ /^(passed|failed|ignored);$/) sum[$i] += $(i - 1); binaries++ }
        END { printf "\n%s: %d passed, %d failed, %d ignored, in %d binaries", command,
              sum["passed;"], sum["failed;"], sum["ignored;"], binaries
              if (cases_ok + cases_not) printf "; %d recorded cases passed, %d failed", cases_ok, cases_not
              printf "; %d skipped\n", skipped }' "$log/tests"
    if [ "${GAMEDAY_ALLOW_SKIPS:-}" ]; then
        sed -nE '/not in the sample/d; s/.*SKIPPED \([0-9]+ so far\) //p' "$log/tests" >> "$GAMEDAY_SKIPS"
    fi
    return "$status"
}
