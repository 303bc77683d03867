# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# An identity with several roots. hosts.sh has one with a single root, and revokes it.

mkdir -p "$mount/team" "$mount/prices"
head -c 300000 /dev/urandom >"$mount/prices/today"
as_team="$mounter /mnt/team secret_file=/mnt/work/team.secret"
check "issue an identity with two roots" identity issue team --root /team --root /prices:ro --valid-for 1d "$WORK/team.secret"
check "a mount has to choose one" guest "$as_team 2>&1 | grep 'with root=: team, prices'"
check "the client secret has no named roots" guest "$mounter /mnt/team root=team 2>&1 | grep 'root= needs the credential'"
check "a read-only root is mounted read-only" guest "$as_team,root=prices && cmp prices/today /mnt/team/today &&
	touch /mnt/team/new 2>&1 | grep Read-only"
check "servers refuse changes after a remount" guest "mount -i -o remount,rw /mnt/team &&
	touch /mnt/team/new 2>&1 | grep 'Permission denied' && umount /mnt/team"
check "mount the other root" guest "$as_team,root=team"

same_as_unrestricted() { # SCRIPT
	(mkdir "$mount/team/fuse" && cd "$mount/team/fuse" && python3 "$here/tests/$1.py") >"$WORK/expected" 2>&1
	guest "mkdir /mnt/team/$1 && cd /mnt/team/$1 && python3 $here/tests/$1.py" >"$WORK/found"
	diff "$WORK/expected" "$WORK/found" && grep -c ok "$WORK/found"
}
check "calls on files end as with the client secret" same_as_unrestricted files
check "another mount cannot remove the directory of an open output" guest "mkdir $at/team/empty && (
	exec 3>$at/team/empty/output && rmdir /mnt/team/empty 2>&1 | grep 'not empty')"
check "unmount the identity" guest "umount /mnt/team"

echo old >"$mount/team/of-root"
check "issue an identity for one user" identity issue user --root /team --uid 1000 --valid-for 1d "$WORK/user.secret"
check "mount it" guest "$mounter /mnt/team secret_file=/mnt/work/user.secret"
for redirection in '>new' '>of-root' '>>of-root'; do
	check "open refuses $redirection to that identity" guest "(cd /mnt/team && sh -c 'exec 3$redirection' 2>&1 | grep 'Permission denied')"
done
check "unmount the user's identity" guest "umount /mnt/team"
