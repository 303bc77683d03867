// SPDX-License-Identifier: GPL-2.0-only
/* When new content becomes visible to other clients: see draft.h. */
#include <linux/file.h>
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "net/trace.h"
#include "write/draft.h"

/* A transient file to which nothing happens expires after ten minutes. */
#define KEEP_ALIVE_MS 120000

static void free_draft(struct kref *ref)
{
	struct eggsfs_draft *draft = container_of(ref, struct eggsfs_draft, ref);

	eggsfs_end_claim(draft->fs, &draft->claim);
	eggsfs_content_end(&draft->content);
	iput(draft->shown);
	iput(draft->dir);
	kfree(draft);
}

static void put_draft(struct eggsfs_draft *draft)
{
	kref_put(&draft->ref, free_draft);
}

/*
 * On a slow link, a writer keeps the lock for minutes, and extends the deadline itself. Linux would
 * report a plain wait as a hung task. A worker gets no signals.
 */
static void lock_in_worker(struct eggsfs_draft *draft)
{
	while (mutex_lock_killable(&draft->lock))
		;
}

static void keep_alive(struct work_struct *work)
{
	struct eggsfs_draft *draft =
		container_of(to_delayed_work(work), struct eggsfs_draft, keep_alive);
	struct eggs_change *change = eggs_change_new(0);
	struct eggs_transient transient;
	bool is_over;

	lock_in_worker(draft);
	is_over = draft->is_over;
	transient = draft->content.transient;
	mutex_unlock(&draft->lock);
	/* The answer may take long: programs that write and close do not wait for it. */
	if (change && !is_over && transient.file) {
		eggs_put_keep_alive(&change->w, &transient);
		eggs_change_done(&draft->fs->cluster, transient.file, change);
		change = NULL;
	}
	if (change)
		eggs_change_end(change);
	lock_in_worker(draft);
	is_over = draft->is_over;
	if (!is_over)
		queue_delayed_work(draft->fs->later, &draft->keep_alive,
				   msecs_to_jiffies(KEEP_ALIVE_MS));
	mutex_unlock(&draft->lock);
	if (is_over)
		put_draft(draft);
}

/* Nobody joins the draft any more. The caller has the lock, and a reference. */
static void end_draft(struct eggsfs_draft *draft)
{
	struct eggsfs_inode *known = eggsfs_inode_of(draft->shown);
	bool is_known;

	draft->is_over = true;
	if (cancel_delayed_work(&draft->keep_alive))
		put_draft(draft); /* else the work does */
	spin_lock(&known->lock);
	is_known = known->draft == draft;
	if (is_known)
		known->draft = NULL;
	spin_unlock(&known->lock);
	eggsfs_forget_unknown(draft);
	eggsfs_expire(draft->shown);
	if (is_known)
		put_draft(draft);
}

/* Whether the content is shown although its last writer may have been killed. */
static bool is_wanted(const struct eggsfs_draft *draft)
{
	return !draft->is_killed || draft->acknowledged || draft->is_output || draft->was_shown;
}

/* Whether something is left that was neither shown nor removed. */
static bool is_unfinished(const struct eggsfs_draft *draft)
{
	return draft->is_changed && !draft->is_removed;
}

static void finish_later(struct work_struct *work)
{
	struct eggsfs_draft *draft = container_of(work, struct eggsfs_draft, finish);

	mutex_lock(&draft->lock);
	if (is_wanted(draft))
		eggsfs_show(draft);
	if (is_unfinished(draft))
		eggsfs_set_aside(draft);
	mutex_unlock(&draft->lock);
	put_draft(draft);
}

/* Ends the draft. A killed process does not wait until its content is set aside. */
static void give_up(struct eggsfs_draft *draft, struct dentry *dentry)
{
	if (is_unfinished(draft)) {
		kref_get(&draft->ref);
		queue_work(draft->fs->later, &draft->finish);
	}
	if (draft->is_unknown && !draft->is_removed) {
		eggsfs_set_links(draft->shown, 0);
		d_drop(dentry);
	}
	end_draft(draft);
}

