// SPDX-License-Identifier: GPL-2.0-only
/* Content that is being written: see content.h. */
#include <linux/backing-dev.h>
#include <linux/highmem.h>
#include <linux/mm.h>
#include <linux/pagemap.h>
#include <linux/sched/signal.h>
#include <linux/slab.h>

#include "write/content.h"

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

static void queue_abort(struct eggsfs *fs, const struct eggs_transient *transient);

int eggsfs_content_begin(struct eggsfs_content *content, struct eggsfs *fs, u64 dir, u64 home)
{
	memset(content, 0, sizeof(*content));
	content->fs = fs;
	content->dir = dir;
	content->home = home;
	content->ahead.ra_pages = fs->sb->s_bdi->ra_pages;
	content->pages = kmalloc(sizeof(*content->pages), GFP_KERNEL);
	if (!content->pages)
		return -ENOMEM;
	xa_init(content->pages);
	return 0;
}

int eggsfs_content_reserve(struct eggsfs_content *content)
{
	struct eggs_transient transient;
	struct eggs_change *change;
	struct inode *kept;
	int err;

	if (content->kept)
		return 0;
	change = eggs_change_new(0);
	if (!change)
		return -ENOMEM;
	eggs_put_reserve(&change->w, content->dir, 1);
	err = eggs_change_shard(&content->fs->cluster, content->home, change);
	if (!err)
		err = eggs_get_reserved_reply(&change->r, &transient);
	eggs_change_end(change);
	if (err)
		return err;
	eggs_note_writer(&content->fs->cluster, &transient);
	kept = eggsfs_private_version(content->fs->sb, &transient, 0);
	if (IS_ERR(kept)) {
		queue_abort(content->fs, &transient);
		return PTR_ERR(kept);
	}
	content->transient = transient;
	content->kept = kept;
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
	if (!content->pages)
		return;
	forget(content, 0, ULONG_MAX);
	xa_destroy(content->pages);
	kfree(content->pages);
	content->pages = NULL;
	kfree(content->forms);
	if (content->kept)
		queue_abort(content->fs, &content->transient);
	iput(content->kept);
	iput(content->base);
}

struct abort_job {
	struct work_struct work;
	struct eggsfs *fs;
	struct eggs_transient transient;
};

void eggsfs_abort_now(struct eggsfs *fs, const struct eggs_transient *transient)
{
	struct eggs_change *change = eggs_change_new(0);

	if (!change)
		return;
	eggs_put_abort(&change->w, transient);
	eggs_change_done(&fs->cluster, transient->file, change);
}

static void abort_later(struct work_struct *work)
{
	struct abort_job *job = container_of(work, struct abort_job, work);

	eggsfs_abort_now(job->fs, &job->transient);
	kfree(job);
}

