/* SPDX-License-Identifier: GPL-2.0-only */
/* Writing: drafts, appends, attributes, and how their bytes reach the servers. */
#ifndef EGGSFS_WRITE_H
#define EGGSFS_WRITE_H

#include "read/read.h"

/* draft.c: files that are being written */
/* Gives a file another size. @file is what it is open as, or NULL. */
int eggsfs_resize(struct dentry *dentry, struct file *file, u64 size);
/* Shows what was written so far. */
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
/* Whether a signal ends the process that runs this. */
bool eggsfs_is_dying(void);

/* attributes.c */
bool eggsfs_draft_is_unknown(struct inode *inode);
/* Whether this mount has newer content than other clients see; @stat gets its size, or is NULL. */
bool eggsfs_draft_stat(struct inode *inode, struct kstat *stat);
void eggsfs_set_links(struct inode *inode, u32 links);
/* Takes attributes over. @since is how many changes there had been when they were asked for. */
void eggsfs_apply(struct inode *inode, const struct wire_attributes *attributes, s64 since);
/* The same for the attributes in the answer to a change of this mount. */
void eggsfs_apply_own(struct inode *inode, const struct wire_attributes *attributes);
int eggsfs_ask_attributes(struct super_block *sb, u64 number, struct wire_attributes *attributes);
int eggsfs_refresh(struct inode *inode);
#define EGGSFS_ACCESS_ACL (1U << 16)
#define EGGSFS_DEFAULT_ACL (1U << 17)
#define EGGSFS_ACL_BYTES_MAX 4096
ssize_t eggsfs_ask_xattr(struct inode *inode, const char *name, void *buffer, size_t size);
ssize_t eggsfs_ask_acl(struct inode *inode, int type, u8 **value);
struct posix_acl *eggsfs_get_acl(struct inode *inode, int type, bool rcu);
int eggsfs_send_acl(struct inode *inode, int type, const struct posix_acl *acl);
int eggsfs_inherit_acl(struct inode *dir, struct inode *inode);
struct eggs_new_attributes eggsfs_new_attributes(struct inode *dir, umode_t mode);
void eggsfs_current_attributes(struct inode *inode, struct eggs_new_attributes *now, s64 *ctime);
int eggsfs_send_attributes(struct eggsfs *fs, u64 inode, const struct eggs_attribute_change *wanted,
			   struct wire_attributes *attributes);

/* quotas.c */
/* What a draft adds to its quotas, beyond what the servers count. It begins as zeros. */
struct eggsfs_claim {
	struct eggs_charge charge;
	u64 dir; /* that these quotas limit */
	unsigned long taken; /* when they were found, in jiffies */
	unsigned int count;
	struct eggsfs_quota *quotas[EGGS_NESTED_QUOTAS_MAX];
};

void eggsfs_init_quotas(struct eggsfs *fs);
void eggsfs_destroy_quotas(struct eggsfs *fs);
/* -EDQUOT if a quota of @dir has no room for it. May wait for five seconds. */
int eggsfs_raise_claim(struct eggsfs *fs, struct eggsfs_claim *claim, u64 dir,
		       struct eggs_charge wanted);
void eggsfs_end_claim(struct eggsfs *fs, struct eggsfs_claim *claim);
void eggsfs_show_quota(struct eggsfs *fs, u64 dir, struct kstatfs *stat);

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
/* Sets all locks that @client has of a file. -EAGAIN if another client has one in the way. */
int eggsfs_set_locks(struct eggsfs *fs, u64 file, u64 client, bool continues,
		     const struct wire_lock_range *ranges, u32 count);

/* append.c */
#define EGGSFS_AT_END (-1LL)
/*
 * Adds bytes to a file in one piece, at @offset or at its end. The policies of @dir hold. Tells
 * where the bytes end. Fails with -EROFS if the file has bytes at @offset.
 */
ssize_t eggsfs_append(struct inode *inode, u64 dir, loff_t offset, struct iov_iter *from,
		      loff_t *end);
/* Fails with -EACCES if the identity of the mount may not change the content of this file. */
int eggsfs_check_committable(struct inode *inode);

/* policies.c */
int eggsfs_policies(struct eggsfs *fs, u64 dir, struct eggs_policies *all);
/* The same, and the forms of extents under these policies. */
int eggsfs_forms(struct eggsfs *fs, u64 dir, struct eggs_policies *all, struct eggs_forms *forms);
/* Shows how much content fits below a directory, with the redundancy of its policy. */
int eggsfs_show_space(struct eggsfs *fs, u64 dir, struct kstatfs *stat);
/* -EPERM below a retention lock. The shard would refuse, but few programs look at close(). */
int eggsfs_check_rewritable(struct eggsfs *fs, u64 dir);

/* encode.c */
/* An extent and its blocks. It begins as zeros, except for the offset and size of the extent. */
struct eggsfs_encoded {
	struct eggs_new_extent extent;
	struct eggs_payload *blocks[EGGS_CELLS_MAX];
};

/* Makes the blocks from @pages, as for eggsfs_store. The caller frees them, also after an error. */
int eggsfs_encode(struct eggsfs_encoded *encoded, const struct eggs_form *form, u32 stripe_bytes,
		  struct xarray *pages, u64 first);
/* The pages of @count blocks, one block after the other. NULL without memory. */
struct eggs_payload *eggsfs_join_blocks(const struct eggsfs_encoded *encoded, u8 first, u8 count);
void eggsfs_free_blocks(struct eggsfs_encoded *encoded);

/* store.c */
/*
 * Stores @size bytes as the extent of a transient file that begins at @offset, on a whole page.
 * They are in @pages, from index @first on; pages that are not there are zero.
 */
int eggsfs_store(struct eggs_cluster *cluster, const struct eggs_transient *transient,
		 const struct eggs_policies *policies, const struct eggs_forms *forms, u64 offset,
		 struct xarray *pages, u64 first, u64 size);

#endif
