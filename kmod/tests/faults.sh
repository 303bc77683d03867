# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Writing while servers fail, and come back.

# Makes many names and some content in the guest, and meanwhile runs a command here. The guest's log has the first call that failed.
while_copying() {
	local folder=$1 wait
	shift
	rm -f "$WORK/copied"
	guest "mkdir $folder && { (set -e
for i in 1 2 3; do
	mkdir $folder/\$i
	for j in {1..24}; do echo \$i.\$j >$folder/\$i/\$j; mv $folder/\$i/\$j $folder/\$i/moved.\$j; echo \$i.\$j >>$folder.lines; done
	ln -s \$i $folder/link.\$i
	cp /mnt/work/made.large $folder/large.\$i
	rm $folder/link.\$i
done) >$folder.log 2>&1; echo \$? >/mnt/work/copied; } &" || return
	sleep 1
	"$@" || return
	for ((wait = 0; wait < 6000; wait++)); do
		[ -s "$WORK/copied" ] && break
		sleep 0.1
	done
	guest "cat $folder.log"
	[ "$(cat "$WORK/copied")" = 0 ] || return
	sleep 1.1
	[ "$(cd "$mount/$folder" && cat ./*/* | wc -l)" = 72 ] && [ "$(find "$mount/$folder" | wc -l)" = 79 ] || return
	printf '%s\n' {1..3}.{1..24} | cmp - "$mount/$folder.lines" || return
	cmp "$WORK/made.large" "$mount/$folder/large.1" && guest "cmp /mnt/work/made.large $folder/large.2"
}

kill_and_start() {
	local name
	for name in "$@"; do
		run kill "$name" && sleep 4 && run start "$name" || return
	done
}
freeze_and_wake() {
	local name
	for name in "$@"; do run pause "$name" || return; done
	sleep 10
	for name in "$@"; do run resume "$name" || return; done
}

[ -e "$WORK/made.large" ] || head -c 45000123 /dev/urandom >"$WORK/made.large"
check "copy while leaders of shards and of the coordinator are killed" while_copying leaders kill_and_start shard0 cdc0 shard1 cdc1
check "copy while two block servers are frozen and two are dead" while_copying several eval "run kill blocks4 && run kill blocks7 &&
	freeze_and_wake blocks9 blocks12 && run start blocks4 && run start blocks7"

# write_while_cut_off NAME CONDITION: the guest writes a file, and reaches no block server until the condition holds.
write_while_cut_off() {
	local ports wait
	ports=$(cli status --json | python3 -c '
import json, sys
print(",".join(it["address"].split(":")[-1] for it in json.load(sys.stdin)["nodes"] if it["node"].startswith("blocks")))')
	head -c 300000 /dev/urandom >"$WORK/made.$1"
	nft "table ip cut { chain input { type filter hook input priority 0; iifname tap0 tcp dport { $ports } counter reject with tcp reset; }; }" || return
	guest "(cp /mnt/work/made.$1 $1 2>/mnt/work/said.$1; : >/mnt/work/ended.$1) &"
	for ((wait = 0; wait < 1500; wait++)); do
		[ -e "$WORK/ended.$1" ] || "$2" && break
		sleep 0.2
	done
	nft delete table ip cut
	guest "until [ -e /mnt/work/ended.$1 ]; do sleep 0.1; done; cat /mnt/work/said.$1"
}
has_tried_each_server() {
	[ "$(nft list table ip cut | grep -oP 'packets \K\d+')" -gt 32 ]
}
check "a writer waits for block servers that it needs" eval 'write_while_cut_off waited has_tried_each_server && cli cat /waited | cmp "$WORK/made.waited"'
check "if they stay away, that is an I/O error" eval 'write_while_cut_off failed false && grep "Input/output error" "$WORK/said.failed"'

expired_lock_stops_its_writer() {
	guest "echo good >expires; (exec 3>expires; flock 3; echo half >&3; : >/mnt/work/locked
until dmesg | grep -q 'locks of inode'; do sleep 1; done
! echo unguarded >&3 && ! flock -u 3 && exec 3>&- && echo free >>expires; : >/mnt/work/unlocked) 2>/dev/null &" || return
	timeout 60 sh -c "until [ -e '$WORK/locked' ]; do sleep 0.1; done" || return
	nft "table ip cut { chain input { type filter hook input priority 0; iifname tap0 meta l4proto tcp reject with tcp reset; }; }" || return
	flock -w 200 "$mount/expires" true
	nft delete table ip cut
	timeout 200 sh -c "until [ -e '$WORK/unlocked' ]; do sleep 0.1; done" && [ "$(cli cat /expires | xargs)" = 'good free' ]
}
check "an expired lock stops its writer" expired_lock_stops_its_writer

# 16 hosts cannot take extents that need 17 of them.
no_space() {
	mkdir "$mount/narrow" && cli policy set /narrow extent 20M=16+16 --yes || return
	local copy="yes | head -c 300000 >narrow/file; echo \$?; ls narrow"
	guest "sleep 1.1; $copy" >"$WORK/found"
	(cd "$mount" && bash -c "$copy") >"$WORK/expected" 2>&1
	cat "$WORK/found" "$WORK/expected"
	grep -qi "no space" "$WORK/found" && grep -qi "no space" "$WORK/expected"
}
check "a cluster without enough disks has no space" no_space

hanging_writer_dies() {
	run pause shard0 && run pause shard1 && run pause shard2 || return
	# shellcheck disable=SC2034 # guest reads it
	local at=/
	guest 'bash -c "echo x >/mnt/eggs/hangs" & sleep 1; began=$SECONDS; kill -9 $!; wait $!; test $((SECONDS - began)) -lt 5'
	local result=$?
	run resume shard0 && run resume shard1 && run resume shard2 && return $result
}
check "a waiting writer can be killed" hanging_writer_dies
