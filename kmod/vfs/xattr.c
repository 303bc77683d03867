// SPDX-License-Identifier: GPL-2.0-only
/* Extended attributes user.* and trusted.*, and ACLs; there never are others. */
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/posix_acl_xattr.h>
#include <linux/slab.h>
#include <linux/xattr.h>

#include "vfs/vfs.h"

static int get_value(const struct xattr_handler *handler, struct dentry *dentry,
		     struct inode *inode, const char *name, void *buffer, size_t size)
{
	return eggsfs_ask_xattr(inode, xattr_full_name(handler, name), buffer, size);
}

static int set_value(const struct xattr_handler *handler, eggs_idmap *idmap, struct dentry *dentry,
		     struct inode *inode, const char *name, const void *value, size_t size,
		     int flags)
{
	const char *full = xattr_full_name(handler, name);
	struct eggs_change *change = eggs_change_new(size);
	int err;

	if (!change)
		return -ENOMEM;
	if (!value)
		eggs_put_remove_xattr(&change->w, inode->i_ino, full, strlen(full));
	else
		eggs_put_set_xattr(&change->w, inode->i_ino, full, strlen(full), value, size,
				   flags & XATTR_CREATE	 ? EGGS_XATTR_CREATE :
				   flags & XATTR_REPLACE ? EGGS_XATTR_REPLACE :
							   EGGS_XATTR_SET);
	err = eggs_change_done(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, change);
	eggsfs_expire(inode);
	return err;
}

static const struct xattr_handler user_handler = {
	.prefix = XATTR_USER_PREFIX,
	.get = get_value,
	.set = set_value,
};

static const struct xattr_handler trusted_handler = {
	.prefix = XATTR_TRUSTED_PREFIX,
	.get = get_value,
	.set = set_value,
};

const struct xattr_handler *eggsfs_xattr_handlers[] = {
#ifndef EGGS_HAVE_INODE_ACL
	&posix_acl_access_xattr_handler, &posix_acl_default_xattr_handler,
#endif
	&user_handler, &trusted_handler, NULL
};

static bool is_named(const u8 *name, u32 len, const char *wanted)
{
	return len == strlen(wanted) && !memcmp(name, wanted, len);
}

static bool is_listed(const u8 *name, u32 len)
{
	if (is_named(name, len, XATTR_NAME_POSIX_ACL_ACCESS) ||
	    is_named(name, len, XATTR_NAME_POSIX_ACL_DEFAULT))
		return true;
	if (len > XATTR_USER_PREFIX_LEN && !memcmp(name, XATTR_USER_PREFIX, XATTR_USER_PREFIX_LEN))
		return true;
	return len > XATTR_TRUSTED_PREFIX_LEN &&
	       !memcmp(name, XATTR_TRUSTED_PREFIX, XATTR_TRUSTED_PREFIX_LEN) &&
	       capable(CAP_SYS_ADMIN);
}

ssize_t eggsfs_listxattr(struct dentry *dentry, char *list, size_t size)
{
	struct inode *inode = d_inode(dentry);
	u32 count, i, name_len, value_len;
	struct eggs_question question;
	const u8 *name, *value;
	struct eggs_call *call;
	struct eggs_reader r;
	ssize_t used = 0;
	int err;

	eggs_question_init(&question);
	eggs_put_listxattrs(&question.w, inode->i_ino);
	err = eggs_ask(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_xattrs_reply(&r, &count);
	for (i = 0; !err && i < count; i++) {
		eggs_get_xattr(&r, &name, &name_len, &value, &value_len);
		if (r.bad) {
			err = -EPROTO;
		} else if (is_listed(name, name_len)) {
			if (list && used + name_len + 1 > size) {
				err = -ERANGE;
			} else if (list) {
				memcpy(list + used, name, name_len);
				list[used + name_len] = 0;
			}
			used += name_len + 1;
		}
	}
	eggs_call_end(call);
	return err ? err : used;
}
