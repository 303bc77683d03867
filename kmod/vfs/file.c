// SPDX-License-Identifier: GPL-2.0-only
/*
 * Open files. A reader keeps the version that it has opened, and follows appends to it. A writer
 * has a draft, or appends.
 */
#include <linux/pagemap.h>
/* needs types that it does not include */
#include <linux/falloc.h>
#include <linux/slab.h>
#include <linux/splice.h>

#include "vfs/vfs.h"
#include "write/draft.h"

static struct eggsfs_draft *joined_draft(struct file *file)
{
	struct eggsfs_handle *handle = file->private_data;

	return smp_load_acquire(&handle->draft); /* see eggsfs_draft_join */
}

static u64 directory_of(struct file *file)
{
	struct dentry *parent = dget_parent(file->f_path.dentry);
	u64 dir = d_inode(parent)->i_ino;

	dput(parent);
	return dir;
}

/* The policy `edit` decides once for each open file. */
static int allow_append(struct file *file)
{
	struct eggsfs_handle *handle = file->private_data;
	struct eggs_policies policies;
	int err;

	if (handle->may_append)
		return 0;
	err = eggsfs_policies(eggsfs_of(file_inode(file)->i_sb), directory_of(file), &policies);
	handle->may_append = !err && policies.may_append;
	return err ? err : policies.may_append ? 0 : -EROFS;
}

static int check_rewritable(struct file *file)
{
	return eggsfs_check_rewritable(eggsfs_of(file_inode(file)->i_sb), directory_of(file));
}

/* Asks the shard for the current version, and for its first extent: most programs read it next. */
static struct inode *ask_current_version(struct inode *inode)
{
	struct wire_content_stamp stamp, known;
	struct eggs_question question;
	struct inode *version;
	struct eggs_call *call;
	struct eggs_reader r;
	u32 count;
	int err;

	eggs_question_init(&question);
	eggs_put_extents(&question.w, inode->i_ino, 0, 1, 0, 0);
	err = eggs_ask(&eggsfs_of(inode->i_sb)->cluster, inode->i_ino, &question, &call, &r);
	if (err)
		return ERR_PTR(err == -ENOENT ? -ESTALE : err);
	err = eggs_get_extents_reply(&r, &count, &stamp);
	version = err ? ERR_PTR(err) : eggsfs_get_version(inode->i_sb, inode->i_ino, stamp);
	if (!IS_ERR(version))
		eggsfs_remember_extents(version, &r, count); /* else a read asks again */
	eggs_call_end(call);
	if (IS_ERR(version))
		return version;
	known = eggsfs_known_stamp(inode);
	if (known.version != stamp.version || known.size != stamp.size)
		err = eggsfs_refresh(inode);
	if (!err)
		return version;
	iput(version);
	return ERR_PTR(err);
}

/*
 * SQLite, its index of a log, HDF5 and DuckDB overwrite a header with each change. They open a file
 * for reading if they cannot write it, but a refused write may leave a journal that blocks readers.
 */
static int refuse_edited_in_place(struct file *file, struct inode *version)
{
	u32 start[4] = {};
	struct kvec part = { start, sizeof(start) };
	struct iov_iter to;
	ssize_t done;

	iov_iter_kvec(&to, READ, &part, 1, sizeof(start));
	done = eggsfs_read_version(version, &file->f_ra, 0, &to);
	if (done < 0)
		return done;
	if (!memcmp(start, "SQLite format 3", 16) || start[0] == 3007000 ||
	    !memcmp(start, "\x89HDF\r\n\x1a\n", 8) || !memcmp(&start[2], "DUCK", 4))
		return -EROFS;
	return 0;
}

/*
 * Stored bytes never change. So a writer can only add to them, or replace all of them: with
 * O_TRUNC, or by cutting the file to nothing before it writes.
 */
