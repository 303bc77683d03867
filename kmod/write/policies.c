// SPDX-License-Identifier: GPL-2.0-only
/*
 * How files below a directory are stored: each kind of policy is that of the nearest directory that
 * sets it. What directories say is believed for a moment.
 */
#include <linux/slab.h>

#include "write/write.h"

#define MIB (1U << 20)

static const struct eggs_policies defaults = {
	.row_count = 3,
	.rows = { { 64 << 10, 1, 4 }, { MIB, 4, 4 }, { 20 * MIB, 10, 4 } },
	.has_flash = true,
	.flash_bytes_max = MIB,
	.has_stripe = true,
	.stripe_bytes = MIB,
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

int eggsfs_policies(struct eggsfs *fs, u64 dir, struct eggs_policies *all)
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
		add_missing(all, &at->own);
		if (dir == EGGS_ROOT || at->parent == dir)
			break;
		dir = at->parent;
	}
	add_missing(all, &defaults);
	kfree(at);
	return err;
}

int eggsfs_check_rewritable(struct eggsfs *fs, u64 dir)
{
	struct eggs_policies policies;
	int err = eggsfs_policies(fs, dir, &policies);

	return err ? err : policies.is_retention_locked ? -EPERM : 0;
}
