// SPDX-License-Identifier: GPL-2.0-only
/* Turns the bytes of an extent into blocks: lays them out, and adds parity. */
#include <linux/highmem.h>
#include <linux/xarray.h>

#include "codec/erasure.h"
#include "write/write.h"

/* The pages of a block if the extent has so many stripes. */
static u64 pages_with(const struct eggs_new_extent *extent, u32 stripes)
{
	return stripes * DIV_ROUND_UP_ULL(extent->size, stripes * extent->data * EGGS_PAGE_BYTES);
}

/*
 * The layout for so many bytes: as many stripes as fit, or one less if that saves much padding,
 * and cells just large enough.
 */
static void lay_out(struct eggs_new_extent *extent, u32 stripe_bytes)
{
	u32 stripes = clamp_t(u64, div_u64(extent->size, stripe_bytes), 1, EGGS_STRIPES_MAX);
	u64 pages = pages_with(extent, stripes);
	u64 padding = pages * extent->data * EGGS_PAGE_BYTES - extent->size;

	if (stripes > 8 && padding * 50 > extent->size && pages_with(extent, stripes - 1) < pages)
		stripes--;
	extent->stripes = stripes;
	extent->cell_bytes = div_u64(pages_with(extent, stripes), stripes) * EGGS_PAGE_BYTES;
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

static struct eggs_payload *parity_block(const struct eggsfs_encoded *encoded, u8 index)
{
	const struct eggs_new_extent *extent = &encoded->extent;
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
			struct page *data = encoded->blocks[i]->pages[at].bv_page;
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
int eggsfs_encode(struct eggsfs_encoded *encoded, const struct eggs_form *form, u32 stripe_bytes,
		  struct xarray *pages, u64 first)
{
	struct eggs_new_extent *extent = &encoded->extent;
	struct eggs_payload **blocks = encoded->blocks;

	extent->placement = form->placement;
	extent->data = form->scheme.data;
	extent->parity = form->scheme.parity;
	lay_out(extent, stripe_bytes);
	for (u8 i = 0; i < extent->data + extent->parity; i++) {
		if (i > 0 && extent->data == 1) {
			blocks[i] = blocks[0];
			kref_get(&blocks[i]->ref);
			extent->sums[i] = extent->sums[0];
			continue;
		}
		blocks[i] = i < extent->data ? data_block(extent, pages, first, i) :
					       parity_block(encoded, i);
		if (!blocks[i])
			return -ENOMEM;
		extent->sums[i] = sum_of(blocks[i]);
		cond_resched();
	}
	return 0;
}

struct eggs_payload *eggsfs_join_blocks(const struct eggsfs_encoded *encoded, u8 first, u8 count)
{
	u32 pages = block_pages(&encoded->extent);
	struct eggs_payload *joined;

	if (count == 1) {
		kref_get(&encoded->blocks[first]->ref);
		return encoded->blocks[first];
	}
	joined = eggs_payload_new(count * pages);
	for (u32 at = 0; joined && at < joined->count; at++) {
		joined->pages[at] = encoded->blocks[first + at / pages]->pages[at % pages];
		get_page(joined->pages[at].bv_page);
	}
	return joined;
}

void eggsfs_free_blocks(struct eggsfs_encoded *encoded)
{
	for (u8 i = 0; i < EGGS_CELLS_MAX; i++) {
		if (encoded->blocks[i])
			eggs_payload_put(encoded->blocks[i]);
		encoded->blocks[i] = NULL;
	}
}
