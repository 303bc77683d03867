// SPDX-License-Identifier: GPL-2.0-only
/*
 * Questions and changes: to the leader of a group, whichever process that is by now.
 *
 * A change has an id. It is repeated with the same one until there is a decision, and a group that
 * has done it answers as the first time. Only "locked" is a decision that is worth asking for anew,
 * with another id.
 */
#include <linux/mm.h>
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "cluster/cluster.h"

#define ATTEMPT_MS 5000 /* without progress, for the answer of one replica */
#define TIMEOUT_MS 30000 /* for the answer of any */
#define HEAD_BYTES_MAX (48 + EGGS_NAME_BYTES_MAX)

/* What one question has in mind while it goes from replica to replica. */
struct quest {
	struct eggs_cluster *cluster;
	u32 group;
	unsigned long until;
	unsigned int aborted;
	unsigned int attempt;
	u64 node; /* to be asked next, 0 if unknown */
	u64 refuser; /* the last process with which the handshake was refused, or 0 */
	struct eggs_outcome outcome;
};

static void begin(struct quest *quest, struct eggs_cluster *cluster, u32 group)
{
	*quest = (struct quest){ .cluster = cluster,
				 .group = group,
				 .until = jiffies + msecs_to_jiffies(TIMEOUT_MS),
				 .aborted = READ_ONCE(cluster->aborted),
				 .node = READ_ONCE(cluster->leaders[group]) };
}

/* The process to ask next, after @last: the one that was named, or the replicas in turn. */
static u64 next_replica(const struct eggs_group *group, u64 last, u64 named)
{
	u32 i;

	if (named && named != last)
		return named;
	for (i = 0; i < group->count; i++)
		if (group->replicas[i] == last)
			return group->replicas[(i + 1) % group->count];
	return group->count ? group->replicas[0] : 0;
}

/* Asks one process. */
static int ask_node(struct quest *quest, const struct eggs_map *map,
		    const struct eggs_message *message, struct eggs_call **call,
		    struct eggs_reader *r)
{
	const struct eggs_map_node *node = eggs_find_node(map, quest->node);
	struct eggs_outcome *outcome = &quest->outcome;
	int err;

	outcome->elsewhere = true;
	outcome->leader = 0;
	outcome->refusal = EGGS_NOT_REFUSED;
	if (!node)
		return -EHOSTUNREACH;
	*call = eggs_call_start(&quest->cluster->transport, &node->address, message, ATTEMPT_MS);
	if (IS_ERR(*call)) {
		outcome->elsewhere = false;
		return PTR_ERR(*call);
	}
	err = eggs_call_wait(*call);
	if (!err) {
		eggs_reader_init(r, (*call)->answer, (*call)->answer_len);
		err = eggs_get_result(r, outcome);
	} else if (err == -EACCES) {
		/* One refusal may come from a stranger at an old address. */
		if (map->groups[quest->group].count == 1 ||
		    (quest->refuser && quest->refuser != quest->node))
			outcome->elsewhere = false;
		quest->refuser = quest->node;
	} else if (err == -ENOTCONN) {
		outcome->elsewhere = false; /* the helper is gone */
	}
	if (err)
		eggs_call_end(*call);
	return err;
}

/* Asks until there is a decision. The outcome says whether it is one that is worth asking again. */
static int ask(struct quest *quest, const struct eggs_message *message, struct eggs_call **call,
	       struct eggs_reader *r)
{
	struct eggs_cluster *cluster = quest->cluster;
	struct eggs_outcome *outcome = &quest->outcome;
	int err;

	for (;;) {
		struct eggs_map *map = eggs_map_get(cluster);
		const struct eggs_group *group = &map->groups[quest->group];
		u64 asked;

		quest->attempt++;
		if (!quest->node)
			quest->node = next_replica(group, 0, group->leader);
		asked = quest->node;
		err = ask_node(quest, map, message, call, r);
		if (!outcome->elsewhere || outcome->refusal == wire_refusal_is_locked)
			WRITE_ONCE(cluster->leaders[quest->group], asked);
		else
			quest->node = next_replica(group, asked, outcome->leader);
		eggs_map_put(map);
		if (!outcome->elsewhere)
			return err;
		if (err == -EINTR || fatal_signal_pending(current))
			return -EINTR;
		if (time_after(jiffies, quest->until) ||
		    READ_ONCE(cluster->aborted) != quest->aborted) {
			outcome->elsewhere = false;
			return err == -EBUSY ? err : -ETIMEDOUT;
		}
		if (quest->attempt % 3 == 0)
			eggs_map_refresh(cluster, 1000); /* replicas may have moved */
		if (!outcome->leader || quest->attempt > 3)
			schedule_timeout_killable(msecs_to_jiffies(min(20 * quest->attempt, 500U)));
		if (outcome->refusal == wire_refusal_is_locked)
			return err;
	}
}

