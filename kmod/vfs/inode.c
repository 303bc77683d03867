// SPDX-License-Identifier: GPL-2.0-only
/* Names, attributes and targets of symlinks, as the shards tell them. */
#include <linux/namei.h>
#include <linux/pagemap.h>
#include <linux/slab.h>

#include "compat.h"
#include "vfs/vfs.h"

#define IO_BYTES (128 << 10)

static const struct inode_operations file_inode_operations;
static const struct inode_operations symlink_inode_operations;
static const struct inode_operations read_only_dir_inode_operations;
static const struct inode_operations read_only_file_inode_operations;

static umode_t full_mode(const struct wire_attributes *a)
{
	umode_t mode = a->mode & 07777;

	switch (eggs_inode_kind(a->inode)) {
	case EGGS_DIRECTORY:
		return S_IFDIR | mode;
	case EGGS_FILE:
		return S_IFREG | mode;
	default: /* special files are kept like symlinks */
		return (a->mode & S_IFMT ? a->mode & S_IFMT : S_IFLNK) | mode;
	}
}

static void set_up(struct inode *inode, const struct wire_attributes *a)
{
	bool is_read_only = eggs_is_read_only(a->inode);

	inode->i_mode = full_mode(a);
	inode->i_flags |= S_NOATIME | S_NOCMTIME; /* times are those of the servers */
	switch (inode->i_mode & S_IFMT) {
	case S_IFDIR:
		inode->i_op = is_read_only ? &read_only_dir_inode_operations :
					     &eggsfs_dir_inode_operations;
		inode->i_fop = &eggsfs_dir_operations;
		break;
	case S_IFREG:
		inode->i_op = is_read_only ? &read_only_file_inode_operations :
					     &file_inode_operations;
		inode->i_fop = &eggsfs_file_operations;
		break;
	case S_IFLNK:
		inode->i_op = &symlink_inode_operations;
		break;
	default:
		inode->i_op = &file_inode_operations;
		init_special_inode(inode, inode->i_mode, new_decode_dev(a->size));
	}
}

/* The inode of that number; its attributes are asked for unless they are known. */
struct inode *eggsfs_iget(struct super_block *sb, u64 number, const struct wire_attributes *known,
			  s64 since)
{
	struct wire_attributes asked;
	struct inode *inode;
	int err;

	if (!known) {
		err = eggsfs_ask_attributes(sb, number, &asked);
		if (err)
			return ERR_PTR(err);
		known = &asked;
	}
	inode = iget_locked(sb, number);
	if (!inode)
		return ERR_PTR(-ENOMEM);
	if (eggs_is_new(inode)) {
		set_up(inode, known);
		eggsfs_apply(inode, known, since);
		unlock_new_inode(inode);
	} else {
		eggsfs_apply(inode, known, since);
	}
	return inode;
}

struct inode *eggsfs_new_inode(struct super_block *sb, u64 number, u64 size,
			       const struct eggs_new_attributes *new)
{
	s64 now = ktime_get_real_ns();
	struct wire_attributes attributes = {
		.inode = number,
		.version = number,
		.size = size,
		.links = 1,
		.mode = new->mode,
		.uid = new->uid,
		.gid = new->gid,
		.mtime = now,
		.ctime = now,
		.atime = now,
		.created = now,
	};

	return eggsfs_iget(sb, number, &attributes, eggsfs_changes(sb));
}

static int ask_name(struct inode *dir, const struct qstr *name, struct eggs_dentry *found)
{
	struct eggs_name asked = eggsfs_name(dir, name);

	return eggsfs_ask_name(eggsfs_of(dir->i_sb), &asked, found);
}

struct dentry *eggsfs_lookup(struct inode *dir, struct dentry *dentry, unsigned int flags)
{
	s64 since = eggsfs_changes(dir->i_sb);
	struct inode *inode = NULL;
	struct eggs_dentry found;
	struct dentry *other;
	int err;

