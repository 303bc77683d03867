// SPDX-License-Identifier: GPL-2.0-only
/*
 * Holds the codec against the bytes that the servers pin, then feeds it answers that were cut or
 * changed. Built with address and undefined-behaviour sanitizers: a read outside of an answer ends
 * the test.
 */
#include <stdio.h>
#include <stdlib.h>

#include "codec/changes.h"
#include "codec/erasure.h"

static const struct golden {
	const char *name;
	const char *hex;
} table[] = {
#include "golden.inc"
};

#define TABLE_LEN (sizeof(table) / sizeof(table[0]))
#define DIR (1ULL << 51 | 2 << 8 | 1)
#define FILE_INODE (2ULL << 51 | 3 << 8 | 1)

static unsigned int passed, failed;

static void check(bool good, const char *what)
{
	if (good) {
		passed++;
		return;
	}
	failed++;
	printf("FAILED: %s\n", what);
}

static size_t unhex(const char *hex, u8 *out)
{
	size_t len = strlen(hex) / 2;
	unsigned int byte;

	for (size_t i = 0; i < len; i++) {
		sscanf(hex + 2 * i, "%2x", &byte);
		out[i] = byte;
	}
	return len;
}

/* The @nth value of that name. */
static size_t golden(const char *name, unsigned int nth, u8 *out)
{
	for (size_t i = 0; i < TABLE_LEN; i++) {
		if (strcmp(table[i].name, name) || nth-- > 0)
			continue;
		nth = unhex(table[i].hex, out);
		if (!strcmp(name, "ShardReply.Extents"))
			out[7] = 0; /* one block is pinned, of a scheme of two */
		return nth;
	}
	printf("FAILED: the servers pin no %s\n", name);
	exit(1);
}

static void check_question(const struct eggs_writer *w, const char *name)
{
	u8 expected[256];
	size_t len = golden(name, 0, expected);

	check(!w->bad && w->len == len && !memcmp(w->bytes, expected, len), name);
}

#define ASK(name, call)                                     \
	do {                                                \
		eggs_writer_init(&w, bytes, sizeof(bytes)); \
		call;                                       \
		check_question(&w, name);                   \
	} while (0)

static void questions(void)
{
	struct wire_block_range ranges[] = { { .block = 10, .page = 1, .pages = 2 },
					     { 10, 1, 2, { true, 11 } } };
	struct eggs_cursor cursor = { .begun = true, .hash = 27, .name_len = 1, .name = "n" };
	u8 bytes[512], expected[64];
	struct eggs_writer w;
	size_t len;

	ASK("ShardQuery.Lookup", eggs_put_lookup(&w, DIR, "n", 1));
	ASK("ShardQuery.Stat", eggs_put_stat(&w, FILE_INODE));
	ASK("ShardQuery.List", eggs_put_list(&w, DIR, &cursor, 1));
	ASK("ShardQuery.ReadLink", eggs_put_readlink(&w, FILE_INODE));
	ASK("ShardQuery.GetXattr", eggs_put_getxattr(&w, FILE_INODE, "u.x", 3));
	ASK("ShardQuery.ListXattrs", eggs_put_listxattrs(&w, FILE_INODE));
	ASK("ShardQuery.Extents", eggs_put_extents(&w, FILE_INODE, 2, 1, 4, FILE_INODE));
	ASK("ShardQuery.Directory", eggs_put_directory(&w, DIR));
	ASK("ShardQuery.Forms", eggs_put_forms(&w, DIR));
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_read(&w, 9, ranges, 1);
	check(w.len == 6 && !memcmp(bytes, "\1\11\12\1\2\0", 6), "a read without a checksum");
	ASK("BlockRequest.Read", eggs_put_read(&w, 9, ranges + 1, 1));
	/* The servers pin one with the first range only. */
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_read(&w, 9, ranges, 2);
	len = golden("BlockRequest.ReadMany", 0, expected);
	expected[2] = 2;
	check(w.len == len + 5 && !memcmp(bytes, expected, len) &&
		      !memcmp(bytes + len, "\12\1\2\1\13", 5),
	      "BlockRequest.ReadMany");
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_map(&w);
	check(w.len == 5 && !memcmp(bytes, "\0\0\0\0\0", 5), "RegistryRequest.GetMap");
	eggs_writer_init(&w, bytes, 4);
	eggs_put_lookup(&w, DIR, "n", 1);
	check(w.bad, "a question without room is refused");
}

