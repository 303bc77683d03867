// SPDX-License-Identifier: GPL-2.0-only
/*
 * Hands the content of a draft to the servers: durable but hidden, visible, or as an old version.
 *
 * Each step builds on the last one. So a signal interrupts the storing of blocks, but not the
 * change that hands them over.
 */
#include <linux/slab.h>

#include "net/trace.h"
#include "write/draft.h"

/* How often a new file removes another one that has taken its name. */
#define TAKE_NAME_ATTEMPTS 5

static struct eggs_cluster *cluster_of(struct eggsfs_draft *draft)
{
	return &draft->fs->cluster;
}

static int keep_error(struct eggsfs_draft *draft, int err)
{
	if (err && err != -EINTR)
		draft->error = err;
	return err;
}

static void renew(struct work_struct *work)
{
	struct eggsfs_draft *draft =
		container_of(to_delayed_work(work), struct eggsfs_draft, saved.renewal);
	struct eggsfs_saved *saved = &draft->saved;
	struct eggs_change *change = eggs_change_new(0);

	if (change) {
		eggs_put_renew_draft(&change->w, &saved->transient, &saved->terms);
		eggs_change_done(cluster_of(draft), saved->terms.replaces ?: saved->transient.file,
				 change);
	}
	queue_delayed_work(draft->fs->later, &saved->renewal,
			   msecs_to_jiffies(EGGS_DRAFT_RENEW_MS));
}

void eggsfs_init_saved(struct eggsfs_saved *saved)
{
	INIT_DELAYED_WORK(&saved->renewal, renew);
}

/* The saved draft has ended, or does so at its deadline. */
static void forget_saved(struct eggsfs_draft *draft)
{
	cancel_delayed_work_sync(&draft->saved.renewal);
	eggsfs_end_recalls(draft->fs, draft->saved.transient.file);
	draft->saved.transient.file = 0;
}

void eggsfs_forget_unknown(struct eggsfs_draft *draft)
{
	if (draft->is_unknown && !draft->is_removed)
		atomic_dec(&eggsfs_inode_of(draft->dir)->drafts);
	draft->is_unknown = false;
}

/* The servers know the name, and it stands for this file. */
static void set_file(struct eggsfs_draft *draft, u64 file)
{
	draft->file = file;
	draft->is_exclusive = false;
	if (file != draft->shown->i_ino)
		WRITE_ONCE(eggsfs_inode_of(draft->shown)->is_renumbered, true);
	eggsfs_expire(draft->shown);
	eggsfs_expire(draft->dir);
	eggsfs_forget_unknown(draft);
}

/* Other clients see all of the content, which continues their file. */
static void now_shown(struct eggsfs_draft *draft)
{
	struct eggsfs_inode *known = eggsfs_inode_of(draft->shown);

	set_file(draft, draft->content.continued.file);
	spin_lock(&known->lock);
	known->stamp = draft->content.stamp;
	i_size_write(draft->shown, known->stamp.size);
	spin_unlock(&known->lock);
	draft->is_changed = false;
	draft->is_dirty = false;
	draft->was_shown = true;
	eggsfs_update_version(draft->shown);
}

static int publish(struct eggsfs_draft *draft, enum eggs_replace replace)
{
	struct eggs_publication publication = { .name = eggsfs_draft_name(draft),
						.replace = replace };
	struct eggs_transient file = {};
	struct eggs_change *change;
	int err;

	err = eggsfs_content_finish_whole(&draft->content, draft->dir->i_ino, &publication.content);
	change = err ? NULL : eggs_change_new(publication.content.whole_len);
	if (change) {
		eggsfs_current_attributes(draft->shown, &publication.attributes,
					  &publication.ctime);
		eggs_put_publish(&change->w, &publication);
		err = eggsfs_change_to_the_end(cluster_of(draft), draft->dir->i_ino, change);
		if (!err)
			err = eggs_get_published_reply(&change->r, EGGS_FILE, &file.file);
		eggs_change_end(change);
	} else if (!err) {
		err = -ENOMEM;
	}
	kfree(publication.content.whole);
	if (err)
		return err;
	eggsfs_content_taken(&draft->content, &file,
			     (struct wire_content_stamp){ .version = file.file });
	now_shown(draft);
	return 0;
}

