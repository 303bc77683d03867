// SPDX-License-Identifier: GPL-2.0-only
/* Generated from common/proto by `make reference`. Do not edit. */
#include "protocol.h"

void wire_put_option_u64(struct eggs_writer *w, const struct wire_option_u64 *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		eggs_put_int(w, v->value);
}

void wire_put_get_map(struct eggs_writer *w, const struct wire_get_map *v)
{
	wire_put_option_u64(w, &v->known);
	wire_put_option_u64(w, &v->known_fills);
	eggs_put_u8(w, v->is_poll);
}

void wire_put_registry_request(struct eggs_writer *w, const struct wire_registry_request *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_registry_request_is_get_map:
		wire_put_get_map(w, &v->get_map);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_request_id(struct eggs_writer *w, const struct wire_request_id *v)
{
	eggs_put_int(w, v->client);
	eggs_put_int(w, v->sequence);
}

void wire_put_option_request_id(struct eggs_writer *w, const struct wire_option_request_id *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_request_id(w, &v->value);
}

void wire_put_registry_call(struct eggs_writer *w, const struct wire_registry_call *v)
{
	wire_put_registry_request(w, &v->request);
	wire_put_option_request_id(w, &v->id);
}

void wire_put_block_facts(struct eggs_writer *w, const struct wire_block_facts *v)
{
	eggs_put_int(w, v->disk_id);
	eggs_put_int(w, v->block);
	eggs_put_int(w, v->size);
	eggs_put_int(w, v->checksum);
}

void wire_put_write_order(struct eggs_writer *w, const struct wire_write_order *v)
{
	wire_put_block_facts(w, &v->facts);
	eggs_put_int(w, v->expiry);
	eggs_put_fixed(w, v->capability, 16);
}

void wire_put_read_block(struct eggs_writer *w, const struct wire_read_block *v)
{
	eggs_put_int(w, v->disk_id);
	eggs_put_int(w, v->block);
	eggs_put_int(w, v->page);
	eggs_put_int(w, v->pages);
	wire_put_option_u64(w, &v->checksum);
}

void wire_put_report_block(struct eggs_writer *w, const struct wire_report_block *v)
{
	eggs_put_int(w, v->disk_id);
	eggs_put_int(w, v->block);
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->offset);
}

void wire_put_list_write_order(struct eggs_writer *w, const struct wire_list_write_order *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		wire_put_write_order(w, &v->items[i]);
}

void wire_put_write_blocks(struct eggs_writer *w, const struct wire_write_blocks *v)
{
	wire_put_list_write_order(w, &v->orders);
}

void wire_put_block_range(struct eggs_writer *w, const struct wire_block_range *v)
{
	eggs_put_int(w, v->block);
	eggs_put_int(w, v->page);
	eggs_put_int(w, v->pages);
	wire_put_option_u64(w, &v->checksum);
}

void wire_put_list_block_range(struct eggs_writer *w, const struct wire_list_block_range *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		wire_put_block_range(w, &v->items[i]);
}

void wire_put_read_blocks(struct eggs_writer *w, const struct wire_read_blocks *v)
{
	eggs_put_int(w, v->disk_id);
	wire_put_list_block_range(w, &v->ranges);
}