/* If this fails, the file expires by itself. */
static void queue_abort(struct eggsfs *fs, const struct eggs_transient *transient)
{
	struct abort_job *job = kmalloc(sizeof(*job), GFP_KERNEL);

	if (!job)
		return;
	INIT_WORK(&job->work, abort_later);
	job->fs = fs;
	job->transient = *transient;
	queue_work(fs->later, &job->work);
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

/* A page of the continued file. */
static struct page *base_page(struct eggsfs_content *content, u64 index)
{
	struct inode *base = content->base;

	if (!base)
		base = eggsfs_get_version(content->fs->sb, content->continued, content->stamp);
	if (IS_ERR(base))
		return ERR_CAST(base);
	content->base = base;
	return eggsfs_version_page(base, &content->ahead, index);
}

/* A page of the stored part. */
static struct page *stored_page(struct eggsfs_content *content, u64 index)
{
	u64 first = content->origin >> PAGE_SHIFT;

	return index < first ? base_page(content, index) :
			       eggsfs_version_page(content->kept, &content->ahead, index - first);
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

int eggsfs_content_continue(struct eggsfs_content *content, struct inode *version, u64 size,
			    u64 origin)
{
	struct page *page, *old;
	u64 index;

	ihold(version);
	content->base = version;
	content->stamp = (struct wire_content_stamp){ eggsfs_inode_of(version)->version, size };
	content->origin = origin;
	content->stored = origin;
	content->size = size;
	for (index = origin >> PAGE_SHIFT; index < page_end(size); index++) {
		page = page_to_write(content, index);
		old = IS_ERR(page) ? page : base_page(content, index);
		if (IS_ERR(old))
			return PTR_ERR(old);
		copy_highpage(page, old);
		put_page(old);
		if (index == size >> PAGE_SHIFT) /* the version may have grown meanwhile */
			zero_user_segment(page, offset_in_page(size), PAGE_SIZE);
	}
	return 0;
}

static int add_hole(struct eggsfs_content *content, u64 bytes)
{
	struct eggs_change *change = eggs_change_new(0);

	if (!change)
		return -ENOMEM;
	eggs_put_add_hole(&change->w, &content->transient, content->stored - content->origin,
			  bytes);
	return eggs_change_done(&content->fs->cluster, content->home, change);
}

/* Copies bytes that were not stored. */
static void copy_out(struct eggsfs_content *content, u8 *to, u64 from, u32 len)
{
	while (len) {
		struct page *page = xa_load(content->pages, from >> PAGE_SHIFT);
		u32 part = min_t(u32, len, PAGE_SIZE - offset_in_page(from));

		if (page)
			memcpy_from_page(to, page, offset_in_page(from), part);
		else
			memset(to, 0, part);
		to += part;
		from += part;
		len -= part;
	}
}

static int add_inline(struct eggsfs_content *content, u32 bytes)
{
	struct eggs_change *change = eggs_change_new(bytes);
	u8 *copy = kmalloc(bytes, GFP_KERNEL);
	int err = -ENOMEM;

	if (change && copy) {
		copy_out(content, copy, content->stored, bytes);
		eggs_put_add_inline(&change->w, &content->transient,
				    content->stored - content->origin, copy, bytes);
		err = eggs_change_done(&content->fs->cluster, content->home, change);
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

static u32 inline_bytes_max(const struct eggsfs_content *content)
{
	return max_t(u32, content->policies.inline_bytes_max,
		     eggsfs_content_extends(content) ? PAGE_SIZE - 1 : 0);
}

static unsigned long gather_pages(const struct eggs_forms *forms)
{
	u64 bytes = forms->rows[forms->row_count - 1].bytes_max;

	return clamp_t(u64, bytes >> PAGE_SHIFT, 1, GATHER_PAGES_MAX);
}

/*
 * Stores what comes next: a hole or an extent. Before the end of the file, only whole pages. A last
 * page that is not full also stays in memory, in case the file is continued.
 */
static int store_next(struct eggsfs_content *content, bool is_last)
{
	u64 first = content->stored >> PAGE_SHIFT, old = content->stored;
	u64 all = is_last ? page_end(content->size) : content->size >> PAGE_SHIFT;
	unsigned long index = first;
	u64 end, bytes;
	int err;

	if (all <= first)
		return 0;
	err = eggsfs_content_reserve(content);
	if (err)
		return err;
	if (!xa_find(content->pages, &index, all - 1, XA_PRESENT))
		index = all;
	if (index - first >= HOLE_PAGES_MIN || index == all) {
		bytes = min(content->size, (u64)index << PAGE_SHIFT) - old;
		err = add_hole(content, bytes);
	} else {
		end = min_t(u64, all, first + gather_pages(content->forms));
		end = extent_end(content, index, end);
		bytes = min(content->size, end << PAGE_SHIFT) - old;
		if (bytes <= inline_bytes_max(content))
			err = add_inline(content, bytes);
		else
			err = eggsfs_store(&content->fs->cluster, &content->transient,
					   &content->policies, content->forms,
					   old - content->origin, content->pages, first, bytes);
	}
	if (err) {
		content->is_torn = true;
		return err;
	}
	forget(content, first, (old + bytes) >> PAGE_SHIFT);
	content->stored += bytes;
	i_size_write(content->kept, content->stored - content->origin);
	return 0;
}

static int need_policies(struct eggsfs_content *content)
{
	int err = 0;

	if (!content->forms)
		content->forms = kmalloc(sizeof(*content->forms), GFP_KERNEL);
	if (!content->forms)
		return -ENOMEM;
	if (!content->has_policies)
		err = eggsfs_forms(content->fs, content->dir, &content->policies, content->forms);
	content->has_policies = !err;
	return err;
}

/* Stores something if enough has gathered, here or in all files together. */
static int make_room(struct eggsfs_content *content)
{
	unsigned long most = totalram_pages() / 8;
	int err = 0;

	if (content->patched >= PATCHED_MAX || content->is_torn)
		return eggsfs_content_rewrite(content, content->home);
	if (content->fresh < GATHER_PAGES_MIN)
		return 0;
	err = need_policies(content);
	while (!err && content->size - content->stored >= PAGE_SIZE &&
	       (content->fresh >= gather_pages(content->forms) ||
		(content->fresh >= GATHER_PAGES_MIN &&
		 atomic_long_read(&content->fs->gathered) > most)))
		err = store_next(content, false);
	return err;
}

static int set_xattr(struct eggsfs *fs, u64 inode, const u8 *name, u32 name_len, const u8 *value,
		     u32 value_len)
{
	struct eggs_change *change = eggs_change_new(value_len);

	if (!change)
		return -ENOMEM;
	eggs_put_set_xattr(&change->w, inode, name, name_len, value, value_len, EGGS_XATTR_SET);
	return eggs_change_done(&fs->cluster, inode, change);
}

/* For a new file that is written once more. */
static int copy_xattrs(struct eggsfs *fs, u64 from, u64 to)
{
	u32 count, i, name_len, value_len;
	struct eggs_question question;
	const u8 *name, *value;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_listxattrs(&question.w, from);
	err = eggs_ask(&fs->cluster, from, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_xattrs_reply(&r, &count);
	for (i = 0; !err && i < count; i++) {
		eggs_get_xattr(&r, &name, &name_len, &value, &value_len);
		err = r.bad ? -EPROTO : set_xattr(fs, to, name, name_len, value, value_len);
	}
	eggs_call_end(call);
	return err;
}

int eggsfs_content_rewrite(struct eggsfs_content *content, u64 home)
{
	struct eggsfs_content *new = kmalloc(sizeof(*new), GFP_KERNEL);
	u64 index, end = page_end(content->size);
	struct page *page;
	int err;

	if (!new)
		return -ENOMEM;
	err = eggsfs_content_begin(new, content->fs, content->dir, home);
	if (!err && content->is_new_file)
		err = eggsfs_content_reserve(new);
	if (!err && content->is_new_file)
		err = copy_xattrs(content->fs, content->transient.file, new->transient.file);
	new->is_new_file = content->is_new_file;
	new->continued = content->continued;
	new->stamp = content->stamp;
	new->is_edited = true;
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
	if (!err)
		swap(*content, *new);
	eggsfs_content_end(new);
	kfree(new);
	return err;
}

/* Notes that the content changes from byte @pos on. */
static void note_change(struct eggsfs_content *content, u64 pos)
{
	if (pos < content->stamp.size)
		content->is_edited = true;
	if (offset_in_page(content->stored)) /* it was finished, but the servers did not take it */
		content->is_torn = true;
}

ssize_t eggsfs_content_write(struct eggsfs_content *content, u64 pos, struct iov_iter *from)
{
	ssize_t done = 0;
	int err = 0;

	note_change(content, pos);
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
		} else if (pos >> PAGE_SHIFT < content->stored >> PAGE_SHIFT) {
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

	note_change(content, size);
	if (size < content->size && at) {
		page = page_to_write(content, size >> PAGE_SHIFT);
		if (IS_ERR(page))
			return PTR_ERR(page);
		zero_user_segment(page, at, PAGE_SIZE);
	}
	if (size < content->size)
		forget(content, page_end(size), ULONG_MAX);
	content->size = size;
	return size < content->stored ? eggsfs_content_rewrite(content, content->home) : 0;
}

int eggsfs_content_finish(struct eggsfs_content *content, struct eggs_new_content *new)
{
	u64 len;
	u8 *whole;
	int err = 0;

	*new = (struct eggs_new_content){};
	if (content->patched || content->is_torn || (content->origin && content->is_edited))
		err = eggsfs_content_rewrite(content, content->home);
	if (!err && content->size)
		err = need_policies(content);
	if (!err)
		err = eggsfs_content_reserve(content);
	if (err)
		return err;
	new->transient = content->transient;
	len = content->size - content->origin;
	if (content->stored == content->origin && len <= inline_bytes_max(content)) {
		whole = kmalloc(max_t(u64, len, 1), GFP_KERNEL);
		if (!whole)
			return -ENOMEM;
		copy_out(content, whole, content->origin, len);
		new->whole = whole;
		new->whole_len = len;
		return 0;
	}
	while (content->stored < content->size && !err)
		err = store_next(content, !eggsfs_content_extends(content) ||
						  content->size - content->stored < PAGE_SIZE);
	return err;
}

int eggsfs_content_finish_whole(struct eggsfs_content *content, u64 home,
				struct eggs_new_content *new)
{
	int err = 0;

	*new = (struct eggs_new_content){};
	if (content->origin || eggs_inode_shard(home) != eggs_inode_shard(content->home))
		err = eggsfs_content_rewrite(content, home);
	return err ? err : eggsfs_content_finish(content, new);
}

u8 *eggsfs_content_addition(struct eggsfs_content *content, u32 *len)
{
	u64 old = content->stamp.size;
	u8 *bytes;

	if (!eggsfs_content_extends(content) || content->kept || content->size <= old ||
	    content->size - old > EGGS_TAIL_BYTES_MAX)
		return NULL;
	*len = content->size - old;
	bytes = kmalloc(*len, GFP_KERNEL);
	if (bytes)
		copy_out(content, bytes, old, *len);
	return bytes;
}

void eggsfs_content_rebase(struct eggsfs_content *content, u64 file,
			   struct wire_content_stamp stamp)
{
	iput(content->base);
	content->base = NULL;
	content->continued = file;
	content->stamp = (struct wire_content_stamp){ stamp.version, content->size };
	content->is_edited = false;
}

void eggsfs_content_taken(struct eggsfs_content *content, u64 file, struct wire_content_stamp stamp)
{
	eggsfs_content_rebase(content, file, stamp);
	forget(content, 0, content->size >> PAGE_SHIFT);
	content->origin = round_down(content->size, PAGE_SIZE);
	content->stored = content->origin;
	iput(content->kept);
	content->kept = NULL;
	content->transient = (struct eggs_transient){};
	content->is_new_file = false;
}