	err = ask_name(dir, &dentry->d_name, &found);
	if (err && err != -ENOENT)
		return ERR_PTR(err);
	dentry->d_time = jiffies;
	if (!err)
		inode = eggsfs_iget(dir->i_sb, found.inode,
				    found.has_attributes ? &found.attributes : NULL, since);
	other = d_splice_alias(inode, dentry);
	if (!IS_ERR_OR_NULL(other))
		other->d_time = dentry->d_time;
	return other;
}

/* Other clients may have given the name to something else, or away. */
static int revalidate(struct inode *dir, struct dentry *dentry, const struct qstr *name)
{
	s64 since = eggsfs_changes(dir->i_sb);
	struct inode *inode = d_inode(dentry);
	struct eggs_dentry found;
	int err;

	err = ask_name(dir, name, &found);
	if (err == -ENOENT) {
		if (inode)
			return 0;
	} else if (err) {
		return err;
	} else if (!inode || inode->i_ino != found.inode) {
		return 0;
	} else if (found.has_attributes) {
		eggsfs_apply(inode, &found.attributes, since);
	}
	dentry->d_time = jiffies;
	return 1;
}

/* The names in a snapshot never change. But an identity learns from a lookup where a file is. */
static bool is_lasting(const struct inode *dir, const struct inode *inode)
{
	if (!dir || !eggs_is_frozen(dir->i_ino))
		return false;
	return !inode || S_ISDIR(inode->i_mode) || !eggsfs_of(dir->i_sb)->cluster.is_restricted;
}

/* Whether a name may be used without asking. Before one is made, it has to be free for sure. */
static bool is_known(const struct inode *dir, const struct dentry *dentry, unsigned int flags)
{
	struct inode *inode = d_inode_rcu(dentry);

	if (inode && eggsfs_draft_is_unknown(inode))
		return true;
	if (inode ? READ_ONCE(eggsfs_inode_of(inode)->is_renumbered) :
		    flags & (LOOKUP_CREATE | LOOKUP_RENAME_TARGET))
		return false;
	if (flags & LOOKUP_REVAL)
		return false;
	return is_lasting(dir, inode) || eggsfs_is_fresh(READ_ONCE(dentry->d_time));
}

#ifdef EGGS_HAVE_REVALIDATE_DIR
static int eggsfs_revalidate(struct inode *dir, const struct qstr *name, struct dentry *dentry,
			     unsigned int flags)
{
	eggsfs_want(dir);
	if (is_known(dir, dentry, flags))
		return 1;
	return flags & LOOKUP_RCU ? -ECHILD : revalidate(dir, dentry, name);
}
#else
static int eggsfs_revalidate(struct dentry *dentry, unsigned int flags)
{
	struct inode *dir = d_inode_rcu(READ_ONCE(dentry->d_parent));
	struct name_snapshot name; /* another processor may rename it meanwhile */
	struct dentry *parent;
	int result;

	if (dir)
		eggsfs_want(dir);
	if (is_known(dir, dentry, flags))
		return 1;
	if (flags & LOOKUP_RCU)
		return -ECHILD;
	parent = dget_parent(dentry);
	take_dentry_name_snapshot(&name, dentry);
	result = revalidate(d_inode(parent), dentry, &name.name);
	release_dentry_name_snapshot(&name);
	dput(parent);
	return result;
}
#endif

static int eggsfs_getattr(eggs_idmap *idmap, const struct path *path, struct kstat *stat, u32 mask,
			  unsigned int flags)
{
	struct inode *inode = d_inode(path->dentry);
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_due = !eggsfs_has_attributes(inode) || (flags & AT_STATX_FORCE_SYNC);
	int err;

	if (inode->i_nlink && is_due && !eggsfs_draft_stat(inode, NULL) &&
	    !known->is_renumbered && !(flags & AT_STATX_DONT_SYNC)) {
		err = eggsfs_refresh(inode);
		if (err)
			return err;
	}
	eggs_fillattr(idmap, mask, inode, stat);
	stat->blksize = IO_BYTES;
	stat->btime = ns_to_timespec64(known->created);
	stat->result_mask |= STATX_BTIME;
	eggsfs_draft_stat(inode, stat);
	if (atomic_read(&known->opens))
		eggsfs_update_version(inode); /* a program may map as much as it is told */
	return 0;
}

