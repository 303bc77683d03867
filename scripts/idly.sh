#!/bin/bash
# idly.sh COMMAND...: runs a command with the processor time that no other process wants.
# Linux first divides the time among sessions (sched(7), "autogroup"), so `nice` alone is not enough.
setsid sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' idly "$@" &
trap 'kill -- -$!' INT TERM HUP
wait $!
