// SPDX-License-Identifier: GPL-2.0-only
/*
 * Changes of shards, transactions of the coordinator, and writes of blocks. Also built in user
 * space, by tests/.
 */
#include "codec/changes.h"

/* Fields that many changes have. */
#define NAME(n) .dir = (n)->dir, .name = { (n)->name, (n)->len }
#define TRANSIENT(t) .file = (t)->file, .cookie = (t)->cookie

static struct wire_new_attributes new_attributes(const struct eggs_new_attributes *a)
{
	return (struct wire_new_attributes){ .mode = a->mode,
					     .uid = a->uid,
					     .gid = a->gid,
					     .mtime = { a->has_mtime, a->mtime },
					     .atime = { a->has_atime, a->atime },
					     .umask = { a->inherits, a->umask } };
}

static struct wire_option_new_time new_time(enum eggs_time set, s64 time)
{
	return (struct wire_option_new_time){
		.is_some = set != EGGS_TIME_KEPT,
		.value.kind = set == EGGS_TIME_AT ? wire_new_time_is_at : wire_new_time_is_now,
		.value.at = time,
	};
}

void eggs_put_transaction_head(struct eggs_writer *w, u64 client, u64 sequence)
{
	EGGS_PUT(w, cdc_request, run, .id = { .client = client, .sequence = sequence });
}

void eggs_put_make_directory(struct eggs_writer *w, const struct eggs_name *name,
			     const struct eggs_new_attributes *attributes)
{
	EGGS_PUT(w, cdc_operation, make_directory, .entry = { NAME(name) },
		 .default_acl = { attributes->default_acl, attributes->default_acl_len },
		 .attributes = new_attributes(attributes));
}

void eggs_put_remove_directory(struct eggs_writer *w, const struct eggs_name *name)
{
	EGGS_PUT(w, cdc_operation, remove_directory, .entry = { NAME(name) });
}

void eggs_put_move(struct eggs_writer *w, const struct eggs_name *from, const struct eggs_name *to,
		   enum eggs_replace replace)
{
	EGGS_PUT(w, cdc_operation, rename, .source = { NAME(from) }, .target = { NAME(to) },
		 .replace.kind = replace);
}

void eggs_put_link(struct eggs_writer *w, u64 file, const struct eggs_name *from,
		   const struct eggs_name *to)
{
	EGGS_PUT(w, cdc_operation, link, .file = file, .source = { NAME(from) },
		 .target = { NAME(to) });
}

void eggs_put_create_file(struct eggs_writer *w, const struct eggs_name *name,
			  enum eggs_replace replace, const struct eggs_new_attributes *attributes)
{
	EGGS_PUT(w, shard_change, create_file, NAME(name), .replace.kind = replace,
		 .attributes = new_attributes(attributes));
}

void eggs_put_symlink(struct eggs_writer *w, const struct eggs_name *name, const void *target,
		      u32 len, const struct eggs_new_attributes *attributes)
{
	EGGS_PUT(w, shard_change, symlink, NAME(name), .target = { target, len },
		 .attributes = new_attributes(attributes));
}

void eggs_put_unlink(struct eggs_writer *w, const struct eggs_name *name)
{
	EGGS_PUT(w, shard_change, unlink, NAME(name));
}

void eggs_put_hard_link(struct eggs_writer *w, const struct eggs_name *from,
		       const struct eggs_name *to, u64 file)
{
	EGGS_PUT(w, shard_change, hard_link, .dir = from->dir, .source = { from->name, from->len },
		 .name = { to->name, to->len }, .file = file);
}

void eggs_put_rename(struct eggs_writer *w, const struct eggs_name *from,
		     const struct eggs_name *to, enum eggs_replace replace)
{
	EGGS_PUT(w, shard_change, rename, .dir = from->dir, .source = { from->name, from->len },
		 .target = { to->name, to->len }, .replace.kind = replace);
}