static int begin(struct inode *inode, struct file *file)
{
	bool appends = (file->f_mode & FMODE_WRITE) && (file->f_flags & O_APPEND);
	struct eggsfs_handle *handle = file->private_data;
	struct wire_content_stamp stamp;
	struct inode *version;
	int err;

	if (appends) {
		err = check_rewritable(file);
		if (err)
			return err;
		handle->may_append = eggsfs_draft_stat(inode, NULL);
		if (handle->may_append)
			return 0;
	} else {
		err = eggsfs_draft_join(inode, file);
		if (err != -ENOENT)
			return err;
	}
	if (eggs_is_frozen(inode->i_ino))
		version = eggsfs_get_version(inode->i_sb, inode->i_ino, eggsfs_known_stamp(inode));
	else
		version = ask_current_version(inode);
	if (IS_ERR(version))
		return PTR_ERR(version);
	ihold(version);
	handle->opened = version;
	handle->version = version;
	file->f_mapping = version->i_mapping;
	if (!(file->f_mode & FMODE_WRITE))
		return 0;
	err = eggsfs_check_committable(inode);
	if (err)
		return err;
	stamp.version = eggsfs_inode_of(version)->version;
	stamp.size = i_size_read(version);
	handle->may_append = !stamp.size || (file->f_flags & O_TRUNC);
	if (appends)
		return allow_append(file);
	err = stamp.size ? check_rewritable(file) : 0;
	if (err)
		return err;
	if (!stamp.size || (file->f_flags & O_TRUNC))
		return eggsfs_draft_begin(inode, file, stamp);
	if (!(file->f_mode & FMODE_READ))
		return 0;
	return allow_append(file) ?: refuse_edited_in_place(file, version);
}

static int eggsfs_release(struct inode *inode, struct file *file)
{
	struct eggsfs_handle *handle = file->private_data;

	if (handle->draft)
		eggsfs_draft_leave(handle->draft, file);
	file->f_mapping = inode->i_mapping;
	iput(handle->version);
	iput(handle->opened);
	kfree(handle);
	atomic_dec(&eggsfs_inode_of(inode)->opens);
	return 0;
}

static int eggsfs_open(struct inode *inode, struct file *file)
{
	int err;

	file->private_data = kzalloc(sizeof(struct eggsfs_handle), GFP_KERNEL);
	if (!file->private_data)
		return -ENOMEM;
	atomic_inc(&eggsfs_inode_of(inode)->opens);
	file->f_mode |= FMODE_CAN_ODIRECT; /* which is the same */
	err = begin(inode, file);
	if (err)
		eggsfs_release(inode, file);
	return err;
}

static struct inode *hold_version(struct file *file)
{
	struct eggsfs_handle *handle = file->private_data;
	struct inode *version;

	spin_lock(&file->f_lock);
	version = handle->version;
	if (version)
		ihold(version);
	spin_unlock(&file->f_lock);
	return version;
}

/* Takes over the reference. */
static int move_to(struct file *file, struct inode *version)
{
	struct eggsfs_handle *handle = file->private_data;

	if (IS_ERR(version))
		return PTR_ERR(version);
	spin_lock(&file->f_lock);
	swap(handle->version, version);
	spin_unlock(&file->f_lock);
	iput(version);
	return 0;
}

int eggsfs_move_to_current(struct file *file)
{
	struct inode *inode = file_inode(file);
	int err;

	if (eggsfs_draft_is_unknown(inode) || eggsfs_inode_of(inode)->is_renumbered)
		return 0;
	err = move_to(file, ask_current_version(inode));
	return err == -ESTALE ? 0 : err;
}

/*
 * The version for a read at @pos. A writer reads the current one, and so does a reader whose
 * version is empty: it cannot have read a byte of it.
 */
static struct inode *follow(struct file *file, u64 pos)
{
	struct inode *inode = file_inode(file), *version = hold_version(file);
	u64 size = version ? i_size_read(version) : 0;
	u64 number = version ? eggsfs_inode_of(version)->version : 0;
	bool moves = !size || (file->f_mode & FMODE_WRITE);
	struct wire_content_stamp stamp;
	int err = 0;

