// SPDX-License-Identifier: GPL-2.0-only
/*
 * Making, removing and changing names. A shard does what happens in one of its directories; the
 * coordinator does what spans several.
 */
#include <linux/fs.h>
#include <linux/kdev_t.h>
#include <linux/slab.h>

#include "vfs/vfs.h"
#include "write/draft.h"

struct eggs_name eggsfs_name(const struct inode *dir, const struct qstr *name)
{
	return (struct eggs_name){ .dir = dir->i_ino, .name = name->name, .len = name->len };
}

/* Puts what was just made under its name. The servers are asked for its attributes when needed. */
static int enter(struct inode *dir, struct dentry *dentry, u64 number, u64 size,
		 const struct eggs_new_attributes *new)
{
	struct inode *inode = new->inherits ?
				      eggsfs_iget(dir->i_sb, number, NULL, eggsfs_changes(dir->i_sb)) :
				      eggsfs_new_inode(dir->i_sb, number, size, new);

	eggsfs_expire(dir);
	if (IS_ERR(inode)) {
		d_drop(dentry);
		return PTR_ERR(inode);
	}
	eggsfs_expire(inode);
	dentry->d_time = jiffies;
	if (S_ISDIR(inode->i_mode) && !hlist_empty(&inode->i_dentry)) {
		/* No new directory: whoever wants the name looks it up, and the kernel checks it. */
		d_drop(dentry);
		iput(inode);
		return 0;
	}
	d_instantiate(dentry, inode);
	return 0;
}

int eggsfs_mkdir(struct inode *dir, struct dentry *dentry, umode_t mode)
{
	struct eggs_new_attributes new = eggsfs_new_attributes(dir, S_IFDIR | mode);
	struct eggs_name name = eggsfs_name(dir, &dentry->d_name);
	u8 *acl;
	ssize_t len = eggsfs_ask_acl(dir, ACL_TYPE_DEFAULT, &acl);
	struct eggs_change *change = len < 0 ? NULL : eggs_change_new(len);
	u64 number;
	int err;

	new.default_acl = acl;
	new.default_acl_len = len;
	if (change)
		eggs_put_make_directory(&change->w, &name, &new);
	kfree(acl);
	if (!change)
		return len < 0 ? len : -ENOMEM;
	err = eggs_change_shards(&eggsfs_of(dir->i_sb)->cluster, change);
	if (!err)
		err = eggs_get_made_reply(&change->r, &number);
	eggs_change_end(change);
	return err ? err : enter(dir, dentry, number, 0, &new);
}

/* An identity reaches a file through one of its names, so it needs one that is left. */
static void note_other_name(struct eggs_cluster *cluster, struct dentry *removed)
{
	struct dentry *other, *parent;
	struct name_snapshot snapshot;
	struct eggs_name name;

	d_drop(removed);
	other = d_find_alias(d_inode(removed));
	if (!other)
		return;
	parent = dget_parent(other);
	take_dentry_name_snapshot(&snapshot, other);
	name = eggsfs_name(d_inode(parent), &snapshot.name);
	eggs_note_name(cluster, d_inode(removed)->i_ino, &name);
	release_dentry_name_snapshot(&snapshot);
	dput(parent);
	dput(other);
}

/* The name is gone, and so is what it stood for, unless it has other names. */
static void remove_name(struct inode *dir, struct dentry *dentry)
{
	struct eggs_cluster *cluster = &eggsfs_of(dir->i_sb)->cluster;
	struct inode *inode = d_inode(dentry);

	WRITE_ONCE(eggsfs_of(dir->i_sb)->last_removal, jiffies);
	eggsfs_set_links(inode, max(inode->i_nlink, 1U) - 1);
	if (cluster->is_restricted && inode->i_nlink && !S_ISDIR(inode->i_mode))
		note_other_name(cluster, dentry);
	eggsfs_expire(inode);
	eggsfs_expire(dir);
	dentry->d_time = jiffies;
}

int eggsfs_rmdir(struct inode *dir, struct dentry *dentry)
{
	struct eggs_name name = eggsfs_name(dir, &dentry->d_name);
	struct eggs_change *change;
	int err;

	if (eggs_is_read_only(d_inode(dentry)->i_ino))
		return -EROFS;
	if (atomic_read(&eggsfs_inode_of(d_inode(dentry))->drafts))
		return -ENOTEMPTY;
	change = eggs_change_new(0);
	if (!change)
		return -ENOMEM;
	eggs_put_remove_directory(&change->w, &name);
	err = eggs_changes_done(&eggsfs_of(dir->i_sb)->cluster, change);
	if (!err)
		remove_name(dir, dentry);
	return err;
}