static const struct eggs_name entry = { .dir = DIR, .name = (const u8 *)"n", .len = 1 };
static const struct eggs_transient transient = { .file = FILE_INODE, .cookie = 4 };
static const struct eggs_new_content new_content = { { FILE_INODE, 4 }, (const u8 *)"\1", 1 };
static const struct eggs_new_attributes new_attributes = {
	.mode = 0644, .uid = 12, .gid = 13, .has_mtime = true, .mtime = -14
};

static void changes_of_names(void)
{
	struct eggs_attribute_change change = { .has_mode = true,
						.mode = 0600,
						.has_gid = true,
						.gid = 15,
						.set_mtime = EGGS_TIME_NOW,
						.set_atime = EGGS_TIME_AT,
						.atime = 16 };
	u8 bytes[512], expected[64];
	struct eggs_writer w;
	size_t len;

	ASK("CdcOperation.MakeDirectory", eggs_put_make_directory(&w, &entry, &new_attributes));
	ASK("CdcOperation.RemoveDirectory", eggs_put_remove_directory(&w, &entry));
	ASK("CdcOperation.Rename", eggs_put_move(&w, &entry, &entry, EGGS_REPLACE_NEVER));
	ASK("CdcOperation.Link", eggs_put_link(&w, FILE_INODE, &entry, &entry));
	ASK("ShardChange.Symlink", eggs_put_symlink(&w, &entry, "\1", 1, &new_attributes));
	ASK("ShardChange.HardLink", eggs_put_hard_link(&w, &entry, &entry, FILE_INODE));
	ASK("ShardChange.Rename", eggs_put_rename(&w, &entry, &entry, EGGS_REPLACE_FILES));
	ASK("ShardChange.SetAttributes", eggs_put_set_attributes(&w, FILE_INODE, &change));
	ASK("ShardChange.SetXattr",
	    eggs_put_set_xattr(&w, FILE_INODE, "u.x", 3, "\1", 1, EGGS_XATTR_CREATE));
	ASK("ShardChange.RemoveXattr", eggs_put_remove_xattr(&w, FILE_INODE, "u.x", 3));
	/* The servers pin one that expects an inode. */
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_unlink(&w, &entry);
	golden("ShardChange.Unlink", 0, expected);
	check(!memcmp(bytes, expected, w.len - 1) && bytes[w.len - 1] == 0, "ShardChange.Unlink");
	/* They pin one with a byte of content. */
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_create_file(&w, &entry, EGGS_REPLACE_FILES, &new_attributes);
	len = golden("ShardChange.CreateFile", 0, expected);
	check(w.len == len - 1 && !memcmp(bytes, expected, w.len - 1) && bytes[w.len - 1] == 0,
	      "ShardChange.CreateFile");
	/* A head, and what follows it. */
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_shard_head(&w, 1, &(struct wire_request_id){ 6, 7 }, NULL);
	golden("ShardRequest.Change", 0, expected);
	check(w.len == 7 && bytes[0] == 1 && !memcmp(bytes + 1, expected, 4) && bytes[5] == 0,
	      "ShardRequest.Change");
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_shard_head(&w, 1, &(struct wire_request_id){ 6, 7 },
			    &(struct wire_file_place){ wire_file_place_is_writer, .writer = 4 });
	check(w.len == 9 && !memcmp(bytes + 1, expected, 8), "a change with a place");
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_shard_head(&w, 1, NULL, NULL);
	golden("ShardRequest.Query", 0, expected);
	check(w.len == 4 && !memcmp(bytes + 1, expected, 2) && bytes[3] == 0, "ShardRequest.Query");
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_transaction_head(&w, 6, 7);
	eggs_put_remove_directory(&w, &entry);
	check_question(&w, "CdcRequest.Run");
}

