// SPDX-License-Identifier: GPL-2.0-only
/* When new content becomes visible to other clients: see draft.h. */
#include <linux/file.h>
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "draft.h"
#include "trace.h"

/* A transient file to which nothing happens expires after ten minutes. */
#define KEEP_ALIVE_MS 120000

static void free_draft(struct kref *ref)
{
	struct eggsfs_draft *draft = container_of(ref, struct eggsfs_draft, ref);

	if (draft->content.kept && !draft->is_published)
		eggsfs_scrap(draft->fs, &draft->content.transient);
	eggsfs_content_end(&draft->content);
	iput(draft->dir);
	kfree(draft);
}

static void put_draft(struct eggsfs_draft *draft)
{
	kref_put(&draft->ref, free_draft);
}

static void keep_alive(struct work_struct *work)
{
	struct eggsfs_draft *draft =
		container_of(to_delayed_work(work), struct eggsfs_draft, keep_alive);
	struct eggs_change *change = eggs_change_new(0);
	struct eggs_transient transient;
	bool is_over;

	mutex_lock(&draft->lock);
	is_over = draft->is_over;
	transient = draft->content.transient;
	mutex_unlock(&draft->lock);
	/* The answer may take long: programs that write and close do not wait for it. */
	if (change && !is_over) {
		eggs_put_keep_alive(&change->w, &transient);
		eggs_change_done(&draft->fs->cluster, transient.file, change);
		change = NULL;
	}
	if (change)
		eggs_change_end(change);
	mutex_lock(&draft->lock);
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
	if (draft->is_unknown && !draft->is_removed)
		atomic_dec(&eggsfs_inode_of(draft->dir)->drafts);
	draft->is_unknown = false;
	eggsfs_expire(draft->shown);
	if (is_known)
		put_draft(draft);
}

/* What was written is dropped. */
static void give_up(struct eggsfs_draft *draft, struct dentry *dentry)
{
	if (draft->is_unknown && !draft->is_removed) {
		eggsfs_set_links(draft->shown, 0);
		d_drop(dentry);
	}
	end_draft(draft);
}

static struct eggsfs_draft *new_draft(struct inode *dir, const struct qstr *name)
{
	struct eggsfs_draft *draft = kzalloc(sizeof(*draft), GFP_KERNEL);
	int err;

	if (!draft)
		return ERR_PTR(-ENOMEM);
	kref_init(&draft->ref);
	mutex_init(&draft->lock);
	INIT_DELAYED_WORK(&draft->keep_alive, keep_alive);
	draft->fs = eggsfs_of(dir->i_sb);
	draft->dir = dir;
	ihold(dir);
	memcpy(draft->name, name->name, name->len);
	draft->name_len = name->len;
	err = eggsfs_content_begin(&draft->content, draft->fs, dir->i_ino);
	if (err) {
		put_draft(draft);
		return ERR_PTR(err);
	}
	return draft;
}

/* From now on other processes find it. Returns false if another one was faster. */
static bool show(struct eggsfs_draft *draft, struct inode *inode, const struct dentry *dentry)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_first;

	draft->shown = inode;
	draft->dentry = dentry;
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

int eggsfs_draft_join(struct inode *inode, struct file *file)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct eggsfs_draft *draft;

	spin_lock(&known->lock);
	draft = known->draft;
	if (draft && draft->dentry == file->f_path.dentry)
		kref_get(&draft->ref);
	else
		draft = NULL;
	spin_unlock(&known->lock);
	if (!draft)
		return -ENOENT;
	if (mutex_lock_killable(&draft->lock)) {
		put_draft(draft);
		return -EINTR;
	}
	if (draft->is_over) {
		mutex_unlock(&draft->lock);
		put_draft(draft);
		return -ENOENT;
	}
	if (file->f_mode & FMODE_WRITE) {
		draft->writers++;
		draft->is_killed = false;
	}
	file->private_data = draft;
	mutex_unlock(&draft->lock);
	return 0;
}

/* A draft for the file of a dentry that exists: the content of an empty one, or the next version. */
static struct eggsfs_draft *next_version(struct inode *inode, struct dentry *dentry)
{
	struct dentry *parent = dget_parent(dentry);
	struct eggsfs_draft *draft;
	struct name_snapshot name;
	int err = 0;

