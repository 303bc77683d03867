/* SPDX-License-Identifier: GPL-2.0-only */
/* Generated from common/proto by `make reference`. Do not edit. */
#ifndef EGGSFS_PROTOCOL_H
#define EGGSFS_PROTOCOL_H

#include "codec/wire.h"

#define EGGS_NAME_BYTES_MAX 255U
#define EGGS_SYMLINK_BYTES_MAX 4095U
#define EGGS_INLINE_BYTES_MAX 16384U
#define EGGS_DATA_BLOCKS_MAX 16U
#define EGGS_PARITY_BLOCKS_MAX 16U
#define EGGS_STRIPES_MAX 4096U
#define EGGS_BLOCK_BYTES_MAX 104857600U
#define EGGS_EXTENT_BYTES_MAX 1073741824U
#define EGGS_FILE_BYTES_MAX 1152921504606846976U
#define EGGS_LIST_ENTRIES_MAX 4096U
#define EGGS_XATTRS_MAX 128U
#define EGGS_XATTR_VALUE_BYTES_MAX 65536U
#define EGGS_TAIL_BYTES_MAX 65536U
#define EGGS_DRAFT_RENEW_MS 3000U
#define EGGS_LOCK_RENEW_MS 10000U
#define EGGS_LOCK_RANGES_MAX 256U
#define EGGS_DEPTH_MAX 4096U
#define EGGS_QUOTAS_MAX 10000U
#define EGGS_EXCLUDE_MAX 256U
#define EGGS_PROTOCOL_VERSION 14U
#define EGGS_SHARED_DOMAINS_LEVEL 2U

struct wire_option_u64 {
	bool is_some;
	u64 value;
};
void wire_put_option_u64(struct eggs_writer *w, const struct wire_option_u64 *v);

struct wire_get_map {
	struct wire_option_u64 known;
	struct wire_option_u64 known_fills;
	bool is_poll;
};
void wire_put_get_map(struct eggs_writer *w, const struct wire_get_map *v);

enum {
	wire_registry_request_is_get_map = 0,
	wire_registry_request_is_get_map_part = 1,
	wire_registry_request_is_get_last_known = 2,
	wire_registry_request_is_get_health = 3,
	wire_registry_request_is_get_data_status = 4,
	wire_registry_request_is_list_work = 5,
	wire_registry_request_is_get_upgrade_status = 6,
	wire_registry_request_is_list_lost_processes = 7,
	wire_registry_request_is_report_program = 8,
	wire_registry_request_is_register_node = 9,
	wire_registry_request_is_describe_node = 10,
	wire_registry_request_is_report_metrics_address = 11,
	wire_registry_request_is_heartbeat = 12,
	wire_registry_request_is_claim_location = 13,
	wire_registry_request_is_claim_name = 14,
	wire_registry_request_is_confirm_name = 15,
	wire_registry_request_is_name_successor = 16,
	wire_registry_request_is_retire_node = 17,
	wire_registry_request_is_report_members = 18,
	wire_registry_request_is_report_replicas = 19,
	wire_registry_request_is_get_store_position = 20,
	wire_registry_request_is_report_space = 21,
	wire_registry_request_is_report_schemes = 22,
	wire_registry_request_is_replace_schemes = 23,
	wire_registry_request_is_report_work = 24,
	wire_registry_request_is_note_data = 25,
	wire_registry_request_is_get_clock = 26,
	wire_registry_request_is_report_clock = 27,
	wire_registry_request_is_get_keys = 28,
	wire_registry_request_is_set_disk_state = 29,
	wire_registry_request_is_list_disks = 30,
	wire_registry_request_is_list_reviews = 31,
	wire_registry_request_is_note_review = 32,
	wire_registry_request_is_report_damage = 33,
	wire_registry_request_is_list_damage_reporters = 34,
	wire_registry_request_is_get_settings = 35,
	wire_registry_request_is_change_setting = 36,
	wire_registry_request_is_set_quota = 37,
	wire_registry_request_is_raise_level = 38,
	wire_registry_request_is_note_recovery = 39,
	wire_registry_request_is_list_identities = 40,
	wire_registry_request_is_issue_identity = 41,
	wire_registry_request_is_renew_identity = 42,
	wire_registry_request_is_revoke_identity = 43,
	wire_registry_request_is_get_rate_allowance = 44,
	wire_registry_request_is_list_certificates = 45,
	wire_registry_request_is_change_certificates = 46,
	wire_registry_request_is_issue_sign_in_code = 47,
	wire_registry_request_is_sign_in = 48,
	wire_registry_request_is_sign_out = 49,
	wire_registry_request_is_verify_token = 50,
	wire_registry_request_is_issue_metrics_token = 51,
	wire_registry_request_is_revoke_metrics_token = 52,
	wire_registry_request_is_list_metrics_tokens = 53,
	wire_registry_request_is_report_scheduled_job = 54,
	wire_registry_request_is_list_scheduled_jobs = 55,
	wire_registry_request_is_get_load_sources = 56,
	wire_registry_request_is_report_troubles = 57,
	wire_registry_request_is_set_use_policy = 58,
	wire_registry_request_is_list_tracked_trees = 59,
};

struct wire_registry_request {
	u32 kind;
	union {
		struct wire_get_map get_map;
	};
};
void wire_put_registry_request(struct eggs_writer *w, const struct wire_registry_request *v);

struct wire_request_id {
	u64 client;
	u64 sequence;
};
void wire_put_request_id(struct eggs_writer *w, const struct wire_request_id *v);

struct wire_option_request_id {
	bool is_some;
	struct wire_request_id value;
};
void wire_put_option_request_id(struct eggs_writer *w, const struct wire_option_request_id *v);

struct wire_registry_call {
	struct wire_registry_request request;
	struct wire_option_request_id id;
};
void wire_put_registry_call(struct eggs_writer *w, const struct wire_registry_call *v);

struct wire_block_facts {
	u64 disk_id;
	u64 block;
	u64 size;
	u64 checksum;
};
void wire_put_block_facts(struct eggs_writer *w, const struct wire_block_facts *v);

struct wire_write_order {
	struct wire_block_facts facts;
	u64 expiry;
	const u8 *capability;
};
void wire_put_write_order(struct eggs_writer *w, const struct wire_write_order *v);

struct wire_read_block {
	u64 disk_id;
	u64 block;
	u32 page;
	u32 pages;
	struct wire_option_u64 checksum;
};
void wire_put_read_block(struct eggs_writer *w, const struct wire_read_block *v);

struct wire_report_block {
	u64 disk_id;
	u64 block;
	u64 file;
	u64 offset;
};
void wire_put_report_block(struct eggs_writer *w, const struct wire_report_block *v);

struct wire_list_write_order {
	const struct wire_write_order *items;
	u32 count;
};
void wire_put_list_write_order(struct eggs_writer *w, const struct wire_list_write_order *v);

struct wire_write_blocks {
	struct wire_list_write_order orders;
};
void wire_put_write_blocks(struct eggs_writer *w, const struct wire_write_blocks *v);

struct wire_block_range {
	u64 block;
	u32 page;
	u32 pages;
	struct wire_option_u64 checksum;
};
void wire_put_block_range(struct eggs_writer *w, const struct wire_block_range *v);

struct wire_list_block_range {
	const struct wire_block_range *items;
	u32 count;
};
void wire_put_list_block_range(struct eggs_writer *w, const struct wire_list_block_range *v);

struct wire_read_blocks {
	u64 disk_id;
	struct wire_list_block_range ranges;
};
void wire_put_read_blocks(struct eggs_writer *w, const struct wire_read_blocks *v);

enum {
	wire_block_request_is_write = 0,
	wire_block_request_is_read = 1,
	wire_block_request_is_erase = 2,
	wire_block_request_is_check = 3,
	wire_block_request_is_list = 4,
	wire_block_request_is_report = 5,
	wire_block_request_is_damaged = 6,
	wire_block_request_is_locate = 7,
	wire_block_request_is_describe = 8,
	wire_block_request_is_store_forwards = 9,
	wire_block_request_is_read_forwards = 10,
	wire_block_request_is_write_many = 11,
	wire_block_request_is_read_many = 12,
};

struct wire_block_request {
	u32 kind;
	union {
		struct wire_write_order write;
		struct wire_read_block read;
		struct wire_report_block report;
		struct wire_write_blocks write_many;
		struct wire_read_blocks read_many;
	};
};
void wire_put_block_request(struct eggs_writer *w, const struct wire_block_request *v);

