// SPDX-License-Identifier: GPL-2.0-only
/*
 * Stores the bytes of an extent in blocks: lays them out as the policies say, adds parity, writes
 * all blocks at once, and certifies them with the proofs of their disks.
 *
 * A block whose disk fails, or is much slower than the others, goes to another disk: of a free
 * failure domain, or of its own. Without one, the extent does without the block, and the servers
 * make it again later; at least one more than are needed to read have to be there. For those, the
 * writer waits until their disks can be reached again: they may be restarting.
 */
#include <linux/highmem.h>
#include <linux/slab.h>
#include <linux/xarray.h>

#include "codec/erasure.h"
#include "write/write.h"

/* Without progress. If nearly all blocks are late, the cause is not their disks, but the path. */
#define TIMEOUT_MS 30000
/* Once enough blocks are stored, others may be silent as long as those took, or this long. */
#define LEAD_MS 2000
/*
 * A block gets a new capability if it has not set out in this time, a third of CAPABILITY_MS. That
 * also extends the deadline of the transient file.
 */
#define RENEW_MS 100000
#define TRIES_MAX 6
#define RESEND_MS 100

/* One block of the extent on its way. */
struct shipment {
	struct eggs_placed placed;
	unsigned long renew_at; /* in jiffies */
	struct eggs_payload *payload;
	struct eggs_call *call;
	bool was_sent; /* before this call */
	unsigned int tries;
	enum { TO_SEND, SENT, STORED, GIVEN_UP } state;
};

struct store {
	struct eggs_cluster *cluster;
	const struct eggs_transient *transient;
	struct eggs_new_extent extent;
	unsigned int blocks;
	struct shipment shipments[EGGS_CELLS_MAX];
	struct eggs_proofs proofs;
	struct eggs_disks exclude;
	unsigned long began; /* older extents get the link first */
	unsigned int lead_ms;
	unsigned long moved; /* the last progress, in jiffies */
	unsigned int aborted; /* that count of the cluster, when the writing began */
	bool is_full; /* a disk or the cluster has no room */
};

/* The layout for so many bytes: as many stripes as fit, cells just large enough. */
static void lay_out(struct eggs_new_extent *extent, const struct eggs_policies *policies)
{
	u64 per_cell;
	u8 row = 0;

	while (row + 1 < policies->row_count && extent->size > policies->rows[row].bytes_max)
		row++;
	extent->data = policies->rows[row].data;
	extent->parity = policies->rows[row].parity;
	extent->on_flash = extent->size <= policies->flash_bytes_max;
	extent->stripes = clamp_t(u64, div_u64(extent->size, policies->stripe_bytes), 1,
				  EGGS_STRIPES_MAX);
	per_cell = DIV_ROUND_UP_ULL(extent->size, extent->stripes * extent->data);
	extent->cell_bytes = round_up(per_cell, EGGS_PAGE_BYTES);
}

static u32 block_pages(const struct eggs_new_extent *extent)
{
	return extent->stripes * (extent->cell_bytes / EGGS_PAGE_BYTES);
}

/* The pages of a data block: those of the file, and zeros behind its end. */
static struct eggs_payload *data_block(const struct eggs_new_extent *extent, struct xarray *pages,
				       u64 first, u8 index)
{
	u32 cell_pages = extent->cell_bytes / EGGS_PAGE_BYTES;
	struct eggs_payload *payload = eggs_payload_new(block_pages(extent));
	u64 end = first + DIV_ROUND_UP_ULL(extent->size, EGGS_PAGE_BYTES);
	u32 at;

	if (!payload)
		return NULL;
	for (at = 0; at < payload->count; at++) {
		u64 cell = (u64)(at / cell_pages) * extent->data + index;
		u64 number = first + cell * cell_pages + at % cell_pages;
		struct page *page = number < end ? xa_load(pages, number) : NULL;

		if (!page)
			page = ZERO_PAGE(0);
		get_page(page);
		payload->pages[at].bv_page = page;
		payload->pages[at].bv_len = EGGS_PAGE_BYTES;
	}
	return payload;
}

static struct eggs_payload *parity_block(const struct store *store, u8 index)
{
	const struct eggs_new_extent *extent = &store->extent;
	struct eggs_payload *payload = eggs_payload_new(block_pages(extent));
	u8 factors[EGGS_DATA_BLOCKS_MAX], from[EGGS_DATA_BLOCKS_MAX];
	u32 at;
	u8 i;