static struct eggsfs_draft *new_draft(struct inode *dir, const struct qstr *name, u64 file)
{
	struct eggsfs_draft *draft = kzalloc(sizeof(*draft), GFP_KERNEL);
	int err;

	if (!draft)
		return ERR_PTR(-ENOMEM);
	kref_init(&draft->ref);
	mutex_init(&draft->lock);
	INIT_DELAYED_WORK(&draft->keep_alive, keep_alive);
	INIT_WORK(&draft->finish, finish_later);
	draft->file = file;
	draft->fs = eggsfs_of(dir->i_sb);
	draft->dir = dir;
	ihold(dir);
	memcpy(draft->name, name->name, name->len);
	draft->name_len = name->len;
	err = eggsfs_content_begin(&draft->content, draft->fs, dir->i_ino, file ? file : dir->i_ino);
	if (err) {
		put_draft(draft);
		return ERR_PTR(err);
	}
	return draft;
}

/* From now on other processes find it. Returns false if another one was faster. */
static bool attach(struct eggsfs_draft *draft, struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_first;

	draft->shown = inode;
	ihold(inode);
	spin_lock(&known->lock);
	is_first = !known->draft;
	if (is_first) {
		kref_get(&draft->ref);
		known->draft = draft;
	}
	spin_unlock(&known->lock);
	if (is_first) {
		kref_get(&draft->ref); /* the work's */
		queue_delayed_work(draft->fs->later, &draft->keep_alive,
				   msecs_to_jiffies(KEEP_ALIVE_MS));
	}
	return is_first;
}

/* The draft of an inode; NULL if there is none. */
static struct eggsfs_draft *get_draft(struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct eggsfs_draft *draft;

	spin_lock(&known->lock);
	draft = known->draft;
	if (draft)
		kref_get(&draft->ref);
	spin_unlock(&known->lock);
	return draft;
}

struct eggsfs_draft *eggsfs_lock_draft(struct inode *inode)
{
	struct eggsfs_draft *draft = get_draft(inode);
	int err;

	if (!draft)
		return NULL;
	err = mutex_lock_killable(&draft->lock);
	if (!err && !draft->is_over)
		return draft;
	if (!err)
		mutex_unlock(&draft->lock);
	put_draft(draft);
	return ERR_PTR(err);
}

void eggsfs_unlock_draft(struct eggsfs_draft *draft)
{
	mutex_unlock(&draft->lock);
	put_draft(draft);
}

int eggsfs_draft_join(struct inode *inode, struct file *file)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	struct eggsfs_handle *handle = file->private_data;

	if (IS_ERR_OR_NULL(draft))
		return draft ? PTR_ERR(draft) : -ENOENT;
	if (file->f_mode & FMODE_WRITE) {
		draft->writers++;
		draft->is_killed = false;
	} else if (!draft->is_changed) {
		eggsfs_unlock_draft(draft);
		return -ENOENT;
	}
	smp_store_release(&handle->draft, draft); /* other threads may use the open file */
	mutex_unlock(&draft->lock);
	return 0;
}

static struct eggsfs_draft *next_version(struct dentry *dentry, struct wire_content_stamp old)
{
	struct dentry *parent = dget_parent(dentry);
	struct eggsfs_draft *draft;
	struct name_snapshot name;

	take_dentry_name_snapshot(&name, dentry);
	draft = new_draft(d_inode(parent), &name.name, d_inode(dentry)->i_ino);
	release_dentry_name_snapshot(&name);
	dput(parent);
	if (IS_ERR(draft))
		return draft;
	if (old.size) {
		draft->is_changed = true;
		draft->overwrites = true;
	} else {
		draft->content.stamp = old;
	}
	return draft;
}

