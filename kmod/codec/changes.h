/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * The messages that change something, and what answers them. The rules of messages.h hold here,
 * too.
 */
#ifndef EGGSFS_CHANGES_H
#define EGGSFS_CHANGES_H

#include "codec/messages.h"

#define EGGS_TAG_BYTES 16
#define EGGS_POLICY_ROWS_MAX 16
/* Room for a change without its variable parts: content, values, lists. */
#define EGGS_CHANGE_BYTES 2048

/* Room for a list of disks, and for a request that writes all data blocks of an extent. */
#define EGGS_DISKS_BYTES (EGGS_EXCLUDE_MAX * 10)
#define EGGS_WRITE_BYTES (8 + EGGS_DATA_BLOCKS_MAX * (4 * 10 + 10 + EGGS_TAG_BYTES))

/* What to do if a name is taken. */
enum eggs_replace {
	EGGS_REPLACE_NEVER = wire_replace_is_never,
	EGGS_REPLACE_FILES = wire_replace_is_files,
	EGGS_REPLACE_EXCHANGE = wire_replace_is_exchange,
};

enum eggs_xattr_mode {
	EGGS_XATTR_SET = wire_xattr_mode_is_set,
	EGGS_XATTR_CREATE = wire_xattr_mode_is_create,
	EGGS_XATTR_REPLACE = wire_xattr_mode_is_replace,
};

struct eggs_name {
	u64 dir;
	const u8 *name;
	u32 len;
};

struct eggs_new_attributes {
	u32 mode;
	u32 uid;
	u32 gid;
	bool has_mtime; /* else it is that of the change */
	bool has_atime;
	bool inherits; /* the default ACL of the directory, or else the umask; if not, all is exact */
	u32 umask;
	const u8 *default_acl; /* that ACL, for a new directory */
	u32 default_acl_len;
	s64 mtime;
	s64 atime;
};

enum eggs_time { EGGS_TIME_KEPT, EGGS_TIME_NOW, EGGS_TIME_AT };

struct eggs_attribute_change {
	bool has_mode;
	bool has_uid;
	bool has_gid;
	u32 mode;
	u32 uid;
	u32 gid;
	enum eggs_time set_mtime;
	enum eggs_time set_atime;
	s64 mtime;
	s64 atime;
};

/* A file that is not published yet. */
struct eggs_transient {
	u64 file;
	u64 cookie;
};

/* An extent to be stored in blocks. */
struct eggs_new_extent {
	u64 offset;
	u64 size;
	struct wire_placement placement;
	u8 data;
	u8 parity;
	u32 stripes;
	u32 cell_bytes;
	u64 sums[EGGS_CELLS_MAX];
};

/* Disks. */
struct eggs_disks {
	u32 count;
	u64 disks[EGGS_EXCLUDE_MAX];
};

struct eggs_placed {
	u8 index;
	u64 disk_id;
	u64 block;
	u64 size;
	u64 sum;
	u64 expiry;
	u8 capability[EGGS_TAG_BYTES];
};

struct eggs_proofs {
	u32 count;
	bool has[EGGS_CELLS_MAX];
	u8 tags[EGGS_CELLS_MAX][EGGS_TAG_BYTES];
};

/* A transient file that is complete. */
struct eggs_new_content {
	struct eggs_transient transient;
	const u8 *whole; /* its bytes; NULL if they are in extents */
	u32 whole_len;
};

struct eggs_publication {
	struct eggs_new_content content;
	struct eggs_name name;
	enum eggs_replace replace;
	struct eggs_new_attributes attributes;
	s64 ctime;
};

enum eggs_commit_kind {
	EGGS_APPEND = wire_content_change_is_append,
	EGGS_APPEND_TO = wire_content_change_is_append_to,
	EGGS_EXTEND = wire_content_change_is_extend,
	EGGS_REPLACE = wire_content_change_is_replace,
};

