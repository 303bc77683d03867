// SPDX-License-Identifier: GPL-2.0-only
/*
 * Appends. Each write is one commit, so it arrives in one piece, and is durable when it returns.
 *
 * The shard adds small writes to the inline bytes at the end of the file, which never conflicts.
 * Now and then a writer has to move these bytes into blocks, together with its own. That fails if
 * another host was faster. The writer then tries again, and takes the turn so that others wait.
 */
#include <linux/random.h>
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "write/content.h"

/* Time between two attempts to get the turn. */
#define TURN_POLL_MS 20

static const struct wire_lock_range turn = { .space.kind = wire_lock_space_is_turn,
					     .last = U64_MAX,
					     .kind.kind = wire_lock_kind_is_exclusive };

struct append {
	struct inode *inode;
	struct eggsfs *fs;
	u64 dir;
	loff_t offset; /* where the bytes have to land, or EGGSFS_AT_END */
	u64 client; /* under which it has the turn; else 0 */
	struct delayed_work renewal; /* of the turn */
	struct eggsfs_content content;
	struct eggsfs_committed result;
};

static void renew_turn(struct work_struct *work)
{
	struct append *append = container_of(to_delayed_work(work), struct append, renewal);

	eggsfs_set_locks(append->fs, append->inode->i_ino, append->client, false, &turn, 1);
	queue_delayed_work(append->fs->later, &append->renewal,
			   msecs_to_jiffies(EGGS_DRAFT_RENEW_MS));
}

static int take_turn(struct append *append)
{
	u64 client = get_random_u64() | 1;
	int err;

	for (;;) {
		err = eggsfs_set_locks(append->fs, append->inode->i_ino, client, false, &turn, 1);
		if (err != -EAGAIN)
			break;
		schedule_timeout_killable(msecs_to_jiffies(TURN_POLL_MS));
		if (fatal_signal_pending(current))
			return -EINTR;
	}
	if (err)
		return err;
	append->client = client;
	queue_delayed_work(append->fs->later, &append->renewal,
			   msecs_to_jiffies(EGGS_DRAFT_RENEW_MS));
	return 0;
}

/* If this fails, the turn ends by itself. */
static void end_turn(struct append *append)
{
	cancel_delayed_work_sync(&append->renewal);
	eggsfs_set_locks(append->fs, append->inode->i_ino, append->client, false, NULL, 0);
}

/* The shard gives the turn only to a client that may commit. */
int eggsfs_check_committable(struct inode *inode)
{
	struct eggsfs *fs = eggsfs_of(inode->i_sb);
	u64 client = get_random_u64() | 1;
	int err;

	if (!fs->cluster.is_restricted)
		return 0;
	err = eggsfs_set_locks(fs, inode->i_ino, client, false, &turn, 1);
	if (!err)
		eggsfs_set_locks(fs, inode->i_ino, client, false, NULL, 0);
	return err == -EAGAIN ? 0 : err;
}

static int send(struct append *append, struct eggs_commit *commit)
{
	commit->file = append->inode->i_ino;
	commit->client = append->client ? append->client : append->fs->cluster.client;
	return eggsfs_commit(append->fs, commit, eggs_change_shard, &append->result);
}

static ssize_t add_inline(struct append *append, struct iov_iter *from)
{
	struct eggs_commit commit = {
		.kind = append->offset == EGGSFS_AT_END ? EGGS_APPEND : EGGS_APPEND_TO,
		.base = { eggsfs_known_stamp(append->inode).version, append->offset },
	};
	u8 *bytes = kvmalloc(iov_iter_count(from), GFP_KERNEL);
	size_t len;
	int err;

	if (!bytes)
		return -ENOMEM;
	len = copy_from_iter(bytes, iov_iter_count(from), from);
	commit.content.whole = bytes;
	commit.content.whole_len = len;
	err = len ? send(append, &commit) : -EFAULT;
	kvfree(bytes);
	if (err)
		iov_iter_revert(from, len);
	return err ? err : (ssize_t)len;
}