int eggsfs_draft_begin(struct inode *inode, struct file *file, struct wire_content_stamp old)
{
	struct eggsfs_draft *draft;
	int err;

	do { /* until it meets no draft that is just ending */
		draft = next_version(file->f_path.dentry, old);
		if (IS_ERR(draft))
			return PTR_ERR(draft);
		mutex_lock(&draft->lock);
		if (attach(draft, inode)) {
			struct eggsfs_handle *handle = file->private_data;

			draft->writers = 1;
			if (draft->is_changed)
				eggs_touch(inode);
			smp_store_release(&handle->draft, draft); /* as in eggsfs_draft_join */
			mutex_unlock(&draft->lock);
			return 0;
		}
		eggsfs_unlock_draft(draft);
		err = eggsfs_draft_join(inode, file);
	} while (err == -ENOENT);
	return err;
}

static int reserve_name(struct eggsfs_draft *draft, struct eggs_name name)
{
	struct eggs_change *change = eggs_change_new(0);
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_reserve_name(&change->w, &draft->content.transient, &name);
	err = eggs_change_done(&draft->fs->cluster, name.dir, change);
	draft->has_reservation = !err;
	return err;
}

/* The S3 server removes a directory whose access time is 0 together with its last object. */
static bool may_be_removed(struct inode *dir)
{
	struct timespec64 atime, mtime, ctime;

	eggs_get_times(dir, &atime, &mtime, &ctime);
	return !i_size_read(dir) || (!atime.tv_sec && !atime.tv_nsec);
}

/*
 * Few programs look at the result of close. So if the shard may refuse the identity of the mount, or
 * another host may remove the directory, open reserves a name there that no reader sees.
 */
static int guard_directory(struct eggsfs_draft *draft)
{
	struct inode *dir = draft->dir;
	bool may_go = may_be_removed(dir) && !atomic_read(&eggsfs_inode_of(dir)->drafts);
	char text[32];
	int len;

	if (!may_go && !draft->fs->cluster.is_restricted)
		return 0;
	len = scnprintf(text, sizeof(text), ".eggsfs-%llx", draft->content.transient.file);
	return reserve_name(draft, (struct eggs_name){ dir->i_ino, text, len });
}

/* The inode of a new file has the number of its transient file. */
static struct inode *new_file(struct eggsfs_draft *draft, struct file *file, umode_t mode,
			      eggsfs_make_inode_fn *make_inode)
{
	struct eggs_new_attributes new = eggsfs_new_attributes(draft->dir, mode);
	int err = eggsfs_draft_admit(draft, 0);
	struct inode *inode;

	draft->content.is_new_file = true;
	if (!err)
		err = eggsfs_content_reserve(&draft->content);
	if (!err)
		err = file->f_flags & O_EXCL ? reserve_name(draft, eggsfs_draft_name(draft)) :
					       guard_directory(draft);
	if (err)
		return ERR_PTR(err);
	inode = make_inode(draft->dir->i_sb, draft->content.transient.file, 0, &new);
	err = !IS_ERR(inode) && new.inherits ? eggsfs_inherit_acl(draft->dir, inode) : 0;
	if (!err)
		return inode;
	iput(inode);
	return ERR_PTR(err);
}

int eggsfs_draft_create(struct inode *dir, struct dentry *dentry, struct file *file, umode_t mode,
			eggsfs_make_inode_fn *make_inode)
{
	struct eggsfs_draft *draft = new_draft(dir, &dentry->d_name, 0);
	struct inode *inode;
	int err;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	inode = new_file(draft, file, mode, make_inode);
	if (!IS_ERR(inode) && !attach(draft, inode)) { /* a server has told a number twice */
		iput(inode);
		inode = ERR_PTR(-EPROTO);
	}
	if (IS_ERR(inode)) {
		put_draft(draft);
		return PTR_ERR(inode);
	}
	draft->is_unknown = true;
	draft->is_changed = true;
	draft->overwrites = file->f_flags & O_TRUNC;
	atomic_inc(&eggsfs_inode_of(dir)->drafts);
	dentry->d_time = jiffies;
	d_instantiate(dentry, inode);
	file->f_mode |= FMODE_CREATED;
	err = finish_open(file, dentry, NULL);
	if (err) {
		mutex_lock(&draft->lock);
		draft->is_changed = false;
		give_up(draft, dentry);
		mutex_unlock(&draft->lock);
	}
	put_draft(draft);
	return err;
}

