# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# The link of the guest is slow, or some of its packets are lost. All servers are healthy.

# counter NAME: prints that counter of the guest's mount.
counter() {
	awk -v name="$1:" '$1 == name { print $2 }' "$WORK/counters"
}

# Mounts again, so that the counters are zero and the helper has forgotten its routes.
mount_anew() {
	guest "cd /; umount /mnt/eggs" && guest_mount
}

read_counters() {
	guest "sed -n '/on \/mnt\/eggs /,\$p' /proc/self/mountstats" >"$WORK/counters"
	cat "$WORK/counters"
}

# A queue can only delay packets that leave a device. So those from the guest pass through ifb0.
shape_link() { # RATE
	local device
	ip link add name ifb0 up type ifb && tc qdisc add dev tap0 ingress &&
		tc filter add dev tap0 ingress u32 match u32 0 0 action mirred egress redirect dev ifb0 || return
	for device in tap0 ifb0; do
		tc qdisc add dev $device root tbf rate "$1" burst 16kb latency 100ms || return
	done
}

free_link() {
	tc qdisc del dev tap0 root
	tc qdisc del dev tap0 ingress
	ip link del ifb0
}

# on_slow_link DEVICE BYTES COMMAND: runs the command in the guest for four files $i at once, and looks up names meanwhile.
# The files need so many bytes on that device.
on_slow_link() {
	local status traffic
	mount_anew || return
	shape_link 5mbit && guest "cd /mnt/eggs/slow; rm -f /mnt/ended.*
for i in 1 2 3 4; do ($3; echo \$? >/mnt/ended.\$i) & done
for ((lookups = 0; \$(cat /mnt/ended.* 2>/dev/null | wc -l) < 4; lookups++)); do
	stat missing.\$lookups 2>&1 | grep -v 'No such file' && exit 1
	sleep 0.2
done
echo \$lookups lookups; ! grep -v '^0' /mnt/ended.* && test \$lookups -ge 10"
	status=$?
	traffic=$(tc -s qdisc show dev "$1" root | grep -oP 'Sent \K\d+')
	free_link
	echo "$traffic bytes of traffic for $2"
	read_counters
	[ $status = 0 ] && [ "$traffic" -ge "$2" ] && [ "$traffic" -le $(($2 * 115 / 100)) ] &&
		[ "$(counter failed_calls)" = 0 ] && [ "$(counter late_blocks)" = 0 ]
}

has_all_blocks() { # FILE
	cli stat --json "$1" | python3 -c '
import json, sys
states = [block["state"] for extent in json.load(sys.stdin)["extents"] for block in extent["blocks"]]
sys.exit(None if set(states) == {"stored"} else str(states))'
}

slow_bytes=5000000
# shellcheck disable=SC2016 # for the guest's shell
write_slowly() {
	local i
	on_slow_link ifb0 $((4 * slow_bytes * 14 / 10)) 'cp /mnt/work/made.slow $i' || return
	for i in 1 2 3 4; do
		has_all_blocks /slow/$i && cli cat /slow/$i | cmp "$WORK/made.slow" || return
	done
}

head -c "$slow_bytes" /dev/urandom >"$WORK/made.slow"
mkdir "$mount/slow" && cli policy set /slow extent 20M=10+4 >/dev/null
check "four writers share 5 Mbit/s without waste or blame" write_slowly
for i in 1 2 3 4; do cp "$WORK/made.slow" "$mount/slow/old.$i"; done
# shellcheck disable=SC2016 # for the guest's shell
check "so do four readers" on_slow_link tap0 $((4 * slow_bytes)) 'cmp /mnt/work/made.slow old.$i'

# leader_port PATH: prints the port of the server that leads the shard of that directory.
leader_port() {
	{ cli stat --json "$1" && cli status --json; } | python3 -c '
import json, sys
text = sys.stdin.read()
directory, end = json.JSONDecoder().raw_decode(text)
status = json.loads(text[end:])
leader = status["groups"][directory["shard"]]["leader"]
print(*(it["address"].split(":")[-1] for it in status["nodes"] if it["node"] == leader))'
}

# while_dropping NAME MATCH: the guest works in a new directory, while packets between it and the leader of that directory are lost
# if they match. The guest has several connections to the leader when that begins.
while_dropping() {
	local port status
	mkdir "$mount/$1" && mount_anew && port=$(leader_port "/$1") || return
	guest "cd /mnt/eggs/$1; python3 -c '
import concurrent.futures, os
list(concurrent.futures.ThreadPoolExecutor(16).map(os.path.exists, map(str, range(200))))'" || return
	nft "table ip cut {
chain input { type filter hook input priority 0; iifname tap0 tcp dport $port $2 counter drop; }
chain output { type filter hook output priority 0; oifname tap0 tcp sport $port $2 counter drop; }
}" || return
	guest "cd /mnt/eggs/$1; set -e; head -c 4000 /mnt/work/made.slow >/mnt/small; cp /mnt/small small; cp /mnt/work/made.slow large
echo 3 >/proc/sys/vm/drop_caches; cmp /mnt/small small; cmp /mnt/work/made.slow large"
	status=$?
	nft list table ip cut | grep 'packets [1-9]' || status=1
	nft delete table ip cut
	read_counters
	return $status
}
check "no call fails if the path to a leader is cut" while_dropping cut 'iifname tap0'

# With segmentation offload, the rules would see many small packets as a large one.
limit_segments() { # COUNT
	ip link set tap0 gso_max_segs "$1" && guest "for device in vec0 eth0; do ip link set \$device gso_max_segs $1 && break; done"
}
lose_large_packets() { # NAME [MATCH]
	local status
	limit_segments 1 && while_dropping "$1" "${2:-} ip length gt 1450"
	status=$?
	limit_segments 65535 && return $status
}
check "nor if that path loses large packets" lose_large_packets mtu
# As between hosts with jumbo frames. All handshakes succeed, so only the module sees the fault.
check "nor if it loses them only after the handshake" lose_large_packets jumbo 'ct bytes gt 6000'
