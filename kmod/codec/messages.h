/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * The messages that a reader of files needs. The generated codec in protocol.c knows their bytes.
 * These functions check each value of an answer against its limits before the module uses it.
 */
#ifndef EGGSFS_MESSAGES_H
#define EGGSFS_MESSAGES_H

#include "codec/generated/protocol.h"

#define EGGS_ROOT (1ULL << 51)
#define EGGS_CELLS_MAX (EGGS_DATA_BLOCKS_MAX + EGGS_PARITY_BLOCKS_MAX)
#define EGGS_SHARDS 256
#define EGGS_GROUP_COORDINATOR 256
#define EGGS_GROUP_REGISTRY 257
#define EGGS_GROUPS_MAX 258
#define EGGS_REPLICAS_MAX 16
/* A map with more is only the first page, and this client does not fetch the others. */
#define EGGS_NODES_MAX 19999U
#define EGGS_DISKS_MAX 99999U
#define EGGS_ADDRESS_MAX 255

#define EGGS_NOT_REFUSED 255

/* Encodes a variant of a message. Its fields follow as designated initializers. */
#define EGGS_PUT(w, type, variant, ...)                                               \
	wire_put_##type(w, &(struct wire_##type){ .kind = wire_##type##_is_##variant, \
						  .variant = { __VA_ARGS__ } })

/* Decodes the rest of an answer into @reply. True if it is this variant. */
#define EGGS_GET(r, type, variant, reply) \
	(wire_get_##type(r, reply), eggs_reader_done(r) && (reply)->kind == wire_##type##_is_##variant)

enum eggs_inode_kind { EGGS_DIRECTORY = 1, EGGS_FILE = 2, EGGS_SYMLINK = 3 };

/* The directory .snapshots has no bits of a kind, only the one that marks read-only inodes. */
static inline bool eggs_is_catalog(u64 inode)
{
	return inode >> 50 == 1;
}

static inline unsigned int eggs_inode_kind(u64 inode)
{
	return eggs_is_catalog(inode) ? EGGS_DIRECTORY : inode >> 51;
}

/* Whether it is a directory .snapshots, or below one. */
static inline bool eggs_is_read_only(u64 inode)
{
	return inode >> 50 & 1;
}

/* Whether it belongs to a snapshot. Then it never changes. */
static inline bool eggs_is_frozen(u64 inode)
{
	return eggs_is_read_only(inode) && !eggs_is_catalog(inode);
}

static inline u8 eggs_inode_shard(u64 inode)
{
	return inode;
}

struct eggs_dentry {
	u64 inode;
	bool has_attributes;
	struct wire_attributes attributes;
};

struct eggs_entry {
	u64 hash;
	const u8 *name;
	u32 name_len;
	struct eggs_dentry dentry;
};

struct eggs_cursor {
	bool begun;
	u64 hash;
	u8 name_len; /* 0: begin at the hash itself */
	u8 name[EGGS_NAME_BYTES_MAX];
};

struct eggs_block {
	u64 block;
	u64 disk_id;
	u64 checksum;
	bool stored;
};

enum eggs_extent_kind {
	EGGS_INLINE = wire_extent_body_is_inlined,
	EGGS_HOLE = wire_extent_body_is_hole,
	EGGS_BLOCKS = wire_extent_body_is_blocks,
};

struct eggs_extent {
	u64 offset;
	u64 size;
	u64 skipped; /* bytes in its blocks before its own: an edit leaves slices of an extent */
	enum eggs_extent_kind kind;
	const u8 *bytes; /* of an inline extent, within the answer */
	u8 data;
	u8 parity;
	u32 stripes;
	u32 cell_bytes;
	struct eggs_block blocks[EGGS_CELLS_MAX];
};

struct eggs_group {
	u32 count;
	u64 replicas[EGGS_REPLICAS_MAX];
	u64 leader; /* 0 if unknown */
};

/* How a call ended, besides the errno that is returned for it. */
struct eggs_outcome {
	bool elsewhere; /* ask again: another process, or later */
	u64 leader; /* the process to ask, 0 if unknown */
	u32 refusal; /* one of wire_refusal_is_*, or EGGS_NOT_REFUSED */
};


void eggs_put_map(struct eggs_writer *w);
void eggs_put_lookup(struct eggs_writer *w, u64 dir, const void *name, u32 len);
void eggs_put_stat(struct eggs_writer *w, u64 inode);
void eggs_put_list(struct eggs_writer *w, u64 dir, const struct eggs_cursor *after, u32 limit);
void eggs_put_readlink(struct eggs_writer *w, u64 inode);
/* @cookie is that of a file being written, else 0. @version is 0 for the current one. */
void eggs_put_extents(struct eggs_writer *w, u64 inode, u64 offset, u32 limit, u64 cookie,
		      u64 version);
void eggs_put_getxattr(struct eggs_writer *w, u64 inode, const void *name, u32 len);
void eggs_put_listxattrs(struct eggs_writer *w, u64 inode);
/* What precedes a change, or without @id a query. @place may be NULL. */
void eggs_put_shard_head(struct eggs_writer *w, u8 shard, const struct wire_request_id *id,
			 const struct wire_file_place *place);
/* Reads pages of 1 to EGGS_DATA_BLOCKS_MAX blocks of one disk. */
void eggs_put_read(struct eggs_writer *w, u64 disk_id, const struct wire_block_range *ranges,
		   u32 count);
/* @offset is the first byte of the extent that has the damaged block. */
void eggs_put_report(struct eggs_writer *w, const struct eggs_block *block, u64 file, u64 offset);

/* Reads up to the answer proper. 0, or a negative errno. */
int eggs_get_result(struct eggs_reader *r, struct eggs_outcome *outcome);
/*
 * Reads up to the sums of @pages pages, which eggs_get_int gives one by one. -ENODATA if the disk
 * has refused because of a block.
 */
int eggs_get_pages(struct eggs_reader *r, u32 pages);

/* Turns @r into a reader of the items of @list, which may have @most items. */
int eggs_enter_list(struct eggs_reader *r, const struct eggs_list *list, u32 most, u32 *count);

bool eggs_are_attributes(const struct wire_attributes *attributes);
int eggs_get_dentry_reply(struct eggs_reader *r, struct eggs_dentry *dentry);
int eggs_get_attributes_reply(struct eggs_reader *r, struct wire_attributes *attributes);
int eggs_get_target_reply(struct eggs_reader *r, const u8 **target, u32 *len);
int eggs_get_xattr_reply(struct eggs_reader *r, const u8 **value, u32 *len);
/* These leave @r at the items and give their number. The functions below read one each. */
int eggs_get_extents_reply(struct eggs_reader *r, u32 *extents, struct wire_content_stamp *content);
int eggs_get_xattrs_reply(struct eggs_reader *r, u32 *xattrs);
/*
 * Checks all entries before the first is used. They have to come in order and behind @after: else a
 * listing might never end.
 */
int eggs_get_listing_reply(struct eggs_reader *r, const struct eggs_cursor *after, u32 *entries,
			   bool *more);
void eggs_get_entry(struct eggs_reader *r, struct eggs_entry *entry);
void eggs_get_extent(struct eggs_reader *r, struct eggs_extent *extent);
void eggs_get_xattr(struct eggs_reader *r, const u8 **name, u32 *name_len, const u8 **value,
		    u32 *value_len);

int eggs_get_map_reply(struct eggs_reader *r, struct wire_cluster_map *map);
void eggs_get_group(struct eggs_reader *r, struct eggs_group *group);

#endif
