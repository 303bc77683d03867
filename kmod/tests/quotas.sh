# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# A quota charges growth, and refuses in write. What write has accepted is stored.

set_quota() { # NAME LIMITS...
	mkdir -p "$mount/quotas/$1/below" &&
		cli quota set "/quotas/$1" "${@:2}"
}
cases=(write_refuses_the_first_byte_too_many open_files_count a_full_quota_allows_a_replacement
	accepted_bytes_are_stored_after_another_host_has_filled_the_quota)
set_quotas() {
	for case in "${cases[@]}"; do set_quota "$case" --bytes 100K || return; done
	# A new mount has the map with these quotas.
	set_quota open_refuses_a_file_too_many --files 3 &&
		guest "mkdir -p /mnt/quotas/{here,there} && $mounter /mnt/quotas/here && $mounter /mnt/quotas/there"
}
check "set quotas, and mount twice" set_quotas
check "df shows the quota" guest 'test "$(stat -fc "%b %a" /mnt/quotas/here/quotas/open_files_count/below)" = "25 25"'
for case in "${cases[@]}" open_refuses_a_file_too_many; do
	check "${case//_/ }" guest "python3 $here/tests/hosts.py /mnt/quotas/{here,there}/quotas/$case/below $case"
done
check "unmount both" guest 'umount /mnt/quotas/{here,there}'

mount_below_quota() {
	set_quota above --bytes 100K && identity issue tenant --root /quotas/above/below --valid-for 1d "$WORK/tenant.secret" &&
		guest "for at in here there; do $mounter /mnt/quotas/\$at secret_file=/mnt/work/tenant.secret || exit; done"
}
check "mount an identity below a quota" mount_below_quota
check "a quota above its root refuses in write" guest "python3 $here/tests/hosts.py /mnt/quotas/{here,there} ${cases[0]}"
check "unmount the tenant" guest 'umount /mnt/quotas/{here,there}'