enum {
	wire_query_route_is_leader = 0,
	wire_query_route_is_any_replica = 1,
	wire_query_route_is_delegation_holder = 2,
	wire_query_route_is_unrecalled = 3,
};

struct wire_query_route {
	u32 kind;
	union {
		u64 delegation_holder;
	};
};
void wire_put_query_route(struct eggs_writer *w, const struct wire_query_route *v);

struct wire_entry_name {
	u64 dir;
	struct eggs_bytes name;
};
void wire_put_entry_name(struct eggs_writer *w, const struct wire_entry_name *v);

enum {
	wire_file_place_is_name = 0,
	wire_file_place_is_writer = 1,
};

struct wire_file_place {
	u32 kind;
	union {
		struct wire_entry_name name;
		u64 writer;
	};
};
void wire_put_file_place(struct eggs_writer *w, const struct wire_file_place *v);

struct wire_option_file_place {
	bool is_some;
	struct wire_file_place value;
};
void wire_put_option_file_place(struct eggs_writer *w, const struct wire_option_file_place *v);

struct wire_shard_request_query {
	struct wire_query_route route;
	struct wire_option_file_place place;
};
void wire_put_shard_request_query(struct eggs_writer *w, const struct wire_shard_request_query *v);

enum {
	wire_urgency_is_immediate = 0,
	wire_urgency_is_deferred = 1,
};

struct wire_urgency {
	u32 kind;
};
void wire_put_urgency(struct eggs_writer *w, const struct wire_urgency *v);

struct wire_shard_request_change {
	struct wire_request_id id;
	struct wire_option_u64 client;
	struct wire_option_file_place place;
	struct wire_urgency urgency;
};
void wire_put_shard_request_change(struct eggs_writer *w, const struct wire_shard_request_change *v);

enum {
	wire_shard_request_is_query = 0,
	wire_shard_request_is_change = 1,
	wire_shard_request_is_lease = 2,
	wire_shard_request_is_await_recall = 3,
	wire_shard_request_is_quotas = 4,
	wire_shard_request_is_leases = 5,
	wire_shard_request_is_quiet_shards = 6,
	wire_shard_request_is_read_log = 7,
};

struct wire_shard_request {
	u32 kind;
	union {
		struct wire_shard_request_query query;
		struct wire_shard_request_change change;
		u64 quotas;
	};
};
void wire_put_shard_request(struct eggs_writer *w, const struct wire_shard_request *v);

struct wire_shard_call {
	u8 shard;
	struct wire_shard_request request;
};
void wire_put_shard_call(struct eggs_writer *w, const struct wire_shard_call *v);

struct wire_lookup_name {
	u64 dir;
	struct eggs_bytes name;
};
void wire_put_lookup_name(struct eggs_writer *w, const struct wire_lookup_name *v);

struct wire_stat_inode {
	u64 inode;
};
void wire_put_stat_inode(struct eggs_writer *w, const struct wire_stat_inode *v);

struct wire_option_bytes {
	bool is_some;
	struct eggs_bytes value;
};
void wire_put_option_bytes(struct eggs_writer *w, const struct wire_option_bytes *v);

struct wire_directory_cursor {
	u64 hash;
	struct wire_option_bytes name;
};
void wire_put_directory_cursor(struct eggs_writer *w, const struct wire_directory_cursor *v);

struct wire_option_directory_cursor {
	bool is_some;
	struct wire_directory_cursor value;
};
void wire_put_option_directory_cursor(struct eggs_writer *w, const struct wire_option_directory_cursor *v);

struct wire_list_directory {
	u64 dir;
	struct wire_option_directory_cursor after;
	u32 limit;
};
void wire_put_list_directory(struct eggs_writer *w, const struct wire_list_directory *v);

struct wire_read_link {
	u64 inode;
};
void wire_put_read_link(struct eggs_writer *w, const struct wire_read_link *v);

struct wire_list_extents {
	u64 file;
	u64 offset;
	u32 limit;
	struct wire_option_u64 cookie;
	struct wire_option_u64 version;
};
void wire_put_list_extents(struct eggs_writer *w, const struct wire_list_extents *v);

struct wire_describe_directory {
	u64 dir;
};
void wire_put_describe_directory(struct eggs_writer *w, const struct wire_describe_directory *v);

struct wire_get_xattr {
	u64 inode;
	struct eggs_bytes name;
};
void wire_put_get_xattr(struct eggs_writer *w, const struct wire_get_xattr *v);

struct wire_list_xattrs {
	u64 inode;
};
void wire_put_list_xattrs(struct eggs_writer *w, const struct wire_list_xattrs *v);

enum {
	wire_lock_space_is_flock = 0,
	wire_lock_space_is_record = 1,
	wire_lock_space_is_turn = 2,
	wire_lock_space_is_open = 3,
	wire_lock_space_is_recall = 4,
};

struct wire_lock_space {
	u32 kind;
};
void wire_put_lock_space(struct eggs_writer *w, const struct wire_lock_space *v);

enum {
	wire_lock_kind_is_shared = 0,
	wire_lock_kind_is_exclusive = 1,
};

struct wire_lock_kind {
	u32 kind;
};
void wire_put_lock_kind(struct eggs_writer *w, const struct wire_lock_kind *v);

struct wire_lock_range {
	struct wire_lock_space space;
	u64 first;
	u64 last;
	struct wire_lock_kind kind;
};
void wire_put_lock_range(struct eggs_writer *w, const struct wire_lock_range *v);

struct wire_test_lock {
	u64 file;
	u64 client;
	struct wire_lock_range wanted;
};
void wire_put_test_lock(struct eggs_writer *w, const struct wire_test_lock *v);

struct wire_get_forms {
	u64 dir;
};
void wire_put_get_forms(struct eggs_writer *w, const struct wire_get_forms *v);

enum {
	wire_shard_query_is_lookup = 0,
	wire_shard_query_is_stat = 1,
	wire_shard_query_is_list = 2,
	wire_shard_query_is_read_link = 3,
	wire_shard_query_is_extents = 4,
	wire_shard_query_is_directory = 5,
	wire_shard_query_is_versions = 6,
	wire_shard_query_is_visit_transients = 7,
	wire_shard_query_is_visit_directories = 8,
	wire_shard_query_is_visit_files = 9,
	wire_shard_query_is_visit_garbage = 10,
	wire_shard_query_is_files_on_disk = 11,
	wire_shard_query_is_usage = 12,
	wire_shard_query_is_walk = 13,
	wire_shard_query_is_get_xattr = 14,
	wire_shard_query_is_list_xattrs = 15,
	wire_shard_query_is_fsck = 16,
	wire_shard_query_is_tree = 17,
	wire_shard_query_is_fsck_trees = 18,
	wire_shard_query_is_test_lock = 19,
	wire_shard_query_is_owners = 20,
	wire_shard_query_is_list_sorted = 21,
	wire_shard_query_is_visit_version_directories = 22,
	wire_shard_query_is_catalog = 23,
	wire_shard_query_is_visit_catalogs = 24,
	wire_shard_query_is_visit_snapshots = 25,
	wire_shard_query_is_describe_frozen = 26,
	wire_shard_query_is_list_frozen = 27,
	wire_shard_query_is_held_space = 28,
	wire_shard_query_is_subdirectories = 29,
	wire_shard_query_is_list_images = 30,
	wire_shard_query_is_holding_files = 31,
	wire_shard_query_is_settings = 32,
	wire_shard_query_is_policies = 33,
	wire_shard_query_is_forms = 34,
	wire_shard_query_is_queued_versions = 35,
	wire_shard_query_is_schedule = 36,
	wire_shard_query_is_uses = 37,
	wire_shard_query_is_visit_flash_queues = 38,
	wire_shard_query_is_flash_queue = 39,
};

struct wire_shard_query {
	u32 kind;
	union {
		struct wire_lookup_name lookup;
		struct wire_stat_inode stat;
		struct wire_list_directory list;
		struct wire_read_link read_link;
		struct wire_list_extents extents;
		struct wire_describe_directory directory;
		struct wire_get_xattr get_xattr;
		struct wire_list_xattrs list_xattrs;
		struct wire_test_lock test_lock;
		struct wire_get_forms forms;
	};
};
void wire_put_shard_query(struct eggs_writer *w, const struct wire_shard_query *v);

struct wire_add_inline {
	u64 file;
	u64 cookie;
	u64 offset;
	struct eggs_bytes content;
};
void wire_put_add_inline(struct eggs_writer *w, const struct wire_add_inline *v);