	iput(version);
	if (READ_ONCE(eggsfs_inode_of(inode)->is_renumbered))
		return number ? hold_version(file) : ERR_PTR(-ESTALE);
	if ((moves || pos >= size) && !eggsfs_has_attributes(inode))
		err = eggsfs_refresh(inode);
	if (err && err != -ESTALE) /* a file that is gone does not grow */
		return ERR_PTR(err);
	stamp = eggsfs_known_stamp(inode);
	err = 0;
	if (stamp.version == number ? stamp.size > size : moves)
		err = move_to(file, eggsfs_get_version(inode->i_sb, inode->i_ino, stamp));
	return err ? ERR_PTR(err) : hold_version(file);
}

/* What an open file reads just now: one of these. */
struct source {
	struct eggsfs_draft *draft; /* locked */
	struct inode *version;
};

/* Whether an open file that has joined a draft still reads it. Else it has a version afterwards. */
static int reads_draft(struct file *file, struct eggsfs_draft *draft)
{
	struct eggsfs_handle *handle = file->private_data;
	struct inode *inode = file_inode(file);

	if (draft->is_changed || draft->file != inode->i_ino)
		return true;
	if (file->f_mode & FMODE_WRITE)
		return false;
	if (!draft->is_over)
		return true;
	if (handle->version)
		return false;
	return move_to(file, eggsfs_get_version(inode->i_sb, inode->i_ino, draft->content.stamp));
}

/* The draft that an open file reads, with its lock held; or NULL. */
static struct eggsfs_draft *lock_read_draft(struct file *file, u64 pos)
{
	struct eggsfs_draft *draft = joined_draft(file);
	struct inode *version;
	u64 ended = 0;
	int reads;

	if (draft) {
		if (mutex_lock_killable(&draft->lock))
			return ERR_PTR(-EINTR);
		kref_get(&draft->ref);
		reads = reads_draft(file, draft);
	} else {
		version = hold_version(file);
		reads = !version || !i_size_read(version) || (file->f_mode & FMODE_WRITE);
		/* A reader at the end of a synced file also gets what its writer has added since. */
		if (!reads && pos >= i_size_read(version))
			ended = eggsfs_inode_of(version)->version;
		iput(version);
		draft = reads || ended ? eggsfs_lock_draft(file_inode(file)) : NULL;
		if (IS_ERR_OR_NULL(draft))
			return draft;
		if (ended)
			reads = eggsfs_content_extends(&draft->content) &&
				draft->content.stamp.version == ended;
		reads = reads && draft->is_changed;
	}
	if (reads > 0)
		return draft;
	eggsfs_unlock_draft(draft);
	return ERR_PTR(reads);
}

static int get_source(struct file *file, u64 pos, struct source *source)
{
	source->version = NULL;
	source->draft = lock_read_draft(file, pos);
	if (source->draft)
		return PTR_ERR_OR_ZERO(source->draft);
	source->version = follow(file, pos);
	return PTR_ERR_OR_ZERO(source->version);
}

static void put_source(struct source *source)
{
	if (source->draft)
		eggsfs_unlock_draft(source->draft);
	iput(source->version);
}

static ssize_t read_mapping(struct kiocb *iocb, struct iov_iter *to)
{
	struct rw_semaphore *growing = &eggsfs_inode_of(iocb->ki_filp->f_mapping->host)->growing;
	ssize_t done;

	if (down_read_killable(growing))
		return -EINTR;
	done = generic_file_read_iter(iocb, to);
	up_read(growing);
	return done;
}

