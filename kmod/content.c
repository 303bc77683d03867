// SPDX-License-Identifier: GPL-2.0-only
/* Content that is being written: see content.h. */
#include <linux/highmem.h>
#include <linux/mm.h>
#include <linux/pagemap.h>
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "content.h"

/* Larger extents than this are not gathered, whatever the policy allows. */
#define GATHER_PAGES_MAX ((32UL << 20) >> PAGE_SHIFT)
/* What every file may gather, however much the others have. */
#define GATHER_PAGES_MIN ((1UL << 20) >> PAGE_SHIFT)
/* Pages that are written again before the whole file is. */
#define PATCHED_MAX ((64UL << 20) >> PAGE_SHIFT)
/* Fewer zero pages than this are stored like any others. */
#define HOLE_PAGES_MIN 16

static u64 page_end(u64 bytes)
{
	return DIV_ROUND_UP_ULL(bytes, PAGE_SIZE);
}

int eggsfs_content_begin(struct eggsfs_content *content, struct eggsfs *fs, u64 dir)
{
	struct wire_attributes attributes = { .links = 1, .mode = 0600 };
	struct eggs_change *change = eggs_change_new(0);
	int err;

	memset(content, 0, sizeof(*content));
	if (!change)
		return -ENOMEM;
	eggs_put_reserve(&change->w, dir, 1);
	err = eggs_change_shard(&fs->cluster, dir, change);
	if (!err)
		err = eggs_get_reserved_reply(&change->r, &content->transient);
	eggs_change_end(change);
	if (err)
		return err;
	content->fs = fs;
	content->dir = dir;
	attributes.inode = content->transient.file;
	content->kept = eggsfs_iget(fs->sb, content->transient.file, &attributes,
				    eggsfs_changes(fs->sb));
	if (IS_ERR(content->kept)) {
		err = PTR_ERR(content->kept);
		content->kept = NULL;
		eggsfs_scrap(fs, &content->transient);
		return err;
	}
	eggsfs_inode_of(content->kept)->cookie = content->transient.cookie;
	file_ra_state_init(&content->ahead, content->kept->i_mapping);
	content->pages = kmalloc(sizeof(*content->pages), GFP_KERNEL);
	if (!content->pages) {
		iput(content->kept);
		content->kept = NULL;
		eggsfs_scrap(fs, &content->transient);
		return -ENOMEM;
	}
	xa_init(content->pages);
	return 0;
}

/* Lets pages go, from one index to before another. */
static void forget(struct eggsfs_content *content, u64 from, u64 end)
{
	struct page *page;
	unsigned long index;

	if (end <= from)
		return;
	xa_for_each_range(content->pages, index, page, from, end - 1) {
		xa_erase(content->pages, index);
		put_page(page);
		atomic_long_dec(&content->fs->gathered);
		if (index < content->stored >> PAGE_SHIFT)
			content->patched--;
		else
			content->fresh--;
	}
}

void eggsfs_content_end(struct eggsfs_content *content)
{
	if (!content->kept)
		return;
	forget(content, 0, ULONG_MAX);
	xa_destroy(content->pages);
	kfree(content->pages);
	iput(content->kept);
	content->kept = NULL;
}

struct scrap {
	struct work_struct work;
	struct eggsfs *fs;
	struct eggs_transient transient;
};

void eggsfs_scrap_now(struct eggsfs *fs, const struct eggs_transient *transient)
{
	struct eggs_change *change = eggs_change_new(0);

	if (!change)
		return;
	eggs_put_scrap(&change->w, transient);
	eggs_change_done(&fs->cluster, transient->file, change);
}

static void scrap_later(struct work_struct *work)
{
	struct scrap *scrap = container_of(work, struct scrap, work);

	eggsfs_scrap_now(scrap->fs, &scrap->transient);
	kfree(scrap);
}

/* If this fails, the file expires by itself. */
void eggsfs_scrap(struct eggsfs *fs, const struct eggs_transient *transient)
{
	struct scrap *scrap = kmalloc(sizeof(*scrap), GFP_KERNEL);

	if (!scrap)
		return;
	INIT_WORK(&scrap->work, scrap_later);
	scrap->fs = fs;
	scrap->transient = *transient;
	queue_work(fs->later, &scrap->work);
}

static int put_page_at(struct eggsfs_content *content, u64 index, struct page *page)
{
	int err = xa_err(xa_store(content->pages, index, page, GFP_KERNEL));

	if (err) {
		put_page(page);
		return err;
	}
	atomic_long_inc(&content->fs->gathered);
	if (index < content->stored >> PAGE_SHIFT)
		content->patched++;
	else
		content->fresh++;
	return 0;
}

/* A page of the stored part. */
static struct page *stored_page(struct eggsfs_content *content, u64 index)
{
	struct address_space *mapping = content->kept->i_mapping;
	struct page *page = find_get_page(mapping, index);

	if (page) {
		if (PageUptodate(page))
			return page;
		put_page(page);
	} else {
		page_cache_sync_readahead(mapping, &content->ahead, NULL, index,
					  page_end(content->stored) - index);
	}
	return read_mapping_page(mapping, index, NULL);
}

