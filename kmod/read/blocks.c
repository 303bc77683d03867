// SPDX-License-Identifier: GPL-2.0-only
/*
 * Reads the bytes of an extent from its blocks.
 *
 * Cells of consecutive stripes follow each other in a block, so one request for each data block
 * gives any range of bytes. Data blocks on the same disk share a request. What is missing, damaged
 * or late is made from the same pages of any D other blocks.
 *
 * Whole pages are received straight into the page cache. They stay locked and not up to date until
 * their sums were compared.
 */
#include <linux/highmem.h>
#include <linux/slab.h>

#include "codec/erasure.h"
#include "net/trace.h"
#include "read/read.h"

/*
 * A late block costs less than what waits for it: others are asked soon. Only before giving up
 * there is more time, and a slow block is good enough. Both times count without progress.
 */
#define USUAL_MS 1000
#define TRY_ALL_MS 4000
#define REPORT_MS 200

/* Pages @first to @end of one block, and their fetch. */
struct piece {
	u32 first;
	u32 end;
	struct eggs_call *call; /* NULL if there is none, or if it failed */
	u32 at; /* where they begin among the pages of the call */
	bool is_good; /* arrived and compared */
};

struct part {
	struct eggs_cluster *cluster;
	struct eggs_map *map;
	const struct eggs_extent *extent;
	const struct eggsfs_sink *sink;
	bool tries_all;
	bool saw_damage;
	u32 faulty; /* a bit for each block whose disk has answered, but not with its pages */
	struct piece wanted[EGGS_DATA_BLOCKS_MAX];
	struct piece spares[EGGS_CELLS_MAX]; /* fetched to make a block, and kept for the next */
};

/*
 * Copies bytes of the file to where they belong in the pages. Those that are outside of them are
 * left out. Without @bytes it fills in zeros.
 */
void eggsfs_fill(const struct eggsfs_sink *sink, u64 pos, const u8 *bytes, size_t len)
{
	u64 end = sink->pos + (u64)sink->count * PAGE_SIZE;

	if (pos < sink->pos) {
		u64 before = sink->pos - pos;

		if (before >= len)
			return;
		if (bytes)
			bytes += before;
		len -= before;
		pos = sink->pos;
	}
	if (pos >= end)
		return;
	len = min_t(u64, len, end - pos);
	while (len) {
		struct page *page = sink->pages[(pos - sink->pos) >> PAGE_SHIFT];
		size_t at = offset_in_page(pos);
		size_t now = min_t(size_t, len, PAGE_SIZE - at);

		if (bytes) {
			memcpy_to_page(page, at, bytes, now);
			bytes += now;
		} else {
			memzero_page(page, at, now);
		}
		pos += now;
		len -= now;
	}
}

/* Where a page of a data block is in the extent, in bytes. U64_MAX if it is before a slice. */
static u64 offset_of_page(const struct eggs_extent *extent, u8 index, u32 page)
{
	u32 cell_pages = extent->cell_bytes / EGGS_PAGE_BYTES;
	u64 cell = (u64)(page / cell_pages) * extent->data + index;
	u64 at = cell * extent->cell_bytes + (u64)(page % cell_pages) * EGGS_PAGE_BYTES;

	return at < extent->skipped ? U64_MAX : at - extent->skipped;
}

/* The page of the sink that holds just this page of a data block, or NULL. */
static struct page *cache_page(const struct part *part, u8 index, u32 page)
{
	const struct eggsfs_sink *sink = part->sink;
	u64 at = offset_of_page(part->extent, index, page), pos = part->extent->offset + at;

	if (PAGE_SIZE != EGGS_PAGE_BYTES || at == U64_MAX || offset_in_page(pos) || pos < sink->pos ||
	    (pos - sink->pos) >> PAGE_SHIFT >= sink->count || at + PAGE_SIZE > part->extent->size)
		return NULL;
	return sink->pages[(pos - sink->pos) >> PAGE_SHIFT];
}

/*
 * The same for the @count wanted pages of some blocks, which @blocks has a bit for. NULL without
 * memory: the pages are copied then.
 */
static struct page **cache_pages(const struct part *part, unsigned long blocks, u32 count)
{
	struct page **pages = kmalloc(sizeof(*pages) * count, GFP_KERNEL);
	unsigned int index, at = 0;