	if (!payload)
		return NULL;
	for (i = 0; i < extent->data; i++)
		from[i] = i;
	eggs_erasure_factors(index, from, extent->data, factors);
	for (at = 0; at < payload->count; at++) {
		struct page *page = alloc_page(GFP_KERNEL | __GFP_ZERO);
		u8 *sum;

		if (!page) {
			eggs_payload_put(payload);
			return NULL;
		}
		payload->pages[at].bv_page = page;
		payload->pages[at].bv_len = EGGS_PAGE_BYTES;
		sum = kmap_local_page(page);
		for (i = 0; i < extent->data; i++) {
			struct page *data = store->shipments[i].payload->pages[at].bv_page;
			void *bytes = kmap_local_page(data);

			eggs_erasure_add(sum, bytes, EGGS_PAGE_BYTES, factors[i]);
			kunmap_local(bytes);
		}
		kunmap_local(sum);
		cond_resched();
	}
	return payload;
}

static u64 sum_of(const struct eggs_payload *payload)
{
	struct eggs_sum sum;
	u32 at;

	eggs_sum_init(&sum, 0);
	for (at = 0; at < payload->count; at++) {
		void *bytes = kmap_local_page(payload->pages[at].bv_page);

		eggs_sum_add(&sum, bytes, EGGS_PAGE_BYTES);
		kunmap_local(bytes);
	}
	return eggs_sum_finish(&sum);
}

/* With one data block, all others are copies. */
static int encode(struct store *store, struct xarray *pages, u64 first)
{
	struct eggs_new_extent *extent = &store->extent;
	unsigned int i;

	for (i = 0; i < store->blocks; i++) {
		struct shipment *shipment = &store->shipments[i];

		if (i > 0 && extent->data == 1) {
			shipment->payload = store->shipments[0].payload;
			kref_get(&shipment->payload->ref);
			extent->sums[i] = extent->sums[0];
			continue;
		}
		shipment->payload = i < extent->data ? data_block(extent, pages, first, i) :
						       parity_block(store, i);
		if (!shipment->payload)
			return -ENOMEM;
		extent->sums[i] = sum_of(shipment->payload);
		cond_resched();
	}
	return 0;
}

/* Takes the place of a block over, if it is one for just this block. */
static int take_place(struct store *store, const struct eggs_placed *placed)
{
	struct shipment *shipment = &store->shipments[placed->index];

	if (placed->index >= store->blocks || shipment->state != TO_SEND ||
	    placed->sum != store->extent.sums[placed->index] ||
	    placed->size != (u64)shipment->payload->count * EGGS_PAGE_BYTES)
		return -EPROTO;
	shipment->placed = *placed;
	shipment->renew_at = jiffies + msecs_to_jiffies(RENEW_MS);
	return 0;
}

static int place_all(struct store *store, const struct eggs_disks *exclude, bool *is_refused)
{
	struct eggs_change *change = eggs_change_new(0);
	struct eggs_placed placed;
	u32 count, i, next = 0;
	int err;

	*is_refused = false;
	if (!change)
		return -ENOMEM;
	eggs_put_add_extent(&change->w, store->transient, &store->extent, exclude);
	err = eggs_change_shard(store->cluster, store->transient->file, change);
	*is_refused = err && change->refusal == wire_refusal_is_no_space;
	if (!err)
		err = eggs_get_placed_reply(&change->r, &count);
	for (i = 0; i < store->blocks; i++)
		store->shipments[i].state = TO_SEND;
	for (i = 0; !err && i < count; i++) {
		eggs_get_placed(&change->r, &placed);
		if (change->r.bad || placed.index < next)
			err = -EPROTO;
		else
			err = take_place(store, &placed);
		/* There are fewer places than blocks if there are too few failure domains. */
		for (; !err && next < placed.index; next++)
			store->shipments[next].state = GIVEN_UP;
		next++;
	}
	for (; !err && next < store->blocks; next++)
		store->shipments[next].state = GIVEN_UP;
	eggs_change_end(change);
	return err;
}

/*
 * Asks for another place. Without one, the block is given up. If the extent needs it, it keeps its
 * place, and the result is -EAGAIN. The block leaves its disk for certain only if @exclude is not
 * empty.
 */
static int place_again(struct store *store, u8 index, const struct eggs_disks *exclude)
{
	struct eggs_change *change = eggs_change_new(0);
	struct eggs_placed placed;
	u32 count;
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_replace_block(&change->w, store->transient, store->extent.offset, index, exclude);
	err = eggs_change_shard(store->cluster, store->transient->file, change);
	if (err && change->refusal == wire_refusal_is_no_space)
		err = -EAGAIN;
	if (!err)
		err = eggs_get_placed_reply(&change->r, &count);
	if (!err && count == 0) {
		store->shipments[index].state = GIVEN_UP;
	} else if (!err) {
		eggs_get_placed(&change->r, &placed);
		err = change->r.bad || placed.index != index ? -EPROTO :
							       take_place(store, &placed);
	}
	eggs_change_end(change);
	return err;
}