void eggs_put_set_attributes(struct eggs_writer *w, u64 inode,
			     const struct eggs_attribute_change *change)
{
	EGGS_PUT(w, shard_change, set_attributes, .inode = inode,
		 .change.mode = { change->has_mode, change->mode },
		 .change.uid = { change->has_uid, change->uid },
		 .change.gid = { change->has_gid, change->gid },
		 .change.mtime = new_time(change->set_mtime, change->mtime),
		 .change.atime = new_time(change->set_atime, change->atime));
}

void eggs_put_set_xattr(struct eggs_writer *w, u64 inode, const void *name, u32 name_len,
			const void *value, u32 value_len, enum eggs_xattr_mode mode)
{
	EGGS_PUT(w, shard_change, set_xattr, .inode = inode, .name = { name, name_len },
		 .value = { value, value_len }, .mode.kind = mode);
}

void eggs_put_remove_xattr(struct eggs_writer *w, u64 inode, const void *name, u32 len)
{
	EGGS_PUT(w, shard_change, remove_xattr, .inode = inode, .name = { name, len });
}

void eggs_put_reserve(struct eggs_writer *w, u64 dir, u8 count)
{
	EGGS_PUT(w, shard_change, reserve, .dir = dir, .count = count);
}

void eggs_put_reserve_name(struct eggs_writer *w, const struct eggs_transient *transient,
			   const struct eggs_name *name)
{
	EGGS_PUT(w, shard_change, reserve_name, TRANSIENT(transient), NAME(name));
}

void eggs_put_add_inline(struct eggs_writer *w, const struct eggs_transient *transient, u64 offset,
			 const void *bytes, u32 len)
{
	EGGS_PUT(w, shard_change, add_inline, TRANSIENT(transient), .offset = offset,
		 .content = { bytes, len });
}

void eggs_put_add_hole(struct eggs_writer *w, const struct eggs_transient *transient, u64 offset,
		       u64 size)
{
	EGGS_PUT(w, shard_change, add_hole, TRANSIENT(transient), .offset = offset, .size = size);
}

static struct wire_new_extent new_extent(const struct eggs_new_extent *extent,
					 const struct eggs_disks *exclude)
{
	return (struct wire_new_extent){
		.size = extent->size,
		.placement = extent->placement,
		.layout.scheme = { .data = extent->data, .parity = extent->parity },
		.layout.stripes = extent->stripes,
		.layout.cell_bytes = extent->cell_bytes,
		.checksums = { extent->sums, extent->data + extent->parity },
		.exclude = { exclude->disks, exclude->count },
	};
}

void eggs_put_add_extent(struct eggs_writer *w, const struct eggs_transient *transient,
			 const struct eggs_new_extent *extent, const struct eggs_disks *exclude)
{
	EGGS_PUT(w, shard_change, add_extent, TRANSIENT(transient), .offset = extent->offset,
		 .extent = new_extent(extent, exclude));
}

void eggs_put_restart_extent(struct eggs_writer *w, const struct eggs_transient *transient,
			     const struct eggs_new_extent *extent, const struct eggs_disks *exclude)
{
	EGGS_PUT(w, shard_change, restart_extent, TRANSIENT(transient), .offset = extent->offset,
		 .extent = new_extent(extent, exclude));
}

void eggs_put_replace_blocks(struct eggs_writer *w, const struct eggs_transient *transient,
			     u64 offset, u8 first, u8 count, const struct eggs_disks *exclude)
{
	u8 indexes[EGGS_CELLS_MAX];

	for (u8 i = 0; i < count; i++)
		indexes[i] = first + i;
	EGGS_PUT(w, shard_change, replace_blocks, TRANSIENT(transient), .offset = offset,
		 .indexes = { indexes, count }, .exclude = { exclude->disks, exclude->count });
}

void eggs_put_certify(struct eggs_writer *w, const struct eggs_transient *transient, u64 offset,
		      const struct eggs_proofs *proofs)
{
	struct wire_option_bytes16 tags[EGGS_CELLS_MAX];

	for (u32 i = 0; i < proofs->count; i++)
		tags[i] = (struct wire_option_bytes16){ proofs->has[i], proofs->tags[i] };
	EGGS_PUT(w, shard_change, certify_extent, TRANSIENT(transient), .offset = offset,
		 .proofs = { tags, proofs->count });
}