struct wire_add_hole {
	u64 file;
	u64 cookie;
	u64 offset;
	u64 size;
};
void wire_put_add_hole(struct eggs_writer *w, const struct wire_add_hole *v);

enum {
	wire_storage_class_is_hdd = 0,
	wire_storage_class_is_flash = 1,
};

struct wire_storage_class {
	u32 kind;
};
void wire_put_storage_class(struct eggs_writer *w, const struct wire_storage_class *v);

enum {
	wire_spread_is_per_domain = 0,
	wire_spread_is_data_together = 1,
	wire_spread_is_interim = 2,
};

struct wire_spread {
	u32 kind;
	union {
		u8 per_domain;
	};
};
void wire_put_spread(struct eggs_writer *w, const struct wire_spread *v);

struct wire_scheme {
	u8 data;
	u8 parity;
};
void wire_put_scheme(struct eggs_writer *w, const struct wire_scheme *v);

struct wire_extent_form {
	struct wire_scheme scheme;
	struct wire_spread spread;
};
void wire_put_extent_form(struct eggs_writer *w, const struct wire_extent_form *v);

struct wire_placement_rule {
	struct wire_storage_class class;
	struct wire_spread spread;
	struct wire_extent_form largest;
	bool is_listed;
};
void wire_put_placement_rule(struct eggs_writer *w, const struct wire_placement_rule *v);

enum {
	wire_placement_is_hdd = 0,
	wire_placement_is_flash = 1,
	wire_placement_is_ruled = 2,
	wire_placement_is_repair = 3,
};

struct wire_placement {
	u32 kind;
	union {
		struct wire_placement_rule ruled;
		struct wire_placement_rule repair;
	};
};
void wire_put_placement(struct eggs_writer *w, const struct wire_placement *v);

struct wire_extent_layout {
	struct wire_scheme scheme;
	u32 stripes;
	u32 cell_bytes;
};
void wire_put_extent_layout(struct eggs_writer *w, const struct wire_extent_layout *v);

struct wire_list_u64 {
	const u64 *items;
	u32 count;
};
void wire_put_list_u64(struct eggs_writer *w, const struct wire_list_u64 *v);

struct wire_new_extent {
	u64 size;
	struct wire_placement placement;
	struct wire_extent_layout layout;
	struct wire_list_u64 checksums;
	struct wire_list_u64 exclude;
};
void wire_put_new_extent(struct eggs_writer *w, const struct wire_new_extent *v);

struct wire_option_bytes16 {
	bool is_some;
	const u8 *value;
};
void wire_put_option_bytes16(struct eggs_writer *w, const struct wire_option_bytes16 *v);

struct wire_list_option_bytes16 {
	const struct wire_option_bytes16 *items;
	u32 count;
};
void wire_put_list_option_bytes16(struct eggs_writer *w, const struct wire_list_option_bytes16 *v);

struct wire_u64_and_list_option_bytes16 {
	u64 first;
	struct wire_list_option_bytes16 second;
};
void wire_put_u64_and_list_option_bytes16(struct eggs_writer *w, const struct wire_u64_and_list_option_bytes16 *v);

struct wire_option_u64_and_list_option_bytes16 {
	bool is_some;
	struct wire_u64_and_list_option_bytes16 value;
};
void wire_put_option_u64_and_list_option_bytes16(struct eggs_writer *w, const struct wire_option_u64_and_list_option_bytes16 *v);

struct wire_add_extent {
	u64 file;
	u64 cookie;
	u64 offset;
	struct wire_new_extent extent;
	struct wire_option_u64_and_list_option_bytes16 certify;
};
void wire_put_add_extent(struct eggs_writer *w, const struct wire_add_extent *v);

struct wire_list_u8 {
	const u8 *items;
	u32 count;
};
void wire_put_list_u8(struct eggs_writer *w, const struct wire_list_u8 *v);

struct wire_replace_blocks {
	u64 file;
	u64 cookie;
	u64 offset;
	struct wire_list_u8 indexes;
	struct wire_list_u64 exclude;
};
void wire_put_replace_blocks(struct eggs_writer *w, const struct wire_replace_blocks *v);

struct wire_certify_extent {
	u64 file;
	u64 cookie;
	u64 offset;
	struct wire_list_option_bytes16 proofs;
};
void wire_put_certify_extent(struct eggs_writer *w, const struct wire_certify_extent *v);

struct wire_extent_proofs {
	u64 offset;
	struct wire_list_option_bytes16 proofs;
};
void wire_put_extent_proofs(struct eggs_writer *w, const struct wire_extent_proofs *v);

struct wire_list_extent_proofs {
	const struct wire_extent_proofs *items;
	u32 count;
};
void wire_put_list_extent_proofs(struct eggs_writer *w, const struct wire_list_extent_proofs *v);

struct wire_preallocated_extent {
	u64 preallocation;
	u64 cookie;
	u64 size;
	struct wire_extent_layout layout;
	struct wire_list_u64 checksums;
	struct wire_list_option_bytes16 proofs;
};
void wire_put_preallocated_extent(struct eggs_writer *w, const struct wire_preallocated_extent *v);

enum {
	wire_last_content_is_inlined = 0,
	wire_last_content_is_proofs = 1,
	wire_last_content_is_preallocated = 2,
};

struct wire_last_content {
	u32 kind;
	union {
		struct eggs_bytes inlined;
		struct wire_list_extent_proofs proofs;
		struct wire_preallocated_extent preallocated;
	};
};
void wire_put_last_content(struct eggs_writer *w, const struct wire_last_content *v);

enum {
	wire_replace_is_never = 0,
	wire_replace_is_files = 1,
	wire_replace_is_exchange = 2,
};

struct wire_replace {
	u32 kind;
};
void wire_put_replace(struct eggs_writer *w, const struct wire_replace *v);

struct wire_publish_target_name {
	u64 dir;
	struct eggs_bytes name;
	struct wire_replace replace;
};
void wire_put_publish_target_name(struct eggs_writer *w, const struct wire_publish_target_name *v);

struct wire_content_stamp {
	u64 version;
	u64 size;
};
void wire_put_content_stamp(struct eggs_writer *w, const struct wire_content_stamp *v);

struct wire_option_content_stamp {
	bool is_some;
	struct wire_content_stamp value;
};
void wire_put_option_content_stamp(struct eggs_writer *w, const struct wire_option_content_stamp *v);

struct wire_publish_target_version {
	u64 dir;
	struct eggs_bytes name;
	u64 of;
	struct wire_option_content_stamp content;
};
void wire_put_publish_target_version(struct eggs_writer *w, const struct wire_publish_target_version *v);

enum {
	wire_publish_target_is_name = 0,
	wire_publish_target_is_version = 1,
};

struct wire_publish_target {
	u32 kind;
	union {
		struct wire_publish_target_name name;
		struct wire_publish_target_version version;
	};
};
void wire_put_publish_target(struct eggs_writer *w, const struct wire_publish_target *v);

struct wire_option_s64 {
	bool is_some;
	s64 value;
};
void wire_put_option_s64(struct eggs_writer *w, const struct wire_option_s64 *v);

struct wire_option_u32 {
	bool is_some;
	u32 value;
};
void wire_put_option_u32(struct eggs_writer *w, const struct wire_option_u32 *v);

struct wire_new_attributes {
	u32 mode;
	u32 uid;
	u32 gid;
	struct wire_option_s64 mtime;
	struct wire_option_s64 atime;
	struct wire_option_u32 umask;
};
void wire_put_new_attributes(struct eggs_writer *w, const struct wire_new_attributes *v);

enum {
	wire_quota_rule_is_strict = 0,
	wire_quota_rule_is_accepted = 1,
};

struct wire_quota_rule {
	u32 kind;
};
void wire_put_quota_rule(struct eggs_writer *w, const struct wire_quota_rule *v);

struct wire_publish {
	u64 file;
	u64 cookie;
	struct wire_last_content content;
	struct wire_publish_target target;
	struct wire_new_attributes attributes;
	struct wire_option_s64 ctime;
	struct wire_quota_rule quota;
};
void wire_put_publish(struct eggs_writer *w, const struct wire_publish *v);

struct wire_create_file {
	u64 dir;
	struct eggs_bytes name;
	struct wire_replace replace;
	struct wire_new_attributes attributes;
	struct eggs_bytes content;
};
void wire_put_create_file(struct eggs_writer *w, const struct wire_create_file *v);

