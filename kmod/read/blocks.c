// SPDX-License-Identifier: GPL-2.0-only
/*
 * Reads the bytes of an extent from its blocks.
 *
 * Cells of consecutive stripes follow each other in a block, so one request for each data block
 * gives any range of bytes. What is missing, damaged or late is made from the same pages of any D
 * other blocks.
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

/* The same for all wanted pages of the block. NULL without memory: the pages are copied then. */
static struct page **cache_pages(const struct part *part, u8 index)
{
	const struct piece *piece = &part->wanted[index];
	struct page **pages = kmalloc(sizeof(*pages) * (piece->end - piece->first), GFP_KERNEL);

	for (u32 page = piece->first; pages && page < piece->end; page++)
		pages[page - piece->first] = cache_page(part, index, page);
	return pages;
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

/*
 * Begins to fetch pages of a block. Returns whether the block can be asked at all, and should be,
 * unless it is the last resort.
 */
static bool begin(struct part *part, u8 index, struct piece *piece, bool is_last_resort)
{
	const struct eggs_block *block = &part->extent->blocks[index];
	unsigned int timeout_ms = part->tries_all ? TRY_ALL_MS : USUAL_MS;
	const struct eggs_map_node *node;
	struct eggs_question question;
	struct eggs_message message;
	struct eggs_call *call;
	bool is_good;

	piece->call = NULL;
	piece->is_good = false;
	node = eggs_find_disk(part->cluster, part->map, block->disk_id, &is_good);
	if (!block->stored || !node)
		return false;
	if (!is_good && !is_last_resort)
		return false;
	eggs_question_init(&question);
	if (part->cluster->is_restricted)
		eggs_put_read_known(&question.w, block, piece->first, piece->end - piece->first);
	else
		eggs_put_read(&question.w, block->disk_id, block->block, piece->first,
			      piece->end - piece->first);
	message = eggs_message_of(EGGS_KIND_BLOCK, &question);
	message.process = node->node;
	message.pages = piece->end - piece->first;
	if (index < part->extent->data && piece == &part->wanted[index])
		message.targets = cache_pages(part, index);
	call = eggs_call_start(&part->cluster->transport, &node->address, &message, timeout_ms);
	kfree(message.targets);
	if (IS_ERR(call))
		return false;
	piece->call = call;
	return true;
}

static int compare_sums(const struct eggs_block *block, const struct piece *piece)
{
	const struct eggs_call *call = piece->call;
	struct eggs_reader r;
	u32 page;
	int err;

	eggs_reader_init(&r, call->answer, call->answer_len);
	err = eggs_get_pages(&r, piece->end - piece->first);
	if (err || !call->has_pages)
		return -EIO;
	for (page = piece->first; page < piece->end; page++) {
		u64 told = eggs_get_int(&r, 64);
		void *bytes = kmap_local_page(call->pages[page - piece->first].bv_page);
		u64 found = eggs_page_sum(block->block, page, bytes);

		kunmap_local(bytes);
		if (r.bad || found != told)
			return -EBADMSG;
	}
	return eggs_reader_done(&r) ? 0 : -EBADMSG;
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
	do {
		err = eggs_call_poll(piece->call, EGGS_LOOK_MS, part->tries_all ? 0 : USUAL_MS);
	} while (err == -EINPROGRESS);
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
	} else if (err != -EINTR && err != -ENOMEM) {
		eggs_suspect_disk(part->cluster, block->disk_id);
		atomic64_inc(&part->cluster->transport.counters.late_blocks);
	}
	if (err)
		end_piece(piece);
	else
		piece->is_good = true;
	return err;
}

/*
 * Sources of a block that is made again: pieces of other blocks, or those that were fetched for
 * themselves and cover its pages.
 */
struct sources {
	unsigned int count;
	u8 from[EGGS_DATA_BLOCKS_MAX];
	const struct piece *pieces[EGGS_DATA_BLOCKS_MAX];
	struct piece own[EGGS_CELLS_MAX];
};

static void add_source(struct sources *sources, u8 index, const struct piece *piece)
{
	sources->from[sources->count] = index;
	sources->pieces[sources->count++] = piece;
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
			sources->own[i].first = range->first;
			sources->own[i].end = range->end;
			if (!begin(part, i, &sources->own[i], is_last_resort))
				continue;
			asked |= BIT(i);
			begun++;
		}
		for (i = 0; i < blocks; i++) {
			if (!(asked & BIT(i)))
				continue;
			err = finish(part, i, &sources->own[i]);
			if (err == -EINTR)
				return err;
			if (!err)
				add_source(sources, i, &sources->own[i]);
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
			const struct piece *piece = sources->pieces[i];
			void *bytes =
				kmap_local_page(piece->call->pages[page - piece->first].bv_page);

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
		struct page *received = piece->call->pages[page - piece->first].bv_page;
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
	unsigned int i;
	u8 *buffer;
	int err;

	sources = kzalloc(sizeof(*sources), GFP_KERNEL);
	buffer = kmalloc(EGGS_PAGE_BYTES, GFP_KERNEL);
	if (!sources || !buffer) {
		err = -ENOMEM;
		goto out;
	}
	for (i = 0; i < part->extent->data; i++) {
		const struct piece *piece = &part->wanted[i];

		if (i != wanted && piece->is_good && piece->first <= first && piece->end >= end)
			add_source(sources, i, piece);
	}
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
	if (sources)
		for (i = 0; i < EGGS_CELLS_MAX; i++)
			end_piece(&sources->own[i]);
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
	int err = 0;

	if (!part)
		return -ENOMEM;
	part->cluster = cluster;
	part->map = eggs_map_get(cluster);
	part->extent = extent;
	part->sink = sink;
	part->tries_all = tries_all;
	cut(part, extent->skipped + from, extent->skipped + to);
	for (i = 0; i < extent->data; i++)
		if (part->wanted[i].end)
			begin(part, i, &part->wanted[i], false);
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
	for (i = 0; i < extent->data + extent->parity && err != -EINTR; i++)
		if (part->faulty & BIT(i))
			report_block(part, file, &extent->blocks[i]);
	eggs_map_put(part->map);
	kfree(part);
	return err;
}
