// SPDX-License-Identifier: GPL-2.0-only
/* chmod, chown, utimensat, truncate, setfacl. */
#include <linux/fs.h>

#include "vfs/vfs.h"

static enum eggs_time new_time(const struct iattr *attr, unsigned int valid, unsigned int is_given)
{
	if (!(attr->ia_valid & valid))
		return EGGS_TIME_KEPT;
	return attr->ia_valid & is_given ? EGGS_TIME_AT : EGGS_TIME_NOW;
}

static struct eggs_attribute_change change_of(const struct inode *inode, const struct iattr *attr)
{
	struct user_namespace *ns = inode->i_sb->s_user_ns;

	return (struct eggs_attribute_change){
		.has_mode = attr->ia_valid & ATTR_MODE,
		.mode = attr->ia_mode & 07777,
		.has_uid = attr->ia_valid & ATTR_UID,
		.uid = from_kuid(ns, attr->ia_uid),
		.has_gid = attr->ia_valid & ATTR_GID,
		.gid = from_kgid(ns, attr->ia_gid),
		.set_mtime = new_time(attr, ATTR_MTIME, ATTR_MTIME_SET),
		.mtime = timespec64_to_ns(&attr->ia_mtime),
		.set_atime = new_time(attr, ATTR_ATIME, ATTR_ATIME_SET),
		.atime = timespec64_to_ns(&attr->ia_atime),
	};
}

/* The shard clears these bits with each commit, so earlier writes must arrive before them. */
static bool sets_privileges(const struct iattr *attr)
{
	const umode_t as_group = S_ISGID | S_IXGRP;

	return (attr->ia_valid & ATTR_MODE) &&
	       ((attr->ia_mode & S_ISUID) || (attr->ia_mode & as_group) == as_group);
}

static int change_attributes(eggs_idmap *idmap, struct inode *inode, struct iattr *attr)
{
	struct eggs_attribute_change change = change_of(inode, attr);
	struct wire_attributes attributes;
	int err = 0;

	if (sets_privileges(attr) && !eggsfs_draft_is_unknown(inode))
		err = eggsfs_draft_show_written(inode);
	if (err)
		return err;
	err = eggsfs_draft_setattr(idmap, inode, attr, &change);
	forget_cached_acl(inode, ACL_TYPE_ACCESS);
	if (err)
		return min(err, 0);
	err = eggsfs_send_attributes(eggsfs_of(inode->i_sb), inode->i_ino, &change, &attributes);
	if (!err)
		eggsfs_apply_own(inode, &attributes);
	return err;
}

int eggsfs_set_acl(eggs_idmap *idmap, struct inode *inode, struct posix_acl *acl, int type)
{
	struct iattr attr = { .ia_valid = ATTR_MODE, .ia_mode = inode->i_mode };
	int err = eggs_is_read_only(inode->i_ino) ? -EROFS : 0;

	if (!err && acl && type == ACL_TYPE_ACCESS)
		err = posix_acl_update_mode(idmap, inode, &attr.ia_mode, &acl);
	/* In this order, the group never has the rights of a mask. */
	if (!err && acl)
		err = eggsfs_send_acl(inode, type, acl);
	if (!err && attr.ia_mode != inode->i_mode)
		err = change_attributes(idmap, inode, &attr);
	return err || acl ? err : eggsfs_send_acl(inode, type, NULL);
}

int eggsfs_setattr(eggs_idmap *idmap, struct dentry *dentry, struct iattr *attr)
{
	struct inode *inode = d_inode(dentry);
	int err;

	if (eggs_is_read_only(inode->i_ino))
		return -EROFS;
	err = setattr_prepare(idmap, dentry, attr);
	if (!err && (attr->ia_valid & ATTR_SIZE)) {
		err = eggsfs_resize(dentry, attr->ia_valid & ATTR_FILE ? attr->ia_file : NULL,
				    attr->ia_size);
		if (!(attr->ia_valid & ATTR_MODE)) /* which clears the setuid bit */
			return err;
	}
	return err ? err : change_attributes(idmap, inode, attr);
}
