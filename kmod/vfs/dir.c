// SPDX-License-Identifier: GPL-2.0-only
/*
 * Listing of directories, a page at a time, in the order of the hashes of names. A position is the
 * hash of the next name, so it stays good while other clients change the directory.
 */
#include <linux/slab.h>

#include "vfs/vfs.h"

#define ENTRIES_AT_ONCE 1000
#define FIRST 2 /* after "." and ".." */

/* One page of the listing, and how far it was read; for each open directory. */
struct listing {
	struct eggs_call *call;
	struct eggs_reader r;
	u32 left;
	bool more;
	bool is_entered; /* whether entries go to the cache of names */
	unsigned long taken; /* when the page was asked for, in jiffies */
	s64 changes; /* how many there had been by then */
	loff_t pos; /* of the next entry */
	struct eggs_cursor cursor;
};

static loff_t position(u64 hash)
{
	return min_t(u64, hash, LLONG_MAX - FIRST - 1) + FIRST;
}

static void drop_page(struct listing *listing)
{
	if (listing->call)
		eggs_call_end(listing->call);
	listing->call = NULL;
	listing->left = 0;
}

static int fetch_page(struct inode *dir, struct listing *listing)
{
	struct eggs_question question;
	int err;

	drop_page(listing);
	/* Of further pages only if the last one was of use. */
	listing->is_entered = !listing->cursor.begun ||
			      time_after_eq(READ_ONCE(eggsfs_inode_of(dir)->wanted), listing->taken);
	listing->taken = jiffies;
	listing->changes = eggsfs_changes(dir->i_sb);
	eggs_question_init(&question);
	eggs_put_list(&question.w, dir->i_ino, &listing->cursor, ENTRIES_AT_ONCE);
	err = eggs_ask(&eggsfs_of(dir->i_sb)->cluster, dir->i_ino, &question, &listing->call,
		       &listing->r);
	if (err) {
		listing->call = NULL;
		return err;
	}
	err = eggs_get_listing_reply(&listing->r, &listing->cursor, &listing->left, &listing->more);
	if (err)
		drop_page(listing);
	return err;
}

static unsigned int type_of(const struct eggs_dentry *dentry)
{
	switch (eggs_inode_kind(dentry->inode)) {
	case EGGS_DIRECTORY:
		return DT_DIR;
	case EGGS_FILE:
		return DT_REG;
	default: /* special files are kept like symlinks, and only attributes tell them */
		if (!dentry->has_attributes)
			return DT_UNKNOWN;
		return dentry->attributes.mode & S_IFMT ?
			       fs_umode_to_dtype(dentry->attributes.mode) :
			       DT_LNK;
	}
}

/*
 * Programs mostly ask next for the attributes of what they list. So names and attributes go to the
 * cache, unless something has changed here meanwhile: then they may be old.
 */
static void enter(struct dentry *dir, const struct listing *listing, const struct eggs_entry *entry)
{
	struct qstr name = QSTR_INIT(entry->name, entry->name_len);
	struct eggs_name place = eggsfs_name(d_inode(dir), &name);
	const struct wire_attributes *attributes = &entry->dentry.attributes;
	DECLARE_WAIT_QUEUE_HEAD_ONSTACK(queue);
	struct dentry *dentry, *other = NULL;
	struct inode *inode;

	if (!listing->is_entered || !entry->dentry.has_attributes ||
	    !eggsfs_is_fresh(listing->taken) ||
	    eggsfs_changes(dir->d_sb) != listing->changes)
		return;
	eggs_note_dentry(&eggsfs_of(dir->d_sb)->cluster, &entry->dentry, &place);
	name.hash = full_name_hash(dir, name.name, name.len);
	dentry = d_lookup(dir, &name);
	if (!dentry)
		dentry = eggs_alloc_parallel(dir, &name, &queue);
	if (IS_ERR(dentry))
		return;
	if (d_in_lookup(dentry)) {
		inode = eggsfs_iget(dir->d_sb, attributes->inode, attributes, listing->changes);
		other = d_splice_alias(inode, dentry);
		d_lookup_done(dentry);
	} else {
		inode = d_inode(dentry);
		if (inode && inode->i_ino == attributes->inode)
			eggsfs_apply(inode, attributes, listing->changes);
		else
			other = ERR_PTR(-ESTALE); /* found out when the name is used */
	}
	if (!IS_ERR(other))
		WRITE_ONCE((other ? other : dentry)->d_time, listing->taken);
	if (!IS_ERR_OR_NULL(other))
		dput(other);
	dput(dentry);
}

/* Gives entries of the page. Returns false if the program has no room for more. */
static bool emit_page(struct dentry *dir, struct listing *listing, struct dir_context *ctx)
{
	struct eggs_entry entry;

	while (listing->left) {
		struct eggs_reader before = listing->r;

		eggs_get_entry(&listing->r, &entry);
		ctx->pos = position(entry.hash);
		if (!dir_emit(ctx, entry.name, entry.name_len, entry.dentry.inode,
			      type_of(&entry.dentry))) {
			listing->r = before;
			listing->pos = ctx->pos;
			return false;
		}
		enter(dir, listing, &entry);
		listing->left--;
		listing->cursor.begun = true;
		listing->cursor.hash = entry.hash;
		listing->cursor.name_len = entry.name_len;
		memcpy(listing->cursor.name, entry.name, entry.name_len);
		ctx->pos++;
		listing->pos = ctx->pos;
	}
	return true;
}

static int eggsfs_iterate(struct file *file, struct dir_context *ctx)
{
	struct listing *listing = file->private_data;
	struct inode *dir = file_inode(file);
	int err;

	if (ctx->pos < FIRST) {
		if (!dir_emit_dots(file, ctx))
			return 0;
		listing->pos = -1; /* programs that start again want to see what is new */
	}
	if (ctx->pos == LLONG_MAX)
		return 0;
	if (ctx->pos != listing->pos) {
		drop_page(listing);
		listing->more = true;
		listing->pos = ctx->pos;
		listing->cursor.begun = ctx->pos > FIRST;
		listing->cursor.hash = ctx->pos - FIRST;
		listing->cursor.name_len = 0;
	}
	while (listing->left || listing->more) {
		if (!listing->left) {
			err = fetch_page(dir, listing);
			if (err)
				return err;
		}
		if (!emit_page(file->f_path.dentry, listing, ctx))
			return 0;
	}
	drop_page(listing);
	ctx->pos = LLONG_MAX;
	return 0;
}

static int eggsfs_open_dir(struct inode *inode, struct file *file)
{
	file->private_data = kzalloc(sizeof(struct listing), GFP_KERNEL);
	return file->private_data ? 0 : -ENOMEM;
}

static int eggsfs_release_dir(struct inode *inode, struct file *file)
{
	drop_page(file->private_data);
	kfree(file->private_data);
	return 0;
}

/* Positions are hashes: any number may be one. */
static loff_t eggsfs_seek_dir(struct file *file, loff_t offset, int whence)
{
	return generic_file_llseek_size(file, offset, whence, LLONG_MAX, 0);
}

const struct file_operations eggsfs_dir_operations = {
	.open = eggsfs_open_dir,
	.release = eggsfs_release_dir,
	.llseek = eggsfs_seek_dir,
	.read = generic_read_dir,
	.iterate_shared = eggsfs_iterate,
	.flock = eggsfs_flock,
};