	take_dentry_name_snapshot(&name, dentry);
	draft = new_draft(d_inode(parent), &name.name);
	release_dentry_name_snapshot(&name);
	dput(parent);
	if (IS_ERR(draft))
		return draft;
	if (i_size_read(inode) == 0) {
		draft->target = EGGS_TARGET_CONTENT;
	} else {
		draft->target = EGGS_TARGET_NAME;
		draft->is_changed = true;
		draft->overwrites = true;
		err = eggsfs_copy_xattrs(draft->fs, inode->i_ino, draft->content.transient.file);
	}
	if (err) {
		put_draft(draft);
		return ERR_PTR(err);
	}
	return draft;
}

int eggsfs_draft_begin(struct inode *inode, struct file *file)
{
	struct eggsfs_draft *draft = next_version(inode, file->f_path.dentry);
	int err;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	show(draft, inode, file->f_path.dentry);
	put_draft(draft);
	err = eggsfs_draft_join(inode, file);
	return err == -ENOENT ? -EBUSY : err; /* under another name of the file */
}

static int reserve_name(struct eggsfs_draft *draft)
{
	struct eggs_name name = { .dir = draft->dir->i_ino,
				  .name = draft->name,
				  .len = draft->name_len };
	struct eggs_change *change = eggs_change_new(0);
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_reserve_name(&change->w, &draft->content.transient, &name);
	err = eggs_change_done(&draft->fs->cluster, name.dir, change);
	draft->is_exclusive = !err;
	return err;
}

int eggsfs_draft_create(struct inode *dir, struct dentry *dentry, struct file *file, umode_t mode)
{
	struct eggs_new_attributes new = eggsfs_new_attributes(dir, mode);
	struct eggsfs_draft *draft = new_draft(dir, &dentry->d_name);
	struct inode *inode;
	int err = 0;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	if (file->f_flags & O_EXCL)
		err = reserve_name(draft);
	if (err) {
		put_draft(draft);
		return err;
	}
	inode = draft->content.kept;
	eggsfs_begin_attributes(inode, &new);
	draft->is_unknown = true;
	draft->is_changed = true;
	draft->overwrites = true;
	atomic_inc(&eggsfs_inode_of(dir)->drafts);
	show(draft, inode, dentry);
	ihold(inode);
	dentry->d_time = jiffies;
	d_instantiate(dentry, inode);
	file->f_mode |= FMODE_CREATED;
	err = finish_open(file, dentry, NULL);
	if (err) {
		mutex_lock(&draft->lock);
		give_up(draft, dentry);
		mutex_unlock(&draft->lock);
	}
	put_draft(draft);
	return err;
}

static void now_published(struct eggsfs_draft *draft, struct dentry *dentry, u64 number)
{
	struct inode *shown = draft->shown;

	draft->is_published = true;
	end_draft(draft);
	eggsfs_expire(draft->dir);
	eggsfs_expire(draft->content.kept);
	if (number == shown->i_ino) {
		eggsfs_content_published(&draft->content, shown);
	} else {
		eggsfs_content_published(&draft->content, draft->content.kept);
		d_drop(dentry); /* the name stands for another inode now */
	}
}

static int send_publication(struct eggsfs_draft *draft, const u8 *whole, u32 *refusal, u64 *number)
{
	struct eggs_publication publication = {
		.transient = draft->content.transient,
		.content = whole,
		.content_len = whole ? draft->content.size : 0,
		.target = draft->target,
		.name = { .dir = draft->dir->i_ino,
			  .name = draft->name,
			  .len = draft->name_len },
		.of = draft->shown->i_ino,
	};
	struct eggs_change *change = eggs_change_new(publication.content_len);
	int err;

	if (!change)
		return -ENOMEM;
	eggsfs_current_attributes(draft->shown, &publication.attributes, &publication.ctime);
	eggs_put_publish(&change->w, &publication);
	err = eggs_change_shard(&draft->fs->cluster, draft->dir->i_ino, change);
	if (!err)
		err = eggs_get_linked_reply(&change->r, EGGS_FILE, number);
	*refusal = change->refusal;
	eggs_change_end(change);
	return err;
}