struct wire_create_symlink {
	u64 dir;
	struct eggs_bytes name;
	struct eggs_bytes target;
	struct wire_new_attributes attributes;
};
void wire_put_create_symlink(struct eggs_writer *w, const struct wire_create_symlink *v);

struct wire_keep_alive {
	u64 file;
	u64 cookie;
};
void wire_put_keep_alive(struct eggs_writer *w, const struct wire_keep_alive *v);

struct wire_abort_transient {
	u64 file;
	u64 cookie;
};
void wire_put_abort_transient(struct eggs_writer *w, const struct wire_abort_transient *v);

struct wire_expected_file {
	u64 inode;
	struct wire_option_content_stamp content;
};
void wire_put_expected_file(struct eggs_writer *w, const struct wire_expected_file *v);

struct wire_option_expected_file {
	bool is_some;
	struct wire_expected_file value;
};
void wire_put_option_expected_file(struct eggs_writer *w, const struct wire_option_expected_file *v);

struct wire_unlink_file {
	u64 dir;
	struct eggs_bytes name;
	struct wire_option_expected_file expected;
};
void wire_put_unlink_file(struct eggs_writer *w, const struct wire_unlink_file *v);

struct wire_hard_link {
	u64 dir;
	struct eggs_bytes source;
	struct eggs_bytes name;
	u64 file;
	struct wire_option_u64 over;
};
void wire_put_hard_link(struct eggs_writer *w, const struct wire_hard_link *v);

struct wire_rename_dentry {
	u64 dir;
	struct eggs_bytes source;
	struct eggs_bytes target;
	struct wire_replace replace;
};
void wire_put_rename_dentry(struct eggs_writer *w, const struct wire_rename_dentry *v);

enum {
	wire_new_time_is_now = 0,
	wire_new_time_is_at = 1,
};

struct wire_new_time {
	u32 kind;
	union {
		s64 at;
	};
};
void wire_put_new_time(struct eggs_writer *w, const struct wire_new_time *v);

struct wire_option_new_time {
	bool is_some;
	struct wire_new_time value;
};
void wire_put_option_new_time(struct eggs_writer *w, const struct wire_option_new_time *v);

struct wire_attribute_change {
	struct wire_option_u32 mode;
	struct wire_option_u32 uid;
	struct wire_option_u32 gid;
	struct wire_option_new_time mtime;
	struct wire_option_new_time atime;
};
void wire_put_attribute_change(struct eggs_writer *w, const struct wire_attribute_change *v);

struct wire_set_attributes {
	u64 inode;
	struct wire_attribute_change change;
};
void wire_put_set_attributes(struct eggs_writer *w, const struct wire_set_attributes *v);

struct wire_reserve_files {
	u64 dir;
	u8 count;
};
void wire_put_reserve_files(struct eggs_writer *w, const struct wire_reserve_files *v);

struct wire_reserve_name {
	u64 file;
	u64 cookie;
	u64 dir;
	struct eggs_bytes name;
};
void wire_put_reserve_name(struct eggs_writer *w, const struct wire_reserve_name *v);

enum {
	wire_xattr_mode_is_set = 0,
	wire_xattr_mode_is_create = 1,
	wire_xattr_mode_is_replace = 2,
};

struct wire_xattr_mode {
	u32 kind;
};
void wire_put_xattr_mode(struct eggs_writer *w, const struct wire_xattr_mode *v);

struct wire_set_xattr {
	u64 inode;
	struct eggs_bytes name;
	struct eggs_bytes value;
	struct wire_xattr_mode mode;
};
void wire_put_set_xattr(struct eggs_writer *w, const struct wire_set_xattr *v);

struct wire_remove_xattr {
	u64 inode;
	struct eggs_bytes name;
};
void wire_put_remove_xattr(struct eggs_writer *w, const struct wire_remove_xattr *v);

struct wire_list_lock_range {
	const struct wire_lock_range *items;
	u32 count;
};
void wire_put_list_lock_range(struct eggs_writer *w, const struct wire_list_lock_range *v);

struct wire_set_locks {
	u64 file;
	u64 client;
	bool continues;
	struct wire_list_lock_range locks;
};
void wire_put_set_locks(struct eggs_writer *w, const struct wire_set_locks *v);

enum {
	wire_draft_ending_is_show = 0,
	wire_draft_ending_is_set_aside = 1,
};

struct wire_draft_ending {
	u32 kind;
};
void wire_put_draft_ending(struct eggs_writer *w, const struct wire_draft_ending *v);

struct wire_draft_access {
	u64 cookie;
	struct wire_draft_ending at_deadline;
};
void wire_put_draft_access(struct eggs_writer *w, const struct wire_draft_access *v);

struct wire_option_draft_access {
	bool is_some;
	struct wire_draft_access value;
};
void wire_put_option_draft_access(struct eggs_writer *w, const struct wire_option_draft_access *v);

struct wire_new_content {
	u64 file;
	u64 cookie;
	struct wire_last_content last;
};
void wire_put_new_content(struct eggs_writer *w, const struct wire_new_content *v);

struct wire_content_change_extend {
	struct wire_content_stamp base;
	u64 start;
	struct wire_new_content content;
};
void wire_put_content_change_extend(struct eggs_writer *w, const struct wire_content_change_extend *v);

enum {
	wire_keep_old_is_always = 0,
	wire_keep_old_is_sometimes = 1,
};

struct wire_keep_old {
	u32 kind;
};
void wire_put_keep_old(struct eggs_writer *w, const struct wire_keep_old *v);

struct wire_content_change_replace {
	struct wire_option_content_stamp base;
	struct wire_new_content content;
	struct wire_entry_name place;
	struct wire_keep_old keep;
};
void wire_put_content_change_replace(struct eggs_writer *w, const struct wire_content_change_replace *v);

struct wire_content_change_append_to {
	struct wire_content_stamp base;
	struct eggs_bytes bytes;
};
void wire_put_content_change_append_to(struct eggs_writer *w, const struct wire_content_change_append_to *v);

enum {
	wire_content_change_is_append = 0,
	wire_content_change_is_extend = 1,
	wire_content_change_is_replace = 2,
	wire_content_change_is_append_to = 3,
	wire_content_change_is_edit = 4,
};

struct wire_content_change {
	u32 kind;
	union {
		struct eggs_bytes append;
		struct wire_content_change_extend extend;
		struct wire_content_change_replace replace;
		struct wire_content_change_append_to append_to;
	};
};
void wire_put_content_change(struct eggs_writer *w, const struct wire_content_change *v);

struct wire_commit_content {
	u64 file;
	struct wire_option_draft_access draft;
	u64 client;
	struct wire_content_change change;
	struct wire_option_s64 mtime;
	struct wire_quota_rule quota;
};
void wire_put_commit_content(struct eggs_writer *w, const struct wire_commit_content *v);

struct wire_draft_terms {
	u64 owner;
	struct wire_entry_name place;
	struct wire_option_u64 replaces;
	struct wire_draft_ending at_deadline;
};
void wire_put_draft_terms(struct eggs_writer *w, const struct wire_draft_terms *v);

struct wire_save_draft {
	u64 file;
	u64 cookie;
	struct wire_new_content content;
	struct wire_new_attributes attributes;
	struct wire_option_s64 ctime;
	struct wire_draft_terms terms;
	struct wire_quota_rule quota;
};
void wire_put_save_draft(struct eggs_writer *w, const struct wire_save_draft *v);

struct wire_option_entry_name {
	bool is_some;
	struct wire_entry_name value;
};
void wire_put_option_entry_name(struct eggs_writer *w, const struct wire_option_entry_name *v);

struct wire_end_draft {
	u64 file;
	u64 cookie;
	struct wire_draft_ending ending;
	struct wire_option_entry_name new_name;
	bool is_unrecalled;
};
void wire_put_end_draft(struct eggs_writer *w, const struct wire_end_draft *v);

struct wire_restart_extent {
	u64 file;
	u64 cookie;
	u64 offset;
	struct wire_new_extent extent;
};
void wire_put_restart_extent(struct eggs_writer *w, const struct wire_restart_extent *v);