	if (!pages)
		return NULL;
	for_each_set_bit(index, &blocks, EGGS_DATA_BLOCKS_MAX)
		for (u32 page = part->wanted[index].first; page < part->wanted[index].end; page++)
			pages[at++] = cache_page(part, index, page);
	return pages;
}

static struct page *received_page(const struct piece *piece, u32 page)
{
	return piece->call->pages[piece->at + page - piece->first].bv_page;
}

/* Puts a page of a data block where the file has it. */
static void put_page_of_block(const struct part *part, u8 index, u32 page, const u8 *bytes)
{
	const struct eggs_extent *extent = part->extent;
	u64 at = offset_of_page(extent, index, page);

	if (at < extent->size)
		eggsfs_fill(part->sink, extent->offset + at, bytes,
			    min_t(u64, EGGS_PAGE_BYTES, extent->size - at));
}

static void end_piece(struct piece *piece)
{
	if (piece->call)
		eggs_call_end(piece->call);
	piece->call = NULL;
	piece->is_good = false;
}

/* An identity proves with the checksum that a shard has shown it the block. */
static struct wire_block_range range_of(const struct part *part, u8 index,
					const struct piece *piece)
{
	const struct eggs_block *block = &part->extent->blocks[index];

	return (struct wire_block_range){
		.block = block->block,
		.page = piece->first,
		.pages = piece->end - piece->first,
		.checksum = { part->cluster->is_restricted, block->checksum },
	};
}

/* The process of a block. NULL if it cannot be asked, or should not be but as the last resort. */
static const struct eggs_map_node *find_server(struct part *part, u8 index, bool is_last_resort)
{
	const struct eggs_block *block = &part->extent->blocks[index];
	const struct eggs_map_node *node;
	bool is_good;

	node = eggs_find_disk(part->cluster, part->map, block->disk_id, &is_good);
	return node && block->stored && (is_good || is_last_resort) ? node : NULL;
}

/* Asks for @count ranges of a disk. @wanted has a bit for each if they go into the page cache. */
static noinline_for_stack struct eggs_call *
start_read(struct part *part, const struct eggs_map_node *node, u64 disk_id,
	   const struct wire_block_range *ranges, u32 count, unsigned long wanted)
{
	unsigned int timeout_ms = part->tries_all ? TRY_ALL_MS : USUAL_MS;
	struct eggs_question question;
	struct eggs_message message;
	struct eggs_call *call;

	eggs_question_init(&question);
	eggs_put_read(&question.w, disk_id, ranges, count);
	message = eggs_message_of(EGGS_KIND_BLOCK, &question);
	message.process = node->node;
	for (u32 i = 0; i < count; i++)
		message.pages += ranges[i].pages;
	if (wanted)
		message.targets = cache_pages(part, wanted, message.pages);
	call = eggs_call_start(&part->cluster->transport, &node->address, &message, timeout_ms);
	kfree(message.targets);
	return IS_ERR(call) ? NULL : call;
}

/* Begins to fetch pages of a block. Returns false if the block is not asked. */
static bool begin(struct part *part, u8 index, struct piece *piece, bool is_last_resort)
{
	const struct eggs_map_node *node = find_server(part, index, is_last_resort);
	bool is_wanted = index < part->extent->data && piece == &part->wanted[index];
	struct wire_block_range range = range_of(part, index, piece);

	end_piece(piece);
	if (node)
		piece->call = start_read(part, node, part->extent->blocks[index].disk_id, &range, 1,
					 is_wanted ? BIT(index) : 0);
	return piece->call;
}

/* Leaves @r at the sums of all pages of an answered call. */
static int find_sums(const struct eggs_call *call, struct eggs_reader *r)
{
	int err;

	eggs_reader_init(r, call->answer, call->answer_len);
	err = eggs_get_pages(r, call->page_count);
	return err || call->has_pages ? err : -EIO;
}

static int compare_sums(const struct eggs_block *block, const struct piece *piece)
{
	struct eggs_reader r;
	u32 page;

	if (find_sums(piece->call, &r))
		return -EIO;
	for (page = 0; page < piece->at; page++)
		eggs_get_int(&r, 64);
	for (page = piece->first; page < piece->end; page++) {
		u64 told = eggs_get_int(&r, 64);
		void *bytes = kmap_local_page(received_page(piece, page));
		u64 found = eggs_page_sum(block->block, page, bytes);

		kunmap_local(bytes);
		if (r.bad || found != told)
			return -EBADMSG;
	}
	return 0;
}

