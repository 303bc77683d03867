// SPDX-License-Identifier: GPL-2.0-only
/*
 * Versions of the content of files.
 *
 * A file keeps its inode when its content is replaced, but programs that have it open go on reading
 * what they began with. So the inode of a file has no pages. Each version has an inode of its own,
 * without a name, for its size, its extents and its pages.
 *
 * The bytes of a version never change. It can only grow.
 */
#include <linux/pagemap.h>

#include "read/read.h"

/* Keeps versions apart from files in the kernel's table of inodes. */
#define VERSION_BIT (1ULL << 63)

static void set_up(struct inode *inode, const struct eggs_transient *file,
		   struct wire_content_stamp stamp)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);

	inode->i_mode = S_IFREG;
	inode->i_flags |= S_NOATIME | S_NOCMTIME;
	inode->i_mapping->a_ops = &eggsfs_address_space_operations;
	i_size_write(inode, stamp.size);
	known->file = file->file;
	known->cookie = file->cookie;
	known->version = stamp.version;
}

/*
 * The last page has zeros where the new bytes are. It has to be gone before a reader sees the new
 * size, and no reader may have it at hand.
 */
static int grow(struct inode *version, u64 size)
{
	struct rw_semaphore *growing = &eggsfs_inode_of(version)->growing;
	struct address_space *mapping = version->i_mapping;
	int err = 0;

	if (size <= i_size_read(version))
		return 0;
	if (down_write_killable(growing))
		return -EINTR;
	filemap_invalidate_lock(mapping);
	if (size > i_size_read(version)) {
		pgoff_t last = i_size_read(version) >> PAGE_SHIFT;

		err = invalidate_inode_pages2_range(mapping, last, -1);
		if (!err)
			i_size_write(version, size);
	}
	filemap_invalidate_unlock(mapping);
	up_write(growing);
	return err;
}

struct inode *eggsfs_get_version(struct super_block *sb, u64 file, struct wire_content_stamp stamp)
{
	struct inode *version = iget_locked(sb, stamp.version | VERSION_BIT);
	int err;

	if (!version)
		return ERR_PTR(-ENOMEM);
	if (eggs_is_new(version)) {
		set_up(version, &(struct eggs_transient){ .file = file }, stamp);
		unlock_new_inode(version);
		return version;
	}
	/* An old version that was restored belongs to another file. */
	WRITE_ONCE(eggsfs_inode_of(version)->file, file);
	err = grow(version, stamp.size);
	if (!err)
		return version;
	iput(version);
	return ERR_PTR(err);
}

struct inode *eggsfs_private_version(struct super_block *sb, const struct eggs_transient *transient,
				     u64 size)
{
	struct inode *version = new_inode(sb);

	if (!version)
		return ERR_PTR(-ENOMEM);
	set_up(version, transient, (struct wire_content_stamp){ .size = size });
	return version;
}

struct wire_content_stamp eggsfs_known_stamp(struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	struct wire_content_stamp stamp;

	spin_lock(&known->lock);
	stamp = known->stamp;
	spin_unlock(&known->lock);
	return stamp;
}

void eggsfs_update_version(struct inode *inode)
{
	struct wire_content_stamp stamp = eggsfs_known_stamp(inode);
	struct inode *version = ilookup(inode->i_sb, stamp.version | VERSION_BIT);

	if (version)
		grow(version, stamp.size);
	iput(version);
}

/* The caller keeps the version from growing. */
static struct page *read_page(struct inode *version, struct file_ra_state *ahead, u64 index)
{
	struct address_space *mapping = version->i_mapping;
	struct page *page = find_get_page(mapping, index);

	if (page) {
		if (PageUptodate(page))
			return page;
		put_page(page);
	} else {
		page_cache_sync_readahead(mapping, ahead, NULL, index, ahead->ra_pages);
	}
	return read_mapping_page(mapping, index, NULL);
}

struct page *eggsfs_version_page(struct inode *version, struct file_ra_state *ahead, u64 index)
{
	struct rw_semaphore *growing = &eggsfs_inode_of(version)->growing;
	struct page *page;

	if (down_read_killable(growing))
		return ERR_PTR(-EINTR);
	page = read_page(version, ahead, index);
	up_read(growing);
	return page;
}

ssize_t eggsfs_read_version(struct inode *version, struct file_ra_state *ahead, u64 pos,
			    struct iov_iter *to)
{
	u64 size = i_size_read(version); /* first: each page has at least these bytes */
	ssize_t done = 0;

	while (pos < size && iov_iter_count(to)) {
		struct page *page = eggsfs_version_page(version, ahead, pos >> PAGE_SHIFT);
		size_t at = offset_in_page(pos), copied;

		if (IS_ERR(page))
			return done ? done : PTR_ERR(page);
		copied = copy_page_to_iter(page, at, min_t(u64, PAGE_SIZE - at, size - pos), to);
		put_page(page);
		if (!copied)
			return done ? done : -EFAULT;
		done += copied;
		pos += copied;
	}
	return done;
}