enum {
	wire_shard_change_is_create_transient = 0,
	wire_shard_change_is_add_inline = 1,
	wire_shard_change_is_add_hole = 2,
	wire_shard_change_is_add_extent = 3,
	wire_shard_change_is_replace_blocks = 4,
	wire_shard_change_is_certify_extent = 5,
	wire_shard_change_is_publish = 6,
	wire_shard_change_is_create_file = 7,
	wire_shard_change_is_symlink = 8,
	wire_shard_change_is_keep_alive = 9,
	wire_shard_change_is_abort = 10,
	wire_shard_change_is_unlink = 11,
	wire_shard_change_is_hard_link = 12,
	wire_shard_change_is_rename = 13,
	wire_shard_change_is_set_attributes = 14,
	wire_shard_change_is_set_policy = 15,
	wire_shard_change_is_clear_policy = 16,
	wire_shard_change_is_destroy_transient = 17,
	wire_shard_change_is_collect_version = 18,
	wire_shard_change_is_begin_collect = 19,
	wire_shard_change_is_abort_foreign = 20,
	wire_shard_change_is_remove_directory = 21,
	wire_shard_change_is_garbage_erased = 22,
	wire_shard_change_is_create_directory = 23,
	wire_shard_change_is_abandon_directory = 24,
	wire_shard_change_is_attach_directory = 25,
	wire_shard_change_is_lock_dentry = 26,
	wire_shard_change_is_release_dentry = 27,
	wire_shard_change_is_detach_directory = 28,
	wire_shard_change_is_settle_directory = 29,
	wire_shard_change_is_create_with_extent = 30,
	wire_shard_change_is_undelete = 31,
	wire_shard_change_is_revive_directory = 32,
	wire_shard_change_is_lock_version = 33,
	wire_shard_change_is_restore_dentry = 34,
	wire_shard_change_is_reserve = 35,
	wire_shard_change_is_reserve_name = 36,
	wire_shard_change_is_set_xattr = 37,
	wire_shard_change_is_remove_xattr = 38,
	wire_shard_change_is_fix = 39,
	wire_shard_change_is_report_trees = 40,
	wire_shard_change_is_settle_trees = 41,
	wire_shard_change_is_advance_time = 42,
	wire_shard_change_is_begin_repair = 43,
	wire_shard_change_is_finish_repair = 44,
	wire_shard_change_is_share_extents = 45,
	wire_shard_change_is_add_reference = 46,
	wire_shard_change_is_drop_reference = 47,
	wire_shard_change_is_report_references = 48,
	wire_shard_change_is_settle_references = 49,
	wire_shard_change_is_assign_to_hdd = 50,
	wire_shard_change_is_set_locks = 51,
	wire_shard_change_is_commit = 52,
	wire_shard_change_is_save_draft = 53,
	wire_shard_change_is_renew_draft = 54,
	wire_shard_change_is_end_draft = 55,
	wire_shard_change_is_watch_files = 56,
	wire_shard_change_is_settle_abandoned = 57,
	wire_shard_change_is_convert_extent = 58,
	wire_shard_change_is_mark_blocks = 59,
	wire_shard_change_is_relink_extent = 60,
	wire_shard_change_is_discard_unnamed = 61,
	wire_shard_change_is_mark_deleted = 62,
	wire_shard_change_is_discard_version = 63,
	wire_shard_change_is_delegation = 64,
	wire_shard_change_is_allow_long_leases = 65,
	wire_shard_change_is_begin_snapshot = 66,
	wire_shard_change_is_update_snapshot = 67,
	wire_shard_change_is_schedule_snapshots = 68,
	wire_shard_change_is_freeze_inodes = 69,
	wire_shard_change_is_record_entries = 70,
	wire_shard_change_is_store_digests = 71,
	wire_shard_change_is_release_snapshot = 72,
	wire_shard_change_is_make_subdirectory = 73,
	wire_shard_change_is_remove_subdirectory = 74,
	wire_shard_change_is_move_file = 75,
	wire_shard_change_is_trace_ancestors = 76,
	wire_shard_change_is_delegate = 77,
	wire_shard_change_is_preallocate = 78,
	wire_shard_change_is_restart_extent = 79,
	wire_shard_change_is_queue_versions = 80,
	wire_shard_change_is_schedule_thinned = 81,
	wire_shard_change_is_record_uses = 82,
	wire_shard_change_is_expire_file = 83,
	wire_shard_change_is_freeze_and_clean = 84,
	wire_shard_change_is_fill_flash_queues = 85,
	wire_shard_change_is_settle_flash_queues = 86,
};

struct wire_shard_change {
	u32 kind;
	union {
		struct wire_add_inline add_inline;
		struct wire_add_hole add_hole;
		struct wire_add_extent add_extent;
		struct wire_replace_blocks replace_blocks;
		struct wire_certify_extent certify_extent;
		struct wire_publish publish;
		struct wire_create_file create_file;
		struct wire_create_symlink symlink;
		struct wire_keep_alive keep_alive;
		struct wire_abort_transient abort;
		struct wire_unlink_file unlink;
		struct wire_hard_link hard_link;
		struct wire_rename_dentry rename;
		struct wire_set_attributes set_attributes;
		struct wire_reserve_files reserve;
		struct wire_reserve_name reserve_name;
		struct wire_set_xattr set_xattr;
		struct wire_remove_xattr remove_xattr;
		struct wire_set_locks set_locks;
		struct wire_commit_content commit;
		struct wire_save_draft save_draft;
		struct wire_end_draft end_draft;
		struct wire_restart_extent restart_extent;
	};
};
void wire_put_shard_change(struct eggs_writer *w, const struct wire_shard_change *v);

struct wire_cdc_request_run {
	struct wire_request_id id;
};
void wire_put_cdc_request_run(struct eggs_writer *w, const struct wire_cdc_request_run *v);

enum {
	wire_cdc_request_is_run = 0,
	wire_cdc_request_is_status = 1,
	wire_cdc_request_is_fsck = 2,
	wire_cdc_request_is_fix_parent = 3,
};

struct wire_cdc_request {
	u32 kind;
	union {
		struct wire_cdc_request_run run;
	};
};
void wire_put_cdc_request(struct eggs_writer *w, const struct wire_cdc_request *v);

struct wire_option_u8 {
	bool is_some;
	u8 value;
};
void wire_put_option_u8(struct eggs_writer *w, const struct wire_option_u8 *v);

struct wire_cdc_operation_make_directory {
	struct wire_entry_name entry;
	struct wire_new_attributes attributes;
	struct wire_option_u8 shard;
	struct eggs_bytes default_acl;
};
void wire_put_cdc_operation_make_directory(struct eggs_writer *w, const struct wire_cdc_operation_make_directory *v);

struct wire_removal_condition {
	u64 dir;
	struct eggs_bytes without;
};
void wire_put_removal_condition(struct eggs_writer *w, const struct wire_removal_condition *v);

struct wire_option_removal_condition {
	bool is_some;
	struct wire_removal_condition value;
};
void wire_put_option_removal_condition(struct eggs_writer *w, const struct wire_option_removal_condition *v);

struct wire_cdc_operation_remove_directory {
	struct wire_entry_name entry;
	struct wire_option_removal_condition condition;
};
void wire_put_cdc_operation_remove_directory(struct eggs_writer *w, const struct wire_cdc_operation_remove_directory *v);

struct wire_cdc_operation_rename {
	struct wire_entry_name source;
	struct wire_entry_name target;
	struct wire_replace replace;
};
void wire_put_cdc_operation_rename(struct eggs_writer *w, const struct wire_cdc_operation_rename *v);

struct wire_cdc_operation_link {
	u64 file;
	struct wire_entry_name source;
	struct wire_entry_name target;
};
void wire_put_cdc_operation_link(struct eggs_writer *w, const struct wire_cdc_operation_link *v);

struct wire_cdc_operation_set_aside {
	u64 file;
	struct wire_entry_name place;
};
void wire_put_cdc_operation_set_aside(struct eggs_writer *w, const struct wire_cdc_operation_set_aside *v);

enum {
	wire_cdc_operation_is_make_directory = 0,
	wire_cdc_operation_is_remove_directory = 1,
	wire_cdc_operation_is_rename = 2,
	wire_cdc_operation_is_undelete_directory = 3,
	wire_cdc_operation_is_link = 4,
	wire_cdc_operation_is_set_aside = 5,
};

struct wire_cdc_operation {
	u32 kind;
	union {
		struct wire_cdc_operation_make_directory make_directory;
		struct wire_cdc_operation_remove_directory remove_directory;
		struct wire_cdc_operation_rename rename;
		struct wire_cdc_operation_link link;
		struct wire_cdc_operation_set_aside set_aside;
	};
};
void wire_put_cdc_operation(struct eggs_writer *w, const struct wire_cdc_operation *v);

