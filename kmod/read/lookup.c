// SPDX-License-Identifier: GPL-2.0-only
/* Asks a shard which inode a name refers to. */
#include "read/read.h"

int eggsfs_ask_name(struct eggsfs *fs, const struct eggs_name *name, struct eggs_dentry *found)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	if (name->len > EGGS_NAME_BYTES_MAX)
		return -ENAMETOOLONG;
	eggs_question_init(&question);
	eggs_put_lookup(&question.w, name->dir, name->name, name->len);
	err = eggs_ask(&fs->cluster, name->dir, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_dentry_reply(&r, found);
	eggs_call_end(call);
	if (!err)
		eggs_note_dentry(&fs->cluster, found, name);
	return err;
}