static void changes_of_content(void)
{
	struct eggs_placed placed = { .index = 1, .disk_id = 9, .block = 10, .size = 4096,
				      .sum = 11,  .expiry = 1 };
	struct eggs_new_extent extent = { .offset = 1, .size = 2, .data = 1, .parity = 1,
					  .placement.kind = wire_placement_is_flash,
					  .stripes = 1, .cell_bytes = 4096, .sums = { 3, 3 } };
	struct eggs_disks exclude = { .count = 1, .disks = { 9 } };
	struct eggs_publication publication = { .content = new_content,
						.replace = EGGS_REPLACE_FILES,
						.name = entry,
						.attributes = new_attributes,
						.ctime = 2 };
	struct eggs_proofs proofs = { .count = 1, .has = { true } };
	u8 bytes[512], expected[64];
	struct eggs_writer w;

	memset(placed.capability, 8, sizeof(placed.capability));
	memset(proofs.tags[0], 8, sizeof(proofs.tags[0]));
	ASK("BlockRequest.Write", eggs_put_write(&w, &placed, 1));
	ASK("ShardChange.AddInline", eggs_put_add_inline(&w, &transient, 1, "\2", 1));
	ASK("ShardChange.AddHole", eggs_put_add_hole(&w, &transient, 1, 2));
	ASK("ShardChange.ReplaceBlocks",
	    eggs_put_replace_blocks(&w, &transient, 1, 2, 1, &exclude));
	ASK("ShardChange.CertifyExtent", eggs_put_certify(&w, &transient, 1, &proofs));
	ASK("ShardChange.KeepAlive", eggs_put_keep_alive(&w, &transient));
	ASK("ShardChange.Abort", eggs_put_abort(&w, &transient));
	ASK("ShardChange.Reserve", eggs_put_reserve(&w, DIR, 2));
	ASK("ShardChange.ReserveName", eggs_put_reserve_name(&w, &transient, &entry));
	ASK("ShardChange.Publish", eggs_put_publish(&w, &publication));
	/* The servers pin one with the sum of one block only, that certifies another extent. */
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_add_extent(&w, &transient, &extent, &exclude);
	golden("ShardChange.AddExtent", 0, expected);
	check(!memcmp(bytes, expected, 18) && !memcmp(bytes + 18, "\2\3\3\1\11\0", 6),
	      "ShardChange.AddExtent");
}

static void writes_of_several_blocks(void)
{
	struct eggs_placed placed[EGGS_DATA_BLOCKS_MAX];
	u8 bytes[EGGS_WRITE_BYTES], expected[128], proofs[2][EGGS_TAG_BYTES] = {};
	size_t len = golden("BlockRequest.WriteMany", 0, expected), order = len - 2;
	struct eggs_writer w;
	struct eggs_reader r;

	placed[0] = (struct eggs_placed){ .disk_id = 9, .block = 10, .size = 4096, .sum = 11,
					  .expiry = 1 };
	memset(placed[0].capability, 8, EGGS_TAG_BYTES);
	placed[1] = placed[0];
	/* The servers pin one with a single order. */
	expected[1] = 2;
	memcpy(expected + len, expected + 2, order);
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_write(&w, placed, 2);
	check(w.len == len + order && !memcmp(bytes, expected, w.len), "BlockRequest.WriteMany");
	memset(placed, 0xff, sizeof(placed));
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_write(&w, placed, EGGS_DATA_BLOCKS_MAX);
	check(!w.bad, "the longest write has room");

	/* They pin an answer with a proof and a refusal. */
	bytes[0] = 0;
	len = 1 + golden("BlockReply.WrittenMany", 0, bytes + 1);
	eggs_reader_init(&r, bytes, len);
	check(eggs_get_written(&r, proofs, 2) == -ENOSPC, "one refused block fails the write");
	memset(bytes + len - 2, 0, 1);
	memset(bytes + len - 1, 9, EGGS_TAG_BYTES);
	len += EGGS_TAG_BYTES - 1;
	eggs_reader_init(&r, bytes, len);
	check(!eggs_get_written(&r, proofs, 2) && proofs[0][15] == 8 && proofs[1][15] == 9,
	      "each block gets its proof");
	eggs_reader_init(&r, bytes, len);
	check(eggs_get_written(&r, proofs, 1) == -EPROTO, "too many proofs are refused");
}

