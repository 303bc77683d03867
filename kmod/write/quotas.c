// SPDX-License-Identifier: GPL-2.0-only
/*
 * Checks quotas when a program writes, so that publishing its bytes cannot fail later (ADR 102).
 *
 * The totals of a shard lack what drafts have not published, so each draft claims its growth. They
 * also follow a change only after some seconds. So after a change of this mount, a write that might
 * not fit waits for them.
 */
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "write/write.h"

/* The totals follow a change within this time. */
#define TOTALS_LAG_MS 5000
#define CHECK_PAUSE_MS 100

/* A quota that drafts of this mount count against. The mount's quota_lock guards it. */
struct eggsfs_quota {
	struct list_head link;
	struct wire_quota told;
	unsigned int claims; /* that refer to it */
	unsigned long asked; /* when the totals were, in jiffies */
	struct eggs_charge used; /* by the totals */
	struct eggs_charge open; /* the sum of the claims */
	struct eggs_charge ended; /* the sum of those that have ended, until that has paused */
	unsigned long last_end; /* in jiffies */
};

static bool is_recent(unsigned long since)
{
	return time_before(jiffies, since + msecs_to_jiffies(TOTALS_LAG_MS));
}

static unsigned long before_the_lag(void)
{
	return jiffies - msecs_to_jiffies(TOTALS_LAG_MS) - 1;
}

void eggsfs_init_quotas(struct eggsfs *fs)
{
	mutex_init(&fs->quota_lock);
	INIT_LIST_HEAD(&fs->quotas);
	fs->last_removal = before_the_lag();
}

void eggsfs_destroy_quotas(struct eggsfs *fs)
{
	struct eggsfs_quota *quota, *next;

	list_for_each_entry_safe(quota, next, &fs->quotas, link)
		kfree(quota);
}

static u64 plus(u64 a, u64 b)
{
	return a + min(b, U64_MAX - a);
}

static u64 minus(u64 a, u64 b)
{
	return a - min(a, b);
}

static struct eggs_charge add(struct eggs_charge a, struct eggs_charge b)
{
	return (struct eggs_charge){ plus(a.bytes, b.bytes), plus(a.old_bytes, b.old_bytes),
				     plus(a.files, b.files) };
}

/* What @a has beyond @b. */
static struct eggs_charge beyond(struct eggs_charge a, struct eggs_charge b)
{
	return (struct eggs_charge){ minus(a.bytes, b.bytes), minus(a.old_bytes, b.old_bytes),
				     minus(a.files, b.files) };
}

static bool fits(struct wire_option_u64 limit, u64 used, u64 more)
{
	return !more || !limit.is_some || plus(used, more) <= limit.value;
}

static bool has_room(const struct wire_quota_limits *limits, struct eggs_charge used,
		     struct eggs_charge more)
{
	if (limits->counts_old) {
		used.bytes = plus(used.bytes, used.old_bytes);
		more.bytes = plus(more.bytes, more.old_bytes);
	}
	return fits(limits->bytes_max, used.bytes, more.bytes) &&
	       fits(limits->files_max, used.files, more.files);
}

/* Lets a claim count against one more quota. Forgets the quotas that nothing needs any more. */
static int join(struct eggsfs *fs, struct eggsfs_claim *claim, const struct wire_quota *told)
{
	struct eggsfs_quota *quota, *next, *found = NULL;

	mutex_lock(&fs->quota_lock);
	list_for_each_entry_safe(quota, next, &fs->quotas, link) {
		if (quota->told.dir == told->dir) {
			found = quota;
		} else if (!quota->claims && !is_recent(quota->last_end)) {
			list_del(&quota->link);
			kfree(quota);
		}
	}
	if (!found) {
		found = kzalloc(sizeof(*found), GFP_KERNEL);
		if (found) {
			found->asked = eggsfs_long_ago();
			found->last_end = before_the_lag();
			list_add(&found->link, &fs->quotas);
		}
	}
	if (found) {
		found->told = *told;
		found->claims++;
		claim->quotas[claim->count++] = found;
	}
	mutex_unlock(&fs->quota_lock);
	return found ? 0 : -ENOMEM;
}

/* Adds the charge of a claim to its quotas. The caller has the lock. */
static void enter(const struct eggsfs_claim *claim, struct eggs_charge charge)
{
	for (unsigned int i = 0; i < claim->count; i++)
		claim->quotas[i]->open = add(claim->quotas[i]->open, charge);
}

/* The caller has the lock. */
static void leave(const struct eggsfs_claim *claim)
{
	for (unsigned int i = 0; i < claim->count; i++) {
		claim->quotas[i]->open = beyond(claim->quotas[i]->open, claim->charge);
		claim->quotas[i]->claims--;
	}
}