/* Makes all of the content visible, unless it is or its name is gone. */
static int publish(struct eggsfs_draft *draft, struct dentry *dentry)
{
	u32 refusal = EGGS_NOT_REFUSED;
	u64 number;
	u8 *whole;
	int err;

	if (draft->error || draft->is_removed || draft->is_over || !draft->is_changed)
		return draft->error;
	err = eggsfs_content_finish(&draft->content, &whole);
	while (!err) {
		err = send_publication(draft, whole, &refusal, &number);
		if (refusal == wire_refusal_is_changed && draft->overwrites &&
		    draft->target != EGGS_TARGET_NAME)
			draft->target = EGGS_TARGET_NAME;
		else if ((refusal == wire_refusal_is_cross_directory || refusal == wire_refusal_is_unsupported) &&
			 draft->target == EGGS_TARGET_CONTENT)
			draft->target = EGGS_TARGET_VERSION;
		else
			break;
		err = 0;
	}
	kfree(whole);
	trace_eggsfs_publish(draft->content.transient.file, draft->content.size, err);
	if (!err) {
		now_published(draft, dentry, number);
		return 0;
	}
	if (refusal == wire_refusal_is_not_found && draft->target != EGGS_TARGET_NAME) {
		draft->is_removed = true; /* by another client */
		return 0;
	}
	if (err != -EINTR)
		draft->error = err;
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
	if (!capable(CAP_FSETID)) {
		inode->i_mode &= ~S_ISUID;
		if (inode->i_mode & S_IXGRP)
			inode->i_mode &= ~S_ISGID;
	}
	for (output = 1; output <= 2 && file && !draft->is_output; output++) {
		struct file *other = fget(output);

		draft->is_output = other == file;
		if (other)
			fput(other);
	}
}

/* Whether a signal ends the process that runs this. */
static bool is_dying(void)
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
	draft->is_killed = is_dying();
	if (!draft->is_killed) {
		if (draft->last_writer == owner)
			draft->acknowledged = owner;
		err = draft->error;
		if (!err && draft->writers == 1 && file_count(file) == 1)
			err = publish(draft, file->f_path.dentry);
	}
	mutex_unlock(&draft->lock);
	return err;
}

void eggsfs_draft_leave(struct eggsfs_draft *draft, struct file *file)
{
	struct dentry *dentry = file->f_path.dentry;
	bool is_wanted;

	mutex_lock(&draft->lock);
	if ((file->f_mode & FMODE_WRITE) && --draft->writers == 0 && !draft->is_over) {
		is_wanted = !draft->is_killed || draft->acknowledged || draft->is_output;
		if (is_wanted && publish(draft, dentry))
			pr_warn_ratelimited("eggsfs: %pd was lost after its last close: error %d\n",
					    dentry, draft->error);
		if (!draft->is_over)
			give_up(draft, dentry);
	}
	mutex_unlock(&draft->lock);
	put_draft(draft);
}

int eggsfs_draft_resize(struct eggsfs_draft *draft, struct file *file, u64 size)
{
	int err;

	if (mutex_lock_killable(&draft->lock))
		return -EINTR;
	err = draft->is_over ? -EROFS : draft->error;
	if (!err && size == 0)
		draft->overwrites = true;
	if (!err && size != draft->content.size) {
		err = eggsfs_content_resize(&draft->content, size);
		if (err && err != -EINTR)
			draft->error = err;
		eggsfs_draft_touch(draft, file);
	}
	mutex_unlock(&draft->lock);
	return err;
}

/* truncate(2): a new version that is published at once. */
static int truncate_now(struct dentry *dentry, u64 size)
{
	struct inode *inode = d_inode(dentry);
	struct eggsfs_draft *draft = next_version(inode, dentry);
	int err;

	if (IS_ERR(draft))
		return PTR_ERR(draft);
	err = show(draft, inode, dentry) ? 0 : -EBUSY;
	if (!err)
		err = eggsfs_draft_resize(draft, NULL, size);
	mutex_lock(&draft->lock);
	if (!err)
		err = publish(draft, dentry);
	if (!draft->is_over)
		end_draft(draft);
	mutex_unlock(&draft->lock);
	put_draft(draft);
	return err;
}

/* The draft of a dentry; NULL if there is none. */
static struct eggsfs_draft *get_draft(const struct dentry *dentry)
{
	struct eggsfs_inode *known = eggsfs_inode_of(d_inode(dentry));
	struct eggsfs_draft *draft;

	spin_lock(&known->lock);
	draft = known->draft;
	if (draft && draft->dentry == dentry)
		kref_get(&draft->ref);
	else
		draft = NULL;
	spin_unlock(&known->lock);
	return draft;
}