int eggsfs_unlink(struct inode *dir, struct dentry *dentry)
{
	struct eggs_name name = eggsfs_name(dir, &dentry->d_name);
	struct eggs_change *change = eggs_change_new(0);
	bool was_unknown;
	int err;

	if (!change)
		return -ENOMEM;
	err = eggsfs_draft_removed(d_inode(dentry), &was_unknown);
	if (err) {
		eggs_change_end(change);
		return err;
	}
	eggs_put_unlink(&change->w, &name);
	err = eggs_change_done(&eggsfs_of(dir->i_sb)->cluster, dir->i_ino, change);
	if (err == -ENOENT && was_unknown)
		err = 0;
	if (!err)
		remove_name(dir, dentry);
	return err;
}

/* Within a directory its shard renames, unless a directory is in the way. */
static int rename_in(struct eggs_cluster *cluster, const struct eggs_name *from,
		     const struct eggs_name *to, enum eggs_replace replace, bool *is_decided)
{
	struct eggs_change *change = eggs_change_new(0);
	int err;

	*is_decided = true;
	if (!change)
		return -ENOMEM;
	eggs_put_rename(&change->w, from, to, replace);
	err = eggs_change_shard(cluster, from->dir, change);
	if (!err)
		err = eggs_get_done_reply(&change->r);
	*is_decided = !err || change->refusal != wire_refusal_is_needs_coordinator;
	eggs_change_end(change);
	return err;
}

static int rename_anywhere(struct eggs_cluster *cluster, const struct eggs_name *from,
			   const struct eggs_name *to, enum eggs_replace replace)
{
	struct eggs_change *change;
	bool is_decided = false;
	int err;

	if (from->dir == to->dir)
		err = rename_in(cluster, from, to, replace, &is_decided);
	if (is_decided)
		return err;
	change = eggs_change_new(0);
	if (!change)
		return -ENOMEM;
	eggs_put_move(&change->w, from, to, replace);
	return eggs_changes_done(cluster, change);
}

int eggsfs_rename(eggs_idmap *idmap, struct inode *from_dir, struct dentry *from,
		  struct inode *to_dir, struct dentry *to, unsigned int flags)
{
	struct eggs_cluster *cluster = &eggsfs_of(from_dir->i_sb)->cluster;
	struct eggs_name source = eggsfs_name(from_dir, &from->d_name);
	struct eggs_name target = eggsfs_name(to_dir, &to->d_name);
	struct inode *moved = d_inode(from), *replaced = d_inode(to);
	enum eggs_replace replace = EGGS_REPLACE_FILES;
	bool is_exchange = flags & RENAME_EXCHANGE;
	int err;

	if (flags & ~(RENAME_NOREPLACE | RENAME_EXCHANGE))
		return -EINVAL;
	if (eggs_is_read_only(moved->i_ino) || (replaced && eggs_is_read_only(replaced->i_ino)))
		return -EROFS;
	if (flags & RENAME_NOREPLACE)
		replace = EGGS_REPLACE_NEVER;
	if (is_exchange)
		replace = EGGS_REPLACE_EXCHANGE;
	err = is_exchange ? eggsfs_draft_show_written(replaced) : 0;
	if (!err && is_exchange)
		err = eggsfs_draft_show_written(moved);
	if (err)
		return err;
	if (is_exchange && (eggsfs_draft_stat(moved, NULL) || eggsfs_draft_stat(replaced, NULL)))
		return -EBUSY;
	err = eggsfs_draft_rename_unknown(moved, to_dir, &to->d_name, flags & RENAME_NOREPLACE);
	if (err == -ENOENT) {
		err = rename_anywhere(cluster, &source, &target, replace);
		if (err)
			return err;
		eggs_note_name(cluster, moved->i_ino, &target);
		if (is_exchange)
			eggs_note_name(cluster, replaced->i_ino, &source);
		else
			eggsfs_draft_renamed(moved, to_dir, &to->d_name);
	}
	if (err)
		return err;
	if (replaced && !is_exchange) {
		eggsfs_draft_replaced(replaced);
		remove_name(to_dir, to);
	}
	eggsfs_expire(from_dir);
	eggsfs_expire(to_dir);
	eggsfs_expire(moved);
	from->d_time = jiffies;
	to->d_time = jiffies;
	return 0;
}

/* Special files are kept like symlinks, with the number of the device as their target. */
static int make_symlink(struct inode *dir, struct dentry *dentry, const char *target, u64 size,
			const struct eggs_new_attributes *new)
{
	struct eggs_name name = eggsfs_name(dir, &dentry->d_name);
	u32 len = strlen(target);
	struct eggs_change *change = eggs_change_new(len);
	u64 number;
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_symlink(&change->w, &name, target, len, new);
	err = eggs_change_shard(&eggsfs_of(dir->i_sb)->cluster, dir->i_ino, change);
	if (!err)
		err = eggs_get_published_reply(&change->r, EGGS_SYMLINK, &number);
	eggs_change_end(change);
	return err ? err : enter(dir, dentry, number, size, new);
}

int eggsfs_symlink(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, const char *target)
{
	struct eggs_new_attributes new = eggsfs_new_attributes(dir, S_IFLNK | 0777);

	return make_symlink(dir, dentry, target, strlen(target), &new);
}