static int send_commit(struct eggsfs_draft *draft, const struct eggs_transient *file,
		       struct eggs_commit *commit, struct eggsfs_committed *result)
{
	struct eggs_new_attributes attributes;
	s64 ctime;
	int err;

	eggsfs_current_attributes(draft->shown, &attributes, &ctime);
	commit->file = file->file;
	commit->cookie = file->cookie;
	commit->at_deadline = draft->saved.terms.at_deadline;
	commit->client = cluster_of(draft)->client;
	commit->place = eggsfs_draft_name(draft);
	commit->has_mtime = true;
	commit->mtime = attributes.mtime;
	err = eggsfs_commit(draft->fs, commit, eggsfs_change_to_the_end, result);
	kfree(commit->content.whole);
	if (err)
		return err;
	if (commit->kind == EGGS_APPEND)
		eggsfs_content_rebase(&draft->content, file, eggsfs_stamp_of(&result->attributes));
	else
		eggsfs_content_taken(&draft->content, file, eggsfs_stamp_of(&result->attributes));
	return 0;
}

/* Changes a file that still has the content which the draft continues. */
static int commit_changes(struct eggsfs_draft *draft, const struct eggs_transient *file,
			  struct eggsfs_committed *result)
{
	struct eggsfs_content *content = &draft->content;
	struct eggs_commit commit = { .keeps_always = !draft->was_shown };
	int err;

	result->refusal = EGGS_NOT_REFUSED;
	err = content->origin ? eggsfs_content_finish(content, &commit.content) :
				eggsfs_content_finish_whole(content, file->file, &commit.content);
	if (err)
		return err;
	commit.kind = eggsfs_content_extends(content) ? EGGS_EXTEND : EGGS_REPLACE;
	commit.base = content->stamp;
	commit.start = content->origin;
	return send_commit(draft, file, &commit, result);
}

/* Gives the file all changes. If another client was faster, only an overwrite may replace that. */
static int commit_file(struct eggsfs_draft *draft)
{
	struct eggs_commit commit = { .kind = EGGS_REPLACE, .keeps_always = true };
	struct eggs_transient file = { .file = draft->file };
	struct eggsfs_committed result;
	int err = commit_changes(draft, &file, &result);

	if (result.refusal == wire_refusal_is_changed && draft->overwrites) {
		err = eggsfs_content_finish_whole(&draft->content, file.file, &commit.content);
		if (!err)
			err = send_commit(draft, &file, &commit, &result);
	}
	if (!err)
		now_shown(draft);
	return result.refusal == wire_refusal_is_not_found ? -ESTALE : err;
}

/*
 * The shard has ended the saved draft, because it did not hear from this mount. A new file has its
 * name then. Other content was set aside, and cannot be continued.
 */
static int missed_deadline(struct eggsfs_draft *draft, u32 refusal)
{
	struct eggs_transient file = { .file = draft->saved.transient.file };

	forget_saved(draft);
	draft->content.continued = file;
	if (draft->file || refusal != wire_refusal_is_not_transient)
		return -ESTALE;
	set_file(draft, file.file);
	draft->was_shown = true;
	return commit_file(draft);
}

static bool has_ended(u32 refusal)
{
	return refusal == wire_refusal_is_not_transient || refusal == wire_refusal_is_not_found;
}

/* Adds to the saved draft what was written since. */
static int commit_saved(struct eggsfs_draft *draft)
{
	struct eggsfs_committed result = { .refusal = wire_refusal_is_unsupported };
	struct eggs_commit commit = { .kind = EGGS_APPEND };
	struct eggs_transient saved = draft->saved.transient;
	int err = 0;

	if (!draft->is_dirty)
		return 0;
	commit.content.whole = eggsfs_content_addition(&draft->content, &commit.content.whole_len);
	if (commit.content.whole)
		err = send_commit(draft, &saved, &commit, &result);
	if (result.refusal == wire_refusal_is_unsupported)
		err = commit_changes(draft, &saved, &result);
	if (has_ended(result.refusal))
		return missed_deadline(draft, result.refusal);
	if (!err)
		draft->is_dirty = false;
	return err;
}