static struct wire_new_content new_content(const struct eggs_new_content *content)
{
	/* All extents are certified already. */
	struct wire_new_content new = { TRANSIENT(&content->transient),
					.last.kind = wire_last_content_is_proofs,
					.last.proofs.count = 0 };

	if (content->whole) {
		new.last.kind = wire_last_content_is_inlined;
		new.last.inlined = (struct eggs_bytes){ content->whole, content->whole_len };
	}
	return new;
}

void eggs_put_publish(struct eggs_writer *w, const struct eggs_publication *p)
{
	EGGS_PUT(w, shard_change, publish, TRANSIENT(&p->content.transient),
		 .content = new_content(&p->content).last,
		 .target.kind = wire_publish_target_is_name,
		 .target.name = { NAME(&p->name), .replace.kind = p->replace },
		 .attributes = new_attributes(&p->attributes), .ctime = { true, p->ctime },
		 .quota.kind = wire_quota_rule_is_accepted);
}

static struct wire_content_change content_change(const struct eggs_commit *c)
{
	struct wire_content_change change = { .kind = c->kind };

	switch (c->kind) {
	case EGGS_APPEND:
		change.append = (struct eggs_bytes){ c->content.whole, c->content.whole_len };
		break;
	case EGGS_APPEND_TO:
		change.append_to.base = c->base;
		change.append_to.bytes = (struct eggs_bytes){ c->content.whole, c->content.whole_len };
		break;
	case EGGS_EXTEND:
		change.extend.base = c->base;
		change.extend.start = c->start;
		change.extend.content = new_content(&c->content);
		break;
	case EGGS_REPLACE:
		change.replace = (struct wire_content_change_replace){
			.base = { c->base.version != 0, c->base },
			.content = new_content(&c->content),
			.place = { NAME(&c->place) },
			.keep.kind = c->keeps_always ? wire_keep_old_is_always :
						       wire_keep_old_is_sometimes,
		};
		break;
	}
	return change;
}

void eggs_put_commit(struct eggs_writer *w, const struct eggs_commit *c)
{
	EGGS_PUT(w, shard_change, commit, .file = c->file, .client = c->client,
		 .change = content_change(c), .mtime = { c->has_mtime, c->mtime },
		 .quota.kind = c->is_accepted ? wire_quota_rule_is_accepted :
						wire_quota_rule_is_strict);
}

static struct wire_draft_terms draft_terms(const struct eggs_terms *terms)
{
	return (struct wire_draft_terms){ .owner = terms->owner,
					  .place = { NAME(&terms->place) },
					  .replaces = { terms->replaces != 0, terms->replaces },
					  .at_deadline.kind = wire_draft_ending_is_set_aside };
}

void eggs_put_save_draft(struct eggs_writer *w, const struct eggs_new_content *content,
			 const struct eggs_new_attributes *attributes,
			 const struct eggs_terms *terms)
{
	EGGS_PUT(w, shard_change, save_draft, TRANSIENT(&content->transient),
		 .content = new_content(content), .attributes = new_attributes(attributes),
		 .terms = draft_terms(terms), .quota.kind = wire_quota_rule_is_accepted);
}

void eggs_put_end_draft(struct eggs_writer *w, const struct eggs_transient *draft,
			const struct eggs_terms *terms)
{
	EGGS_PUT(w, shard_change, end_draft, TRANSIENT(draft),
		 .ending.kind = wire_draft_ending_is_set_aside,
		 .new_name = { !terms->replaces, { NAME(&terms->place) } });
}

void eggs_put_set_aside(struct eggs_writer *w, u64 file, const struct eggs_name *place)
{
	EGGS_PUT(w, cdc_operation, set_aside, .file = file, .place = { NAME(place) });
}

void eggs_put_set_locks(struct eggs_writer *w, u64 file, u64 client, bool continues,
			const struct wire_lock_range *locks, u32 count)
{
	EGGS_PUT(w, shard_change, set_locks, .file = file, .client = client, .continues = continues,
		 .locks = { locks, count });
}