struct wire_node_info {
	u64 node;
	struct eggs_bytes address;
	u64 last_seen;
	u64 started;
};
void wire_get_node_info(struct eggs_reader *r, struct wire_node_info *v);
void wire_get_list_node_info(struct eggs_reader *r, struct eggs_list *v);
void wire_get_storage_class(struct eggs_reader *r, struct wire_storage_class *v);

enum {
	wire_disk_state_is_active = 0,
	wire_disk_state_is_no_read = 1,
	wire_disk_state_is_no_write = 2,
	wire_disk_state_is_stale = 3,
	wire_disk_state_is_decommissioned = 4,
};

struct wire_disk_state {
	u32 kind;
};
void wire_get_disk_state(struct eggs_reader *r, struct wire_disk_state *v);

struct wire_disk_info {
	u64 disk_id;
	u64 node;
	u32 domain;
	struct wire_storage_class class;
	struct wire_disk_state state;
	u64 capacity_bytes;
	u64 available_bytes;
	u64 used_bytes;
	u64 blocks;
	u64 last_seen;
};
void wire_get_disk_info(struct eggs_reader *r, struct wire_disk_info *v);
void wire_get_list_disk_info(struct eggs_reader *r, struct eggs_list *v);
void wire_get_list_u64(struct eggs_reader *r, struct eggs_list *v);
void wire_get_option_u64(struct eggs_reader *r, struct wire_option_u64 *v);

struct wire_group_info {
	struct eggs_list replicas;
	struct wire_option_u64 leader;
};
void wire_get_group_info(struct eggs_reader *r, struct wire_group_info *v);
void wire_get_list_group_info(struct eggs_reader *r, struct eggs_list *v);

struct wire_quota_limits {
	struct wire_option_u64 bytes_max;
	struct wire_option_u64 files_max;
	bool counts_old;
};
void wire_get_quota_limits(struct eggs_reader *r, struct wire_quota_limits *v);

struct wire_quota {
	u64 dir;
	struct wire_quota_limits limits;
};
void wire_get_quota(struct eggs_reader *r, struct wire_quota *v);
void wire_get_list_quota(struct eggs_reader *r, struct eggs_list *v);

struct wire_cluster_map {
	u64 epoch;
	u64 time;
	struct eggs_list nodes;
	struct eggs_list disks;
	struct eggs_list groups;
	struct eggs_list quotas;
	u32 level;
	u64 fill_epoch;
};
void wire_get_cluster_map(struct eggs_reader *r, struct wire_cluster_map *v);

enum {
	wire_registry_reply_is_done = 0,
	wire_registry_reply_is_unchanged = 1,
	wire_registry_reply_is_map = 2,
	wire_registry_reply_is_keys = 3,
	wire_registry_reply_is_health = 4,
	wire_registry_reply_is_members = 5,
	wire_registry_reply_is_disks = 6,
	wire_registry_reply_is_succession = 7,
	wire_registry_reply_is_admission = 8,
	wire_registry_reply_is_upgrade = 9,
	wire_registry_reply_is_identities = 10,
	wire_registry_reply_is_issued = 11,
	wire_registry_reply_is_certificates = 12,
	wire_registry_reply_is_settings = 13,
	wire_registry_reply_is_work = 14,
	wire_registry_reply_is_rate_allowance = 15,
	wire_registry_reply_is_position = 16,
	wire_registry_reply_is_verdicts = 17,
	wire_registry_reply_is_reviews = 18,
	wire_registry_reply_is_last_known = 19,
	wire_registry_reply_is_lost_processes = 20,
	wire_registry_reply_is_data = 21,
	wire_registry_reply_is_clock = 22,
	wire_registry_reply_is_token_record = 23,
	wire_registry_reply_is_token_records = 24,
	wire_registry_reply_is_heard = 25,
	wire_registry_reply_is_map_changes = 26,
	wire_registry_reply_is_nodes = 27,
	wire_registry_reply_is_scheduled_jobs = 28,
	wire_registry_reply_is_load = 29,
	wire_registry_reply_is_tracked_trees = 30,
};

struct wire_registry_reply {
	u32 kind;
	union {
		struct wire_cluster_map map;
	};
};
void wire_get_registry_reply(struct eggs_reader *r, struct wire_registry_reply *v);

struct wire_block_written {
	const u8 *proof;
};
void wire_get_block_written(struct eggs_reader *r, struct wire_block_written *v);

struct wire_page_checksums {
	struct eggs_list checksums;
};
void wire_get_page_checksums(struct eggs_reader *r, struct wire_page_checksums *v);

enum {
	wire_block_reply_is_written = 0,
	wire_block_reply_is_pages = 1,
	wire_block_reply_is_erased = 2,
	wire_block_reply_is_checked = 3,
	wire_block_reply_is_blocks = 4,
	wire_block_reply_is_noted = 5,
	wire_block_reply_is_damaged = 6,
	wire_block_reply_is_positions = 7,
	wire_block_reply_is_described = 8,
	wire_block_reply_is_forwards = 9,
	wire_block_reply_is_written_many = 10,
};

struct wire_block_reply {
	u32 kind;
	union {
		struct wire_block_written written;
		struct wire_page_checksums pages;
	};
};
void wire_get_block_reply(struct eggs_reader *r, struct wire_block_reply *v);

struct wire_attributes {
	u64 inode;
	u64 size;
	u64 physical_bytes;
	u32 links;
	u32 mode;
	u32 uid;
	u32 gid;
	s64 mtime;
	s64 ctime;
	s64 atime;
	s64 created;
	u64 version;
	u32 generation;
};
void wire_get_attributes(struct eggs_reader *r, struct wire_attributes *v);

struct wire_option_attributes {
	bool is_some;
	struct wire_attributes value;
};
void wire_get_option_attributes(struct eggs_reader *r, struct wire_option_attributes *v);

struct wire_dentry {
	u64 inode;
	u64 created;
	struct wire_option_attributes attributes;
};
void wire_get_dentry(struct eggs_reader *r, struct wire_dentry *v);

struct wire_list_entry {
	u64 hash;
	struct eggs_bytes name;
	struct wire_dentry dentry;
};
void wire_get_list_entry(struct eggs_reader *r, struct wire_list_entry *v);
void wire_get_list_list_entry(struct eggs_reader *r, struct eggs_list *v);

struct wire_listing_page {
	struct eggs_list entries;
	bool more;
};
void wire_get_listing_page(struct eggs_reader *r, struct wire_listing_page *v);
void wire_get_scheme(struct eggs_reader *r, struct wire_scheme *v);
void wire_get_extent_layout(struct eggs_reader *r, struct wire_extent_layout *v);

enum {
	wire_block_state_is_pending = 0,
	wire_block_state_is_stored = 1,
	wire_block_state_is_missing = 2,
	wire_block_state_is_damaged = 3,
};

struct wire_block_state {
	u32 kind;
};
void wire_get_block_state(struct eggs_reader *r, struct wire_block_state *v);

struct wire_extent_block {
	u64 block;
	u64 disk_id;
	u64 checksum;
	struct wire_block_state state;
};
void wire_get_extent_block(struct eggs_reader *r, struct wire_extent_block *v);
void wire_get_list_extent_block(struct eggs_reader *r, struct eggs_list *v);

struct wire_extent_body_blocks {
	struct wire_storage_class class;
	struct wire_extent_layout layout;
	struct eggs_list blocks;
};
void wire_get_extent_body_blocks(struct eggs_reader *r, struct wire_extent_body_blocks *v);

enum {
	wire_extent_body_is_inlined = 0,
	wire_extent_body_is_hole = 1,
	wire_extent_body_is_blocks = 2,
};

struct wire_extent_body {
	u32 kind;
	union {
		struct eggs_bytes inlined;
		struct wire_extent_body_blocks blocks;
	};
};
void wire_get_extent_body(struct eggs_reader *r, struct wire_extent_body *v);

struct wire_extent_slice {
	u64 skipped;
	u64 stored;
};
void wire_get_extent_slice(struct eggs_reader *r, struct wire_extent_slice *v);

struct wire_option_extent_slice {
	bool is_some;
	struct wire_extent_slice value;
};
void wire_get_option_extent_slice(struct eggs_reader *r, struct wire_option_extent_slice *v);