void eggsfs_draft_touch(struct eggsfs_draft *draft, struct file *file)
{
	struct inode *inode = draft->shown;
	unsigned int output;

	draft->is_changed = true;
	draft->last_writer = current->files;
	draft->acknowledged = NULL;
	eggs_touch(inode);
	for (output = 1; output <= 2 && file && !draft->is_output; output++) {
		struct file *other = fget(output);

		draft->is_output = other == file;
		if (other)
			fput(other);
	}
}

bool eggsfs_is_dying(void)
{
	return (current->flags & PF_EXITING) ? current->exit_code & 0x7f :
					       fatal_signal_pending(current);
}

/*
 * The last close of the last open file publishes, so that its process learns how that went. Where
 * this cannot be told for sure, releasing the open file does it.
 */
int eggsfs_draft_flush(struct eggsfs_draft *draft, struct file *file, fl_owner_t owner)
{
	int err = 0;

	if (!(file->f_mode & FMODE_WRITE))
		return 0;
	if (mutex_lock_killable(&draft->lock))
		return -EINTR;
	if (draft->acknowledged == owner)
		draft->acknowledged = NULL; /* that close was not its last */
	draft->is_killed = eggsfs_is_dying();
	if (!draft->is_killed) {
		if (draft->last_writer == owner)
			draft->acknowledged = owner;
		err = draft->error;
		if (!err && draft->writers == 1 && file_count(file) == 1)
			err = eggsfs_show(draft);
	}
	mutex_unlock(&draft->lock);
	return err;
}

/* The caller has the lock. */
static int remove_writer(struct eggsfs_draft *draft, struct dentry *dentry)
{
	int err;

	if (--draft->writers || draft->is_over)
		return 0;
	err = is_wanted(draft) ? eggsfs_show(draft) : 0;
	give_up(draft, dentry); /* what is left */
	return err;
}

void eggsfs_draft_leave(struct eggsfs_draft *draft, struct file *file)
{
	mutex_lock(&draft->lock);
	if (file->f_mode & FMODE_WRITE)
		remove_writer(draft, file->f_path.dentry);
	eggsfs_unlock_draft(draft);
}

int eggsfs_draft_follow(struct eggsfs_draft *draft)
{
	struct wire_content_stamp known = eggsfs_known_stamp(draft->shown);
	struct wire_content_stamp own = draft->content.stamp;
	struct eggsfs_content *new;
	int err;

	if (!draft->was_shown || draft->is_changed || draft->file != draft->shown->i_ino ||
	    (known.version == own.version && known.size == own.size))
		return 0;
	new = kmalloc(sizeof(*new), GFP_KERNEL);
	if (!new)
		return -ENOMEM;
	err = eggsfs_content_begin(new, draft->fs, draft->dir->i_ino, draft->file);
	if (!err)
		err = eggsfs_continue_file(new, draft->shown);
	if (!err)
		swap(draft->content, *new);
	eggsfs_content_end(new);
	kfree(new);
	return err;
}

int eggsfs_draft_admit(struct eggsfs_draft *draft, u64 size)
{
	u64 counted = draft->file ? eggsfs_known_stamp(draft->shown).size : 0;
	struct eggs_charge charge = { .bytes = size - min(size, counted), .files = !draft->file };
	int err = 0;

	if (draft->was_shown && !draft->is_changed && draft->content.size)
		err = eggsfs_check_rewritable(draft->fs, draft->dir->i_ino);
	if (!eggsfs_content_extends(&draft->content))
		charge.old_bytes = min(size, counted);
	return err ? err : eggsfs_raise_claim(draft->fs, &draft->claim, draft->dir->i_ino, charge);
}