/* Moves a claim to the quotas that limit a directory now. It leaves out those it cannot find. */
static void find_quotas(struct eggsfs *fs, struct eggsfs_claim *claim, u64 dir)
{
	struct eggsfs_claim found = { .charge = claim->charge, .dir = dir, .taken = jiffies };
	struct eggs_map *map = eggs_map_get(&fs->cluster);
	const struct wire_quota *told;
	u64 below = 0;

	eggs_map_refresh_later(&fs->cluster);
	for (u32 depth = 0; map->quota_count && depth < EGGS_DEPTH_MAX && dir != below; depth++) {
		told = eggs_find_quota(map, dir);
		if (told && (join(fs, &found, told) || found.count == EGGSFS_NESTED_QUOTAS_MAX))
			break;
		below = dir;
		if (dir != EGGS_ROOT && eggsfs_find_parent(fs, below, &dir))
			break;
	}
	eggs_map_put(map);
	if (claim->count || found.count) {
		mutex_lock(&fs->quota_lock);
		leave(claim);
		enter(&found, found.charge);
		mutex_unlock(&fs->quota_lock);
	}
	*claim = found;
}

/* If the shard does not tell the totals, the last ones stay. */
static void refresh_totals(struct eggsfs *fs, struct eggsfs_quota *quota)
{
	struct eggs_question question;
	struct eggs_charge used;
	struct eggs_call *call;
	struct eggs_reader r;
	u64 dir = READ_ONCE(quota->told.dir);
	int err;

	if (eggsfs_is_fresh(READ_ONCE(quota->asked)))
		return;
	eggs_question_init(&question);
	eggs_put_tree(&question.w, dir);
	err = eggs_ask(&fs->cluster, dir, &question, &call, &r);
	if (err == -EINTR)
		return;
	if (!err) {
		err = eggs_get_tree_reply(&r, &used);
		eggs_call_end(call);
	}
	mutex_lock(&fs->quota_lock);
	if (!err)
		quota->used = used;
	WRITE_ONCE(quota->asked, jiffies);
	mutex_unlock(&fs->quota_lock);
}

/* -EAGAIN if the caller has to wait for the totals. The caller has the lock. */
static int check_room(struct eggsfs *fs, const struct eggsfs_quota *quota, struct eggs_charge more,
		      bool may_wait)
{
	struct eggs_charge used = add(quota->used, quota->open);
	bool has_ended = is_recent(quota->last_end);

	if (!may_wait || !(has_ended || is_recent(READ_ONCE(fs->last_removal))))
		return has_room(&quota->told.limits, used, more) ? 0 : -EDQUOT;
	if (has_ended)
		used = add(used, quota->ended);
	return has_room(&quota->told.limits, used, more) ? 0 : -EAGAIN;
}

int eggsfs_raise_claim(struct eggsfs *fs, struct eggsfs_claim *claim, u64 dir,
		       struct eggs_charge wanted)
{
	struct eggs_charge more = beyond(wanted, claim->charge);
	unsigned long began = jiffies;
	bool has_refreshed = false;
	unsigned int i;
	int err = 0;

	if (!more.bytes && !more.old_bytes && !more.files)
		return 0;
	if (claim->dir != dir || !eggsfs_is_fresh(claim->taken))
		find_quotas(fs, claim, dir);
	while (claim->count) {
		for (i = 0; i < claim->count; i++)
			refresh_totals(fs, claim->quotas[i]);
		mutex_lock(&fs->quota_lock);
		for (err = 0, i = 0; i < claim->count && !err; i++)
			err = check_room(fs, claim->quotas[i], more, is_recent(began));
		if (!err)
			enter(claim, more);
		mutex_unlock(&fs->quota_lock);
		/* The map may be old, and an operator may have raised the limit since. */
		if (err == -EDQUOT && !has_refreshed) {
			eggs_map_refresh(&fs->cluster, EGGSFS_TTL_MS);
			find_quotas(fs, claim, dir);
			has_refreshed = true;
			err = 0;
			continue;
		}
		if (err != -EAGAIN)
			break;
		schedule_timeout_killable(msecs_to_jiffies(CHECK_PAUSE_MS));
		if (fatal_signal_pending(current))
			return -EINTR;
	}
	if (!err)
		claim->charge = add(claim->charge, more);
	return err;
}

void eggsfs_end_claim(struct eggsfs *fs, struct eggsfs_claim *claim)
{
	if (claim->count) {
		mutex_lock(&fs->quota_lock);
		for (unsigned int i = 0; i < claim->count; i++) {
			struct eggsfs_quota *quota = claim->quotas[i];

			quota->ended = is_recent(quota->last_end) ?
					       add(quota->ended, claim->charge) :
					       claim->charge;
			quota->last_end = jiffies;
		}
		leave(claim);
		mutex_unlock(&fs->quota_lock);
	}
	*claim = (struct eggsfs_claim){};
}
