// SPDX-License-Identifier: GPL-2.0-only
/* Questions and their answers: see messages.h. Also built in user space, by tests/. */
#include "codec/messages.h"

void eggs_put_map(struct eggs_writer *w)
{
	struct wire_registry_call call = { .request.kind = wire_registry_request_is_get_map };

	wire_put_registry_call(w, &call);
}

void eggs_put_shard_head(struct eggs_writer *w, u8 shard, const struct wire_request_id *id,
			 const struct wire_file_place *place)
{
	struct wire_option_file_place *sent_place;
	struct wire_shard_call call;

	/* An initializer would clear only one member of the union. */
	memset(&call, 0, sizeof(call));
	call.shard = shard;
	if (id) {
		call.request.kind = wire_shard_request_is_change;
		call.request.change.id = *id;
		sent_place = &call.request.change.place;
	} else {
		call.request.kind = wire_shard_request_is_query;
		call.request.query.route.kind = wire_query_route_is_leader;
		sent_place = &call.request.query.place;
	}
	if (place) {
		sent_place->is_some = true;
		sent_place->value = *place;
	}
	wire_put_shard_call(w, &call);
}

void eggs_put_lookup(struct eggs_writer *w, u64 dir, const void *name, u32 len)
{
	EGGS_PUT(w, shard_query, lookup, .dir = dir, .name = { name, len });
}

void eggs_put_stat(struct eggs_writer *w, u64 inode)
{
	EGGS_PUT(w, shard_query, stat, .inode = inode);
}

void eggs_put_list(struct eggs_writer *w, u64 dir, const struct eggs_cursor *after, u32 limit)
{
	struct wire_directory_cursor cursor = {
		.hash = after->hash,
		.name = { after->name_len > 0, { after->name, after->name_len } },
	};

	EGGS_PUT(w, shard_query, list, .dir = dir, .after = { after->begun, cursor },
		 .limit = limit);
}

void eggs_put_readlink(struct eggs_writer *w, u64 inode)
{
	EGGS_PUT(w, shard_query, read_link, .inode = inode);
}

void eggs_put_extents(struct eggs_writer *w, u64 inode, u64 offset, u32 limit, u64 cookie,
		      u64 version)
{
	EGGS_PUT(w, shard_query, extents, .file = inode, .offset = offset, .limit = limit,
		 .cookie = { cookie != 0, cookie }, .version = { version != 0, version });
}

void eggs_put_getxattr(struct eggs_writer *w, u64 inode, const void *name, u32 len)
{
	EGGS_PUT(w, shard_query, get_xattr, .inode = inode, .name = { name, len });
}

void eggs_put_listxattrs(struct eggs_writer *w, u64 inode)
{
	EGGS_PUT(w, shard_query, list_xattrs, .inode = inode);
}

void eggs_put_read(struct eggs_writer *w, u64 disk_id, const struct wire_block_range *ranges,
		   u32 count)
{
	if (count == 1)
		EGGS_PUT(w, block_request, read, .disk_id = disk_id, .block = ranges->block,
			 .page = ranges->page, .pages = ranges->pages,
			 .checksum = ranges->checksum);
	else
		EGGS_PUT(w, block_request, read_many, .disk_id = disk_id,
			 .ranges = { ranges, count });
}

void eggs_put_report(struct eggs_writer *w, const struct eggs_block *block, u64 file, u64 offset)
{
	EGGS_PUT(w, block_request, report, .disk_id = block->disk_id, .block = block->block,
		 .file = file, .offset = offset);
}

