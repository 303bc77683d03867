/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Where kernels differ. conftest.sh finds out which way this one has it, by compiling; versions say
 * little about backports.
 */
#ifndef EGGSFS_COMPAT_H
#define EGGSFS_COMPAT_H

#include <linux/fs.h>
#include <linux/posix_acl.h>

#ifdef EGGS_HAVE_IDMAP
#define eggs_idmap struct mnt_idmap
#else
#define eggs_idmap struct user_namespace
#endif

#ifdef EGGS_HAVE_FILLATTR_MASK
#define eggs_fillattr(idmap, mask, inode, stat) generic_fillattr(idmap, mask, inode, stat)
#else
#define eggs_fillattr(idmap, mask, inode, stat) generic_fillattr(idmap, inode, stat)
#endif

static inline void eggs_set_times(struct inode *inode, struct timespec64 atime,
				  struct timespec64 mtime, struct timespec64 ctime)
{
#ifdef EGGS_HAVE_INODE_SET_MTIME
	inode_set_atime_to_ts(inode, atime);
	inode_set_mtime_to_ts(inode, mtime);
#else
	inode->i_atime = atime;
	inode->i_mtime = mtime;
#endif
#ifdef EGGS_HAVE_INODE_SET_CTIME
	inode_set_ctime_to_ts(inode, ctime);
#else
	inode->i_ctime = ctime;
#endif
}

static inline void eggs_get_times(struct inode *inode, struct timespec64 *atime,
				  struct timespec64 *mtime, struct timespec64 *ctime)
{
#ifdef EGGS_HAVE_INODE_SET_MTIME
	*atime = inode_get_atime(inode);
	*mtime = inode_get_mtime(inode);
#else
	*atime = inode->i_atime;
	*mtime = inode->i_mtime;
#endif
#ifdef EGGS_HAVE_INODE_SET_CTIME
	*ctime = inode_get_ctime(inode);
#else
	*ctime = inode->i_ctime;
#endif
}

/* The content was changed just now. */
static inline void eggs_touch(struct inode *inode)
{
	struct timespec64 atime, mtime, ctime;

	eggs_get_times(inode, &atime, &mtime, &ctime);
	ktime_get_real_ts64(&mtime);
	eggs_set_times(inode, atime, mtime, mtime);
}

/* Whether iget_locked has made it just now. */
static inline bool eggs_is_new(struct inode *inode)
{
#ifdef EGGS_HAVE_INODE_STATE_READ
	return inode_state_read_once(inode) & I_NEW;
#else
	return inode->i_state & I_NEW;
#endif
}

/* @queue has to stay until d_lookup_done. */
static inline struct dentry *eggs_alloc_parallel(struct dentry *dir, const struct qstr *name,
						 wait_queue_head_t *queue)
{
#ifdef EGGS_HAVE_ALLOC_PARALLEL_ALONE
	return d_alloc_parallel(dir, name);
#else
	return d_alloc_parallel(dir, name, queue);
#endif
}

#ifndef EGGS_HAVE_SET_DEFAULT_D_OP
#define set_default_d_op(sb, operations) ((sb)->s_d_op = (operations))
#endif

/* What all kinds of locks have. */
#ifdef EGGS_HAVE_LOCK_CORE
#define EGGS_LOCK(field) c.flc_##field
#else
#define EGGS_LOCK(field) fl_##field
#endif

#endif