struct wire_extent {
	u64 offset;
	u64 size;
	struct wire_extent_body body;
	struct wire_option_extent_slice slice;
};
void wire_get_extent(struct eggs_reader *r, struct wire_extent *v);
void wire_get_list_extent(struct eggs_reader *r, struct eggs_list *v);
void wire_get_content_stamp(struct eggs_reader *r, struct wire_content_stamp *v);

struct wire_extent_page {
	struct eggs_list extents;
	bool more;
	struct wire_content_stamp content;
};
void wire_get_extent_page(struct eggs_reader *r, struct wire_extent_page *v);
void wire_get_option_u32(struct eggs_reader *r, struct wire_option_u32 *v);

struct wire_retention_policy {
	struct wire_option_u64 keep_ms;
	struct wire_option_u32 keep_versions;
	bool versioned;
};
void wire_get_retention_policy(struct eggs_reader *r, struct wire_retention_policy *v);

struct wire_extent_row {
	u64 extent_bytes_max;
	struct wire_scheme scheme;
};
void wire_get_extent_row(struct eggs_reader *r, struct wire_extent_row *v);
void wire_get_list_extent_row(struct eggs_reader *r, struct eggs_list *v);

struct wire_extent_policy {
	struct eggs_list rows;
};
void wire_get_extent_policy(struct eggs_reader *r, struct wire_extent_policy *v);

struct wire_class_policy {
	u64 flash_bytes_max;
};
void wire_get_class_policy(struct eggs_reader *r, struct wire_class_policy *v);

struct wire_stripe_policy {
	u32 stripe_bytes;
};
void wire_get_stripe_policy(struct eggs_reader *r, struct wire_stripe_policy *v);

struct wire_inline_policy {
	u32 inline_bytes_max;
};
void wire_get_inline_policy(struct eggs_reader *r, struct wire_inline_policy *v);

struct wire_age_policy {
	struct wire_option_u64 hdd_after_ms;
};
void wire_get_age_policy(struct eggs_reader *r, struct wire_age_policy *v);

enum {
	wire_edit_policy_is_off = 0,
	wire_edit_policy_is_append = 1,
	wire_edit_policy_is_on = 2,
};

struct wire_edit_policy {
	u32 kind;
};
void wire_get_edit_policy(struct eggs_reader *r, struct wire_edit_policy *v);

enum {
	wire_durability_policy_is_close = 0,
	wire_durability_policy_is_fsync = 1,
};

struct wire_durability_policy {
	u32 kind;
};
void wire_get_durability_policy(struct eggs_reader *r, struct wire_durability_policy *v);

struct wire_losses {
	u8 domains;
	u8 disks;
};
void wire_get_losses(struct eggs_reader *r, struct wire_losses *v);

struct wire_option_losses {
	bool is_some;
	struct wire_losses value;
};
void wire_get_option_losses(struct eggs_reader *r, struct wire_option_losses *v);

enum {
	wire_small_files_is_fast = 0,
	wire_small_files_is_compact = 1,
};

struct wire_small_files {
	u32 kind;
};
void wire_get_small_files(struct eggs_reader *r, struct wire_small_files *v);

struct wire_redundancy_policy_survive {
	struct wire_option_losses losses;
	struct wire_small_files small_files;
};
void wire_get_redundancy_policy_survive(struct eggs_reader *r, struct wire_redundancy_policy_survive *v);

struct wire_redundancy_policy_listed {
	struct wire_extent_policy schemes;
	u8 domains;
};
void wire_get_redundancy_policy_listed(struct eggs_reader *r, struct wire_redundancy_policy_listed *v);

enum {
	wire_redundancy_policy_is_survive = 0,
	wire_redundancy_policy_is_listed = 1,
};

struct wire_redundancy_policy {
	u32 kind;
	union {
		struct wire_redundancy_policy_survive survive;
		struct wire_redundancy_policy_listed listed;
	};
};
void wire_get_redundancy_policy(struct eggs_reader *r, struct wire_redundancy_policy *v);

enum {
	wire_policy_is_retention = 0,
	wire_policy_is_extent = 1,
	wire_policy_is_class = 2,
	wire_policy_is_stripe = 3,
	wire_policy_is_inlined = 4,
	wire_policy_is_age = 5,
	wire_policy_is_edit = 6,
	wire_policy_is_durability = 7,
	wire_policy_is_redundancy = 8,
};

struct wire_policy {
	u32 kind;
	union {
		struct wire_retention_policy retention;
		struct wire_extent_policy extent;
		struct wire_class_policy class;
		struct wire_stripe_policy stripe;
		struct wire_inline_policy inlined;
		struct wire_age_policy age;
		struct wire_edit_policy edit;
		struct wire_durability_policy durability;
		struct wire_redundancy_policy redundancy;
	};
};
void wire_get_policy(struct eggs_reader *r, struct wire_policy *v);
void wire_get_list_policy(struct eggs_reader *r, struct eggs_list *v);

struct wire_directory_info {
	struct wire_attributes attributes;
	u64 parent;
	struct eggs_list policies;
	bool removed;
	u64 versions;
	bool has_retention_lock;
	struct eggs_bytes acl;
};
void wire_get_directory_info(struct eggs_reader *r, struct wire_directory_info *v);
void wire_get_block_facts(struct eggs_reader *r, struct wire_block_facts *v);

struct wire_placed_block {
	u8 index;
	struct wire_block_facts facts;
	u64 expiry;
	const u8 *capability;
};
void wire_get_placed_block(struct eggs_reader *r, struct wire_placed_block *v);
void wire_get_list_placed_block(struct eggs_reader *r, struct eggs_list *v);

struct wire_new_dentry {
	u64 inode;
	u64 created;
};
void wire_get_new_dentry(struct eggs_reader *r, struct wire_new_dentry *v);

struct wire_u64_and_u64 {
	u64 first;
	u64 second;
};
void wire_get_u64_and_u64(struct eggs_reader *r, struct wire_u64_and_u64 *v);
void wire_get_list_u64_and_u64(struct eggs_reader *r, struct eggs_list *v);

struct wire_xattr {
	struct eggs_bytes name;
	struct eggs_bytes value;
};
void wire_get_xattr(struct eggs_reader *r, struct wire_xattr *v);
void wire_get_list_xattr(struct eggs_reader *r, struct eggs_list *v);

struct wire_shown_name {
	u64 created;
	s64 mtime;
	s64 ctime;
};
void wire_get_shown_name(struct eggs_reader *r, struct wire_shown_name *v);

struct wire_option_shown_name {
	bool is_some;
	struct wire_shown_name value;
};
void wire_get_option_shown_name(struct eggs_reader *r, struct wire_option_shown_name *v);

struct wire_committed_file {
	struct wire_attributes attributes;
	struct wire_option_u64 away;
	struct wire_option_shown_name shown;
};
void wire_get_committed_file(struct eggs_reader *r, struct wire_committed_file *v);
void wire_get_lock_space(struct eggs_reader *r, struct wire_lock_space *v);
void wire_get_lock_kind(struct eggs_reader *r, struct wire_lock_kind *v);
void wire_get_lock_range(struct eggs_reader *r, struct wire_lock_range *v);

struct wire_option_lock_range {
	bool is_some;
	struct wire_lock_range value;
};
void wire_get_option_lock_range(struct eggs_reader *r, struct wire_option_lock_range *v);

struct wire_tree_sums {
	u64 files;
	u64 directories;
	u64 bytes;
	u64 physical_bytes;
};
void wire_get_tree_sums(struct eggs_reader *r, struct wire_tree_sums *v);

struct wire_quota_use {
	struct wire_quota quota;
	struct wire_tree_sums used;
};
void wire_get_quota_use(struct eggs_reader *r, struct wire_quota_use *v);
void wire_get_list_quota_use(struct eggs_reader *r, struct eggs_list *v);

struct wire_option_new_dentry {
	bool is_some;
	struct wire_new_dentry value;
};
void wire_get_option_new_dentry(struct eggs_reader *r, struct wire_option_new_dentry *v);
void wire_get_spread(struct eggs_reader *r, struct wire_spread *v);
void wire_get_extent_form(struct eggs_reader *r, struct wire_extent_form *v);
void wire_get_placement_rule(struct eggs_reader *r, struct wire_placement_rule *v);

struct wire_option_scheme {
	bool is_some;
	struct wire_scheme value;
};
void wire_get_option_scheme(struct eggs_reader *r, struct wire_option_scheme *v);

struct wire_planned_form {
	struct wire_scheme scheme;
	struct wire_placement_rule rule;
	struct wire_option_scheme interim;
};
void wire_get_planned_form(struct eggs_reader *r, struct wire_planned_form *v);