static int send_save(struct eggsfs_draft *draft, const struct eggs_new_content *new,
		     struct wire_attributes *saved)
{
	struct eggs_change *change = eggs_change_new(new->whole_len);
	struct eggs_new_attributes attributes;
	s64 ctime;
	int err;

	if (!change)
		return -ENOMEM;
	eggsfs_current_attributes(draft->shown, &attributes, &ctime);
	eggs_put_save_draft(&change->w, new, &attributes, &draft->saved.terms);
	err = eggsfs_change_to_the_end(cluster_of(draft),
				       draft->saved.terms.replaces ?: new->transient.file, change);
	if (!err)
		err = eggs_get_attributes_reply(&change->r, saved);
	eggs_change_end(change);
	return err;
}

/* Saves all of the content as a draft on the servers, for a file or, with 0, for a free name. */
static int save_whole(struct eggsfs_draft *draft, u64 replaces, enum eggs_fate at_deadline)
{
	struct eggsfs_saved *saved = &draft->saved;
	struct wire_attributes attributes;
	struct eggs_new_content new;
	int err;

	err = eggsfs_content_finish_whole(&draft->content, replaces ? replaces : draft->dir->i_ino,
					  &new);
	if (err)
		return err;
	memcpy(saved->name, draft->name, draft->name_len);
	saved->terms = (struct eggs_terms){
		.owner = cluster_of(draft)->client,
		.place = { draft->dir->i_ino, saved->name, draft->name_len },
		.replaces = replaces,
		.at_deadline = at_deadline,
	};
	err = send_save(draft, &new, &attributes);
	kfree(new.whole);
	if (err)
		return err;
	saved->transient = new.transient;
	eggsfs_begin_recalls(draft->fs, saved->transient.file);
	queue_delayed_work(draft->fs->later, &saved->renewal,
			   msecs_to_jiffies(EGGS_DRAFT_RENEW_MS));
	eggsfs_content_taken(&draft->content, &saved->transient, eggsfs_stamp_of(&attributes));
	draft->is_dirty = false;
	return 0;
}

static int end_saved(struct eggsfs_draft *draft, enum eggs_fate fate,
		     struct eggsfs_committed *result)
{
	struct eggsfs_saved *saved = &draft->saved;
	struct eggs_change *change = eggs_change_new(0);
	int err;

	result->refusal = EGGS_NOT_REFUSED;
	if (!change)
		return -ENOMEM;
	eggs_put_end_draft(&change->w, &saved->transient, &saved->terms, fate);
	err = eggsfs_change_to_the_end(cluster_of(draft), saved->transient.file, change);
	err = eggsfs_take_committed(draft->fs, change, err, &saved->terms.place, result);
	if (err)
		return err;
	forget_saved(draft);
	draft->content.continued = (struct eggs_transient){ .file = result->attributes.inode };
	draft->content.stamp.version = result->attributes.version;
	iput(draft->content.base);
	draft->content.base = NULL;
	return 0;
}

/* What another client has made under the name becomes an old version: the last close wins. */
static int free_name(struct eggsfs_draft *draft)
{
	struct eggs_change *change = eggs_change_new(0);
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_unlink(&change->w, &draft->saved.terms.place);
	err = eggs_change_done(cluster_of(draft), draft->saved.terms.place.dir, change);
	return err == -ENOENT ? 0 : err;
}