/* The same with its lock held, unless it is over. -EINTR if the process is killed meanwhile. */
static struct eggsfs_draft *lock_draft(const struct dentry *dentry)
{
	struct eggsfs_draft *draft = get_draft(dentry);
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

static void unlock_draft(struct eggsfs_draft *draft)
{
	mutex_unlock(&draft->lock);
	put_draft(draft);
}

int eggsfs_resize(struct dentry *dentry, struct file *file, u64 size)
{
	struct inode *inode = d_inode(dentry);
	struct eggsfs_draft *draft = file ? file->private_data : NULL;
	int err;

	if (draft)
		return eggsfs_draft_resize(draft, file, size);
	draft = lock_draft(dentry);
	if (IS_ERR(draft))
		return PTR_ERR(draft);
	if (draft) {
		mutex_unlock(&draft->lock);
		err = eggsfs_draft_resize(draft, NULL, size);
		put_draft(draft);
		return err;
	}
	err = eggsfs_refresh(inode);
	if (err || size == i_size_read(inode))
		return err;
	if (size && i_size_read(inode))
		return -EROFS;
	if (!file || !(file->f_mode & FMODE_WRITE))
		return truncate_now(dentry, size);
	err = eggsfs_draft_begin(inode, file);
	return err ? err : eggsfs_draft_resize(file->private_data, file, size);
}

/*
 * Others may use the name that was reserved for the transient file: what was written goes to another
 * one, as long as it is only in memory.
 */
static void leave_name(struct eggsfs_draft *draft)
{
	struct eggs_transient old = draft->content.transient;

	if (!draft->is_exclusive || draft->content.stored ||
	    eggsfs_content_rewrite(&draft->content, draft->content.dir))
		return;
	eggsfs_scrap_now(draft->fs, &old);
	draft->is_exclusive = false;
}

static void remove_name(struct eggsfs_draft *draft)
{
	if (draft->is_unknown && !draft->is_removed)
		atomic_dec(&eggsfs_inode_of(draft->dir)->drafts);
	draft->is_removed = true;
	leave_name(draft);
}

int eggsfs_draft_removed(const struct dentry *dentry, bool *was_unknown)
{
	struct eggsfs_draft *draft = lock_draft(dentry);

	*was_unknown = false;
	if (IS_ERR_OR_NULL(draft))
		return PTR_ERR_OR_ZERO(draft);
	*was_unknown = draft->is_unknown;
	remove_name(draft);
	unlock_draft(draft);
	return 0;
}

void eggsfs_draft_replaced(const struct dentry *dentry)
{
	struct eggsfs_draft *draft = get_draft(dentry);

	if (!draft)
		return;
	mutex_lock(&draft->lock); /* it is done, and there is no way back */
	if (!draft->is_over)
		remove_name(draft);
	unlock_draft(draft);
}

int eggsfs_draft_renamed(const struct dentry *dentry, struct inode *dir, const struct qstr *name,
			 bool is_exclusive)
{
	struct eggsfs_draft *draft = lock_draft(dentry);
	int err = 0;

	if (IS_ERR_OR_NULL(draft))
		return draft ? PTR_ERR(draft) : -ENOENT;
	/* A transient file is on the shard of its directory. */
	if (eggs_inode_shard(dir->i_ino) != eggs_inode_shard(draft->dir->i_ino))
		err = eggsfs_content_rewrite(&draft->content, dir->i_ino);
	if (!err) {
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
		if (is_exclusive)
			err = reserve_name(draft);
		else
			leave_name(draft);
	}
	unlock_draft(draft);
	return err;
}

bool eggsfs_draft_is_unknown(const struct dentry *dentry)
{
	struct inode *inode = d_inode_rcu(dentry);
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_unknown;

	if (!inode)
		return false;
	spin_lock(&known->lock);
	is_unknown = known->draft && known->draft->dentry == dentry && known->draft->is_unknown;
	spin_unlock(&known->lock);
	return is_unknown;
}

bool eggsfs_draft_stat(const struct dentry *dentry, struct kstat *stat)
{
	struct eggsfs_inode *known = eggsfs_inode_of(d_inode(dentry));
	const struct eggsfs_draft *draft;
	bool is_found;

	spin_lock(&known->lock);
	draft = known->draft;
	is_found = draft && draft->dentry == dentry && draft->is_changed;
	if (is_found && stat) {
		stat->ino = draft->content.transient.file;
		stat->size = draft->content.size;
		stat->blocks = DIV_ROUND_UP_ULL(stat->size, 512);
	}
	spin_unlock(&known->lock);
	return is_found;
}

bool eggsfs_has_draft(struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool has_draft;

	spin_lock(&known->lock);
	has_draft = known->draft && known->draft->is_changed;
	spin_unlock(&known->lock);
	return has_draft;
}
