// SPDX-License-Identifier: GPL-2.0-only
/*
 * Where the bytes of a version are: asked from its shard, and remembered with the inode.
 *
 * An append may store the end of a file anew. The extents that were known still have the same
 * bytes, until the collector erases their blocks. A reader then forgets them and asks again.
 */
#include <linux/slab.h>

#include "read/read.h"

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

/* Puts an extent in the place of one that begins at the same byte. */
static void add_known(struct eggsfs_inode *known, struct eggsfs_extent *extent)
{
	struct eggsfs_extent *old;

	spin_lock(&known->lock);
	list_for_each_entry(old, &known->extents, list) {
		if (old->extent.offset == extent->extent.offset) {
			list_del(&old->list);
			known->extent_count--;
			eggsfs_put_extent(old);
			break;
		}
	}
	list_add(&extent->list, &known->extents);
	known->extent_count++;
	spin_unlock(&known->lock);
}

/* Also gives the extent that holds byte @pos, if @found is not NULL. */
static int remember(struct inode *inode, struct eggs_reader *r, u32 count, u64 pos,
		    struct eggsfs_extent **found)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);

	if (count > ASK_AT_ONCE)
		return -EPROTO;
	if (known->extent_count + count > REMEMBERED_MAX)
		eggsfs_forget_extents(inode);
	for (; count; count--) {
		struct eggsfs_extent *extent = read_extent(r);

		if (IS_ERR(extent))
			return PTR_ERR(extent);
		if (found && !*found && pos - extent->extent.offset < extent->extent.size) {
			kref_get(&extent->ref);
			*found = extent;
		}
		add_known(known, extent);
	}
	return 0;
}

int eggsfs_remember_extents(struct inode *inode, struct eggs_reader *r, u32 count)
{
	return remember(inode, r, count, 0, NULL);
}

/* The extent that holds byte @pos, which is in the file. */
struct eggsfs_extent *eggsfs_find_extent(struct inode *inode, u64 pos)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct eggsfs_extent *extent = find_known(known, pos);
	u64 file = READ_ONCE(known->file);
	struct wire_content_stamp content;
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	u32 count;
	int err;

	if (extent)
		return extent;
	eggs_question_init(&question);
	eggs_put_extents(&question.w, file, pos, ASK_AT_ONCE, known->cookie, known->version);
	err = eggs_ask(&eggsfs_of(inode->i_sb)->cluster, file, &question, &call, &r);
	if (err)
		return ERR_PTR(err == -ENOENT ? -ESTALE : err);
	err = eggs_get_extents_reply(&r, &count, &content);
	if (!err)
		err = remember(inode, &r, count, pos, &extent);
	eggs_call_end(call);
	return extent ? extent : ERR_PTR(err ? err : -EIO);
}
