// SPDX-License-Identifier: GPL-2.0-only
/*
 * Stores the bytes of an extent in blocks: encodes them in the form that the policies say, writes
 * all blocks at once, and certifies them with the proofs of their disks.
 *
 * A block whose disk fails, or is much slower than the others, goes to another disk that its form
 * permits. Without one, the extent does without the block, and the servers make it again later; at
 * least one more disk than blocks are needed to read has to be there. For those, the writer waits
 * until they can be reached again: they may be restarting.
 *
 * If blocks share failure domains, those that are left during an outage may not survive a further
 * domain. The extent then takes its interim form, until the collector gives it the full one.
 */
#include <linux/slab.h>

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

/* The blocks for one disk: a single one, or all data blocks. They travel and move together. */
struct shipment {
	u8 first; /* the index of its first block */
	u8 count;
	struct eggs_map_disk disk; /* where it was sent; only the id if the map lacks the disk */
	unsigned long renew_at; /* in jiffies */
	struct eggs_payload *payload;
	struct eggs_call *call;
	int result; /* of the last call; -EINPROGRESS while that lasts */
	bool is_unreachable; /* the last call has ended without an answer, and was not late */
	bool was_sent; /* before this call */
	unsigned int tries;
	enum { TO_SEND, SENT, STORED, GIVEN_UP } state;
};

struct store {
	struct eggs_cluster *cluster;
	const struct eggs_transient *transient;
	struct eggs_form form;
	u32 stripe_bytes;
	struct xarray *pages;
	u64 first_page;
	bool is_added; /* the shard has the extent, in this form or another */

	struct eggsfs_encoded encoded;
	unsigned int shipment_count;
	struct shipment shipments[EGGS_CELLS_MAX];
	struct eggs_placed placed[EGGS_CELLS_MAX];
	struct eggs_proofs proofs;
	u8 question[EGGS_WRITE_BYTES];

	struct eggs_disks failed; /* disks that have failed this extent */
	struct eggs_disks avoided; /* those, and the ones that were suspected before */
	unsigned long began; /* older extents get the link first */
	unsigned int lead_ms;
	unsigned long moved; /* the last progress, in jiffies */
	unsigned int aborted; /* that count of the cluster, when the writing began */
	bool is_full; /* a disk or the cluster has no room */
};

static const struct eggs_disks no_disks;

#define for_each_shipment(shipment, store)    \
	for ((shipment) = (store)->shipments; \
	     (shipment) < (store)->shipments + (store)->shipment_count; (shipment)++)

static struct wire_spread spread_of(const struct eggs_form *form)
{
	if (form->placement.kind == wire_placement_is_ruled)
		return form->placement.ruled.spread;
	return (struct wire_spread){ .kind = wire_spread_is_per_domain, .per_domain = 1 };
}

/* The fewest disks of an extent: one more than blocks are needed to read, if it has parity. */
static unsigned int disks_min(const struct store *store)
{
	return store->form.scheme.data + (store->form.scheme.parity > 0);
}

/*
 * Whether blocks share failure domains, and the extent has to survive a domain even during an
 * outage. That takes three domains. For all other forms, the number of disks says enough.
 */
static bool must_survive_domain(const struct eggs_form *form)
{
	struct wire_spread spread = spread_of(form);

	return spread.kind == wire_spread_is_per_domain && spread.per_domain > 1 &&
	       form->scheme.parity >= spread.per_domain &&
	       form->scheme.data + form->scheme.parity > 2 * spread.per_domain;
}

/* These take a bit for each state of the shipments that count. */
static unsigned int count_disks(const struct store *store, unsigned int states)
{
	const struct shipment *shipment;
	unsigned int count = 0;

	for_each_shipment(shipment, store)
		count += !!(states & BIT(shipment->state));
	return count;
}

static bool is_safe(const struct store *store, unsigned int states)
{
	unsigned int disks = count_disks(store, states);
	const struct shipment *lost, *other;

	if (disks < disks_min(store))
		return false;
	if (!must_survive_domain(&store->form))
		return true;
	for_each_shipment(lost, store) {
		unsigned int left = 0;

		for_each_shipment(other, store)
			left += states & BIT(other->state) &&
				other->disk.domain != lost->disk.domain;
		if (left < store->form.scheme.data)
			return false;
	}
	return true;
}

