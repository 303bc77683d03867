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
#include <linux/statfs.h>

#include "write/write.h"

/* The totals follow a change within this time. */
#define TOTALS_LAG_MS 5000
#define CHECK_PAUSE_MS 100

/* A quota that drafts of this mount count against. The mount's quota_lock guards it. */
struct eggsfs_quota {
	struct list_head link;
	struct wire_quota told;
	unsigned int claims; /* that refer to it */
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

/* Lets a claim count against one more quota, and forgets unused ones. The caller has the lock. */
static void join(struct eggsfs *fs, struct eggsfs_claim *claim, const struct wire_quota_use *told)
{
	struct eggsfs_quota *quota, *next, *found = NULL;

	list_for_each_entry_safe(quota, next, &fs->quotas, link) {
		if (quota->told.dir == told->quota.dir) {
			found = quota;
		} else if (!quota->claims && !is_recent(quota->last_end)) {
			list_del(&quota->link);
			kfree(quota);
		}
	}
	if (!found) {
		found = kzalloc(sizeof(*found), GFP_KERNEL);
		if (found) {
			found->last_end = before_the_lag();
			list_add(&found->link, &fs->quotas);
		}
	}
	if (found) {
		found->told = told->quota;
		found->used.bytes = told->used.bytes;
		found->used.files = plus(told->used.files, told->used.directories);
		found->claims++;
		claim->quotas[claim->count++] = found;
	}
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

static bool may_have_quotas(struct eggsfs *fs)
{
	struct eggs_map *map = eggs_map_get(&fs->cluster);
	bool has_quotas = map->has_quotas;

	eggs_map_put(map);
	eggs_map_refresh_later(&fs->cluster);
	return has_quotas || fs->cluster.is_restricted;
}

/*
 * Moves a claim to the quotas that limit a directory, as a shard has told them after @since. If it
 * does not answer, the claim keeps the ones that it has.
 */
static void find_quotas(struct eggsfs *fs, struct eggsfs_claim *claim, u64 dir, unsigned long since)
{
	struct eggsfs_claim found = { .charge = claim->charge, .dir = dir };
	struct eggsfs_told_quotas *told;

	if (claim->dir == dir && time_after(claim->taken, since))
		return;
	claim->dir = dir;
	claim->taken = jiffies;
	if (!claim->count && !may_have_quotas(fs))
		return;
	mutex_lock(&fs->quota_lock);
	told = kmemdup(&fs->last_quotas, sizeof(*told), GFP_KERNEL);
	mutex_unlock(&fs->quota_lock);
	if (!told)
		return;
	if (told->dir != dir || !time_after(told->taken, since)) {
		told->dir = dir;
		told->taken = jiffies;
		if (eggs_ask_quotas(&fs->cluster, dir, &told->quotas))
			goto out;
	}
	mutex_lock(&fs->quota_lock);
	fs->last_quotas = *told;
	for (u32 i = 0; i < told->quotas.count; i++)
		join(fs, &found, &told->quotas.each[i]);
	leave(claim);
	enter(&found, found.charge);
	mutex_unlock(&fs->quota_lock);
	found.taken = told->taken;
	*claim = found;
out:
	kfree(told);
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
	for (;;) {
		find_quotas(fs, claim, dir, jiffies - msecs_to_jiffies(EGGSFS_TTL_MS));
		err = 0;
		if (!claim->count)
			break;
		mutex_lock(&fs->quota_lock);
		for (i = 0; i < claim->count && !err; i++)
			err = check_room(fs, claim->quotas[i], more, is_recent(began));
		if (!err)
			enter(claim, more);
		mutex_unlock(&fs->quota_lock);
		/* An operator may just have raised the limit. */
		if (err == -EDQUOT && !has_refreshed) {
			find_quotas(fs, claim, dir, jiffies);
			has_refreshed = true;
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

/* Below quotas, df shows the one with the fewest free bytes. */
void eggsfs_show_quota(struct eggsfs *fs, u64 dir, struct kstatfs *stat)
{
	struct eggsfs_claim claim = {};
	u64 least = U64_MAX;

	find_quotas(fs, &claim, dir, jiffies - msecs_to_jiffies(EGGSFS_TTL_MS));
	mutex_lock(&fs->quota_lock);
	for (unsigned int i = 0; i < claim.count; i++) {
		const struct eggsfs_quota *quota = claim.quotas[i];
		struct wire_option_u64 limit = quota->told.limits.bytes_max;
		u64 free = minus(limit.value, plus(quota->used.bytes, quota->open.bytes));

		if (limit.is_some && free < least) {
			least = free;
			stat->f_blocks = limit.value / EGGS_PAGE_BYTES;
			stat->f_bfree = free / EGGS_PAGE_BYTES;
		}
	}
	leave(&claim);
	mutex_unlock(&fs->quota_lock);
}
