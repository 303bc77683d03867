# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Reading what the FUSE client wrote.

make_tree() {
	local i
	mkdir -p "$mount/t/deep/er/still" "$mount/t/many" "$mount/t/empty"
	cd "$mount/t" || return
	printf 'hello\n' >small
	: >nothing
	for i in 1 100 4095 4096 4097 16384 20000 65536 1000000 5000001 12345678; do
		head -c "$i" /dev/urandom >"random.$i"
	done
	{ head -c 3000000 /dev/zero; head -c 100 /dev/urandom; } >zeros
	ln -s small link
	ln -s ../t/deep/er up
	ln -s "$(printf 'x%.0s' {1..3000})" long
	cp random.1000000 deep/er/still/copy
	printf 'a name' >"with space, ünd more"
	mkfifo fifo
	chmod 640 small
	chown 12:34 nothing
	touch -d '2001-02-03 04:05:06.789' small
	setfattr -n user.color -v green small
	seq -f 'many/name-%g' 3000 | xargs touch
	sync
}

# What is compared: every name with its attributes, and the sum of every file.
describe='cd t; find . -not -type d -printf "%p %y %s %m %U %G %n %T@ %l\n" | sort; find . -type d -printf "%p %m %n\n" | sort; find . -type f -size +0 -print0 | sort -z | xargs -0 sha256sum'

same_tree() {
	(cd "$mount" && bash -c "$describe") >"$WORK/expected"
	guest "echo 3 >/proc/sys/vm/drop_caches; $describe" >"$WORK/found"
	diff "$WORK/expected" "$WORK/found"
}

check "make a tree of files" make_tree
check "the same tree" same_tree
# shellcheck disable=SC2016 # for the guest's shell
check "listed names are looked up and found" guest 'ls -l t/many | tail -n +2 | wc -l | grep -qx 3000'
check "an extended attribute" same_output "getfattr -d t/small"
check "a part of a file" same_output "tail -c +2500001 t/random.5000001 | head -c 100001 | sha256sum"
check "a mapping" guest 'python3 -c "
import hashlib, mmap
f = open(\"t/random.5000001\", \"rb\")
assert hashlib.md5(mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)).digest() == hashlib.md5(f.read()).digest()"'
# Each round frees pages that are full of random bytes, and the next one gets them.
check "a mapping has zeros behind the end of the file" guest 'python3 -c "
import ctypes, mmap, os
for round in range(3):
    with open(\"t/random.5000001\", \"rb\") as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        size = len(f.read())
        with mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_COPY) as pages:
            end = ctypes.addressof(ctypes.c_char.from_buffer(pages)) + size
            assert not any(ctypes.string_at(end, -size % mmap.PAGESIZE))"'
check "space is shown" guest 'test "$(stat -f -c %b .)" -gt 0'
check "a mount can be read-only" guest 'mount -o remount,ro /mnt/eggs && ! touch t/new 2>/dev/null && mount -o remount,rw /mnt/eggs'
check "the kernel encrypts" guest "grep -E 'TlsCurrTxSw\s+[1-9]' /proc/net/tls_stat && grep -E 'TlsCurrRxSw\s+[1-9]' /proc/net/tls_stat"
check "a wrong secret is refused" guest "(umask 077; echo wrong >/mnt/wrong); $mounter /mnt/other secret_file=/mnt/wrong; test \$? = 32"

changes() {
	guest "cat t/small && ls t/later 2>/dev/null"
	echo changed >"$mount/t/small.new" && mv "$mount/t/small.new" "$mount/t/small" && mv "$mount/t/many/name-7" "$mount/t/later"
	sleep 1.5
	guest "grep -q changed t/small && test -e t/later && ! test -e t/many/name-7"
}
check "changes of others are seen" changes

same_snapshot() { # NAME OR DIGEST
	guest "echo 3 >/proc/sys/vm/drop_caches; ${describe/cd t/cd t/.snapshots/$1}" >"$WORK/found"
	diff "$WORK/recorded" "$WORK/found"
}
edit_pages() {
	mkdir "$mount/edited" && cli policy set /edited edit on && cp "$mount/t/random.5000001" "$mount/edited/f" && sleep 1.5 || return
	for page in 0 3 4 100 731 1219; do
		dd if=/dev/urandom of="$mount/edited/f" bs=4096 seek=$page count=$((page % 3 + 1)) conv=notrunc,fsync || return
	done
	same_output "sha256sum edited/f"
}
check "a file of slices, as edits leave it" edit_pages

take_snapshot() {
	(cd "$mount" && bash -c "$describe") >"$WORK/recorded"
	cli snapshot create /t monday | grep -oE '[0-9a-f]{64}' | head -n 1 >"$WORK/digest"
	echo more >>"$mount/t/random.20000" && rm "$mount/t/random.1000000" && test -s "$WORK/digest"
}
check "take a snapshot, and change the tree" take_snapshot
check "the snapshot has the old tree" same_snapshot monday
check "its digest leads there, too" same_snapshot "$(cat "$WORK/digest")"
check "listings hide .snapshots" guest '! ls -a t | grep snapshots && ls t/.snapshots | grep -x monday'
# shellcheck disable=SC2016 # for the guest's shell
check "a snapshot refuses each change at once" guest 'cd t/.snapshots/monday && ! test -w small &&
	for change in ": >>small" ": >new" "mkdir new" "mkdir ../new" "rm small" "rmdir empty" "chmod 0 small" "touch -h link" "truncate -s0 small" \
		"mv small ../../new" "ln ../../small new" "setfattr -n user.a small" "rmdir ../../.snapshots" "mv ../../.snapshots ../../new"; do
		bash -c "$change" 2>&1 | grep "Read-only file system" || { echo "not refused: $change"; exit 1; }
	done && ln small ../../new 2>&1 | grep cross-device'
# The pause is longer than the time for which the module believes other names and attributes.
# shellcheck disable=SC2016 # for the guest's shell
check "a second read of a snapshot asks no server" guest 'cd t/.snapshots/monday &&
	calls() { grep -ow "calls[ =:]*[0-9]*" /proc/self/mountstats; }
	reads() { cat small random.5000001 deep/er/still/copy >/dev/null && ! test -e missing; }
	reads && for attempt in 1 2 3; do sleep 1.1; before=$(calls) && reads && test "$before" = "$(calls)" && exit; done'
check "a deleted snapshot is gone" eval 'cli snapshot delete /t monday &&
	guest "timeout 30 sh -c \"while test -e t/.snapshots/monday; do sleep 0.1; done\""'
