// SPDX-License-Identifier: GPL-2.0-only
/*
 * flock and fcntl locks. The kernel keeps the programs of this host apart. The shard of the file
 * gets all their locks together, as those of one client, and keeps other hosts away.
 */
#include <linux/delay.h>
#include <linux/fs.h>
#if __has_include(<linux/filelock.h>)
#include <linux/filelock.h>
#endif
#include <linux/ktime.h>
#include <linux/random.h>
#include <linux/slab.h>

#include "vfs/vfs.h"
#include "write/draft.h"

/* Times between two attempts to get a lock that another host has. */
#define POLL_MS_MIN 10
#define POLL_MS_MAX 200

struct eggsfs_locks {
	struct inode *inode;
	u64 client; /* random: two inodes may stand for one file */
	struct delayed_work renewal; /* holds the inode while it is active */

	struct mutex lock; /* guards all below, and changes of the kernel's locks of the file */
	u64 file;
	bool is_renewed;
	bool is_unsure; /* the shard may have other ranges than these */
	bool is_lost; /* they have expired, and programs still hold them */
	ktime_t confirmed; /* the boot time, which counts suspensions, of the last renewal */
	u32 count;
	struct wire_lock_range *ranges; /* that the shard has; NULL if there are none */
};

static void describe(const struct file_lock *lock, struct wire_lock_range *range)
{
	bool is_flock = lock->EGGS_LOCK(flags) & FL_FLOCK;

	memset(range, 0, sizeof(*range)); /* ranges are compared as bytes */
	range->space.kind = is_flock ? wire_lock_space_is_flock : wire_lock_space_is_record;
	range->first = lock->fl_start;
	range->last = lock->fl_end == OFFSET_MAX ? U64_MAX : lock->fl_end;
	range->kind.kind = lock->EGGS_LOCK(type) == F_WRLCK ? wire_lock_kind_is_exclusive :
							      wire_lock_kind_is_shared;
}

/* Many programs may share one lock. False if there is no room. */
static bool add_lock(struct wire_lock_range *ranges, u32 *count, const struct file_lock *lock)
{
	struct wire_lock_range range;

	describe(lock, &range);
	for (u32 i = 0; i < *count; i++)
		if (!memcmp(&ranges[i], &range, sizeof(range)))
			return true;
	if (*count == EGGS_LOCK_RANGES_MAX)
		return false;
	memcpy(&ranges[(*count)++], &range, sizeof(range));
	return true;
}

/* NULL if no program has ever had one. */
static struct file_lock_context *local_locks(struct inode *inode)
{
	return smp_load_acquire(&inode->i_flctx); /* fs/locks.c sets it once */
}

/* All locks that programs of this host have, and @wanted unless it is NULL. */
static int gather(struct inode *inode, const struct file_lock *wanted,
		  struct wire_lock_range *ranges, u32 *count)
{
	struct file_lock_context *context = local_locks(inode);
	struct file_lock *lock;
	bool fits = true;

	*count = 0;
	if (context) {
		spin_lock(&context->flc_lock);
		list_for_each_entry(lock, &context->flc_flock, EGGS_LOCK(list))
			fits = fits && add_lock(ranges, count, lock);
		list_for_each_entry(lock, &context->flc_posix, EGGS_LOCK(list))
			fits = fits && add_lock(ranges, count, lock);
		spin_unlock(&context->flc_lock);
	}
	return fits && (!wanted || add_lock(ranges, count, wanted)) ? 0 : -ENOLCK;
}

/* Otherwise a shard without these locks has only ended them on an earlier request. */
static bool is_overdue(const struct eggsfs_locks *locks)
{
	return ktime_ms_delta(ktime_get_boottime(), locks->confirmed) > 2 * EGGS_LOCK_RENEW_MS;
}

/* Unsaved content must not replace that of the next holder. */
static void fail_draft(struct inode *inode)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);

	if (!IS_ERR_OR_NULL(draft)) {
		draft->error = -EIO;
		eggsfs_unlock_draft(draft);
	}
}

static int send(struct eggsfs_locks *locks, const struct wire_lock_range *ranges, u32 count)
{
	struct eggsfs *fs = eggsfs_of(locks->inode->i_sb);
	bool continues = locks->count && (count || is_overdue(locks));
	ktime_t began = ktime_get_boottime();
	int err;

	if (locks->is_lost)
		return -ENOLCK;
	err = eggsfs_set_locks(fs, locks->file, locks->client, continues, ranges, count);
	if (!err)
		locks->confirmed = began;
	if (err != -ESTALE)
		return err;
	pr_warn_ratelimited("eggsfs: locks of inode %llu expired: other hosts may have had them\n",
			    locks->file);
	WRITE_ONCE(locks->is_lost, true);
	fail_draft(locks->inode);
	return -ENOLCK;
}

