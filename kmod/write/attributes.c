// SPDX-License-Identifier: GPL-2.0-only
/* The attributes of an inode: those that its shard reports, unless a draft has newer ones. */
#include <linux/fs.h>
#include <linux/fs_struct.h>
#include <linux/posix_acl.h>

#include "write/draft.h"

bool eggsfs_draft_is_unknown(struct inode *inode)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_unknown;

	spin_lock(&known->lock);
	is_unknown = known->draft && known->draft->is_unknown;
	spin_unlock(&known->lock);
	return is_unknown;
}

bool eggsfs_draft_stat(struct inode *inode, struct kstat *stat)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	const struct eggsfs_draft *draft;
	bool is_found;

	spin_lock(&known->lock);
	draft = known->draft;
	is_found = draft && draft->is_changed;
	if (is_found && stat) {
		stat->size = draft->content.size;
		stat->blocks = DIV_ROUND_UP_ULL(stat->size, 512);
	}
	spin_unlock(&known->lock);
	return is_found;
}

/* 512-byte units that are no holes. What is kept in the metadata counts, too; parity does not. */
static blkcnt_t data_units(const struct wire_attributes *a)
{
	u64 least = min_t(u64, a->size, EGGS_INLINE_BYTES_MAX);

	return DIV_ROUND_UP(clamp_t(u64, a->physical_bytes, least, a->size), 512);
}

/* The kernel also counts the inodes without links: two processors must not change one at once. */
void eggsfs_set_links(struct inode *inode, u32 links)
{
	spin_lock(&inode->i_lock);
	set_nlink(inode, links);
	spin_unlock(&inode->i_lock);
}

/*
 * Another process may have changed the inode while the question was on its way. Then the next one
 * asks again, and the size stays that of the content which was published here.
 */
void eggsfs_apply(struct inode *inode, const struct wire_attributes *a, s64 since)
{
	struct eggsfs_inode *known = eggsfs_inode_of(inode);
	bool is_special = special_file(inode->i_mode);
	u64 size = is_special ? 0 : a->size;
	u32 acls = a->mode & (EGGSFS_ACCESS_ACL | EGGSFS_DEFAULT_ACL);
	bool is_old = since < READ_ONCE(known->changed);

	if (eggsfs_draft_is_unknown(inode))
		return;
	inode->i_mode = (inode->i_mode & S_IFMT) | (a->mode & 07777);
	if (xchg(&known->acls, acls) | acls)
		forget_all_cached_acls(inode);
	WRITE_ONCE(known->rights_asked, is_old ? eggsfs_long_ago() : jiffies);
	i_uid_write(inode, a->uid);
	i_gid_write(inode, a->gid);
	eggsfs_set_links(inode, a->links);
	if (!eggsfs_draft_stat(inode, NULL))
		eggs_set_times(inode, ns_to_timespec64(a->atime), ns_to_timespec64(a->mtime),
			       ns_to_timespec64(a->ctime));
	known->created = a->created;
	inode->i_blocks = is_special ? 0 : data_units(a);
	spin_lock(&known->lock);
	if (!is_old) {
		i_size_write(inode, size);
		known->stamp = eggsfs_stamp_of(a);
	}
	spin_unlock(&known->lock);
	WRITE_ONCE(known->asked, is_old ? eggsfs_long_ago() : jiffies);
}

void eggsfs_apply_own(struct inode *inode, const struct wire_attributes *attributes)
{
	eggsfs_expire(inode);
	eggsfs_apply(inode, attributes, READ_ONCE(eggsfs_inode_of(inode)->changed));
}

int eggsfs_ask_attributes(struct super_block *sb, u64 number, struct wire_attributes *attributes)
{
	struct eggs_question question;
	struct eggs_call *call;
	struct eggs_reader r;
	int err;

	eggs_question_init(&question);
	eggs_put_stat(&question.w, number);
	err = eggs_ask(&eggsfs_of(sb)->cluster, number, &question, &call, &r);
	if (err)
		return err;
	err = eggs_get_attributes_reply(&r, attributes);
	eggs_call_end(call);
	return err ? err : attributes->inode == number ? 0 : -EPROTO;
}

/* Asks for the attributes again. */
int eggsfs_refresh(struct inode *inode)
{
	s64 since = eggsfs_changes(inode->i_sb);
	struct wire_attributes attributes;
	int err = eggsfs_ask_attributes(inode->i_sb, inode->i_ino, &attributes);

	if (err)
		return err == -ENOENT ? -ESTALE : err;
	eggsfs_apply(inode, &attributes, since);
	return 0;
}

/* What is made in a directory with the setgid bit belongs to its group. */
struct eggs_new_attributes eggsfs_new_attributes(struct inode *dir, umode_t mode)
{
	struct user_namespace *ns = dir->i_sb->s_user_ns;
	struct eggs_new_attributes new = {
		.mode = mode & 07777,
		.uid = from_kuid(ns, current_fsuid()),
		.gid = from_kgid(ns, current_fsgid()),
		.inherits = eggsfs_inode_of(dir)->acls & EGGSFS_DEFAULT_ACL,
		.umask = S_ISLNK(mode) ? 0 : current_umask(),
	};

	if (!new.inherits)
		new.mode &= ~new.umask;
	if (dir->i_mode & S_ISGID) {
		new.gid = i_gid_read(dir);
		if (S_ISDIR(mode))
			new.mode |= S_ISGID;
	}
	return new;
}

void eggsfs_current_attributes(struct inode *inode, struct eggs_new_attributes *now, s64 *ctime)
{
	struct timespec64 accessed, modified, changed;

	eggs_get_times(inode, &accessed, &modified, &changed);
	*now = (struct eggs_new_attributes){
		.mode = inode->i_mode & 07777,
		.uid = i_uid_read(inode),
		.gid = i_gid_read(inode),
		.has_mtime = true,
		.has_atime = true,
		.mtime = timespec64_to_ns(&modified),
		.atime = timespec64_to_ns(&accessed),
	};
	*ctime = timespec64_to_ns(&changed);
}

int eggsfs_send_attributes(struct eggsfs *fs, u64 inode, const struct eggs_attribute_change *wanted,
			   struct wire_attributes *attributes)
{
	struct eggs_change *change = eggs_change_new(0);
	int err;

	if (!change)
		return -ENOMEM;
	eggs_put_set_attributes(&change->w, inode, wanted);
	err = eggs_change_shard(&fs->cluster, inode, change);
	if (!err)
		err = eggs_get_attributes_reply(&change->r, attributes);
	eggs_change_end(change);
	return !err && attributes->inode != inode ? -EPROTO : err;
}
