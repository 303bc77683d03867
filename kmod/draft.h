/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * A draft: new content of a file that other clients do not see yet. All processes of this mount
 * that open the file share it, and the last one that closes it for writing publishes it.
 *
 * A new name has a draft from the beginning. An existing file gets one when it is cut to nothing,
 * or written to while it is empty; who opened the file before goes on to read the old content.
 */
#ifndef EGGSFS_DRAFT_H
#define EGGSFS_DRAFT_H

#include "content.h"

struct eggsfs_draft {
	struct kref ref; /* of each open file, and of the inode */
	struct eggsfs *fs;
	/* What programs have open. Open files keep both, and they are the same for all of them. */
	struct inode *shown;
	const struct dentry *dentry;
	struct delayed_work keep_alive;

	struct mutex lock; /* guards all below */
	struct eggsfs_content content;
	struct inode *dir;
	u8 name[EGGS_NAME_BYTES_MAX];
	u8 name_len;
	enum eggs_target target;
	bool is_unknown; /* no other client has seen the file */
	bool is_changed; /* there is something to be published */
	bool is_exclusive; /* the name is reserved */
	bool overwrites; /* all content is new, and may replace any other */
	bool is_removed; /* the name is gone: never to be published */
	bool is_published;
	bool is_over; /* published or given up */
	int error; /* of storing or publishing; nothing helps any more */
	unsigned int writers; /* open files that may write */
	/* Which processes wrote, by their tables of descriptors. */
	fl_owner_t last_writer;
	fl_owner_t acknowledged; /* it closed the file in peace after the last write */
	bool is_killed; /* who closed the file last was killed */
	bool is_output; /* standard output of a program */
};

/* Adds an open file to the draft of its inode. -ENOENT if there is none. */
int eggsfs_draft_join(struct inode *inode, struct file *file);
/* Begins one for a file that exists. */
int eggsfs_draft_begin(struct inode *inode, struct file *file);
/* Begins one for a free name, and opens it. */
int eggsfs_draft_create(struct inode *dir, struct dentry *dentry, struct file *file,
			umode_t mode);
/* A process closes a descriptor. */
int eggsfs_draft_flush(struct eggsfs_draft *draft, struct file *file, fl_owner_t owner);
/* An open file is gone. */
void eggsfs_draft_leave(struct eggsfs_draft *draft, struct file *file);
/* Notes that a program changed the content. The caller has the lock. */
void eggsfs_draft_touch(struct eggsfs_draft *draft, struct file *file);
int eggsfs_draft_resize(struct eggsfs_draft *draft, struct file *file, u64 size);

#endif
