# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Many processes at once, for a guest with two processors: see uml.sh DIR smp.

under_load() {
	guest "mkdir -p crowd && cd crowd && timeout $((${SECONDS_OF_LOAD:-60} * 4)) python3 $here/tests/smp.py ${SECONDS_OF_LOAD:-60}"
}
check "there are two processors" guest 'test "$(nproc)" = 2'
check "many processes use the same names" under_load
# shellcheck disable=SC2016 # for the guest's shell
mount_and_unmount() {
	guest 'for job in 1 2 3 4; do
	(mkdir -p /mnt/again.$job && for round in {1..10}; do
		'"$mounter"' /mnt/again.$job && ls -l /mnt/again.$job/crowd/a >/dev/null && umount /mnt/again.$job || exit 1
	done) &
	jobs="$jobs $!"
done
for job in $jobs; do wait $job || exit 1; done'
}
check "several processes mount and unmount" mount_and_unmount
check "both clients see the same names" seen_by_both crowd
same_sums() {
	same_output "cd crowd && find . -type f -print0 | sort -z | xargs -0 sha256sum"
}
check "and the same content" same_sums