/* Tells the shard the locks of this host and @wanted, unless it has just these. */
static int tell_shard(struct eggsfs_locks *locks, const struct file_lock *wanted)
{
	struct wire_lock_range *ranges;
	u32 count;
	int err;

	ranges = kvcalloc(EGGS_LOCK_RANGES_MAX, sizeof(*ranges), GFP_KERNEL);
	err = ranges ? gather(locks->inode, wanted, ranges, &count) : -ENOMEM;
	if (!err && (locks->is_unsure || count != locks->count ||
		     (count && memcmp(ranges, locks->ranges, count * sizeof(*ranges)))))
		err = send(locks, ranges, count);
	if (err != -EAGAIN)
		locks->is_unsure = err;
	if (!err) {
		locks->count = count;
		swap(locks->ranges, ranges);
	}
	kvfree(ranges);
	return err;
}

/*
 * As in NFS version 4, programs cannot go on writing a file whose locks have expired. If a renewal
 * is missing, only the shard knows that.
 */
int eggsfs_check_locks(struct inode *inode)
{
	struct eggsfs_locks *locks = READ_ONCE(eggsfs_inode_of(inode)->locks);
	int err = 0;

	if (!locks)
		return 0;
	if (READ_ONCE(locks->count) && is_overdue(locks)) {
		if (mutex_lock_killable(&locks->lock))
			return -EINTR;
		locks->is_unsure |= locks->count && is_overdue(locks);
		err = tell_shard(locks, NULL);
		if (err)
			fail_draft(inode);
		mutex_unlock(&locks->lock);
	}
	return err || READ_ONCE(locks->is_lost) ? -EIO : 0;
}

static bool has_local_locks(struct inode *inode)
{
	struct file_lock_context *context = local_locks(inode);

	return context && !(list_empty(&context->flc_flock) && list_empty(&context->flc_posix));
}

/* Also ends the locks that a program could not. If that fails, they expire. */
static void renew(struct work_struct *work)
{
	struct eggsfs_locks *locks =
		container_of(to_delayed_work(work), struct eggsfs_locks, renewal);
	struct inode *inode = locks->inode;
	bool is_renewed;

	mutex_lock(&locks->lock);
	if (locks->count)
		locks->is_unsure = true;
	tell_shard(locks, NULL);
	is_renewed = has_local_locks(inode);
	locks->is_renewed = is_renewed;
	if (is_renewed) {
		queue_delayed_work(eggsfs_of(inode->i_sb)->later, &locks->renewal,
				   msecs_to_jiffies(EGGS_LOCK_RENEW_MS));
	} else {
		kvfree(locks->ranges);
		locks->ranges = NULL;
		locks->count = 0;
		WRITE_ONCE(locks->is_lost, false);
	}
	mutex_unlock(&locks->lock);
	if (!is_renewed)
		iput(inode);
}

/* Lets the lock go, and has the work do what is left. */
static void finish(struct eggsfs_locks *locks)
{
	struct workqueue_struct *later = eggsfs_of(locks->inode->i_sb)->later;
	bool is_urgent = locks->is_unsure || !has_local_locks(locks->inode);

	if (locks->is_lost && !has_local_locks(locks->inode)) {
		WRITE_ONCE(locks->is_lost, false);
		locks->count = 0;
	}
	if (!locks->is_renewed) {
		locks->is_renewed = true;
		ihold(locks->inode);
		queue_delayed_work(later, &locks->renewal,
				   is_urgent ? 0 : msecs_to_jiffies(EGGS_LOCK_RENEW_MS));
	} else if (is_urgent && cancel_delayed_work(&locks->renewal)) { /* else it runs already */
		queue_delayed_work(later, &locks->renewal, 0);
	}
	mutex_unlock(&locks->lock);
}

static struct eggsfs_locks *locks_of(struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct eggsfs_locks *locks = READ_ONCE(known->locks), *other;

	if (locks)
		return locks;
	locks = kzalloc(sizeof(*locks), GFP_KERNEL);
	if (!locks)
		return NULL;
	locks->inode = inode;
	locks->client = get_random_u64();
	mutex_init(&locks->lock);
	INIT_DELAYED_WORK(&locks->renewal, renew);
	other = cmpxchg(&known->locks, NULL, locks);
	if (other)
		kfree(locks);
	return other ? other : locks;
}

/* Asks the kernel, with FL_SLEEP and FL_ACCESS as in @flags. FL_ACCESS does not take the lock. */
static int lock_locally(struct file *file, struct file_lock *lock, unsigned int flags)
{
	unsigned int before = lock->EGGS_LOCK(flags);
	int err;

	lock->EGGS_LOCK(flags) = (before & ~FL_SLEEP) | flags;
	err = locks_lock_file_wait(file, lock);
	lock->EGGS_LOCK(flags) = before;
	return err;
}