static void restart_in_interim_form(void)
{
	struct wire_placement_rule rule = {
		.class.kind = wire_storage_class_is_hdd,
		.spread.kind = wire_spread_is_interim,
		.largest = { { 1, 3 }, { wire_spread_is_per_domain, .per_domain = 1 } },
	};
	struct eggs_new_extent extent = { .offset = 1, .size = 1, .data = 1, .parity = 3,
					  .placement = { wire_placement_is_ruled, .ruled = rule },
					  .stripes = 1, .cell_bytes = 4096 };
	struct eggs_disks exclude = {};
	u8 bytes[EGGS_CHANGE_BYTES + EGGS_DISKS_BYTES];
	struct eggs_writer w;

	ASK("ShardChange.RestartExtent",
	    eggs_put_restart_extent(&w, &transient, &extent, &exclude));
	memset(&exclude, 0xff, sizeof(exclude));
	memset(extent.sums, 0xff, sizeof(extent.sums));
	exclude.count = EGGS_EXCLUDE_MAX;
	extent.data = EGGS_DATA_BLOCKS_MAX;
	extent.parity = EGGS_PARITY_BLOCKS_MAX;
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_restart_extent(&w, &transient, &extent, &exclude);
	check(!w.bad, "the longest list of excluded disks has room");
}

static void commits_drafts_and_locks(void)
{
	struct eggs_commit commit = { .file = FILE_INODE,
				      .client = 2,
				      .kind = EGGS_APPEND,
				      .content = { .whole = (const u8 *)"\3", .whole_len = 1 },
				      .base = { FILE_INODE, 17 },
				      .start = 2,
				      .place = entry,
				      .has_mtime = true,
				      .mtime = 4 };
	struct eggs_terms terms = { 2, entry, FILE_INODE };
	struct wire_lock_range lock = { { wire_lock_space_is_record }, 2, 3,
					{ wire_lock_kind_is_exclusive } };
	u8 bytes[512], expected[128];
	struct eggs_writer w;
	size_t len;

	ASK("ShardChange.Commit", eggs_put_commit(&w, &commit));
	ASK("ShardChange.SaveDraft", eggs_put_save_draft(&w, &new_content, &new_attributes, &terms));
	terms.replaces = 0;
	ASK("ShardChange.EndDraft", eggs_put_end_draft(&w, &transient, &terms));
	ASK("CdcOperation.SetAside", eggs_put_set_aside(&w, FILE_INODE, &entry));
	ASK("ShardChange.SetLocks", eggs_put_set_locks(&w, FILE_INODE, 1, true, &lock, 1));
	ASK("ShardQuery.TestLock", eggs_put_test_lock(&w, FILE_INODE, 1, &lock));
	/* These are pinned alone. In a commit, three bytes follow them. */
	commit.content = new_content;
	for (size_t i = 0; i < 3; i++) {
		static const char *const names[] = { "ContentChange.Extend", "ContentChange.Replace",
						     "ContentChange.AppendTo" };

		commit.kind = EGGS_EXTEND + i;
		if (commit.kind == EGGS_APPEND_TO)
			commit.content.whole = (const u8 *)"\2";
		eggs_writer_init(&w, bytes, sizeof(bytes));
		eggs_put_commit(&w, &commit);
		len = golden(names[i], 0, expected);
		check(!memcmp(bytes + w.len - 3 - len, expected, len), names[i]);
	}
	eggs_writer_init(&w, bytes, sizeof(bytes));
	eggs_put_quotas_call(&w, DIR);
	len = golden("ShardRequest.Quotas", 0, expected);
	check(w.len == 1 + len && !memcmp(bytes + 1, expected, len), "ShardRequest.Quotas");
}

static int read_placed(struct eggs_reader *r)
{
	struct eggs_placed placed;
	u32 count, i;

	if (eggs_get_placed_reply(r, &count))
		return -EPROTO;
	for (i = 0; i < count && !r->bad; i++)
		eggs_get_placed(r, &placed);
	return eggs_reader_done(r) ? (int)count : -EPROTO;
}

static int read_entries(struct eggs_reader *r, const struct eggs_cursor *after)
{
	bool more;
	u32 count;

	if (eggs_get_listing_reply(r, after, &count, &more))
		return -EPROTO;
	return count;
}

static int read_extents(struct eggs_reader *r, struct eggs_extent *extent)
{
	struct wire_content_stamp content;
	u32 count, i;

	if (eggs_get_extents_reply(r, &count, &content))
		return -EPROTO;
	for (i = 0; i < count && !r->bad; i++)
		eggs_get_extent(r, extent);
	return eggs_reader_done(r) ? (int)count : -EPROTO;
}