static bool is_zero(struct page *page)
{
	void *bytes = kmap_local_page(page);
	bool is_zero = !memchr_inv(bytes, 0, PAGE_SIZE);

	kunmap_local(bytes);
	return is_zero;
}

/* A page that can be written to. */
static struct page *page_to_write(struct eggsfs_content *content, u64 index)
{
	struct page *page = xa_load(content->pages, index), *stored;
	int err;

	if (page)
		return page;
	page = alloc_page(GFP_KERNEL | __GFP_ZERO);
	if (!page)
		return ERR_PTR(-ENOMEM);
	if (index < content->stored >> PAGE_SHIFT) {
		stored = stored_page(content, index);
		if (IS_ERR(stored)) {
			put_page(page);
			return stored;
		}
		copy_highpage(page, stored);
		put_page(stored);
	}
	err = put_page_at(content, index, page);
	return err ? ERR_PTR(err) : page;
}

static int add_hole(struct eggsfs_content *content, u64 bytes)
{
	struct eggs_change *change = eggs_change_new(0);

	if (!change)
		return -ENOMEM;
	eggs_put_add_hole(&change->w, &content->transient, content->stored, bytes);
	return eggs_change_done(&content->fs->cluster, content->dir, change);
}

/* Copies bytes that were not stored. */
static void copy_out(struct eggsfs_content *content, u8 *to, u64 from, u32 len)
{
	u32 at;

	for (at = 0; at < len; at += PAGE_SIZE) {
		struct page *page = xa_load(content->pages, (from + at) >> PAGE_SHIFT);
		u32 part = min_t(u32, len - at, PAGE_SIZE);

		if (page)
			memcpy_from_page(to + at, page, 0, part);
		else
			memset(to + at, 0, part);
	}
}

static int add_inline(struct eggsfs_content *content, u32 bytes)
{
	struct eggs_change *change = eggs_change_new(bytes);
	u8 *copy = kmalloc(bytes, GFP_KERNEL);
	int err = -ENOMEM;

	if (change && copy) {
		copy_out(content, copy, content->stored, bytes);
		eggs_put_add_inline(&change->w, &content->transient, content->stored, copy, bytes);
		err = eggs_change_done(&content->fs->cluster, content->dir, change);
		change = NULL;
	}
	if (change)
		eggs_change_end(change);
	kfree(copy);
	return err;
}

/* Where the next extent ends: before a hole, or when it is large enough. */
static u64 extent_end(struct eggsfs_content *content, u64 first, u64 end)
{
	unsigned long index = first;
	u64 last = first;

	while (xa_find_after(content->pages, &index, end - 1, XA_PRESENT)) {
		if (index - last > HOLE_PAGES_MIN)
			return last + 1;
		last = index;
	}
	return end - last > HOLE_PAGES_MIN ? last + 1 : end;
}

static unsigned long gather_pages(const struct eggs_policies *policies)
{
	u64 bytes = policies->rows[policies->row_count - 1].bytes_max;

	return clamp_t(u64, bytes >> PAGE_SHIFT, 1, GATHER_PAGES_MAX);
}

/* Stores what comes next: a hole or an extent. Before the end of the file, only whole pages. */
static int store_next(struct eggsfs_content *content, bool is_last)
{
	u64 first = content->stored >> PAGE_SHIFT, old = content->stored;
	u64 all = is_last ? page_end(content->size) : content->size >> PAGE_SHIFT;
	unsigned long index = first;
	u64 end, bytes;
	int err;

	if (all <= first)
		return 0;
	if (!xa_find(content->pages, &index, all - 1, XA_PRESENT))
		index = all;
	if (index - first >= HOLE_PAGES_MIN || index == all) {
		bytes = min(content->size, (u64)index << PAGE_SHIFT) - old;
		err = add_hole(content, bytes);
	} else {
		end = min_t(u64, all, first + gather_pages(&content->policies));
		end = extent_end(content, index, end);
		bytes = min(content->size, end << PAGE_SHIFT) - old;
		err = bytes <= content->policies.inline_bytes_max ?
			      add_inline(content, bytes) :
			      eggsfs_store(&content->fs->cluster, &content->transient,
					   &content->policies, old, content->pages, bytes);
	}
	if (err) {
		content->is_torn = true;
		return err;
	}
	forget(content, first, page_end(old + bytes));
	content->stored += bytes;
	i_size_write(content->kept, content->stored);
	return 0;
}

static int need_policies(struct eggsfs_content *content)
{
	int err = 0;

	if (!content->has_policies)
		err = eggsfs_policies(content->fs, content->dir, &content->policies);
	content->has_policies = !err;
	return err;
}

/* Stores something if enough has gathered, here or in all files together. */
static int make_room(struct eggsfs_content *content)
{
	unsigned long most = totalram_pages() / 8;
	int err = 0;

	if (content->patched >= PATCHED_MAX || content->is_torn)
		return eggsfs_content_rewrite(content, content->dir);
	if (content->fresh < GATHER_PAGES_MIN)
		return 0;
	err = need_policies(content);
	while (!err && content->size - content->stored >= PAGE_SIZE &&
	       (content->fresh >= gather_pages(&content->policies) ||
		(content->fresh >= GATHER_PAGES_MIN &&
		 atomic_long_read(&content->fs->gathered) > most)))
		err = store_next(content, false);
	return err;
}