/* The page on which the inline bytes at the end of a version begin, or else its last page. */
static int find_origin(struct inode *version, u64 size, u64 *origin)
{
	u64 pos = size - min_t(u64, size, EGGS_TAIL_BYTES_MAX), start = pos;

	eggsfs_forget_extents(version); /* other hosts may have moved those bytes already */
	while (pos < size) {
		struct eggsfs_extent *found = eggsfs_find_extent(version, pos);

		if (IS_ERR(found))
			return PTR_ERR(found);
		pos = min(size, found->extent.offset + found->extent.size);
		if (found->extent.kind != EGGS_INLINE)
			start = pos;
		eggsfs_put_extent(found);
	}
	*origin = round_down(start, PAGE_SIZE);
	return 0;
}

int eggsfs_continue_file(struct eggsfs_content *content, struct inode *inode)
{
	struct inode *version;
	u64 size, origin;
	int err = eggsfs_refresh(inode);

	if (err)
		return err;
	version = eggsfs_get_version(inode->i_sb, inode->i_ino, eggsfs_known_stamp(inode));
	if (IS_ERR(version))
		return PTR_ERR(version);
	size = i_size_read(version);
	err = find_origin(version, size, &origin);
	if (!err)
		err = eggsfs_content_continue(content, version, size, origin);
	iput(version);
	return err;
}

static ssize_t extend(struct append *append, struct iov_iter *from)
{
	struct eggsfs_content *content = &append->content;
	struct eggs_commit commit = { .kind = EGGS_EXTEND };
	size_t count = iov_iter_count(from);
	ssize_t done;
	u64 offset;
	int err;

	append->result.refusal = EGGS_NOT_REFUSED;
	err = eggsfs_content_begin(content, append->fs, append->dir, append->inode->i_ino);
	if (!err)
		err = eggsfs_continue_file(content, append->inode);
	offset = append->offset == EGGSFS_AT_END ? content->size : append->offset;
	if (!err && offset < content->size)
		err = -EROFS;
	done = err ? err : eggsfs_content_write(content, offset, from);
	err = done < 0 ? done : eggsfs_content_finish(content, &commit.content);
	commit.base = content->stamp;
	commit.start = content->origin;
	if (!err)
		err = send(append, &commit);
	if (err)
		iov_iter_revert(from, count - iov_iter_count(from));
	else
		eggsfs_content_taken(content, content->continued, commit.base);
	kfree(commit.content.whole);
	eggsfs_content_end(content);
	return err ? err : done;
}

static ssize_t run(struct append *append, struct iov_iter *from)
{
	unsigned int conflicts = 0;
	ssize_t done;

	for (;;) {
		if (iov_iter_count(from) <= EGGS_TAIL_BYTES_MAX) {
			append->result.refusal = EGGS_NOT_REFUSED;
			done = add_inline(append, from);
			if (append->result.refusal != wire_refusal_is_unsupported &&
			    append->result.refusal != wire_refusal_is_changed)
				return done;
		}
		done = extend(append, from);
		if (append->result.refusal != wire_refusal_is_changed)
			return done;
		if (++conflicts == 2) {
			done = take_turn(append);
			if (done)
				return done;
		}
	}
}

ssize_t eggsfs_append(struct inode *inode, u64 dir, loff_t offset, struct iov_iter *from,
		      loff_t *end)
{
	struct append *append = kzalloc(sizeof(*append), GFP_KERNEL);
	ssize_t done;

	if (!append)
		return -ENOMEM;
	append->inode = inode;
	append->fs = eggsfs_of(inode->i_sb);
	append->dir = dir;
	append->offset = offset;
	INIT_DELAYED_WORK(&append->renewal, renew_turn);
	done = run(append, from);
	if (append->client)
		end_turn(append);
	if (done > 0) {
		eggsfs_apply_own(inode, &append->result.attributes);
		eggsfs_update_version(inode);
		*end = append->result.attributes.size;
	}
	kfree(append);
	return done == -ENOENT ? -ESTALE : done;
}