/* Whether so many blocks were given up that only the interim form can be safe. */
static bool needs_interim(const struct store *store)
{
	return store->form.interim.is_some && !is_safe(store, ~(unsigned int)BIT(GIVEN_UP));
}

/* Whether the extent can do without the blocks that are still on their way. */
static bool is_ahead(const struct store *store)
{
	if (store->form.interim.is_some)
		return count_disks(store, BIT(STORED)) >= disks_min(store);
	return is_safe(store, BIT(STORED));
}

/* Takes the places of a shipment over from a reply, if they are for just its blocks. */
static int take_places(struct store *store, struct shipment *shipment, struct eggs_reader *r)
{
	const struct eggs_new_extent *extent = &store->encoded.extent;
	struct eggs_placed *placed = &store->placed[shipment->first];

	for (u8 i = 0; i < shipment->count; i++) {
		eggs_get_placed(r, &placed[i]);
		if (r->bad || placed[i].index != shipment->first + i ||
		    placed[i].disk_id != placed[0].disk_id ||
		    placed[i].sum != extent->sums[placed[i].index] ||
		    placed[i].size != (u64)extent->stripes * extent->cell_bytes)
			return -EPROTO;
	}
	shipment->renew_at = jiffies + msecs_to_jiffies(RENEW_MS);
	return 0;
}

/* Asks for the places of all blocks. @refusal gets the reason if the shard refuses. */
static int place_all(struct store *store, const struct eggs_disks *exclude, u32 *refusal)
{
	const struct eggs_new_extent *extent = &store->encoded.extent;
	struct eggs_change *change = eggs_change_new(EGGS_DISKS_BYTES);
	struct shipment *shipment;
	u32 count = 0;
	int err;

	*refusal = EGGS_NOT_REFUSED;
	if (!change)
		return -ENOMEM;
	if (store->is_added)
		eggs_put_restart_extent(&change->w, store->transient, extent, exclude);
	else
		eggs_put_add_extent(&change->w, store->transient, extent, exclude);
	err = eggs_change_shard(store->cluster, store->transient->file, change);
	if (err)
		*refusal = change->refusal;
	else
		err = eggs_get_placed_reply(&change->r, &count);
	/* The last blocks have no places if there are too few disks. */
	for_each_shipment(shipment, store) {
		shipment->state = shipment->first < count ? TO_SEND : GIVEN_UP;
		if (!err && shipment->state == TO_SEND)
			err = take_places(store, shipment, &change->r);
	}
	if (!err && !eggs_reader_done(&change->r))
		err = -EPROTO;
	store->is_added |= !err;
	eggs_change_end(change);
	return err;
}

/*
 * Asks for another place. Without one, the shipment is given up. If the extent needs it, it keeps
 * its place, and the result is -EAGAIN. It leaves its disk for certain only if @exclude is not
 * empty.
 */
static int place_again(struct store *store, struct shipment *shipment,
		       const struct eggs_disks *exclude)
{
	struct eggs_change *change = eggs_change_new(EGGS_DISKS_BYTES);
	u32 count;
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_replace_blocks(&change->w, store->transient, store->encoded.extent.offset,
				shipment->first, shipment->count, exclude);
	err = eggs_change_shard(store->cluster, store->transient->file, change);
	if (err && change->refusal == wire_refusal_is_no_space)
		err = -EAGAIN;
	if (!err)
		err = eggs_get_placed_reply(&change->r, &count);
	if (!err && count == 0)
		shipment->state = GIVEN_UP;
	else if (!err)
		err = take_places(store, shipment, &change->r);
	eggs_change_end(change);
	return err;
}