/* A change of the content of a file. */
struct eggs_commit {
	u64 file;
	u64 client; /* the holder of the turn */
	enum eggs_commit_kind kind;
	struct eggs_new_content content; /* an append has only bytes */
	struct wire_content_stamp base; /* with version 0, EGGS_REPLACE replaces any content */
	u64 start; /* of EGGS_EXTEND */
	struct eggs_name place; /* where EGGS_REPLACE keeps the old version */
	bool keeps_always;
	bool has_mtime; /* else it is that of the change */
	s64 mtime;
	bool is_accepted; /* the mount has checked the quotas, and write has returned */
};

/* Where the servers set a draft aside. */
struct eggs_terms {
	u64 owner;
	struct eggs_name place;
	u64 replaces; /* 0 for a new file */
};

/* The shard still checks quotas above these, with their overdraft. */
#define EGGS_NESTED_QUOTAS_MAX 8

/* The quotas that limit a directory, the nearest first. */
struct eggs_quotas {
	u32 count;
	struct wire_quota_use each[EGGS_NESTED_QUOTAS_MAX];
};

/* What counts against a quota. */
struct eggs_charge {
	u64 bytes;
	u64 old_bytes; /* of old versions */
	u64 files; /* and directories */
};

/* How to store an extent. */
struct eggs_form {
	struct wire_placement placement;
	struct wire_scheme scheme;
	struct wire_option_scheme interim; /* the scheme while too many disks are away */
};

/* The forms of a policy, in ascending order of size. */
struct eggs_forms {
	u8 row_count; /* at least 1 */
	struct eggs_form_row {
		u64 bytes_max;
		struct eggs_form hdd;
		struct eggs_form flash;
	} rows[EGGS_POLICY_ROWS_MAX];
	struct wire_usable_space space;
};

/* What one directory says about files below it. */
struct eggs_policies {
	u8 row_count; /* 0 if it says nothing about extents */
	/* These schemes have one block in each failure domain, whatever the policy permits. */
	struct {
		u64 bytes_max;
		u8 data;
		u8 parity;
	} rows[EGGS_POLICY_ROWS_MAX];
	bool has_flash;
	bool has_stripe;
	bool has_inline;
	bool has_edit;
	bool may_append;
	bool is_retention_locked;
	u64 flash_bytes_max;
	u32 stripe_bytes;
	u32 inline_bytes_max;
};

void eggs_put_transaction_head(struct eggs_writer *w, u64 client, u64 sequence);

void eggs_put_make_directory(struct eggs_writer *w, const struct eggs_name *name,
			     const struct eggs_new_attributes *attributes);
void eggs_put_remove_directory(struct eggs_writer *w, const struct eggs_name *name);
void eggs_put_move(struct eggs_writer *w, const struct eggs_name *from, const struct eggs_name *to,
		   enum eggs_replace replace);
void eggs_put_link(struct eggs_writer *w, u64 file, const struct eggs_name *from,
		   const struct eggs_name *to);

void eggs_put_create_file(struct eggs_writer *w, const struct eggs_name *name,
			  enum eggs_replace replace, const struct eggs_new_attributes *attributes);
void eggs_put_symlink(struct eggs_writer *w, const struct eggs_name *name, const void *target,
		      u32 len, const struct eggs_new_attributes *attributes);
void eggs_put_unlink(struct eggs_writer *w, const struct eggs_name *name);
void eggs_put_hard_link(struct eggs_writer *w, const struct eggs_name *from,
		       const struct eggs_name *to, u64 file);
/* Within a directory. */
void eggs_put_rename(struct eggs_writer *w, const struct eggs_name *from,
		     const struct eggs_name *to, enum eggs_replace replace);
void eggs_put_set_attributes(struct eggs_writer *w, u64 inode,
			     const struct eggs_attribute_change *change);
void eggs_put_set_xattr(struct eggs_writer *w, u64 inode, const void *name, u32 name_len,
			const void *value, u32 value_len, enum eggs_xattr_mode mode);
void eggs_put_remove_xattr(struct eggs_writer *w, u64 inode, const void *name, u32 len);

void eggs_put_reserve(struct eggs_writer *w, u64 dir, u8 count);
void eggs_put_reserve_name(struct eggs_writer *w, const struct eggs_transient *transient,
			   const struct eggs_name *name);
void eggs_put_add_inline(struct eggs_writer *w, const struct eggs_transient *transient, u64 offset,
			 const void *bytes, u32 len);
