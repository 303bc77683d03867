// SPDX-License-Identifier: GPL-2.0-only
/*
 * Hands the content of a draft to the servers: for all clients to see, or as an old version.
 *
 * Each step builds on the last one. So a signal interrupts the storing of blocks, but not the
 * change that hands them over.
 */
#include <linux/slab.h>

#include "net/trace.h"
#include "write/draft.h"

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

void eggsfs_forget_unknown(struct eggsfs_draft *draft)
{
	if (draft->is_unknown && !draft->is_removed)
		atomic_dec(&eggsfs_inode_of(draft->dir)->drafts);
	draft->is_unknown = false;
}

/* The servers know the name, and it stands for this file. */
static void set_file(struct eggsfs_draft *draft, u64 file)
{
	struct eggsfs_inode *dir = eggsfs_inode_of(draft->dir);

	draft->file = file;
	draft->has_reservation = false;
	spin_lock(&dir->lock);
	if (!i_size_read(draft->dir))
		i_size_write(draft->dir, 1); /* so the next file needs no guard */
	spin_unlock(&dir->lock);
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

	set_file(draft, draft->content.continued);
	spin_lock(&known->lock);
	known->stamp = draft->content.stamp;
	i_size_write(draft->shown, known->stamp.size);
	spin_unlock(&known->lock);
	draft->is_changed = false;
	draft->was_shown = true;
	eggsfs_end_claim(draft->fs, &draft->claim);
	eggsfs_update_version(draft->shown);
}

static int publish(struct eggsfs_draft *draft, enum eggs_replace replace)
{
	struct eggs_publication publication = { .name = eggsfs_draft_name(draft),
						.replace = replace };
	struct eggs_change *change;
	u64 file = 0;
	int err;

	err = eggsfs_content_finish_whole(&draft->content, draft->dir->i_ino, &publication.content);
	change = err ? NULL : eggs_change_new(publication.content.whole_len);
	if (change) {
		eggsfs_current_attributes(draft->shown, &publication.attributes,
					  &publication.ctime);
		eggs_put_publish(&change->w, &publication);
		err = eggsfs_change_to_the_end(cluster_of(draft), draft->dir->i_ino, change);
		if (!err)
			err = eggs_get_published_reply(&change->r, EGGS_FILE, &file);
		eggs_change_end(change);
	} else if (!err) {
		err = -ENOMEM;
	}
	kfree(publication.content.whole);
	if (err)
		return err;
	eggsfs_content_taken(&draft->content, file, (struct wire_content_stamp){ .version = file });
	now_shown(draft);
	return 0;
}

static int send_commit(struct eggsfs_draft *draft, struct eggs_commit *commit,
		       struct eggsfs_committed *result)
{
	struct eggs_new_attributes attributes;
	s64 ctime;
	int err;

	eggsfs_current_attributes(draft->shown, &attributes, &ctime);
	commit->file = draft->file;
	commit->client = cluster_of(draft)->client;
	commit->place = eggsfs_draft_name(draft);
	commit->is_accepted = true;
	commit->has_mtime = true;
	commit->mtime = attributes.mtime;
	err = eggsfs_commit(draft->fs, commit, eggsfs_change_to_the_end, result);
	kfree(commit->content.whole);
	if (err)
		return err;
	if (commit->kind == EGGS_APPEND_TO)
		eggsfs_content_rebase(&draft->content, draft->file,
				      eggsfs_stamp_of(&result->attributes));
	else
		eggsfs_content_taken(&draft->content, draft->file,
				     eggsfs_stamp_of(&result->attributes));
	return 0;
}

/* Changes a file that still has the content which the draft continues. */
static int commit_changes(struct eggsfs_draft *draft, struct eggsfs_committed *result)
{
	struct eggsfs_content *content = &draft->content;
	struct eggs_commit commit = { .kind = EGGS_APPEND_TO,
				      .base = content->stamp,
				      .keeps_always = !draft->was_shown };
	int err;

	commit.content.whole = eggsfs_content_addition(content, &commit.content.whole_len);
	if (commit.content.whole) {
		err = send_commit(draft, &commit, result);
		if (result->refusal != wire_refusal_is_unsupported)
			return err;
	}
	result->refusal = EGGS_NOT_REFUSED;
	err = content->origin ? eggsfs_content_finish(content, &commit.content) :
				eggsfs_content_finish_whole(content, draft->file, &commit.content);
	if (err)
		return err;
	commit.kind = eggsfs_content_extends(content) ? EGGS_EXTEND : EGGS_REPLACE;
	commit.start = content->origin;
	return send_commit(draft, &commit, result);
}

