// SPDX-License-Identifier: GPL-2.0-only
/* Where the bytes of a file are: asked from its shard, and remembered with the inode. */
#include <linux/slab.h>

#include "eggsfs.h"

#define ASK_AT_ONCE 64
#define REMEMBERED_MAX 512
#define TRUST_MS 600000
#define DOUBT_MS 10000

static void free_extent(struct kref *ref)
{
	kfree(container_of(ref, struct eggsfs_extent, ref));
}

void eggsfs_put_extent(struct eggsfs_extent *extent)
{
	kref_put(&extent->ref, free_extent);
}

void eggsfs_doubt_extent(struct eggsfs_extent *extent)
{
	unsigned long until = jiffies + msecs_to_jiffies(DOUBT_MS);

	if (time_before(until, READ_ONCE(extent->until)))
		WRITE_ONCE(extent->until, until);
}

void eggsfs_forget_extents(struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct eggsfs_extent *extent, *next;
	LIST_HEAD(old);

	spin_lock(&known->lock);
	list_splice_init(&known->extents, &old);
	known->extent_count = 0;
	spin_unlock(&known->lock);
	list_for_each_entry_safe(extent, next, &old, list)
		eggsfs_put_extent(extent);
}

static struct eggsfs_extent *find_known(struct eggsfs_inode *known, u64 pos)
{
	struct eggsfs_extent *extent, *found = NULL;

	spin_lock(&known->lock);
	list_for_each_entry(extent, &known->extents, list) {
		if (pos - extent->extent.offset < extent->extent.size &&
		    time_before(jiffies, READ_ONCE(extent->until))) {
			kref_get(&extent->ref);
			list_move(&extent->list, &known->extents); /* the next read wants it, too */
			found = extent;
			break;
		}
	}
	spin_unlock(&known->lock);
	return found;
}

static struct eggsfs_extent *read_extent(struct eggs_reader *r)
{
	struct eggs_reader start = *r;
	struct eggsfs_extent *extent;
	struct eggs_extent *told;
	size_t inline_bytes;

	told = kmalloc(sizeof(*told), GFP_KERNEL);
	if (!told)
		return ERR_PTR(-ENOMEM);
	eggs_get_extent(r, told);
	if (r->bad) {
		kfree(told);
		return ERR_PTR(-EPROTO);
	}
	inline_bytes = told->kind == EGGS_INLINE ? told->size : 0;
	extent = kmalloc(struct_size(extent, bytes, inline_bytes), GFP_KERNEL);
	if (!extent) {
		*r = start;
		kfree(told);
		return ERR_PTR(-ENOMEM);
	}
	extent->extent = *told;
	if (inline_bytes) {
		memcpy(extent->bytes, told->bytes, inline_bytes);
		extent->extent.bytes = extent->bytes;
	}
	kfree(told);
	kref_init(&extent->ref);
	extent->until = jiffies + msecs_to_jiffies(TRUST_MS);
	return extent;
}

/*
 * Remembers the extents of an answer. Those that were known for the same places are looked at last,
 * and forgotten with the rest.
 */
static int remember(struct inode *inode, struct eggs_reader *r)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	u32 count, i;
	int err;

	err = eggs_get_extents_reply(r, &count);
	if (err)
		return err;
	if (count > ASK_AT_ONCE)
		return -EPROTO;
	if (known->extent_count + count > REMEMBERED_MAX)
		eggsfs_forget_extents(inode);
	for (i = 0; i < count; i++) {
		struct eggsfs_extent *extent = read_extent(r);

		if (IS_ERR(extent))
			return PTR_ERR(extent);
		spin_lock(&known->lock);
		list_add(&extent->list, &known->extents);
		known->extent_count++;
		spin_unlock(&known->lock);
	}
	return 0;
}

/* The extent that holds byte @pos, which is in the file. */
struct eggsfs_extent *eggsfs_find_extent(struct inode *inode, u64 pos)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct eggsfs_extent *extent = find_known(known, pos);
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	if (extent)
		return extent;
	eggs_question_begin(&question, inode->i_ino);
	eggs_put_extents(&question.w, inode->i_ino, pos, ASK_AT_ONCE, known->cookie);
	err = eggs_ask(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, &question, &call, &r);
	if (err)
		return ERR_PTR(err);
	err = remember(inode, &r);
	eggs_call_end(call);
	if (err)
		return ERR_PTR(err);
	extent = find_known(known, pos);
	return extent ? extent : ERR_PTR(-EIO);
}
