#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-only
# Starts User-mode Linux: start-uml.sh PROGRAM OPTION... The caller removes the folder TMPDIR.
set -eu
if grep -q amx_tile /proc/cpuinfo; then
	cc -O2 -shared -fPIC -Wl,-z,now -o "$TMPDIR/whole_xstate.so" "${0%/*}/whole_xstate.c"
	export LD_PRELOAD="$TMPDIR/whole_xstate.so"
fi
# Version 6.1 can lose the signal of its one-shot timer, and then never wakes. A periodic timer sends another.
exec "$@" nohz=off highres=off
