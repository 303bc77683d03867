// SPDX-License-Identifier: GPL-2.0-only
/* POSIX ACLs. The kernel checks them, and the shards keep them in agreement with the mode. */
#include <linux/fs.h>
#include <linux/posix_acl_xattr.h>
#include <linux/slab.h>

#include "write/draft.h"

#ifndef CONFIG_FS_POSIX_ACL
#error "the kernel needs CONFIG_FS_POSIX_ACL: without it, the module would ignore ACLs"
#endif

static const char *name_of(int type)
{
	return type == ACL_TYPE_ACCESS ? XATTR_NAME_POSIX_ACL_ACCESS : XATTR_NAME_POSIX_ACL_DEFAULT;
}

static u32 bit_of(int type)
{
	return type == ACL_TYPE_ACCESS ? EGGSFS_ACCESS_ACL : EGGSFS_DEFAULT_ACL;
}

ssize_t eggsfs_ask_xattr(struct inode *inode, const char *name, void *buffer, size_t size)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	const u8 *value;
	u32 len;
	int err;

	eggs_question_init(&question);
	eggs_put_getxattr(&question.w, inode->i_ino, name, strlen(name));
	err = eggs_ask(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_xattr_reply(&r, &value, &len);
	if (!err && buffer) {
		if (len > size)
			err = -ERANGE;
		else
			memcpy(buffer, value, len);
	}
	eggs_call_end(call);
	return err ? err : (ssize_t)len;
}

/* Returns the length of an ACL, or 0 for none. The caller frees @value in any case. */
ssize_t eggsfs_ask_acl(struct inode *inode, int type, u8 **value)
{
	ssize_t len;

	*value = NULL;
	if (!(READ_ONCE(eggsfs_inode_of(inode)->acls) & bit_of(type)))
		return 0;
	*value = kmalloc(EGGSFS_ACL_BYTES_MAX, GFP_KERNEL);
	if (!*value)
		return -ENOMEM;
	len = eggsfs_ask_xattr(inode, name_of(type), *value, EGGSFS_ACL_BYTES_MAX);
	return len == -ENODATA ? 0 : len;
}

struct posix_acl *eggsfs_get_acl(struct inode *inode, int type, bool rcu)
{
	struct posix_acl *acl;
	ssize_t len;
	u8 *value;
	int err;

	if (rcu)
		return ERR_PTR(-ECHILD);
	len = eggsfs_ask_acl(inode, type, &value);
	acl = len > 0 ? posix_acl_from_xattr(inode->i_sb->s_user_ns, value, len) : ERR_PTR(len);
	kfree(value);
	if (IS_ERR_OR_NULL(acl))
		return acl;
	if (posix_acl_valid(inode->i_sb->s_user_ns, acl)) {
		posix_acl_release(acl);
		return ERR_PTR(-EPROTO);
	}
	/* The shard learns of the chmod of a new file only when that is saved. */
	err = type == ACL_TYPE_ACCESS ? __posix_acl_chmod(&acl, GFP_KERNEL, inode->i_mode) : 0;
	return err ? ERR_PTR(err) : acl;
}

/* posix_acl_to_xattr differs between kernels. */
static void encode_acl(struct user_namespace *ns, const struct posix_acl *acl,
		       struct posix_acl_xattr_header *header)
{
	struct posix_acl_xattr_entry *to = (void *)(header + 1);
	const struct posix_acl_entry *from, *end;

	header->a_version = cpu_to_le32(POSIX_ACL_XATTR_VERSION);
	FOREACH_ACL_ENTRY(from, acl, end) {
		u32 id = from->e_tag == ACL_USER  ? from_kuid(ns, from->e_uid) :
			 from->e_tag == ACL_GROUP ? from_kgid(ns, from->e_gid) :
						    ACL_UNDEFINED_ID;

		*to++ = (struct posix_acl_xattr_entry){ cpu_to_le16(from->e_tag),
							cpu_to_le16(from->e_perm), cpu_to_le32(id) };
	}
}

/* Sets an ACL, or with NULL removes it. */
int eggsfs_send_acl(struct inode *inode, int type, const struct posix_acl *acl)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	size_t len = acl ? posix_acl_xattr_size(acl->a_count) : 0;
	const char *name = name_of(type);
	struct eggs_change *change;
	void *value;
	int err;

	if (!acl && !(known->acls & bit_of(type)))
		return 0;
	value = kmalloc(len, GFP_KERNEL);
	change = value ? eggs_change_new(len) : NULL;
	if (change && acl) {
		encode_acl(inode->i_sb->s_user_ns, acl, value);
		eggs_put_set_xattr(&change->w, inode->i_ino, name, strlen(name), value, len,
				   EGGS_XATTR_SET);
	} else if (change) {
		eggs_put_remove_xattr(&change->w, inode->i_ino, name, strlen(name));
	}
	kfree(value);
	if (!change)
		return -ENOMEM;
	err = eggs_change_done(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, change);
	eggsfs_expire(inode);
	if (err && err != -ENODATA)
		return err;
	WRITE_ONCE(known->acls, acl ? known->acls | bit_of(type) : known->acls & ~bit_of(type));
	forget_all_cached_acls(inode);
	return 0;
}

/* Gives a file that only this mount knows its mode and its ACL. */
int eggsfs_inherit_acl(struct inode *dir, struct inode *inode)
{
	struct posix_acl *access, *none;
	int err = posix_acl_create(dir, &inode->i_mode, &none, &access);

	if (err)
		return err;
	err = eggsfs_send_acl(inode, ACL_TYPE_ACCESS, access);
	posix_acl_release(access);
	return err;
}
