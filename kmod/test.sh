#!/bin/bash
# SPDX-License-Identifier: GPL-2.0-only
# Holds the kernel client against the FUSE client: a cluster on this machine, User-mode Linux as the guest that mounts it.
#
#	UML      folder of a build of User-mode Linux, or of one for QEMU: see tests/uml.sh
#	PROGRAMS folder of eggsrun and the others
#	MODULE   folder with an eggsfs.ko that was built for UML; by default the module is built
#	OLDER    folder of scripts/older.sh: the module is then built from that source, for the part `upgrade`
#	KEEP=1   keeps the folder with all logs
#	PARTS    which of tests/reading.sh and so on to run, in this order; by default all
#	LEAKS=1  also asks the guest's kernel for leaked memory; needs one built with CONFIG_DEBUG_KMEMLEAK
#
# All of it runs in namespaces of its own, which take every process, mount and network device with them when the script ends.
set -u
here=$(dirname "$(readlink -f "$0")")
UML=${UML:-$HOME/.cache/eggsfs/uml}
PROGRAMS=${PROGRAMS:-${CARGO_TARGET_DIR:-$HOME/.cache/eggsfs/target}/release}

linux=$UML/linux
kargs="ARCH=um SUBARCH=x86_64 KBUILD_MODPOST_WARN=1"
if [ -e "$UML/arch/x86/boot/bzImage" ]; then
	linux=$UML/arch/x86/boot/bzImage
	kargs=
fi

if [ -z "${WORK:-}" ]; then
	for needed in "$linux" "$UML/Module.symvers" "$PROGRAMS/eggsrun" /dev/net/tun /dev/fuse; do
		if ! [ -e "$needed" ]; then
			echo "test.sh: there is no $needed" >&2
			exit 2
		fi
	done
	WORK=$(mktemp -d /tmp/kmod-test.XXXXXX)
	[ -n "${KEEP:-}" ] || trap 'rm -rf "$WORK"' EXIT
	trap 'kill -KILL $inner; wait $inner; exit 130' INT TERM
	export WORK UML PROGRAMS
	unshare --net --mount --pid --fork --kill-child --mount-proc "$0" &
	inner=$!
	wait $inner
	exit
elif [ $$ = 1 ]; then
	ip link set lo up
	# The scripts of the guest know this port.
	"$PROGRAMS/eggsrun" exec --dir "$WORK/cluster" --registry-port 10001 -- "$0"
	exit
fi

passed=0
failed=0
number=0
at=/mnt/eggs
mount=$EGGS_MOUNT
mounter=$here/tests/mount.sh
# The helper of a mount holds the module until it has ended.
unload="timeout 60 sh -c 'until rmmod eggsfs 2>/dev/null; do sleep 0.1; done'"

# check WHAT COMMAND...: counts whether the command succeeds.
check() {
	local what=$1 began=$SECONDS
	shift
	if "$@" >"$WORK/check.log" 2>&1; then
		passed=$((passed + 1))
		echo "ok      $what ($((SECONDS - began)) s)"
	else
		failed=$((failed + 1))
		echo "FAILED  $what ($((SECONDS - began)) s)"
		tail -n 20 "$WORK/check.log" | sed 's/^/        /'
	fi
}

end() {
	echo "$passed passed, $failed failed"
	[ "$failed" = 0 ] && exit 0
	exit 1
}

give_up() {
	failed=$((failed + 1))
	echo "FAILED  $1"
	tail -n 30 "$2" | sed 's/^/        /'
	end
}

# Runs a command in the guest, in the folder $at; gives its output and status. Not for a pipe: it counts.
guest() {
	local result=$WORK/results/$number wait
	printf 'cd %s 2>/dev/null\n%s\n' "$at" "$*" >"$WORK/commands/new"
	mv "$WORK/commands/new" "$WORK/commands/$number"
	number=$((number + 1))
	for ((wait = 0; wait < ${GUEST_SECONDS:-600} * 10; wait++)); do
		if [ -e "$result.status" ]; then
			cat "$result"
			return "$(cat "$result.status")"
		fi
		sleep 0.1
	done
	echo "the guest does not answer"
	return 124
}

guest_mount() {
	guest "cd /; $mounter /mnt/eggs"
}

run() {
	"$PROGRAMS/eggsrun" "$@"
}

same_output() {
	guest "$1" >"$WORK/found"
	(cd "$mount" && bash -c "$1") | diff - "$WORK/found"
}

cli() {
	"$PROGRAMS/eggscli" "$@"
}

identity() {
	cli access identity "$@"
}

