/* SPDX-License-Identifier: GPL-2.0-only */
/* What the parts of the file system share. */
#ifndef EGGSFS_H
#define EGGSFS_H

#include <linux/fs.h>
#include <linux/workqueue.h>
#include <linux/xarray.h>

#include "cluster.h"
#include "compat.h"

/* For how long names and attributes are believed without asking: other clients change them. */
#define EGGSFS_TTL_MS 1000

/* What a directory says about files below it. */
struct eggsfs_policy {
	u64 dir;
	u64 parent;
	unsigned long taken; /* in jiffies */
	struct eggs_policies own;
};

#define EGGSFS_POLICIES_MAX 32

struct eggsfs {
	struct eggs_cluster cluster;
	struct workqueue_struct *readers; /* of pages that are read ahead */
	struct workqueue_struct *later; /* for what nobody waits for */
	atomic_long_t gathered; /* pages that were written and not stored yet */
	spinlock_t policy_lock; /* guards the two below */
	struct eggsfs_policy policies[EGGSFS_POLICIES_MAX];
	unsigned int next_policy;
	struct net *net;
	struct super_block *sb;
	/* As mounted. */
	char *registries[EGGS_REGISTRIES_MAX];
	char *secret_file;
};

struct eggsfs_inode {
	unsigned long asked; /* when the attributes were, in jiffies */
	s64 changed; /* how many changes there had been after the last one of this inode */
	s64 created; /* in nanoseconds */
	spinlock_t lock; /* guards the extents that are known */
	struct list_head extents;
	unsigned int extent_count;
	struct eggsfs_draft *draft; /* new content that is not published; also guarded by the lock */
	u64 cookie; /* of a file that is not published, else 0 */
	atomic_t drafts; /* of a directory: files being written in it that only this mount knows */
	unsigned long wanted; /* of a directory: when a name in it was used, in jiffies */
	struct inode vfs;
};

static inline struct eggsfs *eggsfs_of(const struct super_block *sb)
{
	return sb->s_fs_info;
}

static inline struct eggsfs_inode *eggsfs_inode_of(struct inode *inode)
{
	return container_of(inode, struct eggsfs_inode, vfs);
}

static inline bool eggsfs_is_fresh(unsigned long since)
{
	return time_before(jiffies, since + msecs_to_jiffies(EGGSFS_TTL_MS));
}

/* inode.c */
extern const struct inode_operations eggsfs_dir_inode_operations;
extern const struct dentry_operations eggsfs_dentry_operations;
struct inode *eggsfs_iget(struct super_block *sb, u64 number, const struct wire_attributes *known,
			  s64 since);
int eggsfs_refresh(struct inode *inode);
struct dentry *eggsfs_lookup(struct inode *dir, struct dentry *dentry, unsigned int flags);
/* Takes attributes over. @since is how many changes there had been when they were asked for. */
void eggsfs_apply(struct inode *inode, const struct wire_attributes *attributes, s64 since);
void eggsfs_set_links(struct inode *inode, u32 links);
/* How many changes this mount has begun and ended so far. */
static inline s64 eggsfs_changes(const struct super_block *sb)
{
	return atomic64_read(&eggsfs_of(sb)->cluster.changes);
}

/* What was asked for then is not believed any more. */
static inline unsigned long eggsfs_long_ago(void)
{
	return jiffies - msecs_to_jiffies(EGGSFS_TTL_MS) - 1;
}

/* This mount has changed the inode: the next one who wants attributes asks for them. */
static inline void eggsfs_expire(struct inode *inode)
{
	WRITE_ONCE(eggsfs_inode_of(inode)->changed, eggsfs_changes(inode->i_sb));
	WRITE_ONCE(eggsfs_inode_of(inode)->asked, eggsfs_long_ago());
}

/* A name in the directory is used. */
static inline void eggsfs_want(struct inode *dir)
{
	struct eggsfs_inode *known = eggsfs_inode_of(dir);

	if (READ_ONCE(known->wanted) != jiffies)
		WRITE_ONCE(known->wanted, jiffies);
}

