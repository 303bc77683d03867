# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Making, changing and removing names, compared call by call with the FUSE client.

check "calls on names end as in the FUSE client" same_calls names
check "their result is seen by both clients" seen_by_both calls.names

model=$here/../chaos/mount-model
check "random ACLs, users and calls end as on tmpfs" guest "python3 $model/acl_model.py /mnt/eggs/acls /mnt/acls 1 3000"
check "the FUSE client sees the same ACLs" same_output "find acls -type f,d | sort | xargs getfattr -d -m posix_acl"