/* Waits for an answer, and suspects a disk that gives none. */
static int await(struct part *part, struct eggs_call *call, u64 disk_id)
{
	int err;

	do {
		err = eggs_call_poll(call, EGGS_LOOK_MS, part->tries_all ? 0 : USUAL_MS);
	} while (err == -EINPROGRESS);
	if (err && err != -EINTR && err != -ENOMEM) {
		eggs_suspect_disk(part->cluster, disk_id);
		atomic64_inc(&part->cluster->transport.counters.late_blocks);
	}
	return err;
}

/*
 * Waits for the pages: 0 if they are good, -EINTR if the reader was killed, another errno if the
 * block is no help.
 */
static int finish(struct part *part, u8 index, struct piece *piece)
{
	const struct eggs_block *block = &part->extent->blocks[index];
	int err;

	if (piece->is_good)
		return 0;
	if (!piece->call)
		return -EIO;
	err = await(part, piece->call, block->disk_id);
	if (!err) {
		err = compare_sums(block, piece);
		if (err)
			part->faulty |= BIT(index);
		if (err == -EBADMSG) {
			part->saw_damage = true;
			atomic64_inc(&part->cluster->transport.counters.damaged_blocks);
			pr_warn_ratelimited("eggsfs: block %016llx of disk %016llx is damaged\n",
					    block->block, block->disk_id);
		}
	}
	if (err)
		end_piece(piece);
	else
		piece->is_good = true;
	return err;
}

/*
 * Fetches the wanted pages of several blocks of one disk with one request, and waits for it. Each
 * piece that has arrived then has the answered call. Fails only if the reader was killed.
 */
static noinline_for_stack int fetch_together(struct part *part, unsigned long blocks)
{
	const struct eggs_map_node *node = find_server(part, __ffs(blocks), false);
	u64 disk_id = part->extent->blocks[__ffs(blocks)].disk_id;
	struct wire_block_range ranges[EGGS_DATA_BLOCKS_MAX];
	unsigned int index, count = 0, at = 0;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	for_each_set_bit(index, &blocks, EGGS_DATA_BLOCKS_MAX)
		ranges[count++] = range_of(part, index, &part->wanted[index]);
	call = node ? start_read(part, node, disk_id, ranges, count, blocks) : NULL;
	if (!call)
		return 0;
	err = await(part, call, disk_id) ?: find_sums(call, &r);
	for_each_set_bit(index, &blocks, EGGS_DATA_BLOCKS_MAX) {
		struct piece *piece = &part->wanted[index];

		if (!err) {
			piece->call = eggs_call_share(call);
			piece->at = at;
			at += piece->end - piece->first;
		} else if (err == -ENODATA) {
			/* The refusal does not name the block, and only that one is to blame. */
			begin(part, index, piece, false);
		}
	}
	eggs_call_end(call);
	return err == -EINTR ? err : 0;
}

/* A bit for each stored data block with wanted pages on the disk of this one. */
static unsigned long wanted_beside(const struct part *part, u8 index)
{
	const struct eggs_block *blocks = part->extent->blocks;
	unsigned long found = 0;

	for (u8 i = 0; i < part->extent->data; i++)
		if (part->wanted[i].end && blocks[i].stored &&
		    blocks[i].disk_id == blocks[index].disk_id)
			found |= BIT(i);
	return found;
}

/* Asks for all wanted pages. Fails only if the reader was killed. */
static int begin_all(struct part *part)
{
	int err = 0;
	u8 i;

	for (i = 0; i < part->extent->data; i++)
		if (wanted_beside(part, i) == BIT(i))
			begin(part, i, &part->wanted[i], false);
	for (i = 0; i < part->extent->data && !err; i++) {
		unsigned long blocks = wanted_beside(part, i);

		if (hweight_long(blocks) > 1 && __ffs(blocks) == i)
			err = fetch_together(part, blocks);
	}
	return err;
}

/* Sources of a block that is made again: pieces of other blocks that cover its pages. */
struct sources {
	unsigned int count;
	u8 from[EGGS_DATA_BLOCKS_MAX];
	const struct piece *pieces[EGGS_DATA_BLOCKS_MAX];
};

