// SPDX-License-Identifier: GPL-2.0-only
/*
 * How files below a directory are stored: each kind of policy is that of the nearest directory that
 * sets it. What directories say is believed for a moment.
 *
 * The forms of extents depend on the disks of the cluster. The module does not choose them: it asks
 * the shard of the directory that has the extent policy.
 */
#include <linux/slab.h>
#include <linux/statfs.h>

#include "write/write.h"

#define MIB (1U << 20)
#define SPACE_AGE_MS 10000

static const struct eggs_policies defaults = {
	.row_count = 3,
	.rows = { { 64 << 10, 1, 4 }, { MIB, 4, 4 }, { 20 * MIB, 10, 4 } },
	.has_flash = true,
	.flash_bytes_max = MIB,
	.has_stripe = true,
	.stripe_bytes = 20 * MIB,
	.has_inline = true,
	.inline_bytes_max = 4096,
	.has_edit = true,
	.may_append = true,
};

/* Takes from @more what @all does not say yet. */
static void add_missing(struct eggs_policies *all, const struct eggs_policies *more)
{
	if (!all->row_count) {
		all->row_count = more->row_count;
		memcpy(all->rows, more->rows, sizeof(all->rows));
	}
	if (!all->has_flash) {
		all->has_flash = more->has_flash;
		all->flash_bytes_max = more->flash_bytes_max;
	}
	if (!all->has_stripe) {
		all->has_stripe = more->has_stripe;
		all->stripe_bytes = more->stripe_bytes;
	}
	if (!all->has_inline) {
		all->has_inline = more->has_inline;
		all->inline_bytes_max = more->inline_bytes_max;
	}
	if (!all->has_edit) {
		all->has_edit = more->has_edit;
		all->may_append = more->may_append;
	}
	all->is_retention_locked |= more->is_retention_locked;
}

static bool find_known(struct eggsfs *fs, u64 dir, struct eggsfs_policy *found)
{
	bool is_found = false;
	int i;

	spin_lock(&fs->policy_lock);
	for (i = 0; i < EGGSFS_POLICIES_MAX && !is_found; i++) {
		if (fs->policies[i].dir == dir && eggsfs_is_fresh(fs->policies[i].taken)) {
			*found = fs->policies[i];
			is_found = true;
		}
	}
	spin_unlock(&fs->policy_lock);
	return is_found;
}

static int ask(struct eggsfs *fs, u64 dir, struct eggsfs_policy *found)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_directory(&question.w, dir);
	err = eggs_ask(&fs->cluster, dir, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_directory_reply(&r, &found->parent, &found->own);
	eggs_call_end(call);
	if (err)
		return err;
	found->dir = dir;
	found->taken = jiffies;
	spin_lock(&fs->policy_lock);
	fs->policies[fs->next_policy] = *found;
	fs->next_policy = (fs->next_policy + 1) % EGGSFS_POLICIES_MAX;
	spin_unlock(&fs->policy_lock);
	return 0;
}

/* @source gets the directory that has the extent policy, or else the root. */
static int collect(struct eggsfs *fs, u64 dir, struct eggs_policies *all, u64 *source)
{
	struct eggsfs_policy *at = kmalloc(sizeof(*at), GFP_KERNEL);
	unsigned int depth;
	int err = 0;

	if (!at)
		return -ENOMEM;
	memset(all, 0, sizeof(*all));
	for (depth = 0; depth < EGGS_DEPTH_MAX; depth++) {
		if (!find_known(fs, dir, at))
			err = ask(fs, dir, at);
		if (err)
			break;
		if (!all->row_count)
			*source = dir;
		add_missing(all, &at->own);
		if (dir == EGGS_ROOT || at->parent == dir)
			break;
		dir = at->parent;
	}
	add_missing(all, &defaults);
	kfree(at);
	return err;
}

int eggsfs_policies(struct eggsfs *fs, u64 dir, struct eggs_policies *all)
{
	u64 source;

	return collect(fs, dir, all, &source);
}

static bool find_known_forms(struct eggsfs *fs, u64 dir, struct eggs_forms *forms)
{
	bool is_found = false;
	int i;

	spin_lock(&fs->policy_lock);
	for (i = 0; i < EGGSFS_FORMS_MAX && !is_found; i++) {
		if (fs->forms[i].dir == dir && eggsfs_is_fresh(fs->forms[i].taken)) {
			*forms = fs->forms[i].forms;
			is_found = true;
		}
	}
	spin_unlock(&fs->policy_lock);
	return is_found;
}