/* Of most errors the module needs only the kind. So it also understands those of newer servers. */
int eggs_get_result(struct eggs_reader *r, struct eggs_outcome *outcome)
{
	bool is_error = eggs_get_bool(r);
	struct wire_call_error_not_leader hint;
	u32 kind = is_error ? eggs_get_int(r, 32) : 0;

	*outcome = (struct eggs_outcome){ .refusal = EGGS_NOT_REFUSED };
	if (r->bad)
		return -EPROTO;
	if (!is_error)
		return 0;
	switch (kind) {
	case wire_call_error_is_refused:
		kind = eggs_get_int(r, 32);
		if (r->bad)
			return -EPROTO;
		outcome->elsewhere = kind == wire_refusal_is_locked; /* by a rename, which ends soon */
		outcome->refusal = kind;
		return -wire_refusal_errno(kind);
	case wire_call_error_is_not_leader:
		wire_get_call_error_not_leader(r, &hint);
		if (!eggs_reader_done(r))
			return -EPROTO;
		if (hint.leader.is_some)
			outcome->leader = hint.leader.value;
		outcome->elsewhere = true;
		return -EAGAIN;
	case wire_call_error_is_malformed:
		return -EPROTO;
	case wire_call_error_is_forbidden:
		return -EPERM;
	default: /* not here, overloaded, too late, not available */
		outcome->elsewhere = true;
		return -EAGAIN;
	}
}

int eggs_enter_list(struct eggs_reader *r, const struct eggs_list *list, u32 most, u32 *count)
{
	if (list->count > most)
		return -EPROTO;
	*r = list->items;
	*count = list->count;
	return 0;
}

static int get_read_refusal(struct eggs_reader *r)
{
	switch (eggs_get_int(r, 32)) {
	case wire_block_refusal_is_disk_failed:
	case wire_block_refusal_is_was_erased:
	case wire_block_refusal_is_bad_range:
	case wire_block_refusal_is_damaged:
	case wire_block_refusal_is_unreadable:
	case wire_block_refusal_is_not_found:
		return -ENODATA;
	default:
		return -EIO;
	}
}

int eggs_get_pages(struct eggs_reader *r, u32 pages)
{
	struct wire_block_reply reply;

	if (eggs_get_bool(r))
		return get_read_refusal(r);
	if (!EGGS_GET(r, block_reply, pages, &reply))
		return -EIO;
	*r = reply.pages.checksums.items;
	return reply.pages.checksums.count == pages ? 0 : -EPROTO;
}

static bool is_inode(u64 inode)
{
	return eggs_inode_kind(inode) >= EGGS_DIRECTORY && eggs_inode_kind(inode) <= EGGS_SYMLINK;
}

bool eggs_are_attributes(const struct wire_attributes *attributes)
{
	return is_inode(attributes->inode) && is_inode(attributes->version) &&
	       attributes->size <= EGGS_FILE_BYTES_MAX;
}

/* Whether it has 1 to @most bytes, and no NUL. */
static bool is_text(struct eggs_bytes text, u32 most)
{
	return text.len > 0 && text.len <= most && !memchr(text.at, 0, text.len);
}

static bool take_dentry(const struct wire_dentry *told, struct eggs_dentry *dentry)
{
	dentry->inode = told->inode;
	dentry->has_attributes = told->attributes.is_some;
	if (!dentry->has_attributes)
		return is_inode(dentry->inode);
	dentry->attributes = told->attributes.value;
	return eggs_are_attributes(&dentry->attributes) &&
	       dentry->attributes.inode == dentry->inode;
}

int eggs_get_dentry_reply(struct eggs_reader *r, struct eggs_dentry *dentry)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, dentry, &reply) || !take_dentry(&reply.dentry, dentry))
		return -EPROTO;
	return 0;
}

int eggs_get_attributes_reply(struct eggs_reader *r, struct wire_attributes *attributes)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, attributes, &reply) || !eggs_are_attributes(&reply.attributes))
		return -EPROTO;
	*attributes = reply.attributes;
	return 0;
}

int eggs_get_target_reply(struct eggs_reader *r, const u8 **target, u32 *len)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, target, &reply) ||
	    !is_text(reply.target, EGGS_SYMLINK_BYTES_MAX))
		return -EPROTO;
	*target = reply.target.at;
	*len = reply.target.len;
	return 0;
}

