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

/* Answers the recalls of one shard while this mount has saved drafts there. */
struct eggsfs_recalls {
	struct work_struct work;
	struct eggsfs *fs;
	atomic_t drafts;
};

struct eggsfs {
	struct eggs_cluster cluster;
	struct workqueue_struct *readers; /* of pages that are read ahead */
	struct workqueue_struct *later; /* for what nobody waits for */
	struct workqueue_struct *errands; /* that wait for shards, and for no lock */
	atomic_long_t gathered; /* pages that were written and not stored yet */
	spinlock_t policy_lock; /* guards the two below */
	struct eggsfs_policy policies[EGGSFS_POLICIES_MAX];
	unsigned int next_policy;
	struct eggsfs_recalls recalls[EGGS_SHARDS];
	struct net *net;
	struct super_block *sb;
	/* As mounted. */
	char *registries[EGGS_REGISTRIES_MAX];
	u64 root;
	int helper; /* a descriptor of the process that mounts */
};

/* A file, a directory and so on; or one version of the content of a file, see versions.c. */
struct eggsfs_inode {
	spinlock_t lock; /* guards the stamp, the draft, and the extents that are known */
	unsigned long asked; /* when the attributes were, in jiffies */
	s64 changed; /* how many changes there had been after the last one of this inode */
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
int eggsfs_ask_name(struct eggsfs *fs, const struct eggs_name *name, struct eggs_dentry *found);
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

/* The same, where the answer to the change has the attributes. */
static inline void eggsfs_apply_own(struct inode *inode, const struct wire_attributes *attributes)
{
	eggsfs_expire(inode);
	eggsfs_apply(inode, attributes, READ_ONCE(eggsfs_inode_of(inode)->changed));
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
/* If a new file was saved by fsync, shows it: the servers can then change its name. */
int eggsfs_draft_show_saved(struct inode *inode);
/* Shows what was written so far, because a lock of the file ends. */
int eggsfs_draft_show_written(struct inode *inode);
/* Gives a new file its name, or joins the file that has it. Tells the number of that file. */
int eggsfs_draft_claim_name(struct inode *inode, u64 *file);
/* The name will be gone. Tells whether only this mount knew it. */
int eggsfs_draft_removed(struct inode *inode, bool *was_unknown);
/* The name was given to another file. */
void eggsfs_draft_replaced(struct inode *inode);
/* Renames a file that only this mount knows. -ENOENT if the servers know it. */
int eggsfs_draft_rename_unknown(struct inode *inode, struct inode *dir, const struct qstr *name,
				bool is_exclusive);
/* The servers have renamed the file. */
void eggsfs_draft_renamed(struct inode *inode, struct inode *dir, const struct qstr *name);
/* Takes the part of a change that is meant for a draft. Returns 1 if nothing is left of it. */
int eggsfs_draft_setattr(eggs_idmap *idmap, struct inode *inode, const struct iattr *attr,
			 struct eggs_attribute_change *change);
bool eggsfs_draft_is_unknown(struct inode *inode);
/* Whether this mount has newer content than other clients see; @stat gets its size, or is NULL. */
bool eggsfs_draft_stat(struct inode *inode, struct kstat *stat);
/* Whether a signal ends the process that runs this. */
bool eggsfs_is_dying(void);

/* recalls.c */
void eggsfs_init_recalls(struct eggsfs *fs);
/* Before a draft is saved, and after it has ended. */
void eggsfs_begin_recalls(struct eggsfs *fs, u64 draft);
void eggsfs_end_recalls(struct eggsfs *fs, u64 draft);

/* commit.c */
struct eggsfs_committed {
	struct wire_attributes attributes;
	u32 refusal;
};

/* Takes the answer to a change, and ends it. @place is where it may have left an old version. */
int eggsfs_take_committed(struct eggsfs *fs, struct eggs_change *change, int err,
			  const struct eggs_name *place, struct eggsfs_committed *result);
/* Waits while another client has the turn. @send is eggs_change_shard or the function below. */
int eggsfs_commit(struct eggsfs *fs, const struct eggs_commit *commit,
		  int (*send)(struct eggs_cluster *, u64, struct eggs_change *),
		  struct eggsfs_committed *result);
/* A signal does not interrupt this, so the caller learns the outcome. */
int eggsfs_change_to_the_end(struct eggs_cluster *cluster, u64 inode, struct eggs_change *change);

/* append.c */
/* Adds bytes to a file in one piece. The policies of @dir hold. Tells where they end. */
ssize_t eggsfs_append(struct inode *inode, u64 dir, struct iov_iter *from, loff_t *end);

/* locks.c */
int eggsfs_flock(struct file *file, int command, struct file_lock *lock);
int eggsfs_record_lock(struct file *file, int command, struct file_lock *lock);
/* Sets all locks that @client has of a file. -EAGAIN if another client has one in the way. */
int eggsfs_set_locks(struct eggsfs *fs, u64 file, u64 client, bool continues,
		     const struct wire_lock_range *ranges, u32 count);

/* versions.c: all of these inodes are let go with iput */
struct inode *eggsfs_get_version(struct super_block *sb, u64 file, struct wire_content_stamp stamp);
/* Asks the shard which version of a file is current, and how long it is. */
struct inode *eggsfs_current_version(struct inode *inode);
/* For content that is not published. */
struct inode *eggsfs_private_version(struct super_block *sb, const struct eggs_transient *transient,
				     u64 size);
/* Lets the version of a file grow to the size in its attributes. */
void eggsfs_update_version(struct inode *inode);
struct wire_content_stamp eggsfs_known_stamp(struct inode *inode);
/* A page that is up to date. The caller puts it. */
struct page *eggsfs_version_page(struct inode *version, struct file_ra_state *ahead, u64 index);
ssize_t eggsfs_read_version(struct inode *version, struct file_ra_state *ahead, u64 pos,
			    struct iov_iter *to);

/* attributes.c */
/* The inode of what this mount has made just now. */
struct inode *eggsfs_new_inode(struct super_block *sb, u64 number, u64 size,
			       const struct eggs_new_attributes *new);
void eggsfs_current_attributes(struct inode *inode, struct eggs_new_attributes *now, s64 *ctime);
int eggsfs_send_attributes(struct eggsfs *fs, u64 inode, const struct eggs_attribute_change *wanted,
			   struct wire_attributes *attributes);
int eggsfs_setattr(eggs_idmap *idmap, struct dentry *dentry, struct iattr *attr);

/* dir.c */
extern const struct file_operations eggsfs_dir_operations;

/* file.c */
extern const struct file_operations eggsfs_file_operations;

/* An open file. */
struct eggsfs_handle {
	struct eggsfs_draft *draft; /* that it has joined; once set, it stays */
	struct inode *opened; /* the version at open, which has the pages of f_mapping; or NULL */
	struct inode *version; /* that it reads now, or NULL; guarded by f_lock */
	bool may_append;
	bool has_appended_to_draft;
};

/* From now on, the open file reads the current version. */
int eggsfs_move_to_current(struct file *file);

/* pages.c */
extern const struct address_space_operations eggsfs_address_space_operations;

/* extents.c: their inodes are versions */
struct eggsfs_extent {
	struct list_head list;
	struct kref ref;
	unsigned long until; /* when to ask for it again, in jiffies */
	struct eggs_extent extent;
	u8 bytes[]; /* of an inline extent */
};

/* Remembers the @count extents of an answer. */
int eggsfs_remember_extents(struct inode *inode, struct eggs_reader *r, u32 count);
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
 * Stores @size bytes as the extent of a transient file that begins at @offset, on a whole page.
 * They are in @pages, from index @first on; pages that are not there are zero.
 */
int eggsfs_store(struct eggs_cluster *cluster, const struct eggs_transient *transient,
		 const struct eggs_policies *policies, u64 offset, struct xarray *pages, u64 first,
		 u64 size);

/* xattr.c */
extern const struct xattr_handler *eggsfs_xattr_handlers[];
ssize_t eggsfs_listxattr(struct dentry *dentry, char *list, size_t size);
int eggsfs_copy_xattrs(struct eggsfs *fs, u64 from, u64 to);

#endif
