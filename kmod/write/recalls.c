// SPDX-License-Identifier: GPL-2.0-only
/*
 * A client that meets a saved draft waits until its owner has ended all drafts of closed files.
 * This mount ends a draft before the last close returns, so it answers each recall at once.
 */
#include <linux/delay.h>

#include "write/write.h"

#define RETRY_MS 200

static void answer_recalls(struct work_struct *work)
{
	struct eggsfs_recalls *recalls = container_of(work, struct eggsfs_recalls, work);
	struct eggs_cluster *cluster = &recalls->fs->cluster;
	u8 shard = recalls - recalls->fs->recalls;
	struct wire_option_u64 recall = {};
	struct eggs_question question;
	struct eggs_message message;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	while (atomic_read(&recalls->drafts)) {
		eggs_question_init(&question);
		eggs_put_await_recall(&question.w, shard, cluster->client, recall);
		recall.is_some = false;
		message = eggs_message_of(EGGS_KIND_SHARD, &question);
		err = eggs_ask_shard(cluster, shard, &message, &call, &r);
		if (!err) {
			err = eggs_get_recall_reply(&r, &recall);
			eggs_call_end(call);
		}
		if (err)
			msleep(RETRY_MS);
	}
}

void eggsfs_init_recalls(struct eggsfs *fs)
{
	for (unsigned int shard = 0; shard < EGGS_SHARDS; shard++) {
		INIT_WORK(&fs->recalls[shard].work, answer_recalls);
		fs->recalls[shard].fs = fs;
	}
}

void eggsfs_begin_recalls(struct eggsfs *fs, u64 draft)
{
	struct eggsfs_recalls *recalls = &fs->recalls[eggs_inode_shard(draft)];

	if (atomic_inc_return(&recalls->drafts) == 1)
		queue_work(fs->errands, &recalls->work);
}

void eggsfs_end_recalls(struct eggsfs *fs, u64 draft)
{
	atomic_dec(&fs->recalls[eggs_inode_shard(draft)].drafts);
}