int eggs_get_xattr_reply(struct eggs_reader *r, const u8 **value, u32 *len)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, xattr, &reply) ||
	    reply.xattr.len > EGGS_XATTR_VALUE_BYTES_MAX)
		return -EPROTO;
	*value = reply.xattr.at;
	*len = reply.xattr.len;
	return 0;
}

int eggs_get_extents_reply(struct eggs_reader *r, u32 *extents, struct wire_content_stamp *content)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, extents, &reply) ||
	    eggs_inode_kind(reply.extents.content.version) != EGGS_FILE ||
	    reply.extents.content.size > EGGS_FILE_BYTES_MAX)
		return -EPROTO;
	*content = reply.extents.content;
	return eggs_enter_list(r, &reply.extents.extents, EGGS_LIST_ENTRIES_MAX, extents);
}

int eggs_get_xattrs_reply(struct eggs_reader *r, u32 *xattrs)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, xattrs, &reply))
		return -EPROTO;
	return eggs_enter_list(r, &reply.xattrs, EGGS_XATTRS_MAX, xattrs);
}

/* A name goes to programs as it is: one with a slash, or "..", could lead them elsewhere. */
static bool is_name(struct eggs_bytes name)
{
	if (!is_text(name, EGGS_NAME_BYTES_MAX) || memchr(name.at, '/', name.len))
		return false;
	return name.len > 2 || memcmp(name.at, "..", name.len);
}

void eggs_get_entry(struct eggs_reader *r, struct eggs_entry *entry)
{
	struct wire_list_entry told;

	wire_get_list_entry(r, &told);
	if (told.hash >> 63 || !is_name(told.name) || !take_dentry(&told.dentry, &entry->dentry))
		eggs_reader_fail(r);
	entry->hash = told.hash;
	entry->name = told.name.at;
	entry->name_len = told.name.len;
}

/* Names with the same hash are in the order of their bytes. */
static bool is_behind(const struct eggs_entry *entry, u64 hash, const u8 *name, u32 name_len)
{
	int order;

	if (entry->hash != hash || name_len == 0)
		return entry->hash >= hash;
	order = memcmp(entry->name, name, entry->name_len < name_len ? entry->name_len : name_len);
	return order > 0 || (order == 0 && entry->name_len > name_len);
}

static bool are_in_order(struct eggs_list entries, const struct eggs_cursor *after)
{
	u64 hash = after->begun ? after->hash : 0;
	u32 name_len = after->begun ? after->name_len : 0;
	const u8 *name = after->name;
	struct eggs_entry entry;

	for (; entries.count; entries.count--) {
		eggs_get_entry(&entries.items, &entry);
		if (entries.items.bad || !is_behind(&entry, hash, name, name_len))
			return false;
		hash = entry.hash;
		name = entry.name;
		name_len = entry.name_len;
	}
	return true;
}

int eggs_get_listing_reply(struct eggs_reader *r, const struct eggs_cursor *after, u32 *entries,
			   bool *more)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, listing, &reply) ||
	    !are_in_order(reply.listing.entries, after) ||
	    (reply.listing.more && !reply.listing.entries.count))
		return -EPROTO;
	*more = reply.listing.more;
	return eggs_enter_list(r, &reply.listing.entries, EGGS_LIST_ENTRIES_MAX, entries);
}

void eggs_get_xattr(struct eggs_reader *r, const u8 **name, u32 *name_len, const u8 **value,
		    u32 *value_len)
{
	struct wire_xattr told;

	wire_get_xattr(r, &told);
	if (!is_text(told.name, EGGS_NAME_BYTES_MAX) || told.value.len > EGGS_XATTR_VALUE_BYTES_MAX)
		eggs_reader_fail(r);
	*name = told.name.at;
	*name_len = told.name.len;
	*value = told.value.at;
	*value_len = told.value.len;
}