static void exclude(struct store *store, u64 disk_id)
{
	struct eggs_disks *list = &store->exclude;
	u32 i;

	for (i = 0; i < list->count; i++)
		if (list->disks[i] == disk_id)
			return;
	if (list->count < EGGS_EXCLUDE_MAX)
		list->disks[list->count++] = disk_id;
}

static void start_call(struct store *store, struct shipment *shipment)
{
	struct eggs_map *map = eggs_map_get(store->cluster);
	struct eggs_question question;
	const struct eggs_map_node *node;
	struct eggs_message message;
	struct eggs_call *call;
	bool is_good;

	node = eggs_find_disk(store->cluster, map, shipment->placed.disk_id, &is_good);
	if (node) {
		eggs_question_init(&question);
		eggs_put_write(&question.w, &shipment->placed);
		message = eggs_message_of(EGGS_KIND_BLOCK, &question);
		message.process = node->node;
		message.payload = shipment->payload;
		message.rank = store->began;
		call = eggs_call_start(&store->cluster->transport, &node->address, &message,
				       TIMEOUT_MS);
		if (!IS_ERR(call))
			shipment->call = call;
	}
	eggs_map_put(map);
}

static void end_call(struct shipment *shipment)
{
	if (shipment->call)
		eggs_call_end(shipment->call);
	shipment->call = NULL;
}

/* Sends a block with a capability that lasts for its way. Replaces a call that still waits. */
static int send(struct store *store, u8 index)
{
	static const struct eggs_disks nothing;
	struct shipment *shipment = &store->shipments[index];
	int err;

	end_call(shipment);
	shipment->state = TO_SEND;
	if (time_after(jiffies, shipment->renew_at)) {
		shipment->renew_at = jiffies + msecs_to_jiffies(RENEW_MS);
		err = place_again(store, index, &nothing);
		if (err && err != -EAGAIN)
			return err;
	}
	if (shipment->state == TO_SEND) {
		shipment->state = SENT;
		start_call(store, shipment);
	}
	return 0;
}

static int read_proof(struct store *store, u8 index)
{
	const struct eggs_call *call = store->shipments[index].call;
	struct eggs_reader r;

	eggs_reader_init(&r, call->answer, call->answer_len);
	return eggs_get_written(&r, store->proofs.tags[index]);
}

static unsigned int needed(const struct store *store)
{
	return store->extent.data + (store->extent.parity > 0);
}

static unsigned int stored(const struct store *store)
{
	unsigned int i, count = 0;

	for (i = 0; i < store->blocks; i++)
		count += store->shipments[i].state == STORED;
	return count;
}

/* Waits a moment for the answer about a block: -EINPROGRESS if there is none yet. */
static int await(struct store *store, u8 index, unsigned int wait_ms)
{
	struct shipment *shipment = &store->shipments[index];
	bool is_ahead = stored(store) >= needed(store);
	struct eggs_call *call = shipment->call;
	unsigned long moved;
	int err;

	if (!call)
		return -EIO;
	err = eggs_call_poll(call, wait_ms, is_ahead ? store->lead_ms : 0);
	if (err == -EINPROGRESS || err == -EINTR)
		return err;
	if (!err)
		err = read_proof(store, index);
	/* Bytes that were sent again in vain are no progress of the extent. */
	moved = err ? READ_ONCE(call->transfer.moved) : jiffies;
	if ((!err || !shipment->was_sent) && time_after(moved, store->moved))
		store->moved = moved;
	if (!err) {
		shipment->state = STORED;
		store->proofs.has[index] = true;
	}
	if (!err && !is_ahead)
		store->lead_ms = clamp_t(unsigned int, jiffies_to_msecs(moved - call->transfer.began),
					 store->lead_ms, TIMEOUT_MS);
	shipment->was_sent = true;
	end_call(shipment);
	return err;
}

