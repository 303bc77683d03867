// SPDX-License-Identifier: GPL-2.0-only
/* Names, attributes and targets of symlinks, as the shards tell them. */
#include <linux/namei.h>
#include <linux/pagemap.h>
#include <linux/slab.h>

#include "compat.h"
#include "eggsfs.h"

#define IO_BYTES (128 << 10)

static const struct inode_operations file_inode_operations;
static const struct inode_operations symlink_inode_operations;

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

/* 512-byte units that are no holes. What is kept in the metadata counts, too; parity does not. */
static blkcnt_t data_units(const struct wire_attributes *a)
{
	u64 least = min_t(u64, a->size, EGGS_INLINE_BYTES_MAX);

	return DIV_ROUND_UP(clamp_t(u64, a->physical_bytes, least, a->size), 512);
}

/* The kernel also counts the inodes without links: two processors must not change one at once. */
void eggsfs_set_links(struct inode *inode, u32 links)
{
	spin_lock(&inode->i_lock);
	set_nlink(inode, links);
	spin_unlock(&inode->i_lock);
}

/*
 * Another process may have changed the inode while the question was on its way. Then the next one
 * asks again, and the size stays that of the content which was published here.
 */
void eggsfs_apply(struct inode *inode, const struct wire_attributes *a, s64 since)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_special = special_file(inode->i_mode);
	u64 size = is_special ? 0 : a->size;
	bool is_old = since < READ_ONCE(known->changed);

	if (eggsfs_draft_is_unknown(inode))
		return;
	inode->i_mode = (inode->i_mode & S_IFMT) | (a->mode & 07777);
	i_uid_write(inode, a->uid);
	i_gid_write(inode, a->gid);
	eggsfs_set_links(inode, a->links);
	if (!eggsfs_draft_stat(inode, NULL))
		eggs_set_times(inode, ns_to_timespec64(a->atime), ns_to_timespec64(a->mtime),
			       ns_to_timespec64(a->ctime));
	known->created = a->created;
	inode->i_blocks = is_special ? 0 : data_units(a);
	spin_lock(&known->lock);
	if (!is_old) {
		i_size_write(inode, size);
		known->stamp = eggsfs_stamp_of(a);
	}
	spin_unlock(&known->lock);
	WRITE_ONCE(known->asked, is_old ? eggsfs_long_ago() : jiffies);
}

static int ask_attributes(struct super_block *sb, u64 number, struct wire_attributes *attributes)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_stat(&question.w, number);
	err = eggs_ask(&eggsfs_of(sb)->cluster, number, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_attributes_reply(&r, attributes);
	eggs_call_end(call);
	return err ? err : attributes->inode == number ? 0 : -EPROTO;
}

/* Asks for the attributes again. */
int eggsfs_refresh(struct inode *inode)
{
	s64 since = eggsfs_changes(inode->i_sb);
	struct wire_attributes attributes;
	int err = ask_attributes(inode->i_sb, inode->i_ino, &attributes);

	if (err)
		return err == -ENOENT ? -ESTALE : err;
	eggsfs_apply(inode, &attributes, since);
	return 0;
}

static void set_up(struct inode *inode, const struct wire_attributes *a)
{
	inode->i_mode = full_mode(a);
	inode->i_flags |= S_NOATIME | S_NOCMTIME; /* times are those of the servers */
	switch (inode->i_mode & S_IFMT) {
	case S_IFDIR:
		inode->i_op = &eggsfs_dir_inode_operations;
		inode->i_fop = &eggsfs_dir_operations;
		break;
	case S_IFREG:
		inode->i_op = &file_inode_operations;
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
		err = ask_attributes(sb, number, &asked);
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

int eggsfs_ask_name(struct eggsfs *fs, const struct eggs_name *name, struct eggs_dentry *found)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	if (name->len > EGGS_NAME_BYTES_MAX)
		return -ENAMETOOLONG;
	eggs_question_init(&question);
	eggs_put_lookup(&question.w, name->dir, name->name, name->len);
	err = eggs_ask(&fs->cluster, name->dir, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_dentry_reply(&r, found);
	eggs_call_end(call);
	if (!err)
		eggs_note_dentry(&fs->cluster, found, name);
	return err;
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

/* Whether a name may be used without asking. Before one is made, it has to be free for sure. */
static bool is_known(const struct dentry *dentry, unsigned int flags)
{
	struct inode *inode = d_inode_rcu(dentry);

	if (inode && eggsfs_draft_is_unknown(inode))
		return true;
	if (inode ? READ_ONCE(eggsfs_inode_of(inode)->is_renumbered) :
		    flags & (LOOKUP_CREATE | LOOKUP_RENAME_TARGET))
		return false;
	if (flags & LOOKUP_REVAL)
		return false;
	return eggsfs_is_fresh(READ_ONCE(dentry->d_time));
}

#ifdef EGGS_HAVE_REVALIDATE_DIR
static int eggsfs_revalidate(struct inode *dir, const struct qstr *name, struct dentry *dentry,
			     unsigned int flags)
{
	eggsfs_want(dir);
	if (is_known(dentry, flags))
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
	if (is_known(dentry, flags))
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
	bool is_due = !eggsfs_is_fresh(READ_ONCE(known->asked)) || (flags & AT_STATX_FORCE_SYNC);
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

const struct inode_operations eggsfs_dir_inode_operations = {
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
};

static const struct inode_operations file_inode_operations = {
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
};

static const struct inode_operations symlink_inode_operations = {
	.get_link = eggsfs_get_link,
	.setattr = eggsfs_setattr,
	.getattr = eggsfs_getattr,
	.listxattr = eggsfs_listxattr,
};

const struct dentry_operations eggsfs_dentry_operations = {
	.d_revalidate = eggsfs_revalidate,
};
