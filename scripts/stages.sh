#!/usr/bin/env bash
# stages.sh [--record ALL] TITLE STAGE...: runs rules of scripts/make/stages.mk, prints the minutes of each, and ends with a summary.
#
#   NAME    runs now
#   +NAME   runs in the background, after the earlier ones there, with the processor time that no other process wants
#   wait    waits for the background; so does the end
#
# A stage runs once, and later stages do not repeat it as their prerequisite. A failed stage ends the run only if it installs or
# builds the tests, because all others would fail in the same way.
#
# With --record, a stage runs only if it has not passed on this source, and scripts/stage_results.py notes its result. ALL lists the
# stages of that page. With --record and in CI, a stage fails if it skips a test.
set -uo pipefail
cd "$(dirname "$0")/.."
export LC_NUMERIC=C
unset MAKELEVEL
if [[ ${MAKEFLAGS:-} =~ ^[a-zA-Z]*i ]]; then
    echo "stages.sh: \`make -i\` would count a failed stage as passed: leave -i out" >&2
    exit 2
fi

recorded=
if [ "$1" = --record ]; then
    recorded=$2
    shift 2
fi
title=$1
shift
stages=("$@")
work=$(mktemp -d)
background=
touch "$work"/{times,passed,passed-earlier,notes}

# Cluster tests start sessions, and Linux first divides the time among sessions (sched(7), "autogroup"). So `nice` is not enough.
IDLY='{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"'

# note_tests FILE: prints what tests have skipped or retried, from the reports that nextest has written since FILE.
note_tests() {
    find target/nextest -name junit.xml -newer "$1" -exec awk '
        /<testcase / { split($0, quoted, "\""); test = quoted[2] }
        match($0, /(^|>) *(skipped|retried): [^<]*/) { note = substr($0, RSTART, RLENGTH); sub(/^>? */, "", note); print note " (" test ")" }
    ' {} + 2>/dev/null
}

# run_stage NAME WHERE: WHERE is empty, or says that the stage ran in the background.
run_stage() {
    local TIMEFORMAT=%R result=passed passed source minutes
    if [ -n "$recorded" ]; then
        source=$(scripts/stage_results.py source) || exit 1
        if scripts/stage_results.py has-passed "$1" "$source"; then
            printf '%-29s passed earlier on this source\n' "$1" >>"$work/times"
            echo "$1" >>"$work/passed-earlier"
            return
        fi
    fi
    # The source of a recorded run may change between its stages, so each of them builds what it needs.
    mapfile -t passed < <([ -n "$recorded" ] || sed 's/^/--old-file=/' "$work/passed")
    echo "== $1"
    touch "$work/$1.began"
    { time make -f scripts/make/stages.mk "${passed[@]}" "$1" 2>&1 | tee "$work/$1.log"; } 2>"$work/$1.time" || result=FAILED
    { [ -n "$2" ] || note_tests "$work/$1.began"; sed -nE 's/^ *//; s/^SKIPPED /skipped: /; /^(skipped|retried): /p' "$work/$1.log"; } >"$work/$1.notes"
    cat "$work/$1.notes" >>"$work/notes"
    [ -z "$recorded${CI:-}" ] || ! grep -q '^skipped' "$work/$1.notes" || result=FAILED
    minutes=$(awk '{ printf "%.1f", $1 / 60 }' "$work/$1.time")
    # shellcheck disable=SC2086 # a list of words
    [ -z "$recorded" ] || scripts/stage_results.py record "$1" "$source" "$result" "$minutes" "$SEED" $recorded || result=FAILED
    printf '%-18s %5s min  %s\n' "$1" "$minutes" "$result$2" | tee -a "$work/times" | sed 's/^/== /'
    if [ "$result" != passed ]; then
        echo "repeat: make test STAGES=$1${SEED:+ SEED=$SEED}" >>"$work/notes"
        return 1
    fi
    echo "$1" >>"$work/passed"
}

start_background() {
    [ "${#queued[@]}" -gt 0 ] || return 0
    echo "== in the background: ${queued[*]}"
    export -f run_stage
    work=$work recorded=$recorded setsid bash -c "$IDLY" idly bash -o pipefail -c 'for name; do run_stage "$name" " (in the background)"; done' \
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
    # Only a record of success counts: a full disk may have kept a failure from being recorded.
    for stage in "${stages[@]#+}"; do
        [ "$stage" = wait ] || grep -qx "$stage" "$work"/passed{,-earlier} && continue
        status=1
        grep -q "^$stage " "$work/times" || printf '%-29s DID NOT FINISH\n' "$stage" >>"$work/times"
    done
    printf '\n== Summary of %s\n' "$title"
    cat "$work/times"
    sort -u "$work/notes"
    awk -v title="$title" -v seconds=$SECONDS -v result="$([ $status = 0 ] && echo passed || echo FAILED)" \
        'BEGIN { printf "%s %s in %.1f min\n", title, result, seconds / 60 }'
    rm -rf "$work"
    exit $status
}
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