int eggsfs_create(struct inode *dir, struct dentry *dentry, umode_t mode)
{
	struct eggs_new_attributes new = eggsfs_new_attributes(dir, mode);
	struct eggs_name name = eggsfs_name(dir, &dentry->d_name);
	struct eggs_change *change = eggs_change_new(0);
	u64 number;
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_create_file(&change->w, &name, EGGS_REPLACE_NEVER, &new);
	err = eggs_change_shard(&eggsfs_of(dir->i_sb)->cluster, dir->i_ino, change);
	if (!err)
		err = eggs_get_published_reply(&change->r, EGGS_FILE, &number);
	eggs_change_end(change);
	return err ? err : enter(dir, dentry, number, 0, &new);
}

/*
 * A program that creates a file to append to it gets an empty one at once, so that other hosts
 * append to the same file. So does a program that only reads it: mostly that is a lock.
 */
static int create_at_once(struct inode *dir, struct dentry *dentry, struct file *file, umode_t mode)
{
	int err = eggsfs_create(dir, dentry, mode);

	/* Another client has made it just now: the kernel looks again. */
	if (err == -EEXIST && !(file->f_flags & O_EXCL))
		return -ESTALE;
	if (err)
		return err;
	file->f_mode |= FMODE_CREATED;
	return finish_open(file, dentry, NULL);
}

int eggsfs_atomic_open(struct inode *dir, struct dentry *dentry, struct file *file,
		       unsigned int flags, umode_t mode)
{
	struct dentry *found = NULL;
	int err;

	if (d_in_lookup(dentry)) {
		found = eggsfs_lookup(dir, dentry, 0);
		if (IS_ERR(found))
			return PTR_ERR(found);
		if (found)
			dentry = found;
	}
	if (!(flags & O_CREAT) || d_really_is_positive(dentry))
		return finish_no_open(file, found);
	if ((flags & O_ACCMODE) == O_RDONLY || (flags & O_APPEND))
		err = create_at_once(dir, dentry, file, mode);
	else
		err = eggsfs_draft_create(dir, dentry, file, mode, eggsfs_new_inode);
	dput(found);
	return err;
}

int eggsfs_mknod(eggs_idmap *idmap, struct inode *dir, struct dentry *dentry, umode_t mode,
		 dev_t device)
{
	struct eggs_new_attributes new = eggsfs_new_attributes(dir, mode);
	u32 number = new_encode_dev(device);
	char target[16];

	if (S_ISREG(mode))
		return eggsfs_create(dir, dentry, mode);
	new.mode |= mode & S_IFMT;
	snprintf(target, sizeof(target), "%u", number);
	return make_symlink(dir, dentry, target, number, &new);
}

/* The shard of a file gives it names in its first directory. */
static int link_in(struct eggs_cluster *cluster, u64 file, const struct eggs_name *from,
		   const struct eggs_name *to)
{
	struct eggs_change *change = eggs_change_new(0);
	u64 number;
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_hard_link(&change->w, from, to, file);
	err = eggs_change_shard(cluster, from->dir, change);
	if (!err)
		err = eggs_get_published_reply(&change->r, eggs_inode_kind(file), &number);
	eggs_change_end(change);
	return err;
}

static int link_anywhere(struct eggs_cluster *cluster, u64 file, const struct eggs_name *from,
			 const struct eggs_name *to)
{
	struct eggs_change *change;

	if (from->dir == to->dir && eggs_inode_shard(from->dir) == eggs_inode_shard(file))
		return link_in(cluster, file, from, to);
	change = eggs_change_new(0);
	if (!change)
		return -ENOMEM;
	eggs_put_link(&change->w, file, from, to);
	return eggs_changes_done(cluster, change);
}

int eggsfs_link(struct dentry *from, struct inode *dir, struct dentry *dentry)
{
	struct inode *inode = d_inode(from);
	struct dentry *parent;
	struct name_snapshot old;
	struct eggs_name source, target = eggsfs_name(dir, &dentry->d_name);
	int err;

	err = eggsfs_draft_is_unknown(inode) ? eggsfs_draft_show_written(inode) : 0;
	if (err)
		return err;
	/* If another process renames the file meanwhile, the servers refuse. */
	parent = dget_parent(from);
	take_dentry_name_snapshot(&old, from);
	source = eggsfs_name(d_inode(parent), &old.name);
	err = link_anywhere(&eggsfs_of(dir->i_sb)->cluster, inode->i_ino, &source, &target);
	release_dentry_name_snapshot(&old);
	dput(parent);
	if (err)
		return err;
	eggs_note_name(&eggsfs_of(dir->i_sb)->cluster, inode->i_ino, &target);
	eggsfs_set_links(inode, inode->i_nlink + 1);
	/* servers may have said meanwhile that it has none */
	eggsfs_expire(inode);
	eggsfs_expire(dir);
	ihold(inode);
	dentry->d_time = jiffies;
	d_instantiate(dentry, inode);
	return 0;
}