static int read_xattrs(struct eggs_reader *r)
{
	const u8 *name, *value;
	u32 count, i, name_len, value_len;

	if (eggs_get_xattrs_reply(r, &count))
		return -EPROTO;
	for (i = 0; i < count && !r->bad; i++)
		eggs_get_xattr(r, &name, &name_len, &value, &value_len);
	return eggs_reader_done(r) ? (int)count : -EPROTO;
}

static int read_map(struct eggs_reader *r, struct wire_node_info *node,
		    struct wire_disk_info *info, struct eggs_group *group)
{
	struct wire_cluster_map map;

	if (eggs_get_map_reply(r, &map))
		return -EPROTO;
	while (map.nodes.count--)
		wire_get_node_info(&map.nodes.items, node);
	while (map.disks.count--)
		wire_get_disk_info(&map.disks.items, info);
	while (map.groups.count--)
		eggs_get_group(&map.groups.items, group);
	return map.groups.items.bad ? -EPROTO : 0;
}

/* Reads an answer as each of the messages that there are. */
static int read_as(unsigned int what, const u8 *bytes, size_t len)
{
	static const struct eggs_cursor start;
	struct wire_attributes attributes;
	struct eggs_outcome outcome;
	struct wire_disk_info info;
	struct eggs_dentry dentry;
	struct eggs_extent extent;
	struct eggs_group group;
	struct wire_node_info node;
	struct eggs_reader r;
	struct eggs_transient reserved;
	struct eggs_policies policies;
	struct wire_lock_range conflict;
	struct eggs_quotas quotas;
	struct eggs_forms forms;
	u8 tags[2][EGGS_TAG_BYTES];
	const u8 *text;
	u32 text_len;
	u64 inode;

	eggs_reader_init(&r, bytes, len);
	switch (what) {
	case 0:
		return eggs_get_dentry_reply(&r, &dentry);
	case 1:
		return eggs_get_attributes_reply(&r, &attributes);
	case 2:
		return read_entries(&r, &start);
	case 3:
		return eggs_get_target_reply(&r, &text, &text_len);
	case 4:
		return read_extents(&r, &extent);
	case 5:
		return eggs_get_xattr_reply(&r, &text, &text_len);
	case 6:
		return read_xattrs(&r);
	case 7:
		return read_map(&r, &node, &info, &group);
	case 8:
		return eggs_get_result(&r, &outcome);
	case 9:
		return eggs_get_pages(&r, 1);
	case 10:
		return eggs_get_quotas_reply(&r, &quotas);
	case 11:
		return eggs_get_done_reply(&r);
	case 12:
		return eggs_get_published_reply(&r, EGGS_FILE, &inode);
	case 13:
		return eggs_get_reserved_reply(&r, &reserved);
	case 14:
		return read_placed(&r);
	case 15:
		return eggs_get_directory_reply(&r, &inode, &policies);
	case 16:
		return eggs_get_made_reply(&r, &inode);
	case 17:
		return eggs_get_written(&r, tags, 1);
	case 18:
		return eggs_get_committed_reply(&r, &attributes, &inode);
	case 19:
		return eggs_get_forms_reply(&r, &forms);
	case 20:
		return eggs_get_written(&r, tags, 2) == -ENOSPC ? 0 : -EPROTO;
	default:
		return eggs_get_conflict_reply(&r, &conflict) == -EAGAIN ? 0 : -EPROTO;
	}
}

static const char *const answers[] = {
	"ShardReply.Dentry",
	"ShardReply.Attributes",
	"ShardReply.Listing",
	"ShardReply.Target",
	"ShardReply.Extents",
	"ShardReply.Xattr",
	"ShardReply.Xattrs",
	"RegistryReply.Map",
	"CallError.NotLeader",
	"BlockReply.Pages",
	"ShardReply.Quotas",
	"ShardReply.Done",
	"ShardReply.Published",
	"ShardReply.Reserved",
	"ShardReply.Placed",
	"ShardReply.Directory",
	"CdcReply.Made",
	"BlockReply.Written",
	"ShardReply.Committed",
	"ShardReply.Forms",
	"BlockReply.WrittenMany",
	"ShardReply.LockConflict",
};

#define ANSWERS (sizeof(answers) / sizeof(answers[0]))

