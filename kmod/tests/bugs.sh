#!/bin/bash
# SPDX-License-Identifier: GPL-2.0-only
# Shows that a debug kernel sees bugs of the module: bugs.sh DIR, with a build of `uml.sh DIR debug`. Builds the module with bugs that are
# put in on purpose, and starts the kernel with this script as its first process.
set -u
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
sees() { # BUG, then what the kernel's log has to say
	echo "$1" >/sys/module/eggsfs/parameters/bug
	if [ "$1" = leak ]; then
		sleep 6 # younger memory is not reported
		echo scan >/sys/kernel/debug/kmemleak
		sleep 6
		echo scan >/sys/kernel/debug/kmemleak
		cat /sys/kernel/debug/kmemleak >/tmp/seen
	else
		dmesg >/tmp/seen
	fi
	if grep -q "$2" /tmp/seen; then echo "ok      $1"; else echo "FAILED  $1: nothing was seen" && tail -n 30 /tmp/seen; fi
}
if [ $$ = 1 ]; then
	mount -t proc proc /proc
	mount -t sysfs sysfs /sys
	mount -t debugfs none /sys/kernel/debug
	exec 3<"$WORK/build/eggsfs.ko" # which the next mount hides
	mount -t tmpfs tmpfs /tmp
	cat <&3 >/tmp/eggsfs.ko
	insmod /tmp/eggsfs.ko
	sees inversion 'possible circular locking dependency'
	sees leak 'unreferenced object .*size 1024'
	sees overflow 'KASAN: .*out-of-bounds in eggs_put' # the last: after it the kernel looks for no more
	exit # which ends the kernel
fi

here=$(dirname "$(readlink -f "$0")")
WORK=$(mktemp -d /tmp/kmod-bugs.XXXXXX)
trap 'rm -rf "$WORK"' EXIT
if ! make -C "$here/.." module KDIR="$1" KARGS="ARCH=um SUBARCH=x86_64 EGGS_BUGS=y" BUILD="$WORK/build" >"$WORK/build.log" 2>&1; then
	tail -n 20 "$WORK/build.log"
	exit 1
fi
TMPDIR=$WORK timeout 200 "$here/start-uml.sh" "$1/linux" root=/dev/root rootfstype=hostfs rootflags=/ ro mem=256M init="$here/bugs.sh" con=null ssl=null con0=null,fd:1 \
	panic=-1 "WORK=$WORK" </dev/null >"$WORK/log" 2>&1 &
wait $! 2>/dev/null
grep -aE '^(ok|FAILED) ' "$WORK/log"
[ "$(grep -acE '^ok ' "$WORK/log")" = 3 ] && exit
tail -n 50 "$WORK/log"
exit 1