static ssize_t eggsfs_read(struct kiocb *iocb, struct iov_iter *to)
{
	struct file *file = iocb->ki_filp;
	struct source source;
	ssize_t done = get_source(file, iocb->ki_pos, &source);

	if (done)
		return done;
	iocb->ki_flags &= ~IOCB_DIRECT;
	if (source.version == file->f_mapping->host) {
		done = read_mapping(iocb, to);
	} else {
		done = source.draft ?
			       eggsfs_content_read(&source.draft->content, iocb->ki_pos, to) :
			       eggsfs_read_version(source.version, &file->f_ra, iocb->ki_pos, to);
		if (done > 0)
			iocb->ki_pos += done;
	}
	put_source(&source);
	return done;
}

/* The caller has the lock. */
static ssize_t write_draft(struct eggsfs_draft *draft, struct kiocb *iocb, struct iov_iter *from)
{
	ssize_t done = draft->is_over ? -EROFS : draft->error;

	if (!done)
		done = eggsfs_draft_follow(draft);
	if (iocb->ki_flags & IOCB_APPEND)
		iocb->ki_pos = draft->content.size;
	iocb->ki_flags &= ~(IOCB_APPEND | IOCB_DIRECT);
	if (!done)
		done = generic_write_checks(iocb, from);
	if (done <= 0)
		return done;
	done = eggsfs_draft_admit(draft, max_t(u64, draft->content.size, iocb->ki_pos + done));
	if (done)
		return done;
	done = eggsfs_content_write(&draft->content, iocb->ki_pos, from);
	eggsfs_draft_touch(draft, iocb->ki_filp);
	if (done > 0)
		iocb->ki_pos += done;
	else if (done != -EINTR && done != -EFAULT)
		draft->error = done;
	return done;
}

/* While this mount has newer content than the servers, the bytes go to its end. */
static ssize_t append(struct kiocb *iocb, struct iov_iter *from)
{
	struct file *file = iocb->ki_filp;
	struct eggsfs_handle *handle = file->private_data;
	struct inode *inode = file_inode(file);
	loff_t offset = iocb->ki_flags & IOCB_APPEND ? EGGSFS_AT_END : iocb->ki_pos;
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	ssize_t done;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	if (draft && (draft->is_changed || draft->file != inode->i_ino)) {
		handle->has_appended_to_draft = true;
		if (offset != EGGSFS_AT_END && offset < draft->content.size)
			done = -EROFS;
		else
			done = write_draft(draft, iocb, from);
		eggsfs_unlock_draft(draft);
		return done;
	}
	if (draft)
		eggsfs_unlock_draft(draft);
	if (offset == EGGSFS_AT_END)
		iocb->ki_pos = i_size_read(inode);
	iocb->ki_flags &= ~(IOCB_APPEND | IOCB_DIRECT);
	done = generic_write_checks(iocb, from);
	if (done <= 0)
		return done;
	return eggsfs_append(inode, directory_of(file), offset, from, &iocb->ki_pos);
}

static ssize_t eggsfs_write(struct kiocb *iocb, struct iov_iter *from)
{
	struct file *file = iocb->ki_filp;
	struct eggsfs_draft *draft = joined_draft(file);
	struct inode *inode = file_inode(file);
	ssize_t done = eggsfs_check_locks(inode);

	if (!done && !draft)
		done = allow_append(file);
	if (done)
		return done;
	if (down_write_killable(&inode->i_rwsem))
		return -EINTR;
	if (inode->i_mode & (S_ISUID | S_ISGID))
		done = file_remove_privs(file);
	if (!done && !draft) {
		done = append(iocb, from);
	} else if (!done && mutex_lock_killable(&draft->lock)) {
		done = -EINTR;
	} else if (!done) {
		done = write_draft(draft, iocb, from);
		mutex_unlock(&draft->lock);
	}
	inode_unlock(inode);
	return done > 0 ? generic_write_sync(iocb, done) : done;
}

static loff_t eggsfs_seek(struct file *file, loff_t offset, int whence)
{
	struct source source;
	loff_t size = 0;
	int err;

	if (whence != SEEK_SET && whence != SEEK_CUR) {
		err = get_source(file, U64_MAX, &source);
		if (err)
			return err;
		size = source.draft ? source.draft->content.size : i_size_read(source.version);
		put_source(&source);
	}
	return generic_file_llseek_size(file, offset, whence, file_inode(file)->i_sb->s_maxbytes,
					size);
}