static void add_source(struct sources *sources, u8 index, const struct piece *piece)
{
	sources->from[sources->count] = index;
	sources->pieces[sources->count++] = piece;
}

static bool covers(const struct piece *piece, const struct piece *range)
{
	return piece->is_good && piece->first <= range->first && piece->end >= range->end;
}

/* Takes the sources that have arrived already. */
static void add_fetched(const struct part *part, u8 wanted, const struct piece *range,
			struct sources *sources)
{
	const struct eggs_extent *extent = part->extent;

	for (u8 i = 0; i < extent->data + extent->parity && sources->count < extent->data; i++) {
		if (i == wanted)
			continue;
		if (i < extent->data && covers(&part->wanted[i], range))
			add_source(sources, i, &part->wanted[i]);
		else if (covers(&part->spares[i], range))
			add_source(sources, i, &part->spares[i]);
	}
}

/* Fetches the same pages of other blocks, as many at a time as are still needed. */
static int gather(struct part *part, u8 wanted, const struct piece *range, struct sources *sources,
		  bool is_last_resort)
{
	const struct eggs_extent *extent = part->extent;
	unsigned int blocks = extent->data + extent->parity;
	u32 asked = 0, tried = 0;
	unsigned int i, begun;
	int err;

	for (i = 0; i < sources->count; i++)
		tried |= BIT(sources->from[i]);
	tried |= BIT(wanted);
	do {
		begun = 0;
		asked = 0;
		for (i = 0; i < blocks && sources->count + begun < extent->data; i++) {
			if (tried & BIT(i))
				continue;
			tried |= BIT(i);
			part->spares[i].first = range->first;
			part->spares[i].end = range->end;
			if (!begin(part, i, &part->spares[i], is_last_resort))
				continue;
			asked |= BIT(i);
			begun++;
		}
		for (i = 0; i < blocks; i++) {
			if (!(asked & BIT(i)))
				continue;
			err = finish(part, i, &part->spares[i]);
			if (err == -EINTR)
				return err;
			if (!err)
				add_source(sources, i, &part->spares[i]);
		}
	} while (begun && sources->count < extent->data);
	return sources->count == extent->data ? 0 : -EIO;
}

static void decode(struct part *part, u8 wanted, const struct piece *range,
		   const struct sources *sources, u8 *buffer)
{
	u8 factors[EGGS_DATA_BLOCKS_MAX];
	unsigned int i;
	u32 page;

	eggs_erasure_factors(wanted, sources->from, sources->count, factors);
	for (page = range->first; page < range->end; page++) {
		memset(buffer, 0, EGGS_PAGE_BYTES);
		for (i = 0; i < sources->count; i++) {
			void *bytes = kmap_local_page(received_page(sources->pieces[i], page));

			eggs_erasure_add(buffer, bytes, EGGS_PAGE_BYTES, factors[i]);
			kunmap_local(bytes);
		}
		put_page_of_block(part, wanted, page, buffer);
		cond_resched();
	}
}

static void put_piece(struct part *part, u8 index, const struct piece *piece)
{
	u32 page;

	for (page = piece->first; page < piece->end; page++) {
		struct page *received = received_page(piece, page);
		void *bytes;

		if (received == cache_page(part, index, page))
			continue;
		bytes = kmap_local_page(received);
		put_page_of_block(part, index, page, bytes);
		kunmap_local(bytes);
	}
}

/*
 * Makes pages of a data block from others, or reads them where they should not be read from, if
 * nothing else is left.
 */
static int rebuild(struct part *part, u8 wanted, u32 first, u32 end)
{
	struct piece range = { .first = first, .end = end };
	struct sources *sources;
	u8 *buffer;
	int err;

	sources = kzalloc(sizeof(*sources), GFP_KERNEL);
	buffer = kmalloc(EGGS_PAGE_BYTES, GFP_KERNEL);
	if (!sources || !buffer) {
		err = -ENOMEM;
		goto out;
	}
	add_fetched(part, wanted, &range, sources);
	err = gather(part, wanted, &range, sources, false);
	if (err == -EIO && part->tries_all) {
		/* Perhaps it was only slow. */
		if (begin(part, wanted, &range, true))
			err = finish(part, wanted, &range);
		if (!err) {
			put_piece(part, wanted, &range);
			end_piece(&range);
			goto out;
		}
		if (err != -EINTR)
			err = gather(part, wanted, &range, sources, true);
	}
	if (!err) {
		decode(part, wanted, &range, sources, buffer);
		atomic64_add((u64)(end - first) * EGGS_PAGE_BYTES,
			     &part->cluster->transport.counters.bytes_rebuilt);
	}
out:
	trace_eggsfs_rebuild(part->extent->blocks[wanted].block,
			     part->extent->blocks[wanted].disk_id, end - first, err);
	kfree(sources);
	kfree(buffer);
	return err;
}

