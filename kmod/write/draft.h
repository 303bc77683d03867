/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * A draft: new content of a file that other clients do not see yet. All processes of this mount
 * that open the file share it, and the last one that closes it for writing publishes it.
 *
 * A new name has a draft from the beginning. An existing file gets one when it is cut to nothing,
 * or opened for writing while it is empty. Programs that opened it before keep the old content.
 *
 * fsync, a lock and a link show a draft early. Later writes then continue the file that other
 * clients see, until a program empties it again (ADR 100).
 */
#ifndef EGGSFS_DRAFT_H
#define EGGSFS_DRAFT_H

#include "write/content.h"

struct eggsfs_draft {
	struct kref ref; /* of each open file, and of the inode */
	struct eggsfs *fs;
	struct inode *shown; /* what programs have open */
	struct delayed_work keep_alive;
	struct work_struct finish; /* if its last writer cannot */

	struct mutex lock; /* guards all below */
	struct eggsfs_content content;
	struct inode *dir;
	u8 name[EGGS_NAME_BYTES_MAX];
	u8 name_len;
	u64 file; /* that gets the content; 0 if it is a new file without a name on the servers */
	struct eggsfs_claim claim;
	bool is_unknown; /* only this mount knows the name */
	bool is_changed; /* other clients do not see all of it */
	bool has_reservation; /* of its name, or of one that guards its directory */
	bool is_renamed;
	bool overwrites; /* all content is new, and may replace any other */
	bool is_removed; /* the name is gone: never to be published */
	bool was_shown; /* and not emptied since */
	bool is_over; /* no program writes to it any more */
	int error; /* of storing or publishing; nothing helps any more */
	unsigned int writers; /* open files that may write */
	/* Which processes wrote, by their tables of descriptors. */
	fl_owner_t last_writer;
	fl_owner_t acknowledged; /* it closed the file in peace after the last write */
	bool is_killed; /* who closed the file last was killed */
	bool is_output; /* standard output of a program */
};

static inline struct eggs_name eggsfs_draft_name(const struct eggsfs_draft *draft)
{
	return (struct eggs_name){ draft->dir->i_ino, draft->name, draft->name_len };
}

/* Makes the inode of a new file. vfs/ supplies it, because it owns the inode's operations. */
typedef struct inode *eggsfs_make_inode_fn(struct super_block *sb, u64 number, u64 size,
					   const struct eggs_new_attributes *new);

/* draft.c */
/* Adds an open file to the draft of its inode. -ENOENT if there is none. */
int eggsfs_draft_join(struct inode *inode, struct file *file);
/* Begins one that fills an empty version of a file, or else replaces all content. */
int eggsfs_draft_begin(struct inode *inode, struct file *file, struct wire_content_stamp old);
/* The draft of an inode with its lock held; NULL if there is none. -EINTR if a signal came. */
struct eggsfs_draft *eggsfs_lock_draft(struct inode *inode);
void eggsfs_unlock_draft(struct eggsfs_draft *draft);
/* Begins one for a free name, and opens it. */
int eggsfs_draft_create(struct inode *dir, struct dentry *dentry, struct file *file,
			umode_t mode, eggsfs_make_inode_fn *make_inode);
/* A process closes a descriptor. */
int eggsfs_draft_flush(struct eggsfs_draft *draft, struct file *file, fl_owner_t owner);
/* An open file is gone. */
void eggsfs_draft_leave(struct eggsfs_draft *draft, struct file *file);
/* Notes that a program changed the content. The caller has the lock. */
void eggsfs_draft_touch(struct eggsfs_draft *draft, struct file *file);
/* Before a change: a draft that was shown takes over what others have written since. */
int eggsfs_draft_follow(struct eggsfs_draft *draft);
/* Whether the content may change, and get this size. The caller has the lock. */
int eggsfs_draft_admit(struct eggsfs_draft *draft, u64 size);
int eggsfs_draft_resize(struct eggsfs_draft *draft, struct file *file, u64 size);

/* save.c: the caller has the lock. An error other than -EINTR stays with the draft. */
/* The name is no longer one that only this mount knows. */
void eggsfs_forget_unknown(struct eggsfs_draft *draft);
/* Makes all content durable and visible. */
int eggsfs_show(struct eggsfs_draft *draft);
/* The same for a new file, unless another file has its name: the draft then goes to that one. */
int eggsfs_show_or_join(struct eggsfs_draft *draft);
/* Keeps the content as an old version of its name. */
void eggsfs_set_aside(struct eggsfs_draft *draft);

#endif
