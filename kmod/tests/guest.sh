#!/bin/bash
# SPDX-License-Identifier: GPL-2.0-only
# The first process of the guest: sets up the network, then runs the commands that test.sh leaves in $WORK/commands, one after the
# other. The root folder is the host's, and cannot be written.
export PATH=$PROGRAMS:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /mnt
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
mkdir /mnt/work /mnt/eggs
mount -t hostfs -o "$WORK" none /mnt/work 2>/dev/null || mount -t 9p -o trans=virtio,version=9p2000.L work /mnt/work

# The servers listen on 127.0.0.1 of the host, and tell each other's addresses like that. So here it is no address of the guest.
ip link set lo up
ip addr del 127.0.0.1/8 dev lo
device=vec0
[ -e /sys/class/net/$device ] || device=eth0 # in QEMU
ip link set $device up
ip addr add 10.111.0.2/30 dev $device
echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
ip route add 127.0.0.0/8 via 10.111.0.1 src 10.111.0.2

for module in "$UML"/modules/*.ko; do
	[ -e "$module" ] && insmod "$module"
done

echo "the guest is up"
number=0
while :; do
	command=/mnt/work/commands/$number
	if [ -e "$command" ]; then
		bash "$command" >"/mnt/work/results/$number" 2>&1
		echo $? >"/mnt/work/results/$number.new"
		mv "/mnt/work/results/$number.new" "/mnt/work/results/$number.status"
		number=$((number + 1))
	else
		sleep 0.05
	fi
done
