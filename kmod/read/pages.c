// SPDX-License-Identifier: GPL-2.0-only
/* The content of versions, in the page cache. */
#include <linux/highmem.h>
#include <linux/pagemap.h>
#include <linux/sched/mm.h>
#include <linux/slab.h>

#include "compat.h"
#include "read/read.h"

/* Pages that are read at once. */
#define BATCH_MAX 512
/* A file up to this size has its data on one disk by default, so one request gives all of it. */
#define SMALL_FILE_BYTES_MAX (1 << 20)

/* Reads from @pos on, up to the end of an extent or @end. Returns how far it came. */
static int read_extent(struct inode *inode, const struct eggsfs_sink *sink, u64 pos, u64 end,
		       bool tries_all, u64 *upto)
{
	struct eggsfs_extent *found = eggsfs_find_extent(inode, pos);
	const struct eggs_extent *extent;
	bool is_degraded = false;
	int err = 0;

	if (IS_ERR(found))
		return PTR_ERR(found);
	extent = &found->extent;
	*upto = min(end, extent->offset + extent->size);
	switch (extent->kind) {
	case EGGS_INLINE:
		eggsfs_fill(sink, extent->offset, extent->bytes, extent->size);
		break;
	case EGGS_HOLE:
		eggsfs_fill(sink, pos, NULL, *upto - pos);
		break;
	case EGGS_BLOCKS:
		err = eggsfs_read_blocks(&eggsfs_of(inode->i_sb)->cluster,
					 READ_ONCE(eggsfs_inode_of(inode)->file), extent,
					 pos - extent->offset, *upto - extent->offset, sink,
					 tries_all, &is_degraded);
		if (is_degraded) {
			eggsfs_doubt_extent(found);
			eggs_map_refresh_later(&eggsfs_of(inode->i_sb)->cluster);
		}
		break;
	}
	eggsfs_put_extent(found);
	return err;
}

static int read_pages(struct inode *inode, const struct eggsfs_sink *sink, bool tries_all)
{
	u64 end = min_t(u64, sink->pos + (u64)sink->count * PAGE_SIZE, i_size_read(inode));
	u64 pos = sink->pos;
	unsigned int i;
	int err = 0;

	while (pos < end && !err) {
		u64 upto = end;

		err = read_extent(inode, sink, pos, end, false, &upto);
		if (err == -EIO && tries_all) {
			/*
			 * Blocks may have been moved to other disks since they were asked for.
			 */
			eggsfs_forget_extents(inode);
			eggs_map_refresh(&eggsfs_of(inode->i_sb)->cluster, 1000);
			err = read_extent(inode, sink, pos, end, true, &upto);
		}
		pos = upto;
	}
	eggsfs_fill(sink, pos, NULL, sink->count * PAGE_SIZE); /* behind the end of the file */
	for (i = 0; i < sink->count; i++)
		flush_dcache_page(sink->pages[i]);
	return err;
}

static void finish_page(struct page *page, int err)
{
	struct folio *folio = page_folio(page);

	if (!err)
		folio_mark_uptodate(folio);
	folio_unlock(folio);
}

static int eggsfs_read_folio(struct file *file, struct folio *folio)
{
	struct page *page = folio_page(folio, 0);
	struct eggsfs_sink sink = { .pos = folio_pos(folio), .pages = &page, .count = 1 };
	unsigned int flags = memalloc_nofs_save();
	int err = read_pages(folio->mapping->host, &sink, true);

	memalloc_nofs_restore(flags);
	finish_page(page, err);
	return err;
}

/* Pages that are read in the background. They are locked, which also keeps their inode. */
struct batch {
	struct work_struct work;
	struct inode *inode;
	struct eggsfs_sink sink;
	struct page *pages[BATCH_MAX];
};

static void read_batch(struct work_struct *work)
{
	struct batch *batch = container_of(work, struct batch, work);
	unsigned int i, flags = memalloc_nofs_save();
	int err = read_pages(batch->inode, &batch->sink, false);

	for (i = 0; i < batch->sink.count; i++)
		finish_page(batch->pages[i], err);
	kfree(batch);
	memalloc_nofs_restore(flags);
}

/*
 * Asks where the bytes are, unless it is known: that may take long, and only a program that waits
 * for it can be killed.
 */
static int find_extents(struct inode *inode, u64 pos, u64 end)
{
	struct eggsfs_extent *extent;

	end = min_t(u64, end, i_size_read(inode));
	while (pos < end) {
		extent = eggsfs_find_extent(inode, pos);
		if (IS_ERR(extent))
			return PTR_ERR(extent);
		pos = extent->extent.offset + extent->extent.size;
		eggsfs_put_extent(extent);
	}
	return 0;
}

/* Linux would begin with a few pages, and then need further requests for the rest. */
static void expand_to_small_file(struct readahead_control *rac)
{
	loff_t size = i_size_read(rac->mapping->host);

	if (size <= SMALL_FILE_BYTES_MAX && !(rac->file && rac->file->f_mode & FMODE_RANDOM))
		readahead_expand(rac, 0, size);
}

/*
 * The program goes on, and waits for the pages that it wants. Those that cannot be read are read
 * one by one when they are wanted, and then the program is told what is wrong.
 */
static void eggsfs_readahead(struct readahead_control *rac)
{
	struct inode *inode = rac->mapping->host;
	unsigned int flags = memalloc_nofs_save();
	struct batch *batch;
	struct folio *folio;
	u64 pos, end;

	expand_to_small_file(rac);
	pos = readahead_pos(rac);
	end = pos + readahead_length(rac);
	for (; pos < end; pos += BATCH_MAX * PAGE_SIZE) {
		if (find_extents(inode, pos, min_t(u64, end, pos + BATCH_MAX * PAGE_SIZE)))
			break;
		batch = kmalloc(sizeof(*batch), GFP_KERNEL);
		if (!batch)
			break;
		INIT_WORK(&batch->work, read_batch);
		batch->inode = inode;
		batch->sink.pos = pos;
		batch->sink.pages = batch->pages;
		for (batch->sink.count = 0; batch->sink.count < BATCH_MAX; batch->sink.count++) {
			folio = readahead_folio(rac);
			if (!folio)
				break;
			batch->pages[batch->sink.count] = folio_page(folio, 0);
		}
		queue_work(eggsfs_of(inode->i_sb)->readers, &batch->work);
	}
	memalloc_nofs_restore(flags);
}

const struct address_space_operations eggsfs_address_space_operations = {
	.read_folio = eggsfs_read_folio,
	.readahead = eggsfs_readahead,
};