void eggs_put_add_hole(struct eggs_writer *w, const struct eggs_transient *transient, u64 offset,
		       u64 size);
void eggs_put_add_extent(struct eggs_writer *w, const struct eggs_transient *transient,
			 const struct eggs_new_extent *extent, const struct eggs_disks *exclude);
/* Gives an extent that is not certified yet another encoding. */
void eggs_put_restart_extent(struct eggs_writer *w, const struct eggs_transient *transient,
			     const struct eggs_new_extent *extent,
			     const struct eggs_disks *exclude);
/* Replaces @count blocks, from index @first on. */
void eggs_put_replace_blocks(struct eggs_writer *w, const struct eggs_transient *transient,
			     u64 offset, u8 first, u8 count, const struct eggs_disks *exclude);
void eggs_put_certify(struct eggs_writer *w, const struct eggs_transient *transient, u64 offset,
		      const struct eggs_proofs *proofs);
void eggs_put_publish(struct eggs_writer *w, const struct eggs_publication *publication);
void eggs_put_keep_alive(struct eggs_writer *w, const struct eggs_transient *transient);
void eggs_put_abort(struct eggs_writer *w, const struct eggs_transient *transient);
void eggs_put_commit(struct eggs_writer *w, const struct eggs_commit *commit);
void eggs_put_save_draft(struct eggs_writer *w, const struct eggs_new_content *content,
			 const struct eggs_new_attributes *attributes,
			 const struct eggs_terms *terms);
void eggs_put_end_draft(struct eggs_writer *w, const struct eggs_transient *draft,
			const struct eggs_terms *terms);
/* For the coordinator. */
void eggs_put_set_aside(struct eggs_writer *w, u64 file, const struct eggs_name *place);
void eggs_put_set_locks(struct eggs_writer *w, u64 file, u64 client, bool continues,
			const struct wire_lock_range *locks, u32 count);
/* A question. */
void eggs_put_test_lock(struct eggs_writer *w, u64 file, u64 client,
			const struct wire_lock_range *wanted);
/* A question: what only directories have. */
void eggs_put_directory(struct eggs_writer *w, u64 dir);
/* A question: the forms of extents under the policy that is set on this directory itself. */
void eggs_put_forms(struct eggs_writer *w, u64 dir);
/* A whole request to a shard, with its head. */
void eggs_put_quotas_call(struct eggs_writer *w, u64 dir);

/* Writes 1 to EGGS_DATA_BLOCKS_MAX blocks of one disk. */
void eggs_put_write(struct eggs_writer *w, const struct eggs_placed *placed, u8 count);

int eggs_get_done_reply(struct eggs_reader *r);
int eggs_get_published_reply(struct eggs_reader *r, enum eggs_inode_kind kind, u64 *inode);
int eggs_get_reserved_reply(struct eggs_reader *r, struct eggs_transient *transient);
/* The number of blocks; eggs_get_placed reads one each. */
int eggs_get_placed_reply(struct eggs_reader *r, u32 *count);
void eggs_get_placed(struct eggs_reader *r, struct eggs_placed *placed);
int eggs_get_directory_reply(struct eggs_reader *r, u64 *parent, struct eggs_policies *policies);
int eggs_get_forms_reply(struct eggs_reader *r, struct eggs_forms *forms);
/* @away is a draft that the coordinator has to set aside, or 0. */
int eggs_get_committed_reply(struct eggs_reader *r, struct wire_attributes *attributes, u64 *away);
/* -EAGAIN if there is a conflict. */
int eggs_get_conflict_reply(struct eggs_reader *r, struct wire_lock_range *conflict);
int eggs_get_quotas_reply(struct eggs_reader *r, struct eggs_quotas *quotas);
/* Of the coordinator. */
int eggs_get_moved_reply(struct eggs_reader *r);
int eggs_get_made_reply(struct eggs_reader *r, u64 *dir);
/* Of a disk. Fails if it has refused any of the blocks; -EKEYEXPIRED for an old capability. */
int eggs_get_written(struct eggs_reader *r, u8 (*proofs)[EGGS_TAG_BYTES], u8 count);

#endif
