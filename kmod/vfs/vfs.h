/* SPDX-License-Identifier: GPL-2.0-only */
/* The operations that the virtual file system of Linux calls. */
#ifndef EGGSFS_VFS_H
#define EGGSFS_VFS_H

#include "write/write.h"

/* inode.c */
extern const struct inode_operations eggsfs_dir_inode_operations;
extern const struct dentry_operations eggsfs_dentry_operations;
struct inode *eggsfs_iget(struct super_block *sb, u64 number, const struct wire_attributes *known,
			  s64 since);
/* The inode of what this mount has made just now. */
struct inode *eggsfs_new_inode(struct super_block *sb, u64 number, u64 size,
			       const struct eggs_new_attributes *new);
struct dentry *eggsfs_lookup(struct inode *dir, struct dentry *dentry, unsigned int flags);

/* namei.c */
struct eggs_name eggsfs_name(const struct inode *dir, const struct qstr *name);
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

/* setattr.c */
int eggsfs_set_acl(eggs_idmap *idmap, struct inode *inode, struct posix_acl *acl, int type);
int eggsfs_setattr(eggs_idmap *idmap, struct dentry *dentry, struct iattr *attr);

/* dir.c */
extern const struct file_operations eggsfs_dir_operations;

/* file.c */
extern const struct file_operations eggsfs_file_operations;

/* From now on, the open file reads the current version. */
int eggsfs_move_to_current(struct file *file);

/* locks.c */
int eggsfs_flock(struct file *file, int command, struct file_lock *lock);
int eggsfs_record_lock(struct file *file, int command, struct file_lock *lock);
int eggsfs_check_locks(struct inode *inode);

/* xattr.c */
extern const struct xattr_handler *eggsfs_xattr_handlers[];
ssize_t eggsfs_listxattr(struct dentry *dentry, char *list, size_t size);

#endif