void wire_put_block_request(struct eggs_writer *w, const struct wire_block_request *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_block_request_is_write:
		wire_put_write_order(w, &v->write);
		break;
	case wire_block_request_is_read:
		wire_put_read_block(w, &v->read);
		break;
	case wire_block_request_is_report:
		wire_put_report_block(w, &v->report);
		break;
	case wire_block_request_is_write_many:
		wire_put_write_blocks(w, &v->write_many);
		break;
	case wire_block_request_is_read_many:
		wire_put_read_blocks(w, &v->read_many);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_query_route(struct eggs_writer *w, const struct wire_query_route *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_query_route_is_leader:
		break;
	case wire_query_route_is_any_replica:
		break;
	case wire_query_route_is_delegation_holder:
		eggs_put_int(w, v->delegation_holder);
		break;
	case wire_query_route_is_unrecalled:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_entry_name(struct eggs_writer *w, const struct wire_entry_name *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
}

void wire_put_file_place(struct eggs_writer *w, const struct wire_file_place *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_file_place_is_name:
		wire_put_entry_name(w, &v->name);
		break;
	case wire_file_place_is_writer:
		eggs_put_int(w, v->writer);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_option_file_place(struct eggs_writer *w, const struct wire_option_file_place *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_file_place(w, &v->value);
}

void wire_put_shard_request_query(struct eggs_writer *w, const struct wire_shard_request_query *v)
{
	wire_put_query_route(w, &v->route);
	wire_put_option_file_place(w, &v->place);
}

void wire_put_urgency(struct eggs_writer *w, const struct wire_urgency *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_urgency_is_immediate:
		break;
	case wire_urgency_is_deferred:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_shard_request_change(struct eggs_writer *w, const struct wire_shard_request_change *v)
{
	wire_put_request_id(w, &v->id);
	wire_put_option_u64(w, &v->client);
	wire_put_option_file_place(w, &v->place);
	wire_put_urgency(w, &v->urgency);
}

void wire_put_shard_request(struct eggs_writer *w, const struct wire_shard_request *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_shard_request_is_query:
		wire_put_shard_request_query(w, &v->query);
		break;
	case wire_shard_request_is_change:
		wire_put_shard_request_change(w, &v->change);
		break;
	case wire_shard_request_is_quotas:
		eggs_put_int(w, v->quotas);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_shard_call(struct eggs_writer *w, const struct wire_shard_call *v)
{
	eggs_put_u8(w, v->shard);
	wire_put_shard_request(w, &v->request);
}

void wire_put_lookup_name(struct eggs_writer *w, const struct wire_lookup_name *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
}

void wire_put_stat_inode(struct eggs_writer *w, const struct wire_stat_inode *v)
{
	eggs_put_int(w, v->inode);
}

void wire_put_option_bytes(struct eggs_writer *w, const struct wire_option_bytes *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		eggs_put_bytes(w, v->value);
}

void wire_put_directory_cursor(struct eggs_writer *w, const struct wire_directory_cursor *v)
{
	eggs_put_int(w, v->hash);
	wire_put_option_bytes(w, &v->name);
}

void wire_put_option_directory_cursor(struct eggs_writer *w, const struct wire_option_directory_cursor *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_directory_cursor(w, &v->value);
}

void wire_put_list_directory(struct eggs_writer *w, const struct wire_list_directory *v)
{
	eggs_put_int(w, v->dir);
	wire_put_option_directory_cursor(w, &v->after);
	eggs_put_int(w, v->limit);
}

void wire_put_read_link(struct eggs_writer *w, const struct wire_read_link *v)
{
	eggs_put_int(w, v->inode);
}

void wire_put_list_extents(struct eggs_writer *w, const struct wire_list_extents *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->offset);
	eggs_put_int(w, v->limit);
	wire_put_option_u64(w, &v->cookie);
	wire_put_option_u64(w, &v->version);
}

void wire_put_describe_directory(struct eggs_writer *w, const struct wire_describe_directory *v)
{
	eggs_put_int(w, v->dir);
}

void wire_put_get_xattr(struct eggs_writer *w, const struct wire_get_xattr *v)
{
	eggs_put_int(w, v->inode);
	eggs_put_bytes(w, v->name);
}

void wire_put_list_xattrs(struct eggs_writer *w, const struct wire_list_xattrs *v)
{
	eggs_put_int(w, v->inode);
}

void wire_put_lock_space(struct eggs_writer *w, const struct wire_lock_space *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_lock_space_is_flock:
		break;
	case wire_lock_space_is_record:
		break;
	case wire_lock_space_is_turn:
		break;
	case wire_lock_space_is_open:
		break;
	case wire_lock_space_is_recall:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_lock_kind(struct eggs_writer *w, const struct wire_lock_kind *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_lock_kind_is_shared:
		break;
	case wire_lock_kind_is_exclusive:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_lock_range(struct eggs_writer *w, const struct wire_lock_range *v)
{
	wire_put_lock_space(w, &v->space);
	eggs_put_int(w, v->first);
	eggs_put_int(w, v->last);
	wire_put_lock_kind(w, &v->kind);
}

void wire_put_test_lock(struct eggs_writer *w, const struct wire_test_lock *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->client);
	wire_put_lock_range(w, &v->wanted);
}

void wire_put_get_forms(struct eggs_writer *w, const struct wire_get_forms *v)
{
	eggs_put_int(w, v->dir);
}

void wire_put_shard_query(struct eggs_writer *w, const struct wire_shard_query *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_shard_query_is_lookup:
		wire_put_lookup_name(w, &v->lookup);
		break;
	case wire_shard_query_is_stat:
		wire_put_stat_inode(w, &v->stat);
		break;
	case wire_shard_query_is_list:
		wire_put_list_directory(w, &v->list);
		break;
	case wire_shard_query_is_read_link:
		wire_put_read_link(w, &v->read_link);
		break;
	case wire_shard_query_is_extents:
		wire_put_list_extents(w, &v->extents);
		break;
	case wire_shard_query_is_directory:
		wire_put_describe_directory(w, &v->directory);
		break;
	case wire_shard_query_is_get_xattr:
		wire_put_get_xattr(w, &v->get_xattr);
		break;
	case wire_shard_query_is_list_xattrs:
		wire_put_list_xattrs(w, &v->list_xattrs);
		break;
	case wire_shard_query_is_test_lock:
		wire_put_test_lock(w, &v->test_lock);
		break;
	case wire_shard_query_is_forms:
		wire_put_get_forms(w, &v->forms);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_add_inline(struct eggs_writer *w, const struct wire_add_inline *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->offset);
	eggs_put_bytes(w, v->content);
}

void wire_put_add_hole(struct eggs_writer *w, const struct wire_add_hole *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->offset);
	eggs_put_int(w, v->size);
}

void wire_put_storage_class(struct eggs_writer *w, const struct wire_storage_class *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_storage_class_is_hdd:
		break;
	case wire_storage_class_is_flash:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_spread(struct eggs_writer *w, const struct wire_spread *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_spread_is_per_domain:
		eggs_put_u8(w, v->per_domain);
		break;
	case wire_spread_is_data_together:
		break;
	case wire_spread_is_interim:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_scheme(struct eggs_writer *w, const struct wire_scheme *v)
{
	eggs_put_u8(w, v->data);
	eggs_put_u8(w, v->parity);
}

void wire_put_extent_form(struct eggs_writer *w, const struct wire_extent_form *v)
{
	wire_put_scheme(w, &v->scheme);
	wire_put_spread(w, &v->spread);
}

void wire_put_placement_rule(struct eggs_writer *w, const struct wire_placement_rule *v)
{
	wire_put_storage_class(w, &v->class);
	wire_put_spread(w, &v->spread);
	wire_put_extent_form(w, &v->largest);
	eggs_put_u8(w, v->is_listed);
}

void wire_put_placement(struct eggs_writer *w, const struct wire_placement *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_placement_is_hdd:
		break;
	case wire_placement_is_flash:
		break;
	case wire_placement_is_ruled:
		wire_put_placement_rule(w, &v->ruled);
		break;
	case wire_placement_is_repair:
		wire_put_placement_rule(w, &v->repair);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_extent_layout(struct eggs_writer *w, const struct wire_extent_layout *v)
{
	wire_put_scheme(w, &v->scheme);
	eggs_put_int(w, v->stripes);
	eggs_put_int(w, v->cell_bytes);
}

void wire_put_list_u64(struct eggs_writer *w, const struct wire_list_u64 *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		eggs_put_int(w, v->items[i]);
}

void wire_put_new_extent(struct eggs_writer *w, const struct wire_new_extent *v)
{
	eggs_put_int(w, v->size);
	wire_put_placement(w, &v->placement);
	wire_put_extent_layout(w, &v->layout);
	wire_put_list_u64(w, &v->checksums);
	wire_put_list_u64(w, &v->exclude);
}

void wire_put_option_bytes16(struct eggs_writer *w, const struct wire_option_bytes16 *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		eggs_put_fixed(w, v->value, 16);
}

void wire_put_list_option_bytes16(struct eggs_writer *w, const struct wire_list_option_bytes16 *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		wire_put_option_bytes16(w, &v->items[i]);
}

void wire_put_u64_and_list_option_bytes16(struct eggs_writer *w, const struct wire_u64_and_list_option_bytes16 *v)
{
	eggs_put_int(w, v->first);
	wire_put_list_option_bytes16(w, &v->second);
}

void wire_put_option_u64_and_list_option_bytes16(struct eggs_writer *w, const struct wire_option_u64_and_list_option_bytes16 *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_u64_and_list_option_bytes16(w, &v->value);
}

void wire_put_add_extent(struct eggs_writer *w, const struct wire_add_extent *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->offset);
	wire_put_new_extent(w, &v->extent);
	wire_put_option_u64_and_list_option_bytes16(w, &v->certify);
}

void wire_put_list_u8(struct eggs_writer *w, const struct wire_list_u8 *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		eggs_put_u8(w, v->items[i]);
}

void wire_put_replace_blocks(struct eggs_writer *w, const struct wire_replace_blocks *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->offset);
	wire_put_list_u8(w, &v->indexes);
	wire_put_list_u64(w, &v->exclude);
}

void wire_put_certify_extent(struct eggs_writer *w, const struct wire_certify_extent *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->offset);
	wire_put_list_option_bytes16(w, &v->proofs);
}

void wire_put_extent_proofs(struct eggs_writer *w, const struct wire_extent_proofs *v)
{
	eggs_put_int(w, v->offset);
	wire_put_list_option_bytes16(w, &v->proofs);
}

void wire_put_list_extent_proofs(struct eggs_writer *w, const struct wire_list_extent_proofs *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		wire_put_extent_proofs(w, &v->items[i]);
}

void wire_put_preallocated_extent(struct eggs_writer *w, const struct wire_preallocated_extent *v)
{
	eggs_put_int(w, v->preallocation);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->size);
	wire_put_extent_layout(w, &v->layout);
	wire_put_list_u64(w, &v->checksums);
	wire_put_list_option_bytes16(w, &v->proofs);
}

void wire_put_last_content(struct eggs_writer *w, const struct wire_last_content *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_last_content_is_inlined:
		eggs_put_bytes(w, v->inlined);
		break;
	case wire_last_content_is_proofs:
		wire_put_list_extent_proofs(w, &v->proofs);
		break;
	case wire_last_content_is_preallocated:
		wire_put_preallocated_extent(w, &v->preallocated);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_replace(struct eggs_writer *w, const struct wire_replace *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_replace_is_never:
		break;
	case wire_replace_is_files:
		break;
	case wire_replace_is_exchange:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_publish_target_name(struct eggs_writer *w, const struct wire_publish_target_name *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
	wire_put_replace(w, &v->replace);
}

void wire_put_content_stamp(struct eggs_writer *w, const struct wire_content_stamp *v)
{
	eggs_put_int(w, v->version);
	eggs_put_int(w, v->size);
}

void wire_put_option_content_stamp(struct eggs_writer *w, const struct wire_option_content_stamp *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_content_stamp(w, &v->value);
}

void wire_put_publish_target_version(struct eggs_writer *w, const struct wire_publish_target_version *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
	eggs_put_int(w, v->of);
	wire_put_option_content_stamp(w, &v->content);
}

void wire_put_publish_target(struct eggs_writer *w, const struct wire_publish_target *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_publish_target_is_name:
		wire_put_publish_target_name(w, &v->name);
		break;
	case wire_publish_target_is_version:
		wire_put_publish_target_version(w, &v->version);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_option_s64(struct eggs_writer *w, const struct wire_option_s64 *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		eggs_put_signed(w, v->value);
}

void wire_put_option_u32(struct eggs_writer *w, const struct wire_option_u32 *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		eggs_put_int(w, v->value);
}

void wire_put_new_attributes(struct eggs_writer *w, const struct wire_new_attributes *v)
{
	eggs_put_int(w, v->mode);
	eggs_put_int(w, v->uid);
	eggs_put_int(w, v->gid);
	wire_put_option_s64(w, &v->mtime);
	wire_put_option_s64(w, &v->atime);
	wire_put_option_u32(w, &v->umask);
}

void wire_put_quota_rule(struct eggs_writer *w, const struct wire_quota_rule *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_quota_rule_is_strict:
		break;
	case wire_quota_rule_is_accepted:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_publish(struct eggs_writer *w, const struct wire_publish *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	wire_put_last_content(w, &v->content);
	wire_put_publish_target(w, &v->target);
	wire_put_new_attributes(w, &v->attributes);
	wire_put_option_s64(w, &v->ctime);
	wire_put_quota_rule(w, &v->quota);
}

void wire_put_create_file(struct eggs_writer *w, const struct wire_create_file *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
	wire_put_replace(w, &v->replace);
	wire_put_new_attributes(w, &v->attributes);
	eggs_put_bytes(w, v->content);
}

void wire_put_create_symlink(struct eggs_writer *w, const struct wire_create_symlink *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
	eggs_put_bytes(w, v->target);
	wire_put_new_attributes(w, &v->attributes);
}

void wire_put_keep_alive(struct eggs_writer *w, const struct wire_keep_alive *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
}

void wire_put_abort_transient(struct eggs_writer *w, const struct wire_abort_transient *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
}

void wire_put_expected_file(struct eggs_writer *w, const struct wire_expected_file *v)
{
	eggs_put_int(w, v->inode);
	wire_put_option_content_stamp(w, &v->content);
}

void wire_put_option_expected_file(struct eggs_writer *w, const struct wire_option_expected_file *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_expected_file(w, &v->value);
}

void wire_put_unlink_file(struct eggs_writer *w, const struct wire_unlink_file *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
	wire_put_option_expected_file(w, &v->expected);
}

void wire_put_hard_link(struct eggs_writer *w, const struct wire_hard_link *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->source);
	eggs_put_bytes(w, v->name);
	eggs_put_int(w, v->file);
	wire_put_option_u64(w, &v->over);
}

void wire_put_rename_dentry(struct eggs_writer *w, const struct wire_rename_dentry *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->source);
	eggs_put_bytes(w, v->target);
	wire_put_replace(w, &v->replace);
}

void wire_put_new_time(struct eggs_writer *w, const struct wire_new_time *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_new_time_is_now:
		break;
	case wire_new_time_is_at:
		eggs_put_signed(w, v->at);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_option_new_time(struct eggs_writer *w, const struct wire_option_new_time *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_new_time(w, &v->value);
}

void wire_put_attribute_change(struct eggs_writer *w, const struct wire_attribute_change *v)
{
	wire_put_option_u32(w, &v->mode);
	wire_put_option_u32(w, &v->uid);
	wire_put_option_u32(w, &v->gid);
	wire_put_option_new_time(w, &v->mtime);
	wire_put_option_new_time(w, &v->atime);
}

void wire_put_set_attributes(struct eggs_writer *w, const struct wire_set_attributes *v)
{
	eggs_put_int(w, v->inode);
	wire_put_attribute_change(w, &v->change);
}

void wire_put_reserve_files(struct eggs_writer *w, const struct wire_reserve_files *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_u8(w, v->count);
}

void wire_put_reserve_name(struct eggs_writer *w, const struct wire_reserve_name *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->name);
}

void wire_put_xattr_mode(struct eggs_writer *w, const struct wire_xattr_mode *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_xattr_mode_is_set:
		break;
	case wire_xattr_mode_is_create:
		break;
	case wire_xattr_mode_is_replace:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_set_xattr(struct eggs_writer *w, const struct wire_set_xattr *v)
{
	eggs_put_int(w, v->inode);
	eggs_put_bytes(w, v->name);
	eggs_put_bytes(w, v->value);
	wire_put_xattr_mode(w, &v->mode);
}

void wire_put_remove_xattr(struct eggs_writer *w, const struct wire_remove_xattr *v)
{
	eggs_put_int(w, v->inode);
	eggs_put_bytes(w, v->name);
}

void wire_put_list_lock_range(struct eggs_writer *w, const struct wire_list_lock_range *v)
{
	eggs_put_int(w, v->count);
	for (u32 i = 0; i < v->count; i++)
		wire_put_lock_range(w, &v->items[i]);
}

void wire_put_set_locks(struct eggs_writer *w, const struct wire_set_locks *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->client);
	eggs_put_u8(w, v->continues);
	wire_put_list_lock_range(w, &v->locks);
}

void wire_put_draft_ending(struct eggs_writer *w, const struct wire_draft_ending *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_draft_ending_is_show:
		break;
	case wire_draft_ending_is_set_aside:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_draft_access(struct eggs_writer *w, const struct wire_draft_access *v)
{
	eggs_put_int(w, v->cookie);
	wire_put_draft_ending(w, &v->at_deadline);
}

void wire_put_option_draft_access(struct eggs_writer *w, const struct wire_option_draft_access *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_draft_access(w, &v->value);
}

void wire_put_new_content(struct eggs_writer *w, const struct wire_new_content *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	wire_put_last_content(w, &v->last);
}

void wire_put_content_change_extend(struct eggs_writer *w, const struct wire_content_change_extend *v)
{
	wire_put_content_stamp(w, &v->base);
	eggs_put_int(w, v->start);
	wire_put_new_content(w, &v->content);
}

void wire_put_keep_old(struct eggs_writer *w, const struct wire_keep_old *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_keep_old_is_always:
		break;
	case wire_keep_old_is_sometimes:
		break;
	default:
		w->bad = true;
	}
}

void wire_put_content_change_replace(struct eggs_writer *w, const struct wire_content_change_replace *v)
{
	wire_put_option_content_stamp(w, &v->base);
	wire_put_new_content(w, &v->content);
	wire_put_entry_name(w, &v->place);
	wire_put_keep_old(w, &v->keep);
}

void wire_put_content_change_append_to(struct eggs_writer *w, const struct wire_content_change_append_to *v)
{
	wire_put_content_stamp(w, &v->base);
	eggs_put_bytes(w, v->bytes);
}

void wire_put_content_change(struct eggs_writer *w, const struct wire_content_change *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_content_change_is_append:
		eggs_put_bytes(w, v->append);
		break;
	case wire_content_change_is_extend:
		wire_put_content_change_extend(w, &v->extend);
		break;
	case wire_content_change_is_replace:
		wire_put_content_change_replace(w, &v->replace);
		break;
	case wire_content_change_is_append_to:
		wire_put_content_change_append_to(w, &v->append_to);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_commit_content(struct eggs_writer *w, const struct wire_commit_content *v)
{
	eggs_put_int(w, v->file);
	wire_put_option_draft_access(w, &v->draft);
	eggs_put_int(w, v->client);
	wire_put_content_change(w, &v->change);
	wire_put_option_s64(w, &v->mtime);
	wire_put_quota_rule(w, &v->quota);
}

void wire_put_draft_terms(struct eggs_writer *w, const struct wire_draft_terms *v)
{
	eggs_put_int(w, v->owner);
	wire_put_entry_name(w, &v->place);
	wire_put_option_u64(w, &v->replaces);
	wire_put_draft_ending(w, &v->at_deadline);
}

void wire_put_save_draft(struct eggs_writer *w, const struct wire_save_draft *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	wire_put_new_content(w, &v->content);
	wire_put_new_attributes(w, &v->attributes);
	wire_put_option_s64(w, &v->ctime);
	wire_put_draft_terms(w, &v->terms);
	wire_put_quota_rule(w, &v->quota);
}

void wire_put_option_entry_name(struct eggs_writer *w, const struct wire_option_entry_name *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_entry_name(w, &v->value);
}

void wire_put_end_draft(struct eggs_writer *w, const struct wire_end_draft *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	wire_put_draft_ending(w, &v->ending);
	wire_put_option_entry_name(w, &v->new_name);
	eggs_put_u8(w, v->is_unrecalled);
}

void wire_put_restart_extent(struct eggs_writer *w, const struct wire_restart_extent *v)
{
	eggs_put_int(w, v->file);
	eggs_put_int(w, v->cookie);
	eggs_put_int(w, v->offset);
	wire_put_new_extent(w, &v->extent);
}

void wire_put_shard_change(struct eggs_writer *w, const struct wire_shard_change *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_shard_change_is_add_inline:
		wire_put_add_inline(w, &v->add_inline);
		break;
	case wire_shard_change_is_add_hole:
		wire_put_add_hole(w, &v->add_hole);
		break;
	case wire_shard_change_is_add_extent:
		wire_put_add_extent(w, &v->add_extent);
		break;
	case wire_shard_change_is_replace_blocks:
		wire_put_replace_blocks(w, &v->replace_blocks);
		break;
	case wire_shard_change_is_certify_extent:
		wire_put_certify_extent(w, &v->certify_extent);
		break;
	case wire_shard_change_is_publish:
		wire_put_publish(w, &v->publish);
		break;
	case wire_shard_change_is_create_file:
		wire_put_create_file(w, &v->create_file);
		break;
	case wire_shard_change_is_symlink:
		wire_put_create_symlink(w, &v->symlink);
		break;
	case wire_shard_change_is_keep_alive:
		wire_put_keep_alive(w, &v->keep_alive);
		break;
	case wire_shard_change_is_abort:
		wire_put_abort_transient(w, &v->abort);
		break;
	case wire_shard_change_is_unlink:
		wire_put_unlink_file(w, &v->unlink);
		break;
	case wire_shard_change_is_hard_link:
		wire_put_hard_link(w, &v->hard_link);
		break;
	case wire_shard_change_is_rename:
		wire_put_rename_dentry(w, &v->rename);
		break;
	case wire_shard_change_is_set_attributes:
		wire_put_set_attributes(w, &v->set_attributes);
		break;
	case wire_shard_change_is_reserve:
		wire_put_reserve_files(w, &v->reserve);
		break;
	case wire_shard_change_is_reserve_name:
		wire_put_reserve_name(w, &v->reserve_name);
		break;
	case wire_shard_change_is_set_xattr:
		wire_put_set_xattr(w, &v->set_xattr);
		break;
	case wire_shard_change_is_remove_xattr:
		wire_put_remove_xattr(w, &v->remove_xattr);
		break;
	case wire_shard_change_is_set_locks:
		wire_put_set_locks(w, &v->set_locks);
		break;
	case wire_shard_change_is_commit:
		wire_put_commit_content(w, &v->commit);
		break;
	case wire_shard_change_is_save_draft:
		wire_put_save_draft(w, &v->save_draft);
		break;
	case wire_shard_change_is_end_draft:
		wire_put_end_draft(w, &v->end_draft);
		break;
	case wire_shard_change_is_restart_extent:
		wire_put_restart_extent(w, &v->restart_extent);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_cdc_request_run(struct eggs_writer *w, const struct wire_cdc_request_run *v)
{
	wire_put_request_id(w, &v->id);
}

void wire_put_cdc_request(struct eggs_writer *w, const struct wire_cdc_request *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_cdc_request_is_run:
		wire_put_cdc_request_run(w, &v->run);
		break;
	default:
		w->bad = true;
	}
}

void wire_put_option_u8(struct eggs_writer *w, const struct wire_option_u8 *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		eggs_put_u8(w, v->value);
}

void wire_put_cdc_operation_make_directory(struct eggs_writer *w, const struct wire_cdc_operation_make_directory *v)
{
	wire_put_entry_name(w, &v->entry);
	wire_put_new_attributes(w, &v->attributes);
	wire_put_option_u8(w, &v->shard);
	eggs_put_bytes(w, v->default_acl);
}

void wire_put_removal_condition(struct eggs_writer *w, const struct wire_removal_condition *v)
{
	eggs_put_int(w, v->dir);
	eggs_put_bytes(w, v->without);
}

void wire_put_option_removal_condition(struct eggs_writer *w, const struct wire_option_removal_condition *v)
{
	eggs_put_u8(w, v->is_some);
	if (v->is_some)
		wire_put_removal_condition(w, &v->value);
}

void wire_put_cdc_operation_remove_directory(struct eggs_writer *w, const struct wire_cdc_operation_remove_directory *v)
{
	wire_put_entry_name(w, &v->entry);
	wire_put_option_removal_condition(w, &v->condition);
}

void wire_put_cdc_operation_rename(struct eggs_writer *w, const struct wire_cdc_operation_rename *v)
{
	wire_put_entry_name(w, &v->source);
	wire_put_entry_name(w, &v->target);
	wire_put_replace(w, &v->replace);
}

void wire_put_cdc_operation_link(struct eggs_writer *w, const struct wire_cdc_operation_link *v)
{
	eggs_put_int(w, v->file);
	wire_put_entry_name(w, &v->source);
	wire_put_entry_name(w, &v->target);
}

void wire_put_cdc_operation_set_aside(struct eggs_writer *w, const struct wire_cdc_operation_set_aside *v)
{
	eggs_put_int(w, v->file);
	wire_put_entry_name(w, &v->place);
}

void wire_put_cdc_operation(struct eggs_writer *w, const struct wire_cdc_operation *v)
{
	eggs_put_int(w, v->kind);
	switch (v->kind) {
	case wire_cdc_operation_is_make_directory:
		wire_put_cdc_operation_make_directory(w, &v->make_directory);
		break;
	case wire_cdc_operation_is_remove_directory:
		wire_put_cdc_operation_remove_directory(w, &v->remove_directory);
		break;
	case wire_cdc_operation_is_rename:
		wire_put_cdc_operation_rename(w, &v->rename);
		break;
	case wire_cdc_operation_is_link:
		wire_put_cdc_operation_link(w, &v->link);
		break;
	case wire_cdc_operation_is_set_aside:
		wire_put_cdc_operation_set_aside(w, &v->set_aside);
		break;
	default:
		w->bad = true;
	}
}

void wire_get_node_info(struct eggs_reader *r, struct wire_node_info *v)
{
	v->node = eggs_get_int(r, 64);
	v->address = eggs_get_bytes(r);
	v->last_seen = eggs_get_int(r, 64);
	v->started = eggs_get_int(r, 64);
}

void wire_get_list_node_info(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_node_info item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_node_info(r, &item);
	v->items.end = r->at;
}

void wire_get_storage_class(struct eggs_reader *r, struct wire_storage_class *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_storage_class_is_hdd:
		break;
	case wire_storage_class_is_flash:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_disk_state(struct eggs_reader *r, struct wire_disk_state *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_disk_state_is_active:
		break;
	case wire_disk_state_is_no_read:
		break;
	case wire_disk_state_is_no_write:
		break;
	case wire_disk_state_is_stale:
		break;
	case wire_disk_state_is_decommissioned:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_disk_info(struct eggs_reader *r, struct wire_disk_info *v)
{
	v->disk_id = eggs_get_int(r, 64);
	v->node = eggs_get_int(r, 64);
	v->domain = eggs_get_int(r, 32);
	wire_get_storage_class(r, &v->class);
	wire_get_disk_state(r, &v->state);
	v->capacity_bytes = eggs_get_int(r, 64);
	v->available_bytes = eggs_get_int(r, 64);
	v->used_bytes = eggs_get_int(r, 64);
	v->blocks = eggs_get_int(r, 64);
	v->last_seen = eggs_get_int(r, 64);
}

void wire_get_list_disk_info(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_disk_info item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_disk_info(r, &item);
	v->items.end = r->at;
}

void wire_get_list_u64(struct eggs_reader *r, struct eggs_list *v)
{
	u64 item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		item = eggs_get_int(r, 64);
	v->items.end = r->at;
}

void wire_get_option_u64(struct eggs_reader *r, struct wire_option_u64 *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		v->value = eggs_get_int(r, 64);
}

void wire_get_group_info(struct eggs_reader *r, struct wire_group_info *v)
{
	wire_get_list_u64(r, &v->replicas);
	wire_get_option_u64(r, &v->leader);
}

void wire_get_list_group_info(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_group_info item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_group_info(r, &item);
	v->items.end = r->at;
}

void wire_get_quota_limits(struct eggs_reader *r, struct wire_quota_limits *v)
{
	wire_get_option_u64(r, &v->bytes_max);
	wire_get_option_u64(r, &v->files_max);
	v->counts_old = eggs_get_bool(r);
}

void wire_get_quota(struct eggs_reader *r, struct wire_quota *v)
{
	v->dir = eggs_get_int(r, 64);
	wire_get_quota_limits(r, &v->limits);
}

void wire_get_list_quota(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_quota item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_quota(r, &item);
	v->items.end = r->at;
}

void wire_get_cluster_map(struct eggs_reader *r, struct wire_cluster_map *v)
{
	v->epoch = eggs_get_int(r, 64);
	v->time = eggs_get_int(r, 64);
	wire_get_list_node_info(r, &v->nodes);
	wire_get_list_disk_info(r, &v->disks);
	wire_get_list_group_info(r, &v->groups);
	wire_get_list_quota(r, &v->quotas);
	v->level = eggs_get_int(r, 32);
	v->fill_epoch = eggs_get_int(r, 64);
}

void wire_get_registry_reply(struct eggs_reader *r, struct wire_registry_reply *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_registry_reply_is_map:
		wire_get_cluster_map(r, &v->map);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_block_written(struct eggs_reader *r, struct wire_block_written *v)
{
	v->proof = eggs_get_fixed(r, 16);
}

void wire_get_page_checksums(struct eggs_reader *r, struct wire_page_checksums *v)
{
	wire_get_list_u64(r, &v->checksums);
}

void wire_get_block_reply(struct eggs_reader *r, struct wire_block_reply *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_block_reply_is_written:
		wire_get_block_written(r, &v->written);
		break;
	case wire_block_reply_is_pages:
		wire_get_page_checksums(r, &v->pages);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_attributes(struct eggs_reader *r, struct wire_attributes *v)
{
	v->inode = eggs_get_int(r, 64);
	v->size = eggs_get_int(r, 64);
	v->physical_bytes = eggs_get_int(r, 64);
	v->links = eggs_get_int(r, 32);
	v->mode = eggs_get_int(r, 32);
	v->uid = eggs_get_int(r, 32);
	v->gid = eggs_get_int(r, 32);
	v->mtime = eggs_get_signed(r);
	v->ctime = eggs_get_signed(r);
	v->atime = eggs_get_signed(r);
	v->created = eggs_get_signed(r);
	v->version = eggs_get_int(r, 64);
	v->generation = eggs_get_int(r, 32);
}

void wire_get_option_attributes(struct eggs_reader *r, struct wire_option_attributes *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_attributes(r, &v->value);
}

void wire_get_dentry(struct eggs_reader *r, struct wire_dentry *v)
{
	v->inode = eggs_get_int(r, 64);
	v->created = eggs_get_int(r, 64);
	wire_get_option_attributes(r, &v->attributes);
}

void wire_get_list_entry(struct eggs_reader *r, struct wire_list_entry *v)
{
	v->hash = eggs_get_int(r, 64);
	v->name = eggs_get_bytes(r);
	wire_get_dentry(r, &v->dentry);
}

void wire_get_list_list_entry(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_list_entry item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_list_entry(r, &item);
	v->items.end = r->at;
}

void wire_get_listing_page(struct eggs_reader *r, struct wire_listing_page *v)
{
	wire_get_list_list_entry(r, &v->entries);
	v->more = eggs_get_bool(r);
}

void wire_get_scheme(struct eggs_reader *r, struct wire_scheme *v)
{
	v->data = eggs_get_u8(r);
	v->parity = eggs_get_u8(r);
}

void wire_get_extent_layout(struct eggs_reader *r, struct wire_extent_layout *v)
{
	wire_get_scheme(r, &v->scheme);
	v->stripes = eggs_get_int(r, 32);
	v->cell_bytes = eggs_get_int(r, 32);
}

void wire_get_block_state(struct eggs_reader *r, struct wire_block_state *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_block_state_is_pending:
		break;
	case wire_block_state_is_stored:
		break;
	case wire_block_state_is_missing:
		break;
	case wire_block_state_is_damaged:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_extent_block(struct eggs_reader *r, struct wire_extent_block *v)
{
	v->block = eggs_get_int(r, 64);
	v->disk_id = eggs_get_int(r, 64);
	v->checksum = eggs_get_int(r, 64);
	wire_get_block_state(r, &v->state);
}

void wire_get_list_extent_block(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_extent_block item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_extent_block(r, &item);
	v->items.end = r->at;
}

void wire_get_extent_body_blocks(struct eggs_reader *r, struct wire_extent_body_blocks *v)
{
	wire_get_storage_class(r, &v->class);
	wire_get_extent_layout(r, &v->layout);
	wire_get_list_extent_block(r, &v->blocks);
}

void wire_get_extent_body(struct eggs_reader *r, struct wire_extent_body *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_extent_body_is_inlined:
		v->inlined = eggs_get_bytes(r);
		break;
	case wire_extent_body_is_hole:
		break;
	case wire_extent_body_is_blocks:
		wire_get_extent_body_blocks(r, &v->blocks);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_extent_slice(struct eggs_reader *r, struct wire_extent_slice *v)
{
	v->skipped = eggs_get_int(r, 64);
	v->stored = eggs_get_int(r, 64);
}

void wire_get_option_extent_slice(struct eggs_reader *r, struct wire_option_extent_slice *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_extent_slice(r, &v->value);
}

void wire_get_extent(struct eggs_reader *r, struct wire_extent *v)
{
	v->offset = eggs_get_int(r, 64);
	v->size = eggs_get_int(r, 64);
	wire_get_extent_body(r, &v->body);
	wire_get_option_extent_slice(r, &v->slice);
}

void wire_get_list_extent(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_extent item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_extent(r, &item);
	v->items.end = r->at;
}

void wire_get_content_stamp(struct eggs_reader *r, struct wire_content_stamp *v)
{
	v->version = eggs_get_int(r, 64);
	v->size = eggs_get_int(r, 64);
}

void wire_get_extent_page(struct eggs_reader *r, struct wire_extent_page *v)
{
	wire_get_list_extent(r, &v->extents);
	v->more = eggs_get_bool(r);
	wire_get_content_stamp(r, &v->content);
}

void wire_get_option_u32(struct eggs_reader *r, struct wire_option_u32 *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		v->value = eggs_get_int(r, 32);
}

void wire_get_retention_policy(struct eggs_reader *r, struct wire_retention_policy *v)
{
	wire_get_option_u64(r, &v->keep_ms);
	wire_get_option_u32(r, &v->keep_versions);
	v->versioned = eggs_get_bool(r);
}

void wire_get_extent_row(struct eggs_reader *r, struct wire_extent_row *v)
{
	v->extent_bytes_max = eggs_get_int(r, 64);
	wire_get_scheme(r, &v->scheme);
}

void wire_get_list_extent_row(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_extent_row item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_extent_row(r, &item);
	v->items.end = r->at;
}

void wire_get_extent_policy(struct eggs_reader *r, struct wire_extent_policy *v)
{
	wire_get_list_extent_row(r, &v->rows);
}

void wire_get_class_policy(struct eggs_reader *r, struct wire_class_policy *v)
{
	v->flash_bytes_max = eggs_get_int(r, 64);
}

void wire_get_stripe_policy(struct eggs_reader *r, struct wire_stripe_policy *v)
{
	v->stripe_bytes = eggs_get_int(r, 32);
}

void wire_get_inline_policy(struct eggs_reader *r, struct wire_inline_policy *v)
{
	v->inline_bytes_max = eggs_get_int(r, 32);
}

void wire_get_age_policy(struct eggs_reader *r, struct wire_age_policy *v)
{
	wire_get_option_u64(r, &v->hdd_after_ms);
}

void wire_get_edit_policy(struct eggs_reader *r, struct wire_edit_policy *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_edit_policy_is_off:
		break;
	case wire_edit_policy_is_append:
		break;
	case wire_edit_policy_is_on:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_durability_policy(struct eggs_reader *r, struct wire_durability_policy *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_durability_policy_is_close:
		break;
	case wire_durability_policy_is_fsync:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_losses(struct eggs_reader *r, struct wire_losses *v)
{
	v->domains = eggs_get_u8(r);
	v->disks = eggs_get_u8(r);
}

void wire_get_option_losses(struct eggs_reader *r, struct wire_option_losses *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_losses(r, &v->value);
}

void wire_get_small_files(struct eggs_reader *r, struct wire_small_files *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_small_files_is_fast:
		break;
	case wire_small_files_is_compact:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_redundancy_policy_survive(struct eggs_reader *r, struct wire_redundancy_policy_survive *v)
{
	wire_get_option_losses(r, &v->losses);
	wire_get_small_files(r, &v->small_files);
}

void wire_get_redundancy_policy_listed(struct eggs_reader *r, struct wire_redundancy_policy_listed *v)
{
	wire_get_extent_policy(r, &v->schemes);
	v->domains = eggs_get_u8(r);
}

void wire_get_redundancy_policy(struct eggs_reader *r, struct wire_redundancy_policy *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_redundancy_policy_is_survive:
		wire_get_redundancy_policy_survive(r, &v->survive);
		break;
	case wire_redundancy_policy_is_listed:
		wire_get_redundancy_policy_listed(r, &v->listed);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_policy(struct eggs_reader *r, struct wire_policy *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_policy_is_retention:
		wire_get_retention_policy(r, &v->retention);
		break;
	case wire_policy_is_extent:
		wire_get_extent_policy(r, &v->extent);
		break;
	case wire_policy_is_class:
		wire_get_class_policy(r, &v->class);
		break;
	case wire_policy_is_stripe:
		wire_get_stripe_policy(r, &v->stripe);
		break;
	case wire_policy_is_inlined:
		wire_get_inline_policy(r, &v->inlined);
		break;
	case wire_policy_is_age:
		wire_get_age_policy(r, &v->age);
		break;
	case wire_policy_is_edit:
		wire_get_edit_policy(r, &v->edit);
		break;
	case wire_policy_is_durability:
		wire_get_durability_policy(r, &v->durability);
		break;
	case wire_policy_is_redundancy:
		wire_get_redundancy_policy(r, &v->redundancy);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_list_policy(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_policy item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_policy(r, &item);
	v->items.end = r->at;
}

void wire_get_directory_info(struct eggs_reader *r, struct wire_directory_info *v)
{
	wire_get_attributes(r, &v->attributes);
	v->parent = eggs_get_int(r, 64);
	wire_get_list_policy(r, &v->policies);
	v->removed = eggs_get_bool(r);
	v->versions = eggs_get_int(r, 64);
	v->has_retention_lock = eggs_get_bool(r);
	v->acl = eggs_get_bytes(r);
}

void wire_get_block_facts(struct eggs_reader *r, struct wire_block_facts *v)
{
	v->disk_id = eggs_get_int(r, 64);
	v->block = eggs_get_int(r, 64);
	v->size = eggs_get_int(r, 64);
	v->checksum = eggs_get_int(r, 64);
}

void wire_get_placed_block(struct eggs_reader *r, struct wire_placed_block *v)
{
	v->index = eggs_get_u8(r);
	wire_get_block_facts(r, &v->facts);
	v->expiry = eggs_get_int(r, 64);
	v->capability = eggs_get_fixed(r, 16);
}

void wire_get_list_placed_block(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_placed_block item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_placed_block(r, &item);
	v->items.end = r->at;
}

void wire_get_new_dentry(struct eggs_reader *r, struct wire_new_dentry *v)
{
	v->inode = eggs_get_int(r, 64);
	v->created = eggs_get_int(r, 64);
}

void wire_get_u64_and_u64(struct eggs_reader *r, struct wire_u64_and_u64 *v)
{
	v->first = eggs_get_int(r, 64);
	v->second = eggs_get_int(r, 64);
}

void wire_get_list_u64_and_u64(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_u64_and_u64 item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_u64_and_u64(r, &item);
	v->items.end = r->at;
}

void wire_get_xattr(struct eggs_reader *r, struct wire_xattr *v)
{
	v->name = eggs_get_bytes(r);
	v->value = eggs_get_bytes(r);
}

void wire_get_list_xattr(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_xattr item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_xattr(r, &item);
	v->items.end = r->at;
}

void wire_get_shown_name(struct eggs_reader *r, struct wire_shown_name *v)
{
	v->created = eggs_get_int(r, 64);
	v->mtime = eggs_get_signed(r);
	v->ctime = eggs_get_signed(r);
}

void wire_get_option_shown_name(struct eggs_reader *r, struct wire_option_shown_name *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_shown_name(r, &v->value);
}

void wire_get_committed_file(struct eggs_reader *r, struct wire_committed_file *v)
{
	wire_get_attributes(r, &v->attributes);
	wire_get_option_u64(r, &v->away);
	wire_get_option_shown_name(r, &v->shown);
}

void wire_get_lock_space(struct eggs_reader *r, struct wire_lock_space *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_lock_space_is_flock:
		break;
	case wire_lock_space_is_record:
		break;
	case wire_lock_space_is_turn:
		break;
	case wire_lock_space_is_open:
		break;
	case wire_lock_space_is_recall:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_lock_kind(struct eggs_reader *r, struct wire_lock_kind *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_lock_kind_is_shared:
		break;
	case wire_lock_kind_is_exclusive:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_lock_range(struct eggs_reader *r, struct wire_lock_range *v)
{
	wire_get_lock_space(r, &v->space);
	v->first = eggs_get_int(r, 64);
	v->last = eggs_get_int(r, 64);
	wire_get_lock_kind(r, &v->kind);
}

void wire_get_option_lock_range(struct eggs_reader *r, struct wire_option_lock_range *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_lock_range(r, &v->value);
}

void wire_get_tree_sums(struct eggs_reader *r, struct wire_tree_sums *v)
{
	v->files = eggs_get_int(r, 64);
	v->directories = eggs_get_int(r, 64);
	v->bytes = eggs_get_saturated(r);
	v->physical_bytes = eggs_get_saturated(r);
}

void wire_get_quota_use(struct eggs_reader *r, struct wire_quota_use *v)
{
	wire_get_quota(r, &v->quota);
	wire_get_tree_sums(r, &v->used);
}

void wire_get_list_quota_use(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_quota_use item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_quota_use(r, &item);
	v->items.end = r->at;
}

void wire_get_option_new_dentry(struct eggs_reader *r, struct wire_option_new_dentry *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_new_dentry(r, &v->value);
}

void wire_get_spread(struct eggs_reader *r, struct wire_spread *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_spread_is_per_domain:
		v->per_domain = eggs_get_u8(r);
		break;
	case wire_spread_is_data_together:
		break;
	case wire_spread_is_interim:
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_extent_form(struct eggs_reader *r, struct wire_extent_form *v)
{
	wire_get_scheme(r, &v->scheme);
	wire_get_spread(r, &v->spread);
}

void wire_get_placement_rule(struct eggs_reader *r, struct wire_placement_rule *v)
{
	wire_get_storage_class(r, &v->class);
	wire_get_spread(r, &v->spread);
	wire_get_extent_form(r, &v->largest);
	v->is_listed = eggs_get_bool(r);
}

void wire_get_option_scheme(struct eggs_reader *r, struct wire_option_scheme *v)
{
	v->is_some = eggs_get_bool(r);
	if (v->is_some)
		wire_get_scheme(r, &v->value);
}

void wire_get_planned_form(struct eggs_reader *r, struct wire_planned_form *v)
{
	wire_get_scheme(r, &v->scheme);
	wire_get_placement_rule(r, &v->rule);
	wire_get_option_scheme(r, &v->interim);
}

void wire_get_form_row(struct eggs_reader *r, struct wire_form_row *v)
{
	v->extent_bytes_max = eggs_get_int(r, 64);
	wire_get_planned_form(r, &v->hdd);
	wire_get_planned_form(r, &v->flash);
}

void wire_get_list_form_row(struct eggs_reader *r, struct eggs_list *v)
{
	struct wire_form_row item __maybe_unused;

	v->count = eggs_get_count(r);
	v->items = *r;
	for (u32 i = 0; i < v->count && !r->bad; i++)
		wire_get_form_row(r, &item);
	v->items.end = r->at;
}

void wire_get_usable_space(struct eggs_reader *r, struct wire_usable_space *v)
{
	v->writable_bytes = eggs_get_int(r, 64);
	v->stored_bytes = eggs_get_int(r, 64);
	v->reserved_bytes = eggs_get_int(r, 64);
	wire_get_option_u32(r, &v->limit);
}

void wire_get_extent_forms(struct eggs_reader *r, struct wire_extent_forms *v)
{
	wire_get_list_form_row(r, &v->rows);
	wire_get_usable_space(r, &v->space);
}

void wire_get_shard_reply(struct eggs_reader *r, struct wire_shard_reply *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_shard_reply_is_done:
		break;
	case wire_shard_reply_is_dentry:
		wire_get_dentry(r, &v->dentry);
		break;
	case wire_shard_reply_is_attributes:
		wire_get_attributes(r, &v->attributes);
		break;
	case wire_shard_reply_is_listing:
		wire_get_listing_page(r, &v->listing);
		break;
	case wire_shard_reply_is_target:
		v->target = eggs_get_bytes(r);
		break;
	case wire_shard_reply_is_extents:
		wire_get_extent_page(r, &v->extents);
		break;
	case wire_shard_reply_is_directory:
		wire_get_directory_info(r, &v->directory);
		break;
	case wire_shard_reply_is_placed:
		wire_get_list_placed_block(r, &v->placed);
		break;
	case wire_shard_reply_is_published:
		wire_get_new_dentry(r, &v->published);
		break;
	case wire_shard_reply_is_reserved:
		wire_get_list_u64_and_u64(r, &v->reserved);
		break;
	case wire_shard_reply_is_xattr:
		v->xattr = eggs_get_bytes(r);
		break;
	case wire_shard_reply_is_xattrs:
		wire_get_list_xattr(r, &v->xattrs);
		break;
	case wire_shard_reply_is_committed:
		wire_get_committed_file(r, &v->committed);
		break;
	case wire_shard_reply_is_lock_conflict:
		wire_get_option_lock_range(r, &v->lock_conflict);
		break;
	case wire_shard_reply_is_quotas:
		wire_get_list_quota_use(r, &v->quotas);
		break;
	case wire_shard_reply_is_removed:
		v->removed = eggs_get_int(r, 64);
		break;
	case wire_shard_reply_is_renamed:
		wire_get_option_new_dentry(r, &v->renamed);
		break;
	case wire_shard_reply_is_forms:
		wire_get_extent_forms(r, &v->forms);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_cdc_reply(struct eggs_reader *r, struct wire_cdc_reply *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_cdc_reply_is_done:
		break;
	case wire_cdc_reply_is_made:
		v->made = eggs_get_int(r, 64);
		break;
	default:
		eggs_reader_fail(r);
	}
}

void wire_get_call_error_not_leader(struct eggs_reader *r, struct wire_call_error_not_leader *v)
{
	wire_get_option_u64(r, &v->leader);
}

void wire_get_call_error(struct eggs_reader *r, struct wire_call_error *v)
{
	v->kind = eggs_get_int(r, 32);
	switch (v->kind) {
	case wire_call_error_is_not_leader:
		wire_get_call_error_not_leader(r, &v->not_leader);
		break;
	default:
		eggs_reader_fail(r);
	}
}

int wire_refusal_errno(u32 refusal)
{
	switch (refusal) {
	case wire_refusal_is_not_found:
		return 2;
	case wire_refusal_is_exists:
		return 17;
	case wire_refusal_is_not_directory:
		return 20;
	case wire_refusal_is_is_directory:
		return 21;
	case wire_refusal_is_not_empty:
		return 39;
	case wire_refusal_is_wrong_shard:
		return 71;
	case wire_refusal_is_bad_cookie:
		return 1;
	case wire_refusal_is_not_transient:
		return 30;
	case wire_refusal_is_expired:
		return 116;
	case wire_refusal_is_bad_extent:
		return 5;
	case wire_refusal_is_bad_proof:
		return 5;
	case wire_refusal_is_not_certified:
		return 5;
	case wire_refusal_is_no_space:
		return 28;
	case wire_refusal_is_locked:
		return 16;
	case wire_refusal_is_needs_coordinator:
		return 71;
	case wire_refusal_is_loop:
		return 22;
	case wire_refusal_is_forbidden:
		return 1;
	case wire_refusal_is_invalid:
		return 22;
	case wire_refusal_is_unsupported:
		return 95;
	case wire_refusal_is_bad_policy:
		return 22;
	case wire_refusal_is_changed:
		return 116;
	case wire_refusal_is_no_version:
		return 2;
	case wire_refusal_is_no_attribute:
		return 61;
	case wire_refusal_is_attributes_full:
		return 28;
	case wire_refusal_is_metadata_full:
		return 28;
	case wire_refusal_is_cross_directory:
		return 18;
	case wire_refusal_is_too_many_links:
		return 31;
	case wire_refusal_is_quota_exceeded:
		return 122;
	case wire_refusal_is_denied:
		return 13;
	case wire_refusal_is_shortens_retention:
		return 1;
	case wire_refusal_is_retention_locked:
		return 1;
	case wire_refusal_is_crosses_retention:
		return 18;
	case wire_refusal_is_read_only:
		return 30;
	case wire_refusal_is_no_snapshot:
		return 2;
	case wire_refusal_is_snapshot_busy:
		return 16;
	case wire_refusal_is_snapshot_name:
		return 22;
	case wire_refusal_is_too_many_snapshots:
		return 31;
	case wire_refusal_is_has_snapshots:
		return 39;
	case wire_refusal_is_catalog_hidden:
		return 17;
	case wire_refusal_is_unsafe_placement:
		return 28;
	default:
		return EIO;
	}
}