int eggsfs_draft_resize(struct eggsfs_draft *draft, struct file *file, u64 size)
{
	int err;

	if (mutex_lock_killable(&draft->lock))
		return -EINTR;
	err = draft->is_over ? -EROFS : draft->error;
	if (!err)
		err = eggsfs_draft_follow(draft);
	if (!err && size != draft->content.size)
		err = eggsfs_draft_admit(draft, size);
	if (!err && size == 0) {
		draft->overwrites = true;
		draft->was_shown &= !draft->content.size;
	}
	/* Another client may have filled the file. */
	if (!err && (size != draft->content.size ||
		     (!size && !draft->is_changed && i_size_read(draft->shown)))) {
		err = eggsfs_content_resize(&draft->content, size);
		if (err && err != -EINTR)
			draft->error = err;
		eggsfs_draft_touch(draft, file);
	}
	mutex_unlock(&draft->lock);
	return err;
}

/* truncate(2): a new version that is published at once. */
static int truncate_now(struct dentry *dentry, struct wire_content_stamp old, u64 size)
{
	struct eggsfs_draft *draft = next_version(dentry, old);
	int err, shown;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	draft->writers = 1;
	if (!attach(draft, d_inode(dentry))) {
		put_draft(draft);
		return -EAGAIN;
	}
	eggs_touch(d_inode(dentry));
	err = eggsfs_draft_resize(draft, NULL, size);
	mutex_lock(&draft->lock);
	shown = remove_writer(draft, dentry);
	eggsfs_unlock_draft(draft);
	return err ? err : shown;
}

/* -EAGAIN if a draft has begun meanwhile. */
static int resize(struct dentry *dentry, struct file *file, u64 size)
{
	struct inode *inode = d_inode(dentry);
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	struct eggsfs_handle *handle;
	struct wire_content_stamp old;
	int err;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	if (draft && !file) {
		mutex_unlock(&draft->lock);
		err = eggsfs_draft_resize(draft, NULL, size);
		put_draft(draft);
		return err;
	}
	if (draft) {
		eggsfs_unlock_draft(draft);
		err = eggsfs_draft_join(inode, file);
	} else {
		err = eggsfs_refresh(inode);
		old = eggsfs_known_stamp(inode);
		if (err || size == old.size)
			return err;
		if (size && old.size)
			return -EROFS;
		if (!file)
			return truncate_now(dentry, old, size);
		err = eggsfs_draft_begin(inode, file, old);
	}
	if (err)
		return err == -ENOENT ? -EAGAIN : err;
	handle = file->private_data;
	return eggsfs_draft_resize(handle->draft, file, size);
}

int eggsfs_resize(struct dentry *dentry, struct file *file, u64 size)
{
	struct eggsfs_handle *handle = file ? file->private_data : NULL;
	int err;

	if (file && (file->f_mode & FMODE_WRITE) && handle->draft)
		return eggsfs_draft_resize(handle->draft, file, size);
	/* An appender does not hide the file. */
	if (file && (!(file->f_mode & FMODE_WRITE) || (file->f_flags & O_APPEND)))
		file = NULL;
	do {
		err = resize(dentry, file, size);
	} while (err == -EAGAIN);
	return err;
}

int eggsfs_draft_show_written(struct inode *inode)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	int err;

	if (IS_ERR_OR_NULL(draft))
		return PTR_ERR_OR_ZERO(draft);
	err = eggsfs_show(draft);
	eggsfs_unlock_draft(draft);
	return err;
}

int eggsfs_draft_claim_name(struct inode *inode, u64 *file)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	int err = 0;

	*file = inode->i_ino;
	if (IS_ERR_OR_NULL(draft))
		return PTR_ERR_OR_ZERO(draft);
	if (!draft->file)
		err = eggsfs_show_or_join(draft);
	if (draft->file)
		*file = draft->file;
	eggsfs_unlock_draft(draft);
	return err;
}