/* A target never changes, so it stays with the inode. */
static const char *eggsfs_get_link(struct dentry *dentry, struct inode *inode,
				   struct delayed_call *done)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	const u8 *target;
	char *kept, *other;
	u32 len;
	int err;

	if (!dentry)
		return ERR_PTR(-ECHILD);
	eggs_question_init(&question);
	eggs_put_readlink(&question.w, inode->i_ino);
	err = eggs_ask(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, &question, &call, &r);
	if (err)
		return ERR_PTR(err);
	err = eggs_get_target_reply(&r, &target, &len);
	kept = err ? NULL : kmemdup_nul(target, len, GFP_KERNEL);
	eggs_call_end(call);
	if (!kept)
		return ERR_PTR(err ? err : -ENOMEM);
	other = cmpxchg(&inode->i_link, NULL, kept);
	if (other) {
		kfree(kept);
		return other;
	}
	return kept;
}

#ifdef EGGS_HAVE_MKDIR_DENTRY
static struct dentry *make_directory(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry,
				     umode_t mode)
{
	return ERR_PTR(eggsfs_mkdir(dir, dentry, mode));
}
#else
static int make_directory(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, umode_t mode)
{
	return eggsfs_mkdir(dir, dentry, mode);
}
#endif

#ifdef EGGS_HAVE_CREATE_ALWAYS_EXCLUSIVE
static int create(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, umode_t mode)
#else
static int create(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, umode_t mode,
		  bool is_exclusive)
#endif
{
	return eggsfs_create(dir, dentry, mode);
}

#ifdef EGGS_HAVE_INODE_ACL
static int set_acl(eggs_idmap *idmap, struct dentry *dentry, struct posix_acl *acl, int type)
{
	return eggsfs_set_acl(idmap, d_inode(dentry), acl, type);
}
#define ACL_OPERATIONS .get_inode_acl = eggsfs_get_acl, .set_acl = set_acl
#else
#define ACL_OPERATIONS .get_acl = eggsfs_get_acl, .set_acl = eggsfs_set_acl
#endif

/* A lookup does not tell the rights of an inode on another shard, nor of the working directory. */
static int check_permission(eggs_idmap *idmap, struct inode *inode, int mask)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	int err;

	if (inode->i_nlink && !eggsfs_is_fresh(READ_ONCE(known->rights_asked)) &&
	    !eggs_is_frozen(inode->i_ino) && !READ_ONCE(known->is_renumbered)) {
		if (mask & MAY_NOT_BLOCK)
			return -ECHILD;
		err = eggsfs_draft_stat(inode, NULL) ? 0 : eggsfs_refresh(inode);
		if (err)
			return err;
	}
	return generic_permission(idmap, inode, mask);
}

const struct inode_operations eggsfs_dir_inode_operations = {
	.permission = check_permission,
	.lookup = eggsfs_lookup,
	.atomic_open = eggsfs_atomic_open,
	.mkdir = make_directory,
	.rmdir = eggsfs_rmdir,
	.unlink = eggsfs_unlink,
	.rename = eggsfs_rename,
	.symlink = eggsfs_symlink,
	.mknod = eggsfs_mknod,
	.create = create,
	.link = eggsfs_link,
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
	ACL_OPERATIONS,
};

static const struct inode_operations file_inode_operations = {
	.permission = check_permission,
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
	ACL_OPERATIONS,
};

static const struct inode_operations symlink_inode_operations = {
	.get_link = eggsfs_get_link,
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
};

/* The kernel asks this before it opens a file for writing, or changes a name in a directory. */
static int refuse_writes(eggs_idmap *idmap, struct inode *inode, int mask)
{
	return mask & MAY_WRITE ? -EROFS : check_permission(idmap, inode, mask);
}

static const struct inode_operations read_only_dir_inode_operations = {
	.lookup = eggsfs_lookup,
	.permission = refuse_writes,
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
	ACL_OPERATIONS,
};

static const struct inode_operations read_only_file_inode_operations = {
	.permission = refuse_writes,
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
	ACL_OPERATIONS,
};

const struct dentry_operations eggsfs_dentry_operations = {
	.d_revalidate = eggsfs_revalidate,
};