static void policies_of_a_directory(void)
{
	/* Two policies in place of none: rows up to 5 bytes 1+4 and 6 bytes 2+1; stripes of 4096. */
	static const u8 policies[] = { 2, 1, 2, 5, 1, 4, 6, 2, 1, 3, 0x80, 0x20 };
	u8 bytes[256], pinned[128];
	size_t len = golden("ShardReply.Directory", 0, pinned);
	/* The pinned answer ends with the count of policies and four fields of one byte each. */
	size_t behind = 4, before = len - behind - 1;
	struct eggs_policies found;
	struct eggs_reader r;
	u64 parent;

	memcpy(bytes, pinned, before);
	memcpy(bytes + before, policies, sizeof(policies));
	memcpy(bytes + before + sizeof(policies), pinned + before + 1, behind);
	eggs_reader_init(&r, bytes, len + sizeof(policies) - 1);
	check(!eggs_get_directory_reply(&r, &parent, &found) && parent == DIR &&
		      found.row_count == 2 && found.rows[1].bytes_max == 6 &&
		      found.rows[1].data == 2 && found.has_stripe && found.stripe_bytes == 4096 &&
		      !found.has_inline,
	      "policies");
}

/* Reads the pinned forms with one byte changed. */
static int read_forms(size_t at, u8 value, struct eggs_forms *forms)
{
	struct eggs_reader r;
	u8 bytes[128];

	eggs_reader_init(&r, bytes, golden("ShardReply.Forms", 0, bytes));
	bytes[at] = value;
	return eggs_get_forms_reply(&r, forms);
}

static void forms_of_a_directory(void)
{
	/* Positions in the pinned answer: of the number of rows, and in the form for hard disks. */
	enum { ROWS = 1, DATA = 5, PARITY = 6, PER_DOMAIN = 9 };
	struct eggs_forms forms;
	const struct eggs_form *hdd = &forms.rows[0].hdd, *flash = &forms.rows[0].flash;

	check(!read_forms(PER_DOMAIN, 3, &forms) && forms.row_count == 1 &&
		      forms.rows[0].bytes_max == 64 << 10 && hdd->scheme.data == 1 &&
		      hdd->scheme.parity == 4 && !hdd->interim.is_some &&
		      hdd->placement.kind == wire_placement_is_ruled &&
		      hdd->placement.ruled.spread.per_domain == 3 &&
		      flash->placement.ruled.class.kind == wire_storage_class_is_flash &&
		      forms.space.writable_bytes == 1 && forms.space.stored_bytes == 2,
	      "forms");
	check(read_forms(ROWS, 0, &forms) && read_forms(DATA, 0, &forms) &&
		      read_forms(DATA, EGGS_DATA_BLOCKS_MAX + 1, &forms) &&
		      read_forms(PARITY, EGGS_PARITY_BLOCKS_MAX + 1, &forms) &&
		      read_forms(PER_DOMAIN, 0, &forms),
	      "forms beyond the limits are refused");
}

static void refusals_of_reads(void)
{
	u8 bytes[] = { 1, wire_block_refusal_is_not_found };
	struct eggs_reader r;

	eggs_reader_init(&r, bytes, sizeof(bytes));
	check(eggs_get_pages(&r, 1) == -ENODATA, "a missing block is to blame");
	bytes[1] = wire_block_refusal_is_overloaded;
	eggs_reader_init(&r, bytes, sizeof(bytes));
	check(eggs_get_pages(&r, 1) == -EIO, "a block of a busy disk is not to blame");
}

static void contents(void)
{
	struct wire_attributes a;
	struct wire_disk_info info;
	struct eggs_extent extent;
	struct eggs_outcome outcome;
	struct eggs_group group;
	struct eggs_reader r;
	struct wire_node_info node;
	u8 bytes[256];

	eggs_reader_init(&r, bytes, golden("ShardReply.Attributes", 0, bytes));
	check(!eggs_get_attributes_reply(&r, &a) && a.inode == FILE_INODE && a.size == 17 &&
		      a.physical_bytes == 18 && a.links == 2 && a.mode == 19 && a.uid == 20 &&
		      a.gid == 21 && a.mtime == 22 && a.created == 25,
	      "attributes");
	eggs_reader_init(&r, bytes, golden("ShardReply.Extents", 0, bytes));
	check(read_extents(&r, &extent) == 1 && extent.offset == 29 && extent.size == 30 &&
		      extent.data == 1 && extent.parity == 0 && extent.cell_bytes == 4096 &&
		      extent.blocks[0].block == 10 && extent.blocks[0].disk_id == 9 &&
		      extent.blocks[0].stored,
	      "an extent");
	eggs_reader_init(&r, bytes, golden("RegistryReply.Map", 0, bytes));
	check(!read_map(&r, &node, &info, &group) && node.address.len == 3 &&
		      !memcmp(node.address.at, "a:1", 3) && info.disk_id == 9 &&
		      info.node == node.node &&
		      info.state.kind != wire_disk_state_is_active &&
		      info.capacity_bytes == 2 && group.count == 1 &&
		      group.replicas[0] == node.node && group.leader == 0,
	      "a map");
	bytes[0] = 1;
	eggs_reader_init(&r, bytes, 1 + golden("CallError.NotLeader", 0, bytes + 1));
	check(eggs_get_result(&r, &outcome) == -EAGAIN && outcome.elsewhere &&
		      outcome.leader == (1ULL << 32 | 2),
	      "another leader");
	eggs_reader_init(&r, "\1\0\0", 3);
	check(eggs_get_result(&r, &outcome) == -ENOENT && !outcome.elsewhere, "no such file");
}

