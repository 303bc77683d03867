/* SPDX-License-Identifier: GPL-2.0-only */
/* Reading: names, versions of files, their extents and their blocks. */
#ifndef EGGSFS_READ_H
#define EGGSFS_READ_H

#include "eggsfs.h"

/* lookup.c */
int eggsfs_ask_name(struct eggsfs *fs, const struct eggs_name *name, struct eggs_dentry *found);

/* versions.c: all of these inodes are let go with iput */
struct inode *eggsfs_get_version(struct super_block *sb, u64 file, struct wire_content_stamp stamp);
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
 * Reads bytes @from to @to of an extent in blocks. With @tries_all, also asks disks that were
 * slow, or should not be read from.
 */
int eggsfs_read_blocks(struct eggs_cluster *cluster, u64 file, const struct eggs_extent *extent,
		       u64 from, u64 to, const struct eggsfs_sink *sink, bool tries_all,
		       bool *is_degraded);

#endif
