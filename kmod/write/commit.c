// SPDX-License-Identifier: GPL-2.0-only
/* Sends changes of the content and the locks of files. */
#include <linux/sched/signal.h>

#include "write/write.h"

/* Room for one locked range in a message. */
#define RANGE_BYTES 24

struct errand {
	struct work_struct work;
	struct eggs_cluster *cluster;
	u64 inode;
	struct eggs_change *change;
	int err;
};

static void run_errand(struct work_struct *work)
{
	struct errand *errand = container_of(work, struct errand, work);

	errand->err = eggs_change_shard(errand->cluster, errand->inode, errand->change);
}

int eggsfs_change_to_the_end(struct eggs_cluster *cluster, u64 inode, struct eggs_change *change)
{
	struct errand errand = { .cluster = cluster, .inode = inode, .change = change };

	if (current->flags & PF_KTHREAD) /* which gets no signals */
		return eggs_change_shard(cluster, inode, change);
	INIT_WORK_ONSTACK(&errand.work, run_errand);
	queue_work(container_of(cluster, struct eggsfs, cluster)->errands, &errand.work);
	flush_work(&errand.work);
	destroy_work_on_stack(&errand.work);
	return errand.err;
}

/* If this fails, the collector enters the old version in its directory. */
static void set_aside(struct eggsfs *fs, u64 file, const struct eggs_name *place)
{
	struct eggs_change *change = eggs_change_new(0);

	if (!change)
		return;
	eggs_put_set_aside(&change->w, file, place);
	eggs_changes_done(&fs->cluster, change);
}

int eggsfs_take_committed(struct eggsfs *fs, struct eggs_change *change, int err,
			  const struct eggs_name *place, struct eggsfs_committed *result)
{
	u64 away = 0;

	if (!err)
		err = eggs_get_committed_reply(&change->r, &result->attributes, &away);
	result->refusal = change->refusal;
	eggs_change_end(change);
	if (away && place->dir)
		set_aside(fs, away, place);
	return err;
}

int eggsfs_commit(struct eggsfs *fs, const struct eggs_commit *commit,
		  int (*send)(struct eggs_cluster *, u64, struct eggs_change *),
		  struct eggsfs_committed *result)
{
	struct eggs_change *change;
	int err;

	do {
		result->refusal = EGGS_NOT_REFUSED;
		if (fatal_signal_pending(current))
			return -EINTR;
		change = eggs_change_new(commit->content.whole_len);
		if (!change)
			return -ENOMEM;
		eggs_put_commit(&change->w, commit);
		err = send(&fs->cluster, commit->file, change);
		err = eggsfs_take_committed(fs, change, err, &commit->place, result);
	} while (err == -EBUSY && result->refusal == wire_refusal_is_locked);
	return !err && result->attributes.inode != commit->file ? -EPROTO : err;
}

int eggsfs_set_locks(struct eggsfs *fs, u64 file, u64 client, bool continues,
		     const struct wire_lock_range *ranges, u32 count)
{
	struct eggs_change *change = eggs_change_new(count * RANGE_BYTES);
	struct wire_lock_range conflict;
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_set_locks(&change->w, file, client, continues, ranges, count);
	err = eggs_change_shard(&fs->cluster, file, change);
	if (!err)
		err = eggs_get_conflict_reply(&change->r, &conflict);
	eggs_change_end(change);
	return err == -EINVAL ? -ENOLCK : err;
}