/* Different blocks may be damaged in different pages: each page is made from those that have it. */
static int rebuild_all(struct part *part, u8 wanted)
{
	const struct piece *piece = &part->wanted[wanted];
	u32 page;
	int err;

	err = rebuild(part, wanted, piece->first, piece->end);
	if (err != -EIO || !part->saw_damage || piece->end - piece->first == 1)
		return err;
	for (page = piece->first, err = 0; page < piece->end && !err; page++)
		err = rebuild(part, wanted, page, page + 1);
	return err;
}

/* The pages of each data block that bytes @from to @to of the extent are in. */
static void cut(struct part *part, u64 from, u64 to)
{
	u32 cell = part->extent->cell_bytes;
	u64 at = from;

	while (at < to) {
		u64 number = at / cell;
		u32 in_cell = at % cell;
		u32 len = min_t(u64, cell - in_cell, to - at);
		struct piece *piece = &part->wanted[number % part->extent->data];
		u64 start = number / part->extent->data * cell + in_cell;

		if (piece->end == 0)
			piece->first = start / EGGS_PAGE_BYTES;
		piece->end = DIV_ROUND_UP(start + len, EGGS_PAGE_BYTES);
		at += len;
	}
}

/* The disk checks the block, and the collector repairs it. A later read repeats a lost report. */
static void report_block(const struct part *part, u64 file, const struct eggs_block *block)
{
	const struct eggs_map_node *node;
	struct eggs_question question;
	struct eggs_message message;
	struct eggs_call *call;
	bool is_good;

	node = eggs_find_disk(part->cluster, part->map, block->disk_id, &is_good);
	if (!node)
		return;
	eggs_question_init(&question);
	eggs_put_report(&question.w, block, file, part->extent->offset);
	message = eggs_message_of(EGGS_KIND_BLOCK, &question);
	message.process = node->node;
	call = eggs_call_start(&part->cluster->transport, &node->address, &message, REPORT_MS);
	if (IS_ERR(call))
		return;
	eggs_call_wait(call);
	eggs_call_end(call);
}

int eggsfs_read_blocks(struct eggs_cluster *cluster, u64 file, const struct eggs_extent *extent,
		       u64 from, u64 to, const struct eggsfs_sink *sink, bool tries_all,
		       bool *is_degraded)
{
	struct part *part = kzalloc(sizeof(*part), GFP_KERNEL);
	u32 lost = 0;
	u8 i;
	int err;

	if (!part)
		return -ENOMEM;
	part->cluster = cluster;
	part->map = eggs_map_get(cluster);
	part->extent = extent;
	part->sink = sink;
	part->tries_all = tries_all;
	cut(part, extent->skipped + from, extent->skipped + to);
	err = begin_all(part);
	for (i = 0; i < extent->data && err != -EINTR; i++) {
		if (!part->wanted[i].end)
			continue;
		err = finish(part, i, &part->wanted[i]);
		if (!err)
			put_piece(part, i, &part->wanted[i]);
		else
			lost |= BIT(i);
	}
	if (err != -EINTR)
		err = 0;
	for (i = 0; i < extent->data && !err; i++)
		if (lost & BIT(i))
			err = rebuild_all(part, i);
	*is_degraded = lost;
	for (i = 0; i < extent->data; i++)
		end_piece(&part->wanted[i]);
	for (i = 0; i < extent->data + extent->parity; i++)
		end_piece(&part->spares[i]);
	for (i = 0; i < extent->data + extent->parity && err != -EINTR; i++)
		if (part->faulty & BIT(i))
			report_block(part, file, &extent->blocks[i]);
	eggs_map_put(part->map);
	kfree(part);
	return err;
}