/* The next holder sees what this one has written. */
static int unlock(struct file *file, struct file_lock *lock)
{
	struct inode *inode = file_inode(file);
	struct eggsfs_locks *locks = READ_ONCE(eggsfs_inode_of(inode)->locks);
	bool is_dying = eggsfs_is_dying();
	int err;

	if (!locks || !has_local_locks(inode))
		return 0;
	if (!is_dying && !eggsfs_check_locks(inode))
		eggsfs_draft_show_written(inode); /* close tells an error */
	mutex_lock(&locks->lock);
	err = lock_locally(file, lock, 0);
	if (is_dying)
		locks->is_unsure = true;
	else
		tell_shard(locks, NULL);
	if (locks->is_lost)
		err = -ENOLCK;
	finish(locks);
	return err;
}

static int try_lock(struct eggsfs_locks *locks, struct file *file, struct file_lock *lock)
{
	u64 number;
	int err = eggsfs_draft_claim_name(locks->inode, &number);

	if (err)
		return err;
	if (mutex_lock_killable(&locks->lock))
		return -EINTR;
	if (!locks->file)
		locks->file = number;
	err = lock_locally(file, lock, FL_ACCESS);
	if (!err)
		err = tell_shard(locks, lock);
	if (!err) {
		err = S_ISDIR(locks->inode->i_mode) ? 0 : eggsfs_move_to_current(file);
		if (!err)
			err = lock_locally(file, lock, 0);
		tell_shard(locks, NULL); /* the new lock may have replaced others */
	}
	finish(locks);
	return err;
}

/* As on a disk, a flock that cannot be converted at once is given up. Else two would deadlock. */
static void drop_flock(struct file *file, struct file_lock *lock)
{
	unsigned char type = lock->EGGS_LOCK(type);
	struct file_lock_context *context = local_locks(file_inode(file));
	struct file_lock *held;
	bool is_held = false;

	if (!context)
		return;
	spin_lock(&context->flc_lock);
	list_for_each_entry(held, &context->flc_flock, EGGS_LOCK(list))
		is_held |= held->EGGS_LOCK(file) == file;
	spin_unlock(&context->flc_lock);
	if (!is_held)
		return;
	lock->EGGS_LOCK(type) = F_UNLCK;
	unlock(file, lock);
	lock->EGGS_LOCK(type) = type;
}

static int set_lock(struct file *file, struct file_lock *lock)
{
	unsigned int flags = lock->EGGS_LOCK(flags), pause_ms = 0;
	struct eggsfs_locks *locks;
	int err;

	if (lock->EGGS_LOCK(type) == F_UNLCK)
		return unlock(file, lock);
	locks = locks_of(file_inode(file));
	if (!locks)
		return -ENOMEM;
	for (;;) {
		err = try_lock(locks, file, lock);
		if (err == -EAGAIN && (flags & FL_FLOCK))
			drop_flock(file, lock);
		if (err != -EAGAIN || !(flags & FL_SLEEP))
			return err;
		if (pause_ms && msleep_interruptible(pause_ms))
			return -ERESTARTSYS;
		pause_ms = clamp_t(unsigned int, 2 * pause_ms, POLL_MS_MIN, POLL_MS_MAX);
		err = lock_locally(file, lock, FL_ACCESS | FL_SLEEP);
		if (err)
			return err;
	}
}

int eggsfs_flock(struct file *file, int command, struct file_lock *lock)
{
	return set_lock(file, lock);
}

static int ask_conflict(struct eggsfs_locks *locks, const struct wire_lock_range *wanted,
			struct wire_lock_range *conflict)
{
	u64 file = READ_ONCE(locks->file) ? locks->file : locks->inode->i_ino;
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_test_lock(&question.w, file, locks->client, wanted);
	err = eggs_ask(&eggsfs_of(locks->inode->i_sb)->cluster, file, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_conflict_reply(&r, conflict);
	eggs_call_end(call);
	return err;
}

/* The lock of another host has process number 0. */
static int test_lock(struct file *file, struct file_lock *lock)
{
	struct eggsfs_locks *locks = locks_of(file_inode(file));
	struct wire_lock_range wanted, conflict;
	int err;

	if (!locks)
		return -ENOMEM;
	describe(lock, &wanted);
	posix_test_lock(file, lock);
	if (lock->EGGS_LOCK(type) != F_UNLCK)
		return 0;
	err = ask_conflict(locks, &wanted, &conflict);
	if (err != -EAGAIN)
		return err;
	lock->EGGS_LOCK(type) =
		conflict.kind.kind == wire_lock_kind_is_exclusive ? F_WRLCK : F_RDLCK;
	lock->EGGS_LOCK(pid) = 0;
	lock->fl_start = min_t(u64, conflict.first, OFFSET_MAX);
	lock->fl_end = min_t(u64, conflict.last, OFFSET_MAX);
	return 0;
}

int eggsfs_record_lock(struct file *file, int command, struct file_lock *lock)
{
	return IS_GETLK(command) ? test_lock(file, lock) : set_lock(file, lock);
}
