# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Reading while disks, servers and processes fail. The cluster can do nothing more afterwards: this part is the last.

kill_blocks() {
	local i
	for i in "$@"; do
		run kill "blocks$i" || return
	done
}

# Changes a page in the middle of each block of some servers, and goes on as if the disk had.
damage_blocks() {
	local i
	for i in "$@"; do
		find "$WORK/cluster/data/blocks$i" -name packs -prune -o -type f -size +40k -print | while read -r block; do
			printf 'damaged' | dd of="$block" bs=1 seek=10000 conv=notrunc status=none
		done
	done
}
check "damage blocks of two servers" damage_blocks 1 5
# Before the FUSE client reads, so that only the module can have reported the damage.
check "damage is met" guest "echo 3 >/proc/sys/vm/drop_caches; cat t/random.* >/dev/null; dmesg | grep 'is damaged'"
check "the collector learns of it" timeout 120 sh -c "until grep -q 'verified reported damage' '$WORK'/cluster/log/gc*.log; do sleep 1; done"
check "the same tree in spite of it" same_tree
check "freeze two block servers" eval "run pause blocks8 && run pause blocks9"
check "the same tree while they are frozen" same_tree
check "wake them" eval "run resume blocks8 && run resume blocks9"
check "stop four block servers" kill_blocks 1 5 6 11
check "the same tree without them" same_tree
check "stop a replica of the metadata" run kill shard0
check "the same tree without it" same_tree
check "stop four more block servers" kill_blocks 0 2 3 4
check "a lost file is an I/O error" guest 'echo 3 >/proc/sys/vm/drop_caches; ! cat t/random.12345678 >/dev/null 2>/mnt/error && grep -q "Input/output error" /mnt/error'
reader_dies() {
	run pause shard1 && run pause shard2 || return
	guest 'echo 3 >/proc/sys/vm/drop_caches; cat /mnt/eggs/t/deep/er/still/copy >/dev/null & sleep 1; began=$SECONDS; kill -9 $!; wait $!; test $((SECONDS - began)) -lt 5'
}
# shellcheck disable=SC2034 # guest reads it
at=/ # the mount itself does not answer from here on
check "a waiting reader can be killed" reader_dies