/* Gives the file all changes. If another client was faster, only an overwrite may replace that. */
static int commit_file(struct eggsfs_draft *draft)
{
	struct eggs_commit commit = { .kind = EGGS_REPLACE, .keeps_always = true };
	struct eggsfs_committed result;
	int err = commit_changes(draft, &result);

	if (result.refusal == wire_refusal_is_changed && draft->overwrites) {
		err = eggsfs_content_finish_whole(&draft->content, draft->file, &commit.content);
		if (!err)
			err = send_commit(draft, &commit, &result);
	}
	if (!err)
		now_shown(draft);
	return result.refusal == wire_refusal_is_not_found ? -ESTALE : err;
}

int eggsfs_show(struct eggsfs_draft *draft)
{
	int err;

	if (draft->error || draft->is_removed || !draft->is_changed)
		return draft->error;
	err = draft->file ? commit_file(draft) : publish(draft, EGGS_REPLACE_FILES);
	trace_eggsfs_publish(draft->shown->i_ino, draft->content.size, err);
	return keep_error(draft, err);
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

	if (draft->error || draft->is_removed || draft->is_renamed)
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
	return 0;
}

static int send_save(struct eggsfs_draft *draft, const struct eggs_new_content *new,
		     const struct eggs_terms *terms)
{
	struct eggs_change *change = eggs_change_new(new->whole_len);
	struct eggs_new_attributes attributes;
	s64 ctime;
	int err;

	if (!change)
		return -ENOMEM;
	eggsfs_current_attributes(draft->shown, &attributes, &ctime);
	eggs_put_save_draft(&change->w, new, &attributes, terms);
	err = eggsfs_change_to_the_end(cluster_of(draft), terms->replaces ?: new->transient.file,
				       change);
	eggs_change_end(change);
	return err;
}

/* Keeps all of the content as an old version of a file or, with 0, of a free name. */
static int keep_as_version(struct eggsfs_draft *draft, u64 replaces)
{
	struct eggs_terms terms = { cluster_of(draft)->client, eggsfs_draft_name(draft), replaces };
	struct eggsfs_committed result;
	struct eggs_new_content new;
	struct eggs_change *change;
	int err;

	err = eggsfs_content_finish_whole(&draft->content, replaces ?: draft->dir->i_ino, &new);
	if (!err)
		err = send_save(draft, &new, &terms);
	kfree(new.whole);
	if (err)
		return err;
	eggsfs_content_taken(&draft->content, new.transient.file, draft->content.stamp);
	/* If this fails, the collector ends the saved draft at its deadline. */
	change = eggs_change_new(0);
	if (!change)
		return 0;
	eggs_put_end_draft(&change->w, &new.transient, &terms);
	err = eggsfs_change_to_the_end(cluster_of(draft), new.transient.file, change);
	if (!eggsfs_take_committed(draft->fs, change, err, &terms.place, &result))
		eggsfs_content_rebase(&draft->content, result.attributes.inode,
				      eggsfs_stamp_of(&result.attributes)); /* for open readers */
	return 0;
}

static int keep_under_name(struct eggsfs_draft *draft)
{
	struct eggs_dentry found;
	int err = keep_as_version(draft, draft->file);

	if (err == -ENOENT && draft->file) /* the file is gone */
		err = keep_as_version(draft, 0);
	if (err != -EEXIST)
		return err;
	err = find_other_file(draft, &found);
	return err ? err : keep_as_version(draft, found.inode);
}

void eggsfs_set_aside(struct eggsfs_draft *draft)
{
	int err = draft->error;

	if (!draft->content.size)
		return;
	if (!err || err == -ESTALE || err == -EISDIR)
		err = keep_under_name(draft);
	if (err)
		pr_warn_ratelimited("eggsfs: %*pE was not published: error %d\n", draft->name_len,
				    draft->name, err);
	else
		pr_info_ratelimited("eggsfs: %*pE was set aside: eggscli undelete restores it\n",
				    draft->name_len, draft->name);
}