void eggs_put_test_lock(struct eggs_writer *w, u64 file, u64 client,
			const struct wire_lock_range *wanted)
{
	EGGS_PUT(w, shard_query, test_lock, .file = file, .client = client, .wanted = *wanted);
}

void eggs_put_quotas_call(struct eggs_writer *w, u64 dir)
{
	struct wire_shard_call call = { .shard = eggs_inode_shard(dir),
					.request.kind = wire_shard_request_is_quotas,
					.request.quotas = dir };

	wire_put_shard_call(w, &call);
}

void eggs_put_keep_alive(struct eggs_writer *w, const struct eggs_transient *transient)
{
	EGGS_PUT(w, shard_change, keep_alive, TRANSIENT(transient));
}

void eggs_put_abort(struct eggs_writer *w, const struct eggs_transient *transient)
{
	EGGS_PUT(w, shard_change, abort, TRANSIENT(transient));
}

void eggs_put_directory(struct eggs_writer *w, u64 dir)
{
	EGGS_PUT(w, shard_query, directory, .dir = dir);
}

void eggs_put_forms(struct eggs_writer *w, u64 dir)
{
	EGGS_PUT(w, shard_query, forms, .dir = dir);
}

void eggs_put_write(struct eggs_writer *w, const struct eggs_placed *placed, u8 count)
{
	struct wire_write_order orders[EGGS_DATA_BLOCKS_MAX];
	struct wire_block_request request;

	for (u8 i = 0; i < count; i++)
		orders[i] = (struct wire_write_order){ .facts.disk_id = placed[i].disk_id,
						       .facts.block = placed[i].block,
						       .facts.size = placed[i].size,
						       .facts.checksum = placed[i].sum,
						       .expiry = placed[i].expiry,
						       .capability = placed[i].capability };
	if (count == 1) {
		request.kind = wire_block_request_is_write;
		request.write.facts = orders[0].facts;
		request.write.expiry = orders[0].expiry;
		request.write.capability = orders[0].capability;
	} else {
		request.kind = wire_block_request_is_write_many;
		request.write_many.orders = (struct wire_list_write_order){ orders, count };
	}
	wire_put_block_request(w, &request);
}

int eggs_get_done_reply(struct eggs_reader *r)
{
	struct wire_shard_reply reply;

	wire_get_shard_reply(r, &reply);
	if (!eggs_reader_done(r))
		return -EPROTO;
	/* The times in the last two are for clients with leases. */
	return reply.kind == wire_shard_reply_is_done || reply.kind == wire_shard_reply_is_removed ||
	       reply.kind == wire_shard_reply_is_renamed ? 0 : -EPROTO;
}

int eggs_get_published_reply(struct eggs_reader *r, enum eggs_inode_kind kind, u64 *inode)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, published, &reply) ||
	    eggs_inode_kind(reply.published.inode) != kind)
		return -EPROTO;
	*inode = reply.published.inode;
	return 0;
}

int eggs_get_reserved_reply(struct eggs_reader *r, struct eggs_transient *transient)
{
	struct wire_shard_reply reply;
	struct wire_u64_and_u64 told;

	if (!EGGS_GET(r, shard_reply, reserved, &reply) || reply.reserved.count != 1)
		return -EPROTO;
	wire_get_u64_and_u64(&reply.reserved.items, &told);
	transient->file = told.first;
	transient->cookie = told.second;
	return eggs_inode_kind(transient->file) == EGGS_FILE ? 0 : -EPROTO;
}

int eggs_get_placed_reply(struct eggs_reader *r, u32 *count)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, placed, &reply))
		return -EPROTO;
	return eggs_enter_list(r, &reply.placed, EGGS_CELLS_MAX, count);
}

void eggs_get_placed(struct eggs_reader *r, struct eggs_placed *placed)
{
	struct wire_placed_block told;

	wire_get_placed_block(r, &told);
	if (r->bad || told.index >= EGGS_CELLS_MAX) {
		eggs_reader_fail(r);
		return;
	}
	placed->index = told.index;
	placed->disk_id = told.facts.disk_id;
	placed->block = told.facts.block;
	placed->size = told.facts.size;
	placed->sum = told.facts.checksum;
	placed->expiry = told.expiry;
	memcpy(placed->capability, told.capability, EGGS_TAG_BYTES);
}