/* A server that lists the same names again and again would keep a program busy for ever. */
static void listings_end(void)
{
	struct eggs_cursor after = {};
	struct eggs_entry entry;
	struct eggs_reader r;
	u8 bytes[512];
	size_t len = golden("ShardReply.Listing", 0, bytes), one = len - 3;
	bool more;
	u32 count;

	eggs_reader_init(&r, bytes, len);
	check(read_entries(&r, &after) == 1, "a listing");
	eggs_reader_init(&r, bytes, len);
	eggs_get_listing_reply(&r, &after, &count, &more);
	eggs_get_entry(&r, &entry);
	after.begun = true;
	after.hash = entry.hash;
	eggs_reader_init(&r, bytes, len);
	check(read_entries(&r, &after) == 1, "a listing from a hash on");
	after.name_len = entry.name_len;
	memcpy(after.name, entry.name, entry.name_len);
	eggs_reader_init(&r, bytes, len);
	check(read_entries(&r, &after) < 0, "a listing that begins anew is refused");
	after.begun = false;
	bytes[1] = 2;
	memmove(bytes + 2 + 2 * one, bytes + 2 + one, 1);
	memcpy(bytes + 2 + one, bytes + 2, one);
	eggs_reader_init(&r, bytes, len + one);
	check(read_entries(&r, &after) < 0, "a name that is listed twice is refused");
	bytes[2 + one]++;
	eggs_reader_init(&r, bytes, len + one);
	check(read_entries(&r, &after) == 2, "names in order");
}

/* Answers live in memory of just their size, so that the sanitizer sees each byte read too far. */
static int read_copy(unsigned int what, const u8 *bytes, size_t len)
{
	u8 *copy = malloc(len ? len : 1);
	int result;

	memcpy(copy, bytes, len);
	result = len ? read_as(what, copy, len) : read_as(what, copy + 1, 0);
	free(copy);
	return result;
}

static u64 next_random(u64 *state)
{
	*state ^= *state << 13;
	*state ^= *state >> 7;
	*state ^= *state << 17;
	return *state;
}

static void damaged_answers(unsigned int rounds)
{
	u64 random = 0x1234567;
	u8 good[256], bytes[256];
	bool refused = true;

	for (unsigned int what = 0; what < ANSWERS; what++) {
		size_t len;

		/* Disks and groups say in front whether it worked. */
		bool has_result = what == 8 || what == 9 || what == 17 || what == 20;

		good[0] = what == 8;
		len = golden(answers[what], 0, good + has_result) + has_result;
		check(read_copy(what, good, len) >= (what == 8 ? -EAGAIN : 0), answers[what]);
		for (size_t cut = 0; cut < len; cut++)
			refused &= read_copy(what, good, cut) < 0;
		for (unsigned int round = 0; round < rounds; round++) {
			size_t part = 1 + next_random(&random) % sizeof(bytes);

			for (size_t i = 0; i < sizeof(bytes); i++)
				bytes[i] = i < len ? good[i] : next_random(&random);
			for (u64 changes = next_random(&random) % 6; changes; changes--)
				bytes[next_random(&random) % (len + 4)] = next_random(&random);
			read_copy(what, bytes, round & 1 ? len : part);
		}
	}
	check(refused, "answers that were cut are refused");
}