int eggsfs_content_rewrite(struct eggsfs_content *content, u64 dir)
{
	struct eggsfs_content *new = kmalloc(sizeof(*new), GFP_KERNEL);
	u64 index, end = page_end(content->size);
	struct page *page;
	int err;

	if (!new)
		return -ENOMEM;
	err = eggsfs_content_begin(new, content->fs, dir);
	if (!err)
		err = eggsfs_copy_xattrs(content->fs, content->transient.file, new->transient.file);
	for (index = 0; index < end && !err; index++) {
		if (fatal_signal_pending(current)) {
			err = -EINTR;
			break;
		}
		page = xa_load(content->pages, index);
		if (page) {
			get_page(page);
		} else if (index < content->stored >> PAGE_SHIFT) {
			page = stored_page(content, index);
			if (IS_ERR(page)) {
				err = PTR_ERR(page);
				break;
			}
			if (is_zero(page)) { /* of a hole, perhaps */
				put_page(page);
				page = NULL;
			}
		}
		if (page)
			err = put_page_at(new, index, page);
		new->size = min(content->size, (index + 1) << PAGE_SHIFT);
		if (!err)
			err = make_room(new);
		cond_resched();
	}
	if (!new->kept) {
		kfree(new);
		return err;
	}
	if (!err)
		swap(*content, *new);
	eggsfs_scrap(new->fs, &new->transient);
	eggsfs_content_end(new);
	kfree(new);
	return err;
}

ssize_t eggsfs_content_write(struct eggsfs_content *content, u64 pos, struct iov_iter *from)
{
	ssize_t done = 0;
	int err = 0;

	while (iov_iter_count(from) && !err) {
		struct page *page = page_to_write(content, pos >> PAGE_SHIFT);
		size_t at = offset_in_page(pos), copied;

		if (IS_ERR(page)) {
			err = PTR_ERR(page);
			break;
		}
		copied = copy_page_from_iter(page, at, PAGE_SIZE - at, from);
		if (!copied) {
			err = -EFAULT;
			break;
		}
		done += copied;
		pos += copied;
		content->size = max(content->size, pos);
		err = make_room(content);
		cond_resched();
	}
	return err && (err != -EFAULT || !done) ? err : done;
}

ssize_t eggsfs_content_read(struct eggsfs_content *content, u64 pos, struct iov_iter *to)
{
	ssize_t done = 0;

	while (pos < content->size && iov_iter_count(to)) {
		size_t at = offset_in_page(pos);
		size_t len = min_t(u64, PAGE_SIZE - at, content->size - pos);
		struct page *page = xa_load(content->pages, pos >> PAGE_SHIFT);
		size_t copied;

		if (page) {
			get_page(page);
		} else if (pos < content->stored) {
			page = stored_page(content, pos >> PAGE_SHIFT);
			if (IS_ERR(page))
				return done ? done : PTR_ERR(page);
		}
		copied = page ? copy_page_to_iter(page, at, len, to) : iov_iter_zero(len, to);
		if (page)
			put_page(page);
		if (!copied)
			return done ? done : -EFAULT;
		done += copied;
		pos += copied;
	}
	return done;
}

int eggsfs_content_resize(struct eggsfs_content *content, u64 size)
{
	size_t at = offset_in_page(size);
	struct page *page;

	if (size < content->size && at) {
		page = page_to_write(content, size >> PAGE_SHIFT);
		if (IS_ERR(page))
			return PTR_ERR(page);
		zero_user_segment(page, at, PAGE_SIZE);
	}
	if (size < content->size)
		forget(content, page_end(size), ULONG_MAX);
	content->size = size;
	return size < content->stored ? eggsfs_content_rewrite(content, content->dir) : 0;
}

int eggsfs_content_finish(struct eggsfs_content *content, u8 **whole)
{
	int err = 0;

	*whole = NULL;
	if (content->patched || content->is_torn)
		err = eggsfs_content_rewrite(content, content->dir);
	if (!err && content->size)
		err = need_policies(content);
	if (err)
		return err;
	if (!content->stored && content->size <= content->policies.inline_bytes_max) {
		*whole = kmalloc(max_t(u64, content->size, 1), GFP_KERNEL);
		if (!*whole)
			return -ENOMEM;
		copy_out(content, *whole, 0, content->size);
		return 0;
	}
	while (content->stored < content->size && !err)
		err = store_next(content, true);
	return err;
}

void eggsfs_content_published(struct eggsfs_content *content, struct inode *inode)
{
	eggsfs_inode_of(content->kept)->cookie = 0;
	ihold(inode);
	if (inode != content->kept)
		eggsfs_set_links(content->kept, 0); /* its content has moved */
	iput(content->kept);
	content->kept = inode;
	forget(content, 0, ULONG_MAX);
	content->stored = content->size;
	eggsfs_forget_extents(inode);
	i_size_write(inode, content->size);
}
