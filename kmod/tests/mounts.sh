# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Mounting and unmounting again and again, while programs read and write and are killed.
check "mount and unmount under load" guest 'mkdir -p /mnt/again load
for round in 1 2 3 4; do
	mount -t eggsfs -o registry=127.0.0.1:10001,secret_file='"$WORK"'/cluster/secret/client none /mnt/again || exit 1
	for job in 1 2 3 4; do
		(while :; do head -c 2000000 /dev/zero | tr "\\0" x >/mnt/again/load/$job; cat /mnt/again/load/* >/dev/null; ls -l /mnt/again/load >/dev/null; done) 2>/dev/null &
	done
	sleep 1
	jobs -p | while read -r job; do
		busybox pkill -9 -P "$job"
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
check "mount and unmount a hundred times" guest 'for round in {1..100}; do
	mount -t eggsfs -o registry=127.0.0.1:10001,secret_file='"$WORK"'/cluster/secret/client none /mnt/again && ls /mnt/again >/dev/null &&
		umount /mnt/again || exit 1
done'
at=/
check "load and unload the module a hundred times" guest 'umount /mnt/eggs && for round in {1..100}; do
	rmmod eggsfs && insmod /mnt/work/build/eggsfs.ko || exit 1
done'
check "mount again" guest_mount
at=/mnt/eggs

helper="$here/../packages/client/mount.eggsfs 127.0.0.1:10001 /mnt/again -o kernel,_netdev,secret_file=$WORK/cluster/secret/client"
check "mount.eggsfs mounts for writing" guest "$helper && echo text >/mnt/again/by-helper && umount /mnt/again"
check "and with ro for reading" guest "$helper,ro && grep text /mnt/again/by-helper && ! rm -f /mnt/again/by-helper && umount /mnt/again"