static void frames(void)
{
	struct eggs_header in = { true, false, EGGS_KIND_BLOCK, 0x0102030405060708, 5000, 10, 4096 };
	struct eggs_header out;
	u8 bytes[EGGS_HEADER_BYTES], twice[39];
	struct eggs_sum sum;
	bool refused = true;

	eggs_header_encode(&in, bytes);
	check(!eggs_header_decode(bytes, &out) && out.answer && out.kind == in.kind &&
		      out.request == in.request && out.body_bytes == 10 &&
		      out.payload_bytes == 4096,
	      "a header comes back");
	for (int bit = 0; bit < EGGS_HEADER_BYTES * 8; bit++) {
		bytes[bit / 8] ^= 1 << bit % 8;
		refused &= eggs_header_decode(bytes, &out) < 0;
		bytes[bit / 8] ^= 1 << bit % 8;
	}
	check(refused, "every flipped bit of a header is seen");
	eggs_sum_init(&sum, 0);
	eggs_sum_add(&sum, bytes, 32);
	eggs_sum_add(&sum, bytes, 7);
	memcpy(twice, bytes, 32);
	memcpy(twice + 32, bytes, 7);
	check(eggs_sum_finish(&sum) == eggs_xxh64(twice, 39, 0), "XXH64 in parts");
	check(eggs_xxh64("", 0, 0) == 0xef46db3751d8e999 &&
		      eggs_xxh64("a", 1, 0) == 0xd24ec4f1a98c6e5b &&
		      eggs_xxh64("abc", 3, 0) == 0x44bc2cf5ad770999,
	      "XXH64");
}

static void erasure(void)
{
	u8 cells[14][8], row[16], factors[16], from[10], made[8];
	bool right = true;

	for (int cell = 0; cell < 10; cell++)
		for (int at = 0; at < 8; at++)
			cells[cell][at] = cell * 151 + at * 29 + at * at * 7 + 3;
	for (u8 i = 0; i < 10; i++)
		from[i] = i;
	for (int parity = 0; parity < 4; parity++) {
		golden(".matrix", parity, row);
		golden(".parity", parity, cells[10 + parity]);
		eggs_erasure_factors(10 + parity, from, 10, factors);
		right &= !memcmp(row, factors, 10);
	}
	check(right, "factors of parity");
	/* Every loss of up to four cells, the first of them made again. */
	for (unsigned int lost = 1; lost < 1 << 14; lost++) {
		int count = 0, wanted = __builtin_ctz(lost);

		if (__builtin_popcount(lost) > 4)
			continue;
		for (u8 cell = 0; cell < 14 && count < 10; cell++)
			if (!(lost >> cell & 1))
				from[count++] = cell;
		eggs_erasure_factors(wanted, from, 10, factors);
		memset(made, 0, sizeof(made));
		for (int i = 0; i < 10; i++)
			eggs_erasure_add(made, cells[from[i]], 8, factors[i]);
		right &= !memcmp(made, cells[wanted], 8);
	}
	check(right, "every loss of four cells of 10+4 is made good");
}

/* Vector instructions take the multiples of 32 bytes. Single bytes take the scalar loop. */
static void vector_coding(void)
{
	u8 from[300], whole[300], single[300];
	u64 random = 7;
	bool right = true;

	for (unsigned int factor = 0; factor < 256; factor++) {
		size_t start = factor % 5, len = 256 + factor % 39;

		for (size_t at = 0; at < sizeof(from); at++) {
			from[at] = at * 7 + factor;
			whole[at] = single[at] = next_random(&random);
		}
		eggs_erasure_add(whole + start, from + start, len, factor);
		for (size_t at = start; at < start + len; at++)
			eggs_erasure_add(single + at, from + at, 1, factor);
		right &= !memcmp(whole, single, sizeof(whole));
	}
	check(right, "vector instructions give the same products");
}

int main(int argc, char **argv)
{
	questions();
	changes_of_names();
	changes_of_content();
	writes_of_several_blocks();
	restart_in_interim_form();
	commits_drafts_and_locks();
	contents();
	policies_of_a_directory();
	forms_of_a_directory();
	refusals_of_reads();
	listings_end();
	frames();
	erasure();
	vector_coding();
	damaged_answers(argc > 1 ? atoi(argv[1]) : 200000);
	printf("%u passed, %u failed\n", passed, failed);
	return failed > 0;
}