/* Only a draft has bytes that are not durable. */
static int eggsfs_sync(struct file *file, loff_t start, loff_t end, int datasync)
{
	return eggsfs_check_locks(file_inode(file)) ?: eggsfs_draft_show_written(file_inode(file));
}

static int eggsfs_flush(struct file *file, fl_owner_t owner)
{
	struct eggsfs_handle *handle = file->private_data;
	struct eggsfs_draft *draft = joined_draft(file);
	int lost = eggsfs_check_locks(file_inode(file));

	if (draft)
		return eggsfs_draft_flush(draft, file, owner) ?: lost;
	if (!handle->has_appended_to_draft || eggsfs_is_dying())
		return lost;
	handle->has_appended_to_draft = false;
	return eggsfs_sync(file, 0, LLONG_MAX, 0);
}

/* Space is never reserved. */
static long eggsfs_allocate(struct file *file, int mode, loff_t offset, loff_t len)
{
	struct eggsfs_draft *draft = joined_draft(file);
	u64 size = offset + len;
	bool grows;
	int err;

	if (mode == FALLOC_FL_KEEP_SIZE)
		return 0;
	if (!draft)
		return -EROFS;
	if (mode)
		return -EOPNOTSUPP;
	if (mutex_lock_killable(&draft->lock))
		return -EINTR;
	err = eggsfs_draft_follow(draft);
	grows = size > draft->content.size;
	mutex_unlock(&draft->lock);
	return !err && grows ? eggsfs_draft_resize(draft, file, size) : err;
}

/* Only the version that the file was opened with has its pages in f_mapping. */
static int eggsfs_map(struct file *file, struct vm_area_struct *area)
{
	struct eggsfs_handle *handle = file->private_data;

	if (joined_draft(file) || !handle->opened || READ_ONCE(handle->version) != handle->opened)
		return -ENODEV;
	return generic_file_readonly_mmap(file, area);
}

/*
 * The kernel would stop at the size of the current version, also if the program reads an older one.
 * Programs answer this error with plain reads and writes.
 */
static ssize_t eggsfs_copy_range(struct file *from, loff_t from_pos, struct file *to, loff_t to_pos,
				 size_t len, unsigned int flags)
{
	return -EXDEV;
}

static ssize_t eggsfs_splice_read(struct file *file, loff_t *pos, struct pipe_inode_info *pipe,
				  size_t len, unsigned int flags)
{
#ifdef EGGS_HAVE_FILEMAP_SPLICE_READ
	struct source source;
	ssize_t done = get_source(file, *pos, &source);
	struct rw_semaphore *growing;
	bool is_mapping;

	if (done)
		return done;
	is_mapping = source.version == file->f_mapping->host;
	put_source(&source);
	if (!is_mapping)
		return copy_splice_read(file, pos, pipe, len, flags);
	growing = &eggsfs_inode_of(file->f_mapping->host)->growing;
	if (down_read_killable(growing))
		return -EINTR;
	done = filemap_splice_read(file, pos, pipe, len, flags);
	up_read(growing);
	return done;
#else
	return generic_file_splice_read(file, pos, pipe, len, flags);
#endif
}

const struct file_operations eggsfs_file_operations = {
	.open = eggsfs_open,
	.flush = eggsfs_flush,
	.release = eggsfs_release,
	.llseek = eggsfs_seek,
	.read_iter = eggsfs_read,
	.write_iter = eggsfs_write,
	.fsync = eggsfs_sync,
	.fallocate = eggsfs_allocate,
	.mmap = eggsfs_map,
	.flock = eggsfs_flock,
	.lock = eggsfs_record_lock,
	.copy_file_range = eggsfs_copy_range,
	.splice_read = eggsfs_splice_read,
	.splice_write = iter_file_splice_write,
};