static void start_call(struct store *store, struct shipment *shipment)
{
	const struct eggs_placed *placed = &store->placed[shipment->first];
	struct eggs_map *map = eggs_map_get(store->cluster);
	const struct eggs_map_disk *disk = eggs_map_disk(map, placed->disk_id);
	const struct eggs_map_node *node = disk ? eggs_find_node(map, disk->node) : NULL;
	struct eggs_message message = { .kind = EGGS_KIND_BLOCK,
					.body = store->question,
					.payload = shipment->payload,
					.rank = store->began };
	struct eggs_call *call;
	struct eggs_writer w;

	shipment->disk = disk ? *disk : (struct eggs_map_disk){ .disk_id = placed->disk_id };
	if (node) {
		eggs_writer_init(&w, store->question, sizeof(store->question));
		eggs_put_write(&w, placed, shipment->count);
		message.body_len = w.len;
		message.process = node->node;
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

/* Sends blocks with capabilities that last for their way. Replaces a call that still waits. */
static int send(struct store *store, struct shipment *shipment)
{
	int err;

	end_call(shipment);
	shipment->state = TO_SEND;
	if (time_after(jiffies, shipment->renew_at)) {
		shipment->renew_at = jiffies + msecs_to_jiffies(RENEW_MS);
		err = place_again(store, shipment, &no_disks);
		if (err && err != -EAGAIN)
			return err;
	}
	if (shipment->state == TO_SEND) {
		shipment->state = SENT;
		shipment->result = -EINPROGRESS;
		shipment->is_unreachable = false;
		start_call(store, shipment);
	}
	return 0;
}

static int read_proofs(struct store *store, const struct shipment *shipment)
{
	struct eggs_reader r;

	eggs_reader_init(&r, shipment->call->answer, shipment->call->answer_len);
	return eggs_get_written(&r, &store->proofs.tags[shipment->first], shipment->count);
}

/* Waits a moment for the answer about a shipment: -EINPROGRESS if there is none yet. */
static int await(struct store *store, struct shipment *shipment, unsigned int wait_ms)
{
	struct eggs_call *call = shipment->call;
	bool was_ahead = is_ahead(store);
	unsigned long moved;
	int err;

	if (!call)
		return -EIO;
	err = eggs_call_poll(call, wait_ms, was_ahead ? store->lead_ms : 0);
	if (err == -EINPROGRESS || err == -EINTR)
		return err;
	shipment->is_unreachable = err && err != -ETIMEDOUT && err != -ENOMEM;
	if (!err)
		err = read_proofs(store, shipment);
	/* Bytes that were sent again in vain are no progress of the extent. */
	moved = err ? READ_ONCE(call->transfer.moved) : jiffies;
	if ((!err || !shipment->was_sent) && time_after(moved, store->moved))
		store->moved = moved;
	if (!err) {
		shipment->state = STORED;
		for (u8 i = 0; i < shipment->count; i++)
			store->proofs.has[shipment->first + i] = true;
	}
	if (!err && !was_ahead)
		store->lead_ms = clamp_t(unsigned int, jiffies_to_msecs(moved - call->transfer.began),
					 store->lead_ms, TIMEOUT_MS);
	shipment->was_sent = true;
	end_call(shipment);
	return err;
}

/* Waits until each shipment that was sent is stored, has failed, or is late. */
static int await_all(struct store *store)
{
	struct shipment *shipment;
	unsigned int pending;
	int err;

	do {
		pending = 0;
		for_each_shipment(shipment, store) {
			if (shipment->state != SENT || shipment->result != -EINPROGRESS)
				continue;
			shipment->result = await(store, shipment, pending ? 0 : 10);
			if (shipment->result == -EINTR)
				return -EINTR;
			if (shipment->result != -EINPROGRESS)
				continue;
			pending++;
			if (!eggs_call_is_waiting(shipment->call) ||
			    !time_after(jiffies, shipment->renew_at))
				continue;
			err = send(store, shipment);
			if (err)
				return err;
		}
	} while (pending);
	return 0;
}

/*
 * Whether the other disks of the process would fail, too: it cannot be reached, or a second one of
 * them is late while none has stored a block.
 */
static bool is_process_down(const struct store *store, const struct shipment *shipment,
			    const struct eggs_map *map)
{
	const struct shipment *other;

	if (shipment->result != -ETIMEDOUT)
		return shipment->is_unreachable;
	for_each_shipment(other, store)
		if (other->state == STORED && other->disk.node == shipment->disk.node)
			return false;
	for (u32 i = 0; i < store->failed.count; i++) {
		const struct eggs_map_disk *disk = eggs_map_disk(map, store->failed.disks[i]);

		if (disk && disk->node == shipment->disk.node &&
		    disk->disk_id != shipment->disk.disk_id)
			return true;
	}
	return false;
}

/* Keeps blocks away from the disk of a shipment, or from all disks of its process. */
static void blame_disk(struct store *store, const struct shipment *shipment)
{
	struct eggs_map *map = eggs_map_get(store->cluster);
	const struct eggs_map_disk *disk = &shipment->disk;

	if (shipment->result == -ETIMEDOUT)
		atomic64_inc(&store->cluster->transport.counters.late_blocks);
	store->is_full |= shipment->result == -ENOSPC;
	eggs_add_disk(&store->failed, disk->disk_id);
	eggs_add_disk(&store->avoided, disk->disk_id);
	if (is_process_down(store, shipment, map)) {
		eggs_suspect_process(store->cluster, disk);
		eggs_add_disks_of(&store->failed, map, disk->node);
		eggs_add_disks_of(&store->avoided, map, disk->node);
	} else {
		eggs_suspect_disk(store->cluster, disk->disk_id);
	}
	eggs_map_put(map);
}

/* A shipment was not stored. It is sent to the same disk again, or else stays SENT, to be moved. */
static void judge_failure(struct store *store, struct shipment *shipment)
{
	shipment->tries++;
	if (shipment->result == -EBUSY && shipment->tries < 4 * TRIES_MAX) {
		/* Only the queue of the disk was full. */
		schedule_timeout_killable(msecs_to_jiffies(RESEND_MS));
		shipment->state = TO_SEND;
	} else if (shipment->result == -EKEYEXPIRED && time_after(jiffies, shipment->renew_at) &&
		   shipment->tries < TRIES_MAX) {
		/* It gets new capabilities: the link was too slow, not the disk. */
		shipment->state = TO_SEND;
	} else {
		blame_disk(store, shipment);
	}
}

/* Finds another disk for a shipment, gives it up, or lets it wait for its disk. */
static int move(struct store *store, struct shipment *shipment)
{
	int err;

	shipment->state = TO_SEND;
	err = shipment->tries < TRIES_MAX ? place_again(store, shipment, &store->avoided) : -EIO;
	if (err == -EAGAIN && store->avoided.count > store->failed.count) {
		/* Hosts may restart in turn, so a disk that was suspected before may be back. */
		store->avoided = store->failed;
		err = place_again(store, shipment, &store->avoided);
	}
	if (err == -EAGAIN && shipment->result != -ENOSPC &&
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

/* Sends what is to be sent, and waits for it. */
static int send_all(struct store *store)
{
	struct shipment *shipment;
	int err = 0;

	for_each_shipment(shipment, store)
		if (!err && shipment->state == TO_SEND)
			err = send(store, shipment);
	if (!err)
		err = await_all(store);
	/* All failures first, so that no block moves to a disk that has just failed. */
	for_each_shipment(shipment, store)
		if (!err && shipment->state == SENT)
			judge_failure(store, shipment);
	for_each_shipment(shipment, store)
		if (!err && shipment->state == SENT && !needs_interim(store))
			err = move(store, shipment);
	return err;
}

static int make_shipments(struct store *store)
{
	const struct wire_scheme *scheme = &store->form.scheme;
	bool is_together = spread_of(&store->form).kind == wire_spread_is_data_together;
	struct shipment *shipment;

	store->proofs = (struct eggs_proofs){ .count = scheme->data + scheme->parity };
	for (u8 first = 0; first < store->proofs.count; first += shipment->count) {
		shipment = &store->shipments[store->shipment_count];
		*shipment = (struct shipment){ .first = first, .count = 1 };
		if (is_together && first == 0)
			shipment->count = scheme->data;
		shipment->payload = eggsfs_join_blocks(&store->encoded, first, shipment->count);
		if (!shipment->payload)
			return -ENOMEM;
		store->shipment_count++;
	}
	return 0;
}

static void end_shipments(struct store *store)
{
	struct shipment *shipment;

	for_each_shipment(shipment, store) {
		end_call(shipment);
		eggs_payload_put(shipment->payload);
	}
	store->shipment_count = 0;
	eggsfs_free_blocks(&store->encoded);
}

/* Avoids suspected disks if possible. -EAGAIN if the extent needs its interim form. */
static int place_extent(struct store *store)
{
	u32 refusal;
	int err;

	store->failed.count = 0;
	eggs_suspects(store->cluster, &store->avoided);
	err = place_all(store, &store->avoided, &refusal);
	if (store->avoided.count &&
	    (refusal == wire_refusal_is_no_space ||
	     (refusal == wire_refusal_is_unsafe_placement && !store->form.interim.is_some)))
		err = place_all(store, &no_disks, &refusal);
	if (refusal == wire_refusal_is_unsafe_placement && store->form.interim.is_some)
		return -EAGAIN;
	return err;
}

static int certify(struct store *store)
{
	struct eggs_change *change = eggs_change_new(EGGS_CELLS_MAX * (EGGS_TAG_BYTES + 1));
	/* The last block of an interim form is always missing. */
	unsigned int disks = store->shipment_count -
			     (spread_of(&store->form).kind == wire_spread_is_interim);

	if (!change)
		return -ENOMEM;
	if (count_disks(store, BIT(STORED)) < disks)
		pr_warn_ratelimited("eggsfs: an extent of %llx is stored on %u of %u disks\n",
				    store->transient->file, count_disks(store, BIT(STORED)), disks);
	eggs_put_certify(&change->w, store->transient, store->encoded.extent.offset,
			 &store->proofs);
	return eggs_change_done(store->cluster, store->transient->file, change);
}

/* Stores the extent in the current form. -EAGAIN if it needs its interim form. */
static int run(struct store *store)
{
	int err = eggsfs_encode(&store->encoded, &store->form, store->stripe_bytes, store->pages,
				store->first_page);

	if (!err)
		err = make_shipments(store);
	if (!err)
		err = place_extent(store);
	store->began = jiffies;
	store->moved = store->began;
	store->lead_ms = LEAD_MS;
	while (!err && count_disks(store, BIT(TO_SEND))) {
		err = send_all(store);
		if (!err && needs_interim(store))
			err = -EAGAIN;
	}
	if (!err && !is_safe(store, BIT(STORED)))
		err = store->is_full ? -ENOSPC : -EIO;
	if (!err)
		err = certify(store);
	end_shipments(store);
	return err;
}

static struct eggs_form find_form(const struct eggs_policies *policies,
				  const struct eggs_forms *forms, u64 size)
{
	const struct eggs_form_row *row = forms->rows;

	while (row + 1 < forms->rows + forms->row_count && size > row->bytes_max)
		row++;
	return size <= policies->flash_bytes_max ? row->flash : row->hdd;
}

int eggsfs_store(struct eggs_cluster *cluster, const struct eggs_transient *transient,
		 const struct eggs_policies *policies, const struct eggs_forms *forms, u64 offset,
		 struct xarray *pages, u64 first, u64 size)
{
	struct store *store = kvzalloc(sizeof(*store), GFP_KERNEL);
	int err;

	if (!store)
		return -ENOMEM;
	store->cluster = cluster;
	store->aborted = READ_ONCE(cluster->aborted);
	store->transient = transient;
	store->form = find_form(policies, forms, size);
	store->stripe_bytes = policies->stripe_bytes;
	store->pages = pages;
	store->first_page = first;
	store->encoded.extent.offset = offset;
	store->encoded.extent.size = size;
	err = run(store);
	if (err == -EAGAIN && store->form.interim.is_some) {
		store->form.scheme = store->form.interim.value;
		store->form.interim.is_some = false;
		store->form.placement.ruled.spread.kind = wire_spread_is_interim;
		err = run(store);
	}
	kvfree(store);
	return err;
}
