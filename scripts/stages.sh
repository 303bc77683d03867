#!/usr/bin/env bash
# stages.sh TITLE STAGE...: runs targets of the Makefile, prints the minutes of each, and ends with a summary.
#
#   NAME    runs now
#   +NAME   runs in the background, after the earlier ones there, with the processor time that no other process wants
#   wait    waits for the background; so does the end
#
# A stage runs once, and later stages do not repeat it as their prerequisite. A failed stage ends the run only if it installs or
# builds the tests, because all others would fail in the same way.
#
# With LAST_START=SECONDS (since 1970), no stage begins after that time. The summary names those that were left out.
set -uo pipefail
cd "$(dirname "$0")/.."
export LC_NUMERIC=C
unset MAKELEVEL

title=$1
shift
stages=("$@")
work=$(mktemp -d)
background=
# Stages add lines to this file, and the summary repeats them.
export STAGE_NOTES=$work/notes
touch "$work/times" "$work/passed" "$STAGE_NOTES"

# Cluster tests start sessions, and Linux first divides the time among sessions (sched(7), "autogroup"). So `nice` is not enough.
IDLY='{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"'

# Notes the tests that passed only on retry or were skipped, from the reports that nextest has written since FILE.
note_tests() {
    find target/nextest -name junit.xml -newer "$1" -exec awk '
        /<testcase / { split($0, quoted, "\""); test = quoted[2] }
        /<flaky(Failure|Error)/ { print "passed only on retry: " test }
        match($0, /(^|>)skipped: [^<]*/) { why = substr($0, RSTART, RLENGTH); sub(/^>?skipped: /, "", why); print "skipped: " test ": " why }
    ' {} + 2>/dev/null >>"$STAGE_NOTES"
}

# run_stage NAME WHERE: WHERE is empty, or says that the stage ran in the background.
run_stage() {
    local TIMEFORMAT=%R result=ok passed
    if [ -n "${LAST_START:-}" ] && [ "$EPOCHSECONDS" -gt "$LAST_START" ]; then
        echo "skipped: $1: no time was left" | tee -a "$STAGE_NOTES"
        echo "$1" >>"$work/passed"
        return 0
    fi
    mapfile -t passed < <(sed 's/^/--old-file=/' "$work/passed")
    echo "== $1"
    { time make "${passed[@]}" "$1" 2>&3 3>&-; } 3>&2 2>"$work/$1.time" && echo "$1" >>"$work/passed" || result=FAILED
    awk -v name="$1" -v result="$result$2" '{ printf "%-18s %5.1f min  %s\n", name, $1 / 60, result }' "$work/$1.time" |
        tee -a "$work/times" | sed 's/^/== /'
    [ "$result" = ok ]
}

start_background() {
    [ "${#queued[@]}" -gt 0 ] || return 0
    echo "== in the background: ${queued[*]}"
    export -f run_stage
    work=$work setsid bash -c "$IDLY" idly bash -c 'for name; do run_stage "$name" " (in the background)"; done' \
        stages "${queued[@]}" >"$work/background.log" 2>&1 </dev/null &
    background=$!
    queued=()
}

wait_for_background() {
    start_background
    [ -n "$background" ] || return 0
    tail -n +1 -f --pid="$background" "$work/background.log" &
    wait
    background=
}

finish() {
    local status=$?
    [ -z "$background" ] || kill -- "-$background" 2>/dev/null
    note_tests "$work/began"
    # Only a record of success counts: a full disk may have kept a failure from being recorded.
    for stage in "${stages[@]#+}"; do
        [ "$stage" = wait ] || grep -qx "$stage" "$work/passed" || status=1
    done
    printf '\n== Summary of %s\n' "$title"
    cat "$work/times"
    sort -u "$STAGE_NOTES"
    awk -v title="$title" -v seconds=$SECONDS -v result="$([ $status = 0 ] && echo passed || echo FAILED)" \
        'BEGIN { printf "%s %s in %.1f min\n", title, result, seconds / 60 }'
    rm -rf "$work"
    exit $status
}
touch "$work/began"
trap finish EXIT
trap 'exit 130' INT TERM HUP

queued=()
for stage; do
    case $stage in
    +*) queued+=("${stage#+}") ;;
    wait) wait_for_background ;;
    *)
        start_background
        grep -qx "$stage" "$work/passed" || run_stage "$stage" '' || case $stage in deps* | test-programs) exit 1 ;; esac
        ;;
    esac
done
wait_for_background