static int ask_shard(struct eggs_cluster *cluster, u8 shard, const struct eggs_message *message,
		     struct eggs_call **call, struct eggs_reader *r)
{
	struct quest quest;
	int err;

	begin(&quest, cluster, shard);
	do {
		err = ask(&quest, message, call, r);
	} while (quest.outcome.elsewhere && err != -EINTR);
	return err;
}

int eggs_ask(struct eggs_cluster *cluster, u64 inode, const struct eggs_question *question,
	     struct eggs_call **call, struct eggs_reader *r)
{
	struct eggs_message message = eggs_message_of(EGGS_KIND_SHARD, question);
	u8 bytes[HEAD_BYTES_MAX];
	struct eggs_writer head;

	if (question->w.bad)
		return -EINVAL;
	eggs_writer_init(&head, bytes, sizeof(bytes));
	eggs_put_placed_head(&head, cluster, inode, NULL);
	message.head = bytes;
	message.head_len = head.len;
	return ask_shard(cluster, eggs_inode_shard(inode), &message, call, r);
}

int eggs_ask_quotas(struct eggs_cluster *cluster, u64 dir, struct eggs_quotas *quotas)
{
	struct eggs_question question;
	struct eggs_message message;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_quotas_call(&question.w, dir);
	message = eggs_message_of(EGGS_KIND_SHARD, &question);
	err = ask_shard(cluster, eggs_inode_shard(dir), &message, &call, &r);
	if (err)
		return err;
	err = eggs_get_quotas_reply(&r, quotas);
	eggs_call_end(call);
	return err;
}

struct eggs_change *eggs_change_new(size_t more)
{
	size_t room = EGGS_CHANGE_BYTES + more;
	struct eggs_change *change = kvmalloc(struct_size(change, bytes, room), GFP_KERNEL);

	if (!change)
		return NULL;
	change->call = NULL;
	change->refusal = EGGS_NOT_REFUSED;
	eggs_writer_init(&change->w, change->bytes, room);
	return change;
}

void eggs_change_end(struct eggs_change *change)
{
	if (change->call)
		eggs_call_end(change->call);
	kvfree(change);
}

static int run(struct eggs_cluster *cluster, u32 group, u64 inode, struct eggs_change *change)
{
	bool is_shard = group != EGGS_GROUP_COORDINATOR;
	struct eggs_message message = {
		.kind = is_shard ? EGGS_KIND_SHARD : EGGS_KIND_COORDINATOR,
		.body = change->bytes,
		.body_len = change->w.len,
	};
	struct eggs_writer head;
	struct quest quest;
	u8 bytes[HEAD_BYTES_MAX];
	int err;

	if (change->w.bad)
		return -EINVAL;
	begin(&quest, cluster, group);
	do {
		struct wire_request_id id = { .client = cluster->client,
					      .sequence = atomic64_inc_return(&cluster->changes) };

		eggs_writer_init(&head, bytes, sizeof(bytes));
		if (is_shard)
			eggs_put_placed_head(&head, cluster, inode, &id);
		else
			eggs_put_transaction_head(&head, id.client, id.sequence);
		message.head = bytes;
		message.head_len = head.len;
		err = ask(&quest, &message, &change->call, &change->r);
	} while (quest.outcome.elsewhere && err != -EINTR);
	atomic64_inc(&cluster->changes); /* what was asked before may be old */
	if (err)
		change->call = NULL;
	change->refusal = quest.outcome.refusal;
	return err;
}

int eggs_change_shard(struct eggs_cluster *cluster, u64 inode, struct eggs_change *change)
{
	return run(cluster, eggs_inode_shard(inode), inode, change);
}

int eggs_change_shards(struct eggs_cluster *cluster, struct eggs_change *change)
{
	return run(cluster, EGGS_GROUP_COORDINATOR, 0, change);
}

int eggs_change_done(struct eggs_cluster *cluster, u64 inode, struct eggs_change *change)
{
	int err = eggs_change_shard(cluster, inode, change);

	if (!err)
		err = eggs_get_done_reply(&change->r);
	eggs_change_end(change);
	return err;
}

int eggs_changes_done(struct eggs_cluster *cluster, struct eggs_change *change)
{
	int err = eggs_change_shards(cluster, change);

	if (!err)
		err = eggs_get_moved_reply(&change->r);
	eggs_change_end(change);
	return err;
}