static bool fits(const struct eggs_extent *e, u32 blocks)
{
	u64 block_bytes = (u64)e->stripes * e->cell_bytes;

	return e->data >= 1 && e->data <= EGGS_DATA_BLOCKS_MAX &&
	       e->parity <= EGGS_PARITY_BLOCKS_MAX && blocks == (u32)e->data + e->parity &&
	       e->stripes >= 1 && e->stripes <= EGGS_STRIPES_MAX && e->cell_bytes > 0 &&
	       e->cell_bytes % EGGS_PAGE_BYTES == 0 && block_bytes <= EGGS_BLOCK_BYTES_MAX &&
	       e->skipped + e->size <= block_bytes * e->data && e->size <= EGGS_EXTENT_BYTES_MAX;
}

static bool take_blocks(struct wire_extent_body_blocks *told, struct eggs_extent *extent)
{
	struct wire_extent_block block;

	extent->data = told->layout.scheme.data;
	extent->parity = told->layout.scheme.parity;
	extent->stripes = told->layout.stripes;
	extent->cell_bytes = told->layout.cell_bytes;
	if (!fits(extent, told->blocks.count))
		return false;
	for (u32 i = 0; i < told->blocks.count; i++) {
		wire_get_extent_block(&told->blocks.items, &block);
		extent->blocks[i].block = block.block;
		extent->blocks[i].disk_id = block.disk_id;
		extent->blocks[i].checksum = block.checksum;
		/* A damaged block may have intact pages, and each page is verified. */
		extent->blocks[i].stored = block.state.kind == wire_block_state_is_stored ||
					   block.state.kind == wire_block_state_is_damaged;
	}
	return true;
}

static bool take_extent(struct wire_extent *told, struct eggs_extent *extent)
{
	extent->offset = told->offset;
	extent->size = told->size;
	extent->skipped = told->slice.is_some ? told->slice.value.skipped : 0;
	extent->kind = told->body.kind;
	extent->bytes = NULL;
	extent->data = 0;
	extent->parity = 0;
	if (!told->size || told->offset > EGGS_FILE_BYTES_MAX || told->size > EGGS_FILE_BYTES_MAX)
		return false;
	if (extent->skipped > EGGS_FILE_BYTES_MAX || extent->skipped % EGGS_PAGE_BYTES)
		return false;
	switch (extent->kind) {
	case EGGS_INLINE:
		extent->bytes = told->body.inlined.at;
		return told->body.inlined.len >= told->size &&
		       told->body.inlined.len <= EGGS_INLINE_BYTES_MAX;
	case EGGS_HOLE:
		return true;
	case EGGS_BLOCKS:
		return take_blocks(&told->body.blocks, extent);
	}
	return false;
}

void eggs_get_extent(struct eggs_reader *r, struct eggs_extent *extent)
{
	struct wire_extent told;

	wire_get_extent(r, &told);
	if (r->bad || !take_extent(&told, extent))
		eggs_reader_fail(r);
}

int eggs_get_map_reply(struct eggs_reader *r, struct wire_cluster_map *map)
{
	struct wire_registry_reply reply;

	if (!EGGS_GET(r, registry_reply, map, &reply) || reply.map.nodes.count > EGGS_NODES_MAX ||
	    reply.map.disks.count > EGGS_DISKS_MAX || reply.map.groups.count > EGGS_GROUPS_MAX ||
	    reply.map.quotas.count > EGGS_QUOTAS_MAX)
		return -EPROTO;
	*map = reply.map;
	return 0;
}

void eggs_get_group(struct eggs_reader *r, struct eggs_group *group)
{
	struct wire_group_info told;

	wire_get_group_info(r, &told);
	if (told.replicas.count > EGGS_REPLICAS_MAX) {
		eggs_reader_fail(r);
		return;
	}
	group->count = told.replicas.count;
	for (u32 i = 0; i < group->count; i++)
		group->replicas[i] = eggs_get_int(&told.replicas.items, 64);
	group->leader = told.leader.is_some ? told.leader.value : 0;
}
