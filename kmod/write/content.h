/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Content that is being written. Pages gather here until there are enough of them for an extent;
 * then they go to disks, as the next part of a transient file.
 *
 * Extents can only be appended. So pages of the stored part that are written to again are kept, and
 * in the end everything is written once more.
 *
 * A content may continue a file that the servers have. Its transient file then has only the bytes
 * from an origin on.
 *
 * The caller makes sure that one thread uses a content at a time.
 */
#ifndef EGGSFS_CONTENT_H
#define EGGSFS_CONTENT_H

#include <linux/uio.h>
#include <linux/xarray.h>

#include "write/write.h"

struct eggsfs_content {
	struct eggsfs *fs;
	u64 dir; /* whose policies hold */
	u64 home; /* an inode of the shard that gets the transient file */
	u64 size;
	struct xarray *pages; /* by their index in the file; what is nowhere is zero */
	unsigned long fresh; /* pages behind the stored part */
	unsigned long patched; /* pages of the stored part that were changed since */
	struct file_ra_state ahead; /* for reading what is stored */
	bool has_policies;
	struct eggs_policies policies;
	struct eggs_forms *forms; /* under these policies; NULL until they are needed */

	/* The file that is continued. */
	u64 continued;
	struct wire_content_stamp stamp; /* its content */
	struct inode *base; /* a version that reads it; NULL until it is needed */
	u64 origin; /* whole pages that come from there */
	bool is_edited; /* one of its bytes was changed or cut off */

	/* The transient file. */
	struct eggs_transient transient; /* file 0 until it is needed */
	struct inode *kept; /* a version that reads it */
	u64 stored; /* where its extents end: on a whole page, until all is stored */
	bool is_torn; /* nothing can be added to it any more */
	bool is_new_file; /* it has the extended attributes of a new file */
};

int eggsfs_content_begin(struct eggsfs_content *content, struct eggsfs *fs, u64 dir, u64 home);
/* Begins the transient file, unless there is one. */
int eggsfs_content_reserve(struct eggsfs_content *content);
/* Lets an empty content continue a version. The bytes from @origin on are stored anew. */
int eggsfs_content_continue(struct eggsfs_content *content, struct inode *version, u64 size,
			    u64 origin);
/* The same for the current version of a file, with an origin that suits appends. In append.c. */
int eggsfs_continue_file(struct eggsfs_content *content, struct inode *inode);
/* Lets go what is in memory, and the transient file. */
void eggsfs_content_end(struct eggsfs_content *content);
/* Tells the servers that a file will never be published. */
void eggsfs_abort_now(struct eggsfs *fs, const struct eggs_transient *transient);

ssize_t eggsfs_content_write(struct eggsfs_content *content, u64 pos, struct iov_iter *from);
ssize_t eggsfs_content_read(struct eggsfs_content *content, u64 pos, struct iov_iter *to);
int eggsfs_content_resize(struct eggsfs_content *content, u64 size);
/* Begins a new transient file with all of the content, on the shard of @home. */
int eggsfs_content_rewrite(struct eggsfs_content *content, u64 home);
/*
 * Stores all that is left, or, if it fits into the metadata, gives its bytes, which the caller
 * frees. If it extends a file, a last page that is not full stays inline: appends need that.
 */
int eggsfs_content_finish(struct eggsfs_content *content, struct eggs_new_content *new);
/* The same for a content that has to be all of a file on the shard of @home. */
int eggsfs_content_finish_whole(struct eggsfs_content *content, u64 home,
				struct eggs_new_content *new);
/* Whether the continued file has bytes, and the content only adds to them. */
static inline bool eggsfs_content_extends(const struct eggsfs_content *content)
{
	return content->stamp.size && !content->is_edited;
}

/* If the content only adds a few bytes to the continued file: these, which the caller frees. */
u8 *eggsfs_content_addition(struct eggsfs_content *content, u32 *len);
/* The servers have taken the transient file. From now on the content continues @file. */
void eggsfs_content_taken(struct eggsfs_content *content, u64 file, struct wire_content_stamp stamp);
/* The continued file has all of the content, and this number and stamp now. */
void eggsfs_content_rebase(struct eggsfs_content *content, u64 file,
			   struct wire_content_stamp stamp);

#endif
