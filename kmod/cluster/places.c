// SPDX-License-Identifier: GPL-2.0-only
/*
 * Where files are. The mount of an identity tells the shard of a file, which checks the rights.
 *
 * A shard knows the directory of a file, unless the file is transient, has moved to another shard,
 * or has several names, as in several snapshots. The mount remembers the most recently used of
 * these files.
 */
#include <linux/slab.h>

#include "cluster/cluster.h"

#define PLACES_MAX 65536

struct place {
	struct hlist_node hashed;
	struct list_head used;
	u64 file;
	struct wire_file_place told;
	u8 name[];
};

static struct place *find_place(struct eggs_places *places, u64 file)
{
	struct place *place;

	hash_for_each_possible(places->table, place, hashed, file)
		if (place->file == file)
			return place;
	return NULL;
}

static void add_place(struct eggs_places *places, u64 file, struct place *place)
{
	struct place *old;

	place->file = file;
	spin_lock(&places->lock);
	old = find_place(places, file);
	if (!old && places->count == PLACES_MAX)
		old = list_last_entry(&places->used, struct place, used);
	if (old) {
		hash_del(&old->hashed);
		list_del(&old->used);
	} else {
		places->count++;
	}
	hash_add(places->table, &place->hashed, file);
	list_add(&place->used, &places->used);
	spin_unlock(&places->lock);
	kfree(old);
}

void eggs_note_name(struct eggs_cluster *cluster, u64 file, const struct eggs_name *name)
{
	struct place *place;

	if (!cluster->is_restricted || eggs_inode_kind(file) == EGGS_DIRECTORY)
		return;
	place = kmalloc(struct_size(place, name, name->len), GFP_KERNEL);
	if (!place)
		return;
	memcpy(place->name, name->name, name->len);
	place->told.kind = wire_file_place_is_name;
	place->told.name = (struct wire_entry_name){ name->dir, { place->name, name->len } };
	add_place(&cluster->places, file, place);
}

void eggs_note_dentry(struct eggs_cluster *cluster, const struct eggs_dentry *dentry,
		      const struct eggs_name *name)
{
	if (!dentry->has_attributes || dentry->attributes.links != 1 ||
	    eggs_is_frozen(dentry->inode))
		eggs_note_name(cluster, dentry->inode, name);
}

void eggs_note_writer(struct eggs_cluster *cluster, const struct eggs_transient *transient)
{
	struct place *place = cluster->is_restricted ? kmalloc(sizeof(*place), GFP_KERNEL) : NULL;

	if (!place)
		return;
	place->told.kind = wire_file_place_is_writer;
	place->told.writer = transient->cookie;
	add_place(&cluster->places, transient->file, place);
}

void eggs_put_placed_head(struct eggs_writer *w, struct eggs_cluster *cluster, u64 inode,
			  const struct wire_request_id *id)
{
	struct eggs_places *places = &cluster->places;
	struct place *place;

	spin_lock(&places->lock);
	place = find_place(places, inode);
	if (place)
		list_move(&place->used, &places->used);
	eggs_put_shard_head(w, eggs_inode_shard(inode), id, place ? &place->told : NULL);
	spin_unlock(&places->lock);
}

void eggs_places_init(struct eggs_places *places)
{
	spin_lock_init(&places->lock);
	INIT_LIST_HEAD(&places->used);
}

void eggs_places_destroy(struct eggs_places *places)
{
	struct place *place, *next;

	if (places->count)
		list_for_each_entry_safe(place, next, &places->used, used)
			kfree(place);
}