static bool is_scheme(struct wire_scheme scheme)
{
	return scheme.data >= 1 && scheme.data <= EGGS_DATA_BLOCKS_MAX &&
	       scheme.parity <= EGGS_PARITY_BLOCKS_MAX;
}

static bool is_extent_size(u64 bytes)
{
	return bytes > 0 && bytes <= EGGS_EXTENT_BYTES_MAX;
}

static bool take_extent_policy(struct eggs_list rows, struct eggs_policies *p)
{
	struct wire_extent_row row;

	if (rows.count == 0 || rows.count > EGGS_POLICY_ROWS_MAX)
		return false;
	for (u32 i = 0; i < rows.count; i++) {
		wire_get_extent_row(&rows.items, &row);
		if (!is_extent_size(row.extent_bytes_max) || !is_scheme(row.scheme))
			return false;
		p->rows[i].bytes_max = row.extent_bytes_max;
		p->rows[i].data = row.scheme.data;
		p->rows[i].parity = row.scheme.parity;
	}
	p->row_count = rows.count;
	return true;
}

static bool take_policy(const struct wire_policy *told, struct eggs_policies *p)
{
	switch (told->kind) {
	case wire_policy_is_extent:
		return take_extent_policy(told->extent.rows, p);
	case wire_policy_is_class:
		p->has_flash = true;
		p->flash_bytes_max = told->class.flash_bytes_max;
		return true;
	case wire_policy_is_stripe:
		p->has_stripe = true;
		p->stripe_bytes = told->stripe.stripe_bytes;
		return p->stripe_bytes >= EGGS_PAGE_BYTES;
	case wire_policy_is_inlined:
		p->has_inline = true;
		p->inline_bytes_max = told->inlined.inline_bytes_max;
		return p->inline_bytes_max <= EGGS_INLINE_BYTES_MAX;
	case wire_policy_is_edit:
		p->has_edit = true;
		p->may_append = told->edit.kind != wire_edit_policy_is_off;
		return true;
	default: /* for the collector */
		return true;
	}
}

int eggs_get_directory_reply(struct eggs_reader *r, u64 *parent, struct eggs_policies *policies)
{
	struct wire_shard_reply reply;
	struct wire_policy policy;

	memset(policies, 0, sizeof(*policies));
	if (!EGGS_GET(r, shard_reply, directory, &reply) ||
	    eggs_inode_kind(reply.directory.parent) != EGGS_DIRECTORY)
		return -EPROTO;
	*parent = reply.directory.parent;
	policies->is_retention_locked = reply.directory.has_retention_lock;
	for (u32 i = 0; i < reply.directory.policies.count; i++) {
		wire_get_policy(&reply.directory.policies.items, &policy);
		if (!take_policy(&policy, policies))
			return -EPROTO;
	}
	return 0;
}

/* The module only hands the rest of the rule back to a shard, which checks it. */
static bool take_form(const struct wire_planned_form *told, struct eggs_form *form)
{
	const struct wire_spread *spread = &told->rule.spread;

	form->placement.kind = wire_placement_is_ruled;
	form->placement.ruled = told->rule;
	form->scheme = told->scheme;
	form->interim = told->interim;
	return is_scheme(told->scheme) &&
	       (!told->interim.is_some || is_scheme(told->interim.value)) &&
	       (spread->kind != wire_spread_is_per_domain || spread->per_domain > 0);
}

