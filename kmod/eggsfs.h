/* SPDX-License-Identifier: GPL-2.0-only */
/* The state of a mount, an inode and an open file, which read/, write/ and vfs/ share. */
#ifndef EGGSFS_H
#define EGGSFS_H

#include <linux/fs.h>
#include <linux/workqueue.h>
#include <linux/xarray.h>

#include "cluster/cluster.h"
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

/* What a shard has said about the forms under the extent policy of a directory. */
struct eggsfs_told_forms {
	u64 dir;
	unsigned long taken; /* in jiffies */
	struct eggs_forms forms;
};

#define EGGSFS_FORMS_MAX 8

/* What a shard has said about the quotas of a directory. */
struct eggsfs_told_quotas {
	u64 dir;
	unsigned long taken; /* in jiffies */
	struct eggs_quotas quotas;
};

struct eggsfs {
	struct eggs_cluster cluster;
	struct workqueue_struct *readers; /* of pages that are read ahead */
	struct workqueue_struct *later; /* for what nobody waits for */
	struct workqueue_struct *errands; /* that wait for shards, and for no lock */
	atomic_long_t gathered; /* pages that were written and not stored yet */
	spinlock_t policy_lock; /* guards the four below */
	struct eggsfs_policy policies[EGGSFS_POLICIES_MAX];
	unsigned int next_policy;
	struct eggsfs_told_forms forms[EGGSFS_FORMS_MAX];
	unsigned int next_forms;
	struct mutex quota_lock; /* guards the two below, see write/quotas.c */
	struct list_head quotas;
	struct eggsfs_told_quotas last_quotas;
	unsigned long last_removal; /* of a name, in jiffies */
	struct net *net;
	struct super_block *sb;
	/* As mounted. */
	char *registries[EGGS_REGISTRIES_MAX];
	u64 root;
	int helper; /* a descriptor of the process that mounts */
};

/* A file, a directory and so on; or one version of the content of a file, see read/versions.c. */
struct eggsfs_inode {
	spinlock_t lock; /* guards the stamp, the draft, and the extents that are known */
	unsigned long asked; /* when the attributes were, in jiffies */
	s64 changed; /* how many changes there had been after the last one of this inode */
	unsigned long rights_asked; /* like @asked, whatever this mount has changed since */
	u32 acls; /* which ones it has: the bits of its mode above the type */
	s64 created; /* in nanoseconds */

	/* Of a file. */
	struct wire_content_stamp stamp; /* its content, when the servers last told it */
	struct eggsfs_draft *draft; /* new content that is being written */
	struct eggsfs_locks *locks; /* NULL until a program wants one */
	atomic_t opens;
	bool is_renumbered; /* it was published under another number than that of this inode */

	/* Of a directory. */
	atomic_t drafts; /* files being written in it that only this mount knows */
	unsigned long wanted; /* when a name in it was used, in jiffies */

	/* Of a version. */
	u64 file;
	u64 version; /* 0 for the current one of a file that only this mount changes */
	u64 cookie; /* of a file that is not published, else 0 */
	struct rw_semaphore growing; /* readers share it */
	struct list_head extents;
	unsigned int extent_count;

	struct inode vfs;
};

/* An open file. */
struct eggsfs_handle {
	struct eggsfs_draft *draft; /* that it has joined; once set, it stays */
	struct inode *opened; /* the version at open, which has the pages of f_mapping; or NULL */
	struct inode *version; /* that it reads now, or NULL; guarded by f_lock */
	bool may_append;
	bool has_appended_to_draft;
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

/* Whether the attributes of an inode may be used without asking. */
static inline bool eggsfs_has_attributes(struct inode *inode)
{
	return eggs_is_frozen(inode->i_ino) ||
	       eggsfs_is_fresh(READ_ONCE(eggsfs_inode_of(inode)->asked));
}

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

static inline struct wire_content_stamp eggsfs_stamp_of(const struct wire_attributes *attributes)
{
	return (struct wire_content_stamp){ attributes->version, attributes->size };
}

/* A name in the directory is used. */
static inline void eggsfs_want(struct inode *dir)
{
	struct eggsfs_inode *known = eggsfs_inode_of(dir);

	if (READ_ONCE(known->wanted) != jiffies)
		WRITE_ONCE(known->wanted, jiffies);
}

#endif