static int show_saved(struct eggsfs_draft *draft)
{
	struct eggsfs_committed result;
	int err = commit_saved(draft);

	if (err || !draft->saved.transient.file)
		return err;
	for (unsigned int attempt = 1; !err; attempt++) {
		err = end_saved(draft, EGGS_SHOW, &result);
		if (err != -EEXIST || attempt == TAKE_NAME_ATTEMPTS)
			break;
		err = free_name(draft);
	}
	if (has_ended(result.refusal))
		return missed_deadline(draft, result.refusal);
	if (!err)
		now_shown(draft);
	return err;
}

int eggsfs_show(struct eggsfs_draft *draft)
{
	int err;

	if (draft->error || draft->is_removed || !draft->is_changed)
		return draft->error;
	if (draft->saved.transient.file)
		err = show_saved(draft);
	else
		err = draft->file ? commit_file(draft) : publish(draft, EGGS_REPLACE_FILES);
	trace_eggsfs_publish(draft->shown->i_ino, draft->content.size, err);
	return keep_error(draft, err);
}

int eggsfs_save(struct eggsfs_draft *draft)
{
	int err;

	if (draft->error || draft->is_removed || !draft->is_dirty)
		return draft->error;
	if (draft->saved.transient.file)
		return keep_error(draft, commit_saved(draft));
	if (draft->was_shown)
		return eggsfs_show(draft);
	/* If this host dies, half a file must not replace a good one. */
	err = save_whole(draft, draft->file, draft->file ? EGGS_SET_ASIDE : EGGS_SHOW);
	/* The draft of a new file needs a free name. */
	return err == -EEXIST ? eggsfs_show(draft) : keep_error(draft, err);
}

/* The file that has the name of the draft on the servers. */
static int find_other_file(struct eggsfs_draft *draft, struct eggs_dentry *found)
{
	struct eggs_name name = eggsfs_draft_name(draft);
	int err = eggsfs_ask_name(draft->fs, &name, found);

	return !err && eggs_inode_kind(found->inode) != EGGS_FILE ? -EEXIST : err;
}

int eggsfs_show_or_join(struct eggsfs_draft *draft)
{
	struct eggs_dentry found;
	int err;

	if (draft->error || draft->is_removed || draft->saved.transient.file || draft->is_renamed)
		return eggsfs_show(draft);
	err = publish(draft, EGGS_REPLACE_NEVER);
	if (err != -EEXIST)
		return keep_error(draft, err);
	err = find_other_file(draft, &found);
	if (err) /* a writer on another host may have reserved the name */
		return err == -ENOENT ? -EAGAIN : err;
	set_file(draft, found.inode);
	draft->content.stamp.version =
		found.has_attributes ? found.attributes.version : found.inode;
	draft->is_changed = draft->content.size;
	draft->is_dirty = draft->is_changed;
	return 0;
}

static int save_to_set_aside(struct eggsfs_draft *draft)
{
	struct eggs_dentry found;
	int err = save_whole(draft, draft->file, EGGS_SET_ASIDE);

	if (err == -ENOENT && draft->file) /* the file is gone */
		err = save_whole(draft, 0, EGGS_SET_ASIDE);
	if (err != -EEXIST)
		return err;
	err = find_other_file(draft, &found);
	return err ? err : save_whole(draft, found.inode, EGGS_SET_ASIDE);
}

void eggsfs_set_aside(struct eggsfs_draft *draft)
{
	bool is_intact = !draft->error || draft->error == -ESTALE || draft->error == -EISDIR;
	struct eggsfs_committed result;
	int err = draft->error;

	if (draft->saved.transient.file) {
		if (!err && !draft->is_removed)
			err = commit_saved(draft);
	} else if (!draft->content.size) {
		return;
	} else if (is_intact) {
		err = save_to_set_aside(draft);
	}
	if (draft->saved.transient.file)
		err = end_saved(draft, EGGS_SET_ASIDE, &result);
	if (draft->saved.transient.file)
		forget_saved(draft);
	if (err)
		pr_warn_ratelimited("eggsfs: %*pE was not published: error %d\n", draft->name_len,
				    draft->name, err);
	else
		pr_info_ratelimited("eggsfs: %*pE was set aside: eggscli undelete restores it\n",
				    draft->name_len, draft->name);
}