struct wire_form_row {
	u64 extent_bytes_max;
	struct wire_planned_form hdd;
	struct wire_planned_form flash;
};
void wire_get_form_row(struct eggs_reader *r, struct wire_form_row *v);
void wire_get_list_form_row(struct eggs_reader *r, struct eggs_list *v);

struct wire_usable_space {
	u64 writable_bytes;
	u64 stored_bytes;
	u64 reserved_bytes;
	struct wire_option_u32 limit;
};
void wire_get_usable_space(struct eggs_reader *r, struct wire_usable_space *v);

struct wire_extent_forms {
	struct eggs_list rows;
	struct wire_usable_space space;
};
void wire_get_extent_forms(struct eggs_reader *r, struct wire_extent_forms *v);

enum {
	wire_shard_reply_is_done = 0,
	wire_shard_reply_is_dentry = 1,
	wire_shard_reply_is_attributes = 2,
	wire_shard_reply_is_listing = 3,
	wire_shard_reply_is_target = 4,
	wire_shard_reply_is_extents = 5,
	wire_shard_reply_is_directory = 6,
	wire_shard_reply_is_versions = 7,
	wire_shard_reply_is_transients = 8,
	wire_shard_reply_is_inodes = 9,
	wire_shard_reply_is_garbage = 10,
	wire_shard_reply_is_usage = 11,
	wire_shard_reply_is_transient = 12,
	wire_shard_reply_is_placed = 13,
	wire_shard_reply_is_published = 14,
	wire_shard_reply_is_progress = 15,
	wire_shard_reply_is_dentry_locked = 16,
	wire_shard_reply_is_walked = 17,
	wire_shard_reply_is_started = 18,
	wire_shard_reply_is_reserved = 19,
	wire_shard_reply_is_xattr = 20,
	wire_shard_reply_is_xattrs = 21,
	wire_shard_reply_is_fsck = 22,
	wire_shard_reply_is_tree = 23,
	wire_shard_reply_is_trees_taken = 24,
	wire_shard_reply_is_tree_fsck = 25,
	wire_shard_reply_is_shared = 26,
	wire_shard_reply_is_leased = 27,
	wire_shard_reply_is_committed = 28,
	wire_shard_reply_is_lock_conflict = 29,
	wire_shard_reply_is_recall = 30,
	wire_shard_reply_is_watched = 31,
	wire_shard_reply_is_owners = 32,
	wire_shard_reply_is_sorted = 33,
	wire_shard_reply_is_delegated = 34,
	wire_shard_reply_is_snapshot = 35,
	wire_shard_reply_is_frozen = 36,
	wire_shard_reply_is_catalog = 37,
	wire_shard_reply_is_snapshots = 38,
	wire_shard_reply_is_frozen_inodes = 39,
	wire_shard_reply_is_frozen_entries = 40,
	wire_shard_reply_is_held_space = 41,
	wire_shard_reply_is_quotas = 42,
	wire_shard_reply_is_removed = 43,
	wire_shard_reply_is_renamed = 44,
	wire_shard_reply_is_ancestors = 45,
	wire_shard_reply_is_preallocated = 46,
	wire_shard_reply_is_many_leased = 47,
	wire_shard_reply_is_quiet = 48,
	wire_shard_reply_is_images = 49,
	wire_shard_reply_is_holding_files = 50,
	wire_shard_reply_is_settled = 51,
	wire_shard_reply_is_settings = 52,
	wire_shard_reply_is_forms = 53,
	wire_shard_reply_is_schedule = 54,
	wire_shard_reply_is_uses = 55,
	wire_shard_reply_is_logged_reads = 56,
	wire_shard_reply_is_flash_queue = 57,
};

struct wire_shard_reply {
	u32 kind;
	union {
		struct wire_dentry dentry;
		struct wire_attributes attributes;
		struct wire_listing_page listing;
		struct eggs_bytes target;
		struct wire_extent_page extents;
		struct wire_directory_info directory;
		struct eggs_list placed;
		struct wire_new_dentry published;
		struct eggs_list reserved;
		struct eggs_bytes xattr;
		struct eggs_list xattrs;
		struct wire_committed_file committed;
		struct wire_option_lock_range lock_conflict;
		struct eggs_list quotas;
		u64 removed;
		struct wire_option_new_dentry renamed;
		struct wire_extent_forms forms;
	};
};
void wire_get_shard_reply(struct eggs_reader *r, struct wire_shard_reply *v);

enum {
	wire_cdc_reply_is_done = 0,
	wire_cdc_reply_is_made = 1,
	wire_cdc_reply_is_status = 2,
	wire_cdc_reply_is_fsck = 3,
};

struct wire_cdc_reply {
	u32 kind;
	union {
		u64 made;
	};
};
void wire_get_cdc_reply(struct eggs_reader *r, struct wire_cdc_reply *v);

struct wire_call_error_not_leader {
	struct wire_option_u64 leader;
};
void wire_get_call_error_not_leader(struct eggs_reader *r, struct wire_call_error_not_leader *v);

enum {
	wire_call_error_is_refused = 0,
	wire_call_error_is_not_leader = 1,
	wire_call_error_is_not_hosted = 2,
	wire_call_error_is_overloaded = 3,
	wire_call_error_is_deadline = 4,
	wire_call_error_is_unavailable = 5,
	wire_call_error_is_malformed = 6,
	wire_call_error_is_forbidden = 7,
};

struct wire_call_error {
	u32 kind;
	union {
		struct wire_call_error_not_leader not_leader;
	};
};
void wire_get_call_error(struct eggs_reader *r, struct wire_call_error *v);

enum {
	wire_block_refusal_is_not_found = 0,
	wire_block_refusal_is_wrong_disk = 1,
	wire_block_refusal_is_bad_capability = 2,
	wire_block_refusal_is_expired = 3,
	wire_block_refusal_is_bad_payload = 4,
	wire_block_refusal_is_was_erased = 5,
	wire_block_refusal_is_bad_range = 6,
	wire_block_refusal_is_no_space = 7,
	wire_block_refusal_is_disk_failed = 8,
	wire_block_refusal_is_damaged = 9,
	wire_block_refusal_is_overloaded = 10,
	wire_block_refusal_is_forbidden = 11,
	wire_block_refusal_is_malformed = 12,
	wire_block_refusal_is_unreadable = 13,
	wire_block_refusal_is_unsupported = 14,
	wire_block_refusal_is_denied = 15,
};

enum {
	wire_refusal_is_not_found = 0,
	wire_refusal_is_exists = 1,
	wire_refusal_is_not_directory = 2,
	wire_refusal_is_is_directory = 3,
	wire_refusal_is_not_empty = 4,
	wire_refusal_is_wrong_shard = 5,
	wire_refusal_is_bad_cookie = 6,
	wire_refusal_is_not_transient = 7,
	wire_refusal_is_expired = 8,
	wire_refusal_is_bad_extent = 9,
	wire_refusal_is_bad_proof = 10,
	wire_refusal_is_not_certified = 11,
	wire_refusal_is_no_space = 12,
	wire_refusal_is_locked = 13,
	wire_refusal_is_needs_coordinator = 14,
	wire_refusal_is_loop = 15,
	wire_refusal_is_forbidden = 16,
	wire_refusal_is_invalid = 17,
	wire_refusal_is_unsupported = 18,
	wire_refusal_is_bad_policy = 19,
	wire_refusal_is_changed = 20,
	wire_refusal_is_no_version = 21,
	wire_refusal_is_no_attribute = 22,
	wire_refusal_is_attributes_full = 23,
	wire_refusal_is_metadata_full = 24,
	wire_refusal_is_cross_directory = 25,
	wire_refusal_is_too_many_links = 26,
	wire_refusal_is_quota_exceeded = 27,
	wire_refusal_is_denied = 28,
	wire_refusal_is_shortens_retention = 29,
	wire_refusal_is_retention_locked = 30,
	wire_refusal_is_crosses_retention = 31,
	wire_refusal_is_read_only = 32,
	wire_refusal_is_no_snapshot = 33,
	wire_refusal_is_snapshot_busy = 34,
	wire_refusal_is_snapshot_name = 35,
	wire_refusal_is_too_many_snapshots = 36,
	wire_refusal_is_has_snapshots = 37,
	wire_refusal_is_catalog_hidden = 38,
	wire_refusal_is_unsafe_placement = 39,
};
int wire_refusal_errno(u32 refusal);

#endif