# same_calls SCRIPT: runs a script of system calls through both clients, each in a folder of its own.
same_calls() {
	mkdir -p "$mount/calls.$1/fuse" "$mount/calls.$1/kernel" || return
	(cd "$mount/calls.$1/fuse" && python3 "$here/tests/$1.py") >"$WORK/expected" 2>&1
	guest "cd /mnt/eggs/calls.$1/kernel && python3 $here/tests/$1.py" >"$WORK/found"
	diff "$WORK/expected" "$WORK/found" && grep -c ok "$WORK/found"
}

# What one client made is the same through both.
seen_by_both() {
	local tree='find . -not -type d -printf "%p %y %s %m %U %G %n %T@ %l\n" | sort; find . -type d -printf "%p %m %n %U %G\n" | sort'
	(cd "$mount/$1" && bash -c "$tree") >"$WORK/expected"
	guest "sleep 1.1; cd /mnt/eggs/$1; $tree" >"$WORK/found"
	diff "$WORK/expected" "$WORK/found" && [ "$(wc -l <"$WORK/found")" -gt 3 ]
}

[ -z "${MODULE:-}" ] || cp -r "$MODULE" "$WORK/build"
source=${OLDER:+$OLDER/source/kmod}
[ -n "${MODULE:-}" ] || make -C "${source:-$here}" module KDIR="$UML" KARGS="$kargs" BUILD="$WORK/build" >"$WORK/build.log" 2>&1 ||
	give_up "build the module" "$WORK/build.log"
mkdir "$WORK/commands" "$WORK/results" "$WORK/tmp"
ip tuntap add dev tap0 mode tap
ip addr add 10.111.0.1/30 dev tap0
ip link set tap0 up
echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet

settings="root=/dev/root ro init=$here/tests/guest.sh panic=-1 log_buf_len=8M WORK=$WORK UML=$UML PROGRAMS=$PROGRAMS"
settings+=" random.trust_bootloader=on random.trust_cpu=on" # or handshakes wait for entropy
start_uml() {
	# shellcheck disable=SC2086 # several words
	TMPDIR=$WORK/tmp "$here/tests/start-uml.sh" "$linux" $settings rootfstype=hostfs rootflags=/ mem=512M con=null ssl=null con0=null,fd:1 ${CONSOLE:-} \
		vec0:transport=tap,ifname=tap0,depth=128,gro=1
}
start_qemu() {
	local folder=local,security_model=none,multidevs=remap
	qemu-system-x86_64 -nodefaults -no-user-config -display none -no-reboot -serial stdio -machine q35 -accel tcg,thread=multi -cpu max \
		-smp 2 -m 2G -netdev tap,id=tap0,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=tap0,romfile= \
		-virtfs "$folder,path=/,readonly=on,mount_tag=root" -virtfs "$folder,path=$WORK,mount_tag=work" -kernel "$linux" \
		-append "$settings rootfstype=9p rootflags=trans=virtio,version=9p2000.L,cache=loose console=ttyS0 no_timer_check"
}
if [ -e "$UML/linux" ]; then start_uml; else start_qemu; fi </dev/null >"$WORK/guest.log" 2>&1 &
check "load the module" guest "echo 'the test begins' >/dev/kmsg; insmod /mnt/work/build/eggsfs.ko"
check "mount" guest_mount
all_parts='reading names files hosts quotas identities mounts hostile memory tree network forms
	faults failures'
for part in ${PARTS:-$all_parts}; do
	echo "-- $part"
	# shellcheck disable=SC1090
	. "$here/tests/$part.sh"
done

at=/ # a folder of the mount would keep it in use
# Debian's umount asks for the attributes of the folder before it does anything, and waits for them.
check "unmount at once while servers hang" guest "timeout 10 busybox umount -f /mnt/eggs"
check "unload the module" guest "$unload && ! grep -q eggsfs /proc/modules"
leaks() {
	guest 'mount -t debugfs none /sys/kernel/debug; sleep 6
echo scan >/sys/kernel/debug/kmemleak; sleep 6; echo scan >/sys/kernel/debug/kmemleak; cat /sys/kernel/debug/kmemleak' >"$WORK/leaks"
	cat "$WORK/leaks"
	! [ -s "$WORK/leaks" ] # also not if the kernel cannot tell
}
[ -z "${LEAKS:-}" ] || check "no memory is leaked" leaks
check "the guest's log has no complaint" guest 'dmesg >/mnt/log && grep -q "the test begins" /mnt/log &&
	! sed "1,/the test begins/d" /mnt/log | grep -E "BUG|WARNING|KASAN|Oops|Call Trace|refcount|blocked for more"'
end