int eggsfs_draft_setattr(eggs_idmap *idmap, struct inode *inode, const struct iattr *attr,
			 struct eggs_attribute_change *change)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	struct wire_attributes attributes;
	struct iattr local = *attr;
	bool is_own_file;
	int err = 0;

	if (IS_ERR_OR_NULL(draft))
		return PTR_ERR_OR_ZERO(draft);
	is_own_file = draft->file == inode->i_ino;
	if (draft->is_changed) /* the old content keeps its time */
		change->set_mtime = EGGS_TIME_KEPT;
	if (draft->file && !is_own_file)
		err = eggsfs_send_attributes(draft->fs, draft->file, change, &attributes);
	if (is_own_file)
		local.ia_valid &= ATTR_ATIME | ATTR_MTIME;
	if (!err)
		setattr_copy(idmap, inode, &local);
	eggsfs_unlock_draft(draft);
	return err ? err : !is_own_file;
}

/*
 * Others may use the name that was reserved for the transient file: what was written goes to another
 * one, as long as it is only in memory.
 */
static void leave_name(struct eggsfs_draft *draft)
{
	struct eggs_transient old = draft->content.transient;

	if (!draft->has_reservation || draft->content.stored ||
	    eggsfs_content_rewrite(&draft->content, draft->content.home))
		return;
	eggsfs_abort_now(draft->fs, &old);
	draft->has_reservation = false;
}

/* A file that the servers know gets its content all the same: it may have other names. */
static void remove_name(struct eggsfs_draft *draft)
{
	if (!draft->is_unknown || draft->is_removed)
		return;
	atomic_dec(&eggsfs_inode_of(draft->dir)->drafts);
	draft->is_removed = true;
	leave_name(draft);
}

int eggsfs_draft_removed(struct inode *inode, bool *was_unknown)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);

	*was_unknown = false;
	if (IS_ERR_OR_NULL(draft))
		return PTR_ERR_OR_ZERO(draft);
	*was_unknown = draft->is_unknown;
	remove_name(draft);
	eggsfs_unlock_draft(draft);
	return 0;
}

void eggsfs_draft_replaced(struct inode *inode)
{
	struct eggsfs_draft *draft = get_draft(inode);

	if (!draft)
		return;
	mutex_lock(&draft->lock); /* it is done, and there is no way back */
	remove_name(draft);
	eggsfs_unlock_draft(draft);
}

static void set_name(struct eggsfs_draft *draft, struct inode *dir, const struct qstr *name)
{
	if (draft->is_unknown) {
		atomic_dec(&eggsfs_inode_of(draft->dir)->drafts);
		atomic_inc(&eggsfs_inode_of(dir)->drafts);
	}
	ihold(dir);
	iput(draft->dir);
	draft->dir = dir;
	draft->content.dir = dir->i_ino;
	draft->content.has_policies = false;
	memcpy(draft->name, name->name, name->len);
	draft->name_len = name->len;
	draft->is_renamed = true;
}

int eggsfs_draft_rename_unknown(struct inode *inode, struct inode *dir, const struct qstr *name,
				bool is_exclusive)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);
	int err;

	if (IS_ERR_OR_NULL(draft))
		return draft ? PTR_ERR(draft) : -ENOENT;
	err = draft->is_unknown ? 0 : -ENOENT;
	/* A new file is on the shard of its directory. */
	if (!err && eggs_inode_shard(dir->i_ino) != eggs_inode_shard(draft->content.home))
		err = eggsfs_content_rewrite(&draft->content, dir->i_ino);
	if (!err) {
		set_name(draft, dir, name);
		if (is_exclusive)
			err = reserve_name(draft, eggsfs_draft_name(draft));
		else
			leave_name(draft);
	}
	eggsfs_unlock_draft(draft);
	return err;
}

void eggsfs_draft_renamed(struct inode *inode, struct inode *dir, const struct qstr *name)
{
	struct eggsfs_draft *draft = eggsfs_lock_draft(inode);

	if (IS_ERR_OR_NULL(draft))
		return;
	set_name(draft, dir, name);
	eggsfs_unlock_draft(draft);
}
