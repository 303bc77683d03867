# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Mounting and unmounting again and again, while programs read and write and are killed.
check "mount and unmount under load" guest 'mkdir -p /mnt/again load
for round in 1 2 3 4; do
	'"$mounter"' /mnt/again || exit 1
	for job in 1 2 3 4; do
		(while :; do head -c 2000000 /dev/zero | tr "\\0" x >/mnt/again/load/$job; cat /mnt/again/load/* >/dev/null; ls -l /mnt/again/load >/dev/null; done) 2>/dev/null &
	done
	sleep 1
	jobs -p | while read -r job; do
		kill -9 $(grep -lsx "PPid:.$job" /proc/[0-9]*/status | cut -d/ -f3)
		kill -9 "$job"
	done
	wait 2>/dev/null
	for try in $(seq 50); do
		umount /mnt/again 2>/dev/null && continue 2
		sleep 0.2
	done
	echo "still in use after round $round"
	exit 1
done'

# What a single round leaves behind shows after many, above all with LEAKS=1.
check "mount and unmount twenty times" guest 'for round in {1..20}; do
	'"$mounter"' /mnt/again && ls /mnt/again >/dev/null &&
		umount /mnt/again || exit 1
done'
at=/
check "load and unload the module a hundred times" guest 'umount /mnt/eggs && for round in {1..100}; do
	'"$unload"' && insmod /mnt/work/build/eggsfs.ko || exit 1
done'
check "mount again" guest_mount
at=/mnt/eggs

check "the option ro" guest "echo text >text && $mounter /mnt/again _netdev,ro && grep text /mnt/again/text &&
	! rm -f /mnt/again/text && umount /mnt/again"
check "a mount needs a helper" guest '! mount -i -t eggsfs -o registry=127.0.0.1:10001 none /mnt/again &&
	! mount -i -t eggsfs -o registry=127.0.0.1:10001,helper_fd=1 none /mnt/again'
check "a mount connects from its own network namespace" guest "$mounter /mnt/again &&
	unshare --net mkdir /mnt/again/elsewhere && umount /mnt/again"
check "calls fail without the helper and its shell" guest "cp -p $WORK/cluster/secret/client /mnt/killed &&
	$mounter /mnt/again secret_file=/mnt/killed &&"' kill -9 $(grep -lsxz "/mnt/kille[d]" /proc/[0-9]*/cmdline | cut -d/ -f3) &&
	mkdir /mnt/again/never 2>&1 | grep "not connected" && busybox umount /mnt/again'