static noinline_for_stack int ask_forms(struct eggsfs *fs, u64 dir, struct eggs_forms *forms)
{
	struct eggs_question question;
	struct eggsfs_told_forms *told;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_forms(&question.w, dir);
	err = eggs_ask(&fs->cluster, dir, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_forms_reply(&r, forms);
	eggs_call_end(call);
	if (err)
		return err;
	spin_lock(&fs->policy_lock);
	told = &fs->forms[fs->next_forms];
	told->dir = dir;
	told->taken = jiffies;
	told->forms = *forms;
	fs->next_forms = (fs->next_forms + 1) % EGGSFS_FORMS_MAX;
	spin_unlock(&fs->policy_lock);
	return 0;
}

/* Before an upgrade has finished, each block has a failure domain of its own. */
static void forms_of_schemes(const struct eggs_policies *policies, struct eggs_forms *forms)
{
	memset(forms, 0, sizeof(*forms));
	forms->row_count = policies->row_count;
	for (u8 i = 0; i < policies->row_count; i++) {
		struct eggs_form_row *row = &forms->rows[i];

		row->bytes_max = policies->rows[i].bytes_max;
		row->hdd.scheme.data = policies->rows[i].data;
		row->hdd.scheme.parity = policies->rows[i].parity;
		row->hdd.placement.kind = wire_placement_is_hdd;
		row->flash.scheme = row->hdd.scheme;
		row->flash.placement.kind = wire_placement_is_flash;
	}
}

static bool shares_domains(struct eggsfs *fs)
{
	struct eggs_map *map = eggs_map_get(&fs->cluster);
	bool shares = map->shares_domains;

	eggs_map_put(map);
	return shares;
}

int eggsfs_forms(struct eggsfs *fs, u64 dir, struct eggs_policies *all, struct eggs_forms *forms)
{
	u64 source = dir;
	int err = collect(fs, dir, all, &source);

	if (err)
		return err;
	if (shares_domains(fs))
		return find_known_forms(fs, source, forms) ? 0 : ask_forms(fs, source, forms);
	eggs_map_refresh_later(&fs->cluster); /* to learn that the upgrade has finished */
	forms_of_schemes(all, forms);
	return 0;
}

static void show_disk_space(struct eggsfs *fs, struct kstatfs *stat)
{
	struct eggs_map *map;

	eggs_map_refresh(&fs->cluster, SPACE_AGE_MS); /* if it fails, the old map is a good guess */
	map = eggs_map_get(&fs->cluster);
	stat->f_blocks = map->capacity_bytes / EGGS_PAGE_BYTES;
	stat->f_bfree = map->available_bytes / EGGS_PAGE_BYTES;
	eggs_map_put(map);
}

int eggsfs_show_space(struct eggsfs *fs, u64 dir, struct kstatfs *stat)
{
	struct eggs_policies policies;
	struct eggs_forms *forms;
	int err;

	if (!shares_domains(fs)) {
		show_disk_space(fs, stat);
		return 0;
	}
	forms = kmalloc(sizeof(*forms), GFP_KERNEL);
	if (!forms)
		return -ENOMEM;
	err = eggsfs_forms(fs, eggs_is_read_only(dir) ? fs->root : dir, &policies, forms);
	/* The directory is gone, or an identity may not search it. */
	if (err == -ENOENT || err == -EACCES)
		err = eggsfs_forms(fs, fs->root, &policies, forms);
	if (!err) {
		/* Not the size of the disks, which others may fill, and which keep a reserve. */
		stat->f_bfree = forms->space.writable_bytes / EGGS_PAGE_BYTES;
		stat->f_blocks = stat->f_bfree + forms->space.stored_bytes / EGGS_PAGE_BYTES;
	}
	kfree(forms);
	return err;
}

int eggsfs_check_rewritable(struct eggsfs *fs, u64 dir)
{
	struct eggs_policies policies;
	int err = eggsfs_policies(fs, dir, &policies);

	return err ? err : policies.is_retention_locked ? -EPERM : 0;
}
