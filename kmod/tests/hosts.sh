# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Several hosts use the same files: two mounts of the guest, the FUSE client and eggscli.

mount_identity() {
	guest "mkdir -p hosts/off" && identity issue second --root /hosts --valid-for 1d "$WORK/second.secret" &&
		guest "REGISTRY=localhost:10001 $mounter /mnt/second/hosts secret_file=/mnt/work/second.secret && test \$(ls /mnt/second/hosts) = off"
}
check "mount as a second host, with an identity and a host name" mount_identity
# That mount has no connection to the coordinator yet.
check "a killed helper starts again" guest 'kill -9 "$(grep -lz second.secret $(printf "/proc/%s/cmdline " $(pidof eggscli)) | cut -d/ -f3)" &&
	mkdir /mnt/second/hosts/{here,there}'
check "the identity uses files whose shard knows no directory" guest 'set -e; cd /mnt/second/hosts
	exec 3>here/f; setfattr -n user.a -v b here/f; echo one >&3; exec 3>&-
	mv here/f there/f; echo two >>there/f
	ln there/f here/link; rm here/link; chmod 600 there/f
	echo three | dd of=there/f conv=fsync; grep -x three there/f'

for case in readers_keep_their_version a_moved_file_is_replaced readers_follow_appends \
	appends_arrive_in_one_piece appends_follow_a_replacement a_synced_file_is_visible_and_goes_on \
	the_last_close_wins writers_are_killed locks_exclude_hosts hosts_count_under_a_lock \
	a_lock_on_a_directory_excludes_hosts only_the_writer_keeps_a_set_id_bit; do
	check "${case//_/ }" guest "python3 $here/tests/hosts.py /mnt/eggs/hosts /mnt/second/hosts $case"
done

restores() { # NAME CONTENT
	cli undelete "/hosts/$1" --as "$1.back" && [ "$(cli cat "/hosts/$1.back")" = "$2" ]
}
check "undelete restores what killed writers wrote" eval 'restores good "half of good" && restores new "half of new"'
check "and versions that were replaced" eval 'restores good.synced good && restores moved before'

same_files() {
	local sums='cd hosts; md5sum f log blocks shared synced renamed'
	same_output "$sums" && cli cat /hosts/shared | cmp - "$mount/hosts/shared"
}
check "the FUSE client and eggscli read the same" same_files

append_beside_fuse() {
	local line
	guest '(for line in {1..30}; do echo "kernel $line" >>hosts/both; done; : >/mnt/appended) &' || return
	for line in {1..30}; do echo "fuse $line" >>"$mount/hosts/both" || return; done
	guest 'until [ -e /mnt/appended ]; do sleep 0.1; done; test "$(sort -u hosts/both | wc -l)" = 60'
}
check "append beside the FUSE client" append_beside_fuse
check "its lock excludes the kernel client" eval 'exec {lock}<"$mount/hosts/f" && flock "$lock" &&
	guest "flock -n -E 7 hosts/f true; test \$? = 7"; result=$?; exec {lock}<&-; test $result = 0'

refuses_appends() {
	cli policy set /hosts/off edit off || return
	guest 'sleep 1.1; echo filled >>hosts/off/f && ! (echo more >>hosts/off/f) 2>/mnt/error &&
	grep -q "Read-only" /mnt/error && echo new >hosts/off/f && grep -qx new hosts/off/f'
}
check "the policy can forbid appends" refuses_appends

refuses_rewrites() {
	mkdir "$mount/hosts/vault" && echo kept >"$mount/hosts/vault/f" || return
	cli retention lock /hosts/vault --keep 1h --yes || return
	guest 'cd hosts/vault && timeout 60 sh -c "while (: >>f); do sleep 0.2; done" 2>&1 | grep "not permitted" &&
	(echo more >f) 2>&1 | grep "not permitted" && grep -qx kept f && echo new >g &&
	{ echo one; sync h; echo two; } 2>&1 >h | grep "not permitted" && test "$(cat h)" = one'
}
check "a retention lock refuses to open a file for writing" refuses_rewrites
revoke() {
	identity revoke second &&
		guest 'timeout 60 sh -c "while cat /mnt/second/hosts/f >/dev/null; do sleep 0.2; done" 2>/mnt/error
cat /mnt/error; grep -q "Permission denied" /mnt/error'
}
check "a revoked identity gets EACCES" revoke
check "unmount the second host" guest 'umount /mnt/second/hosts'