/* A block was not stored where it was sent. */
static int retry(struct store *store, u8 index, int why)
{
	struct shipment *shipment = &store->shipments[index];
	int err;

	shipment->state = TO_SEND;
	shipment->tries++;
	if (why == -EBUSY && shipment->tries < 4 * TRIES_MAX) {
		schedule_timeout_killable(msecs_to_jiffies(RESEND_MS));
		return 0; /* to the same disk again: only its queue was full */
	}
	if (why == -EKEYEXPIRED && time_after(jiffies, shipment->renew_at) &&
	    shipment->tries < TRIES_MAX)
		return 0; /* with a new capability: the link was too slow, not the disk */
	if (why == -ETIMEDOUT)
		atomic64_inc(&store->cluster->transport.counters.late_blocks);
	store->is_full |= why == -ENOSPC;
	eggs_suspect_disk(store->cluster, shipment->placed.disk_id);
	exclude(store, shipment->placed.disk_id);
	err = shipment->tries < TRIES_MAX ? place_again(store, index, &store->exclude) : -EIO;
	if (err == -EAGAIN && why != -ENOSPC &&
	    time_before(jiffies, store->moved + msecs_to_jiffies(TIMEOUT_MS)) &&
	    READ_ONCE(store->cluster->aborted) == store->aborted) {
		shipment->tries--;
		schedule_timeout_killable(msecs_to_jiffies(RESEND_MS));
		return 0;
	}
	store->is_full |= err == -ENOSPC;
	if (err && err != -EINTR) {
		shipment->state = GIVEN_UP;
		err = 0;
	}
	return err;
}

/* Waits until each block that was sent is stored, has failed, or is late. */
static int await_all(struct store *store, int *results)
{
	unsigned int i, pending;
	int err = 0;

	do {
		pending = 0;
		for (i = 0; i < store->blocks && !err; i++) {
			struct shipment *shipment = &store->shipments[i];

			if (shipment->state != SENT || results[i] != -EINPROGRESS)
				continue;
			results[i] = await(store, i, pending ? 0 : 10);
			if (results[i] == -EINTR)
				return -EINTR;
			if (results[i] != -EINPROGRESS)
				continue;
			pending++;
			if (eggs_call_is_waiting(shipment->call) &&
			    time_after(jiffies, shipment->renew_at))
				err = send(store, i);
		}
	} while (pending && !err);
	return err;
}

/* Sends what is to be sent. Returns whether something has to be sent again. */
static int send_all(struct store *store, bool *again)
{
	int results[EGGS_CELLS_MAX], err = 0;
	unsigned int i;

	*again = false;
	for (i = 0; i < store->blocks && !err; i++) {
		results[i] = -EINPROGRESS;
		if (store->shipments[i].state == TO_SEND)
			err = send(store, i);
	}
	if (!err)
		err = await_all(store, results);
	for (i = 0; i < store->blocks && !err; i++) {
		if (store->shipments[i].state != SENT)
			continue;
		err = retry(store, i, results[i]);
		*again |= store->shipments[i].state == TO_SEND;
	}
	return err;
}

static int certify(struct store *store)
{
	struct eggs_change *change = eggs_change_new(EGGS_CELLS_MAX * (EGGS_TAG_BYTES + 1));

	if (!change)
		return -ENOMEM;
	store->proofs.count = store->blocks;
	eggs_put_certify(&change->w, store->transient, store->extent.offset, &store->proofs);
	return eggs_change_done(store->cluster, store->transient->file, change);
}

static int run(struct store *store)
{
	struct eggs_disks nothing = {};
	bool again = true, is_refused;
	int err;

	eggs_suspects(store->cluster, &store->exclude);
	err = place_all(store, &store->exclude, &is_refused);
	if (is_refused && store->exclude.count)
		err = place_all(store, &nothing, &is_refused);
	store->began = jiffies;
	store->moved = store->began;
	store->lead_ms = LEAD_MS;
	while (!err && again)
		err = send_all(store, &again);
	if (err)
		return err;
	if (stored(store) < needed(store))
		return store->is_full ? -ENOSPC : -EIO;
	if (stored(store) < store->blocks)
		pr_warn_ratelimited("eggsfs: an extent of %llx is stored in %u of %u blocks\n",
				    store->transient->file, stored(store), store->blocks);
	return certify(store);
}

int eggsfs_store(struct eggs_cluster *cluster, const struct eggs_transient *transient,
		 const struct eggs_policies *policies, u64 offset, struct xarray *pages, u64 first,
		 u64 size)
{
	struct store *store = kzalloc(sizeof(*store), GFP_KERNEL);
	unsigned int i;
	int err;

	if (!store)
		return -ENOMEM;
	store->cluster = cluster;
	store->aborted = READ_ONCE(cluster->aborted);
	store->transient = transient;
	store->extent.offset = offset;
	store->extent.size = size;
	lay_out(&store->extent, policies);
	store->blocks = store->extent.data + store->extent.parity;
	err = encode(store, pages, first);
	if (!err)
		err = run(store);
	for (i = 0; i < store->blocks; i++) {
		end_call(&store->shipments[i]);
		if (store->shipments[i].payload)
			eggs_payload_put(store->shipments[i].payload);
	}
	kfree(store);
	return err;
}