/* namei.c */
struct eggs_name eggsfs_name(const struct inode *dir, const struct qstr *name);
struct eggs_new_attributes eggsfs_new_attributes(const struct inode *dir, umode_t mode);
int eggsfs_mkdir(struct inode *dir, struct dentry *dentry, umode_t mode);
int eggsfs_rmdir(struct inode *dir, struct dentry *dentry);
int eggsfs_unlink(struct inode *dir, struct dentry *dentry);
int eggsfs_rename(eggs_idmap *idmap, struct inode *from_dir, struct dentry *from,
		  struct inode *to_dir, struct dentry *to, unsigned int flags);
int eggsfs_symlink(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, const char *target);
int eggsfs_mknod(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, umode_t mode,
		 dev_t device);
int eggsfs_atomic_open(struct inode *dir, struct dentry *dentry, struct file *file,
		       unsigned int flags, umode_t mode);
/* Fails if the name is taken. */
int eggsfs_create(struct inode *dir, struct dentry *dentry, umode_t mode);
int eggsfs_link(struct dentry *from, struct inode *dir, struct dentry *dentry);

/* draft.c: files that are being written */
/* Gives a file another size. @file is what it is open as, or NULL. */
int eggsfs_resize(struct dentry *dentry, struct file *file, u64 size);
/* The name will be gone. Tells whether only this mount knew it. */
int eggsfs_draft_removed(const struct dentry *dentry, bool *was_unknown);
/* The name was given to another file. */
void eggsfs_draft_replaced(const struct dentry *dentry);
/* -ENOENT if there is no draft. */
int eggsfs_draft_renamed(const struct dentry *dentry, struct inode *dir, const struct qstr *name,
			 bool is_exclusive);
bool eggsfs_draft_is_unknown(const struct dentry *dentry);
/* Whether this mount has newer content than the servers; @stat is told its size, or is NULL. */
bool eggsfs_draft_stat(const struct dentry *dentry, struct kstat *stat);
bool eggsfs_has_draft(struct inode *inode);

/* attributes.c */
void eggsfs_begin_attributes(struct inode *inode, const struct eggs_new_attributes *new);
void eggsfs_current_attributes(struct inode *inode, struct eggs_new_attributes *now, s64 *ctime);
int eggsfs_setattr(eggs_idmap *idmap, struct dentry *dentry, struct iattr *attr);

/* dir.c */
extern const struct file_operations eggsfs_dir_operations;

/* file.c */
extern const struct file_operations eggsfs_file_operations;

/* pages.c */
extern const struct address_space_operations eggsfs_address_space_operations;

/* extents.c */
struct eggsfs_extent {
	struct list_head list;
	struct kref ref;
	unsigned long until; /* when to ask for it again, in jiffies */
	struct eggs_extent extent;
	u8 bytes[]; /* of an inline extent */
};

struct eggsfs_extent *eggsfs_find_extent(struct inode *inode, u64 pos);
void eggsfs_put_extent(struct eggsfs_extent *extent);
void eggsfs_forget_extents(struct inode *inode);
/* Blocks have moved, or will soon: asks for the extent again after a while. */
void eggsfs_doubt_extent(struct eggsfs_extent *extent);

/* blocks.c */

/* Pages of the page cache that follow each other, from byte @pos of the file on. */
struct eggsfs_sink {
	u64 pos;
	struct page **pages;
	unsigned int count;
};

void eggsfs_fill(const struct eggsfs_sink *sink, u64 pos, const u8 *bytes, size_t len);
/*
 * Reads bytes @from to @to of an extent in blocks. A patient reader also asks services that were
 * slow, or should not be read from.
 */
int eggsfs_read_blocks(struct eggs_cluster *cluster, const struct eggs_extent *extent, u64 from,
		       u64 to, const struct eggsfs_sink *sink, bool is_patient, bool *is_degraded);

/* policies.c */
int eggsfs_policies(struct eggsfs *fs, u64 dir, struct eggs_policies *all);

/* store.c */
/*
 * Stores @size bytes as the extent of a transient file that begins at @offset, on a whole page. The
 * file's pages are found by their index; those that are not there are zero.
 */
int eggsfs_store(struct eggs_cluster *cluster, const struct eggs_transient *transient,
		 const struct eggs_policies *policies, u64 offset, struct xarray *pages, u64 size);

/* xattr.c */
extern const struct xattr_handler *eggsfs_xattr_handlers[];
ssize_t eggsfs_listxattr(struct dentry *dentry, char *list, size_t size);
int eggsfs_copy_xattrs(struct eggsfs *fs, u64 from, u64 to);

#endif