int eggs_get_forms_reply(struct eggs_reader *r, struct eggs_forms *forms)
{
	struct wire_shard_reply reply;
	struct wire_form_row row;

	if (!EGGS_GET(r, shard_reply, forms, &reply) || reply.forms.rows.count == 0 ||
	    reply.forms.rows.count > EGGS_POLICY_ROWS_MAX)
		return -EPROTO;
	for (u32 i = 0; i < reply.forms.rows.count; i++) {
		wire_get_form_row(&reply.forms.rows.items, &row);
		forms->rows[i].bytes_max = row.extent_bytes_max;
		if (!is_extent_size(row.extent_bytes_max) ||
		    !take_form(&row.hdd, &forms->rows[i].hdd) ||
		    !take_form(&row.flash, &forms->rows[i].flash))
			return -EPROTO;
	}
	forms->row_count = reply.forms.rows.count;
	forms->space = reply.forms.space;
	return 0;
}

int eggs_get_committed_reply(struct eggs_reader *r, struct wire_attributes *attributes, u64 *away)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, committed, &reply) ||
	    !eggs_are_attributes(&reply.committed.attributes) ||
	    eggs_inode_kind(reply.committed.attributes.inode) != EGGS_FILE)
		return -EPROTO;
	*attributes = reply.committed.attributes;
	*away = reply.committed.away.is_some ? reply.committed.away.value : 0;
	return 0;
}

int eggs_get_conflict_reply(struct eggs_reader *r, struct wire_lock_range *conflict)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, lock_conflict, &reply))
		return -EPROTO;
	if (!reply.lock_conflict.is_some)
		return 0;
	*conflict = reply.lock_conflict.value;
	return conflict->first <= conflict->last ? -EAGAIN : -EPROTO;
}

int eggs_get_quotas_reply(struct eggs_reader *r, struct eggs_quotas *quotas)
{
	struct wire_shard_reply reply;

	if (!EGGS_GET(r, shard_reply, quotas, &reply))
		return -EPROTO;
	quotas->count = 0;
	while (quotas->count < reply.quotas.count && quotas->count < EGGS_NESTED_QUOTAS_MAX)
		wire_get_quota_use(&reply.quotas.items, &quotas->each[quotas->count++]);
	return 0;
}

int eggs_get_moved_reply(struct eggs_reader *r)
{
	struct wire_cdc_reply reply;

	return EGGS_GET(r, cdc_reply, done, &reply) ? 0 : -EPROTO;
}

int eggs_get_made_reply(struct eggs_reader *r, u64 *dir)
{
	struct wire_cdc_reply reply;

	if (!EGGS_GET(r, cdc_reply, made, &reply) || eggs_inode_kind(reply.made) != EGGS_DIRECTORY)
		return -EPROTO;
	*dir = reply.made;
	return 0;
}

static int get_write_refusal(struct eggs_reader *r)
{
	switch (eggs_get_int(r, 32)) {
	case wire_block_refusal_is_no_space:
		return -ENOSPC;
	case wire_block_refusal_is_overloaded:
		return -EBUSY;
	case wire_block_refusal_is_expired:
		return -EKEYEXPIRED;
	default:
		return -EIO;
	}
}

/* By hand, because the first refusal ends the work, and may be one of a newer server. */
static int get_written_many(struct eggs_reader *r, u8 (*proofs)[EGGS_TAG_BYTES], u8 count)
{
	if (eggs_get_int(r, 32) != wire_block_reply_is_written_many || eggs_get_count(r) != count)
		return -EPROTO;
	for (u8 i = 0; i < count; i++) {
		const u8 *proof;

		if (eggs_get_bool(r))
			return get_write_refusal(r);
		proof = eggs_get_fixed(r, EGGS_TAG_BYTES);
		if (r->bad)
			return -EPROTO;
		memcpy(proofs[i], proof, EGGS_TAG_BYTES);
	}
	return eggs_reader_done(r) ? 0 : -EPROTO;
}

int eggs_get_written(struct eggs_reader *r, u8 (*proofs)[EGGS_TAG_BYTES], u8 count)
{
	struct wire_block_reply reply;

	if (eggs_get_bool(r))
		return get_write_refusal(r);
	if (count > 1)
		return get_written_many(r, proofs, count);
	if (!EGGS_GET(r, block_reply, written, &reply))
		return -EPROTO;
	memcpy(proofs[0], reply.written.proof, EGGS_TAG_BYTES);
	return 0;
}
