/* SPDX-License-Identifier: GPL-2.0-only */
/* The map of the cluster, and questions to its shards. */
#ifndef EGGSFS_CLUSTER_H
#define EGGSFS_CLUSTER_H

#include <linux/hashtable.h>
#include <linux/kref.h>
#include <linux/mutex.h>
#include <linux/spinlock.h>

#include "codec/changes.h"
#include "net/transport.h"

#define EGGS_REGISTRIES_MAX 5

struct eggs_map_node {
	u64 node;
	struct sockaddr_storage address; /* of no family if it is no number */
};

struct eggs_map_disk {
	u64 disk_id;
	u64 node;
	u32 domain;
	bool takes_reads;
};

struct eggs_map {
	struct kref ref;
	unsigned long taken; /* in jiffies */
	u32 node_count;
	u32 disk_count;
	u32 group_count;
	bool shares_domains; /* the feature level lets blocks of an extent share a failure domain */
	bool has_quotas; /* an identity learns only those of its roots */
	u64 capacity_bytes;
	u64 available_bytes;
	struct eggs_map_node *nodes;
	struct eggs_map_disk *disks;
	struct eggs_group *groups;
};

/* A disk that did not answer in time is asked last for a while. */
struct eggs_suspect {
	u64 disk_id;
	u64 node; /* its process, if writers avoid all disks of that; else 0 */
	unsigned long until;
};

#define EGGS_SUSPECTS_MAX 32

struct eggs_places {
	spinlock_t lock; /* guards all below */
	DECLARE_HASHTABLE(table, 12);
	struct list_head used; /* the most recent one first */
	unsigned int count;
};

struct eggs_cluster {
	struct eggs_transport transport;
	struct sockaddr_storage registries[EGGS_REGISTRIES_MAX];
	unsigned int registry_count;
	bool is_restricted; /* the credential is that of an identity */
	struct eggs_places places;

	struct mutex refresh; /* held while a new map is fetched */
	spinlock_t lock; /* guards the three below */
	struct eggs_map *map;
	struct eggs_suspect suspects[EGGS_SUSPECTS_MAX];
	unsigned int next_suspect;

	u64 leaders[EGGS_GROUP_REGISTRY]; /* the process that answered last; 0 if unknown */
	u64 client; /* random; it and a number name a change, so that repeating it does no harm */
	atomic64_t changes; /* begun and ended ones: stays the same while nothing changes */
	struct work_struct refresh_later;
	unsigned int aborted; /* how often all questions were given up */
};

int eggs_parse_address(struct net *net, const char *text, size_t len,
		       struct sockaddr_storage *address);

/* Fetches the first map. */
int eggs_cluster_init(struct eggs_cluster *cluster, struct net *net, unsigned int helper);
void eggs_cluster_destroy(struct eggs_cluster *cluster);

struct eggs_map *eggs_map_get(struct eggs_cluster *cluster);
void eggs_map_put(struct eggs_map *map);
/* Fetches a new map, unless there is one that is younger than @age_ms. */
int eggs_map_refresh(struct eggs_cluster *cluster, unsigned int age_ms);
/* The same in the background, for maps that are not quite new. */
void eggs_map_refresh_later(struct eggs_cluster *cluster);
/* Questions that wait for a shard fail within seconds. */
void eggs_abort(struct eggs_cluster *cluster);

const struct eggs_map_disk *eggs_map_disk(const struct eggs_map *map, u64 disk_id);
/* The process of a disk or NULL, and whether it should be asked first. */
const struct eggs_map_node *eggs_find_disk(struct eggs_cluster *cluster,
					      const struct eggs_map *map, u64 disk_id,
					      bool *is_good);
void eggs_suspect_disk(struct eggs_cluster *cluster, u64 disk_id);
/* The same, and writers also avoid the other disks of its process. */
void eggs_suspect_process(struct eggs_cluster *cluster, const struct eggs_map_disk *disk);
/* Adds a disk to a list, unless it is there or the list is full. */
void eggs_add_disk(struct eggs_disks *disks, u64 disk_id);
/* The same for all disks of a process. */
void eggs_add_disks_of(struct eggs_disks *disks, const struct eggs_map *map, u64 node);
/* All that are suspected. */
void eggs_suspects(struct eggs_cluster *cluster, struct eggs_disks *disks);

const struct eggs_map_node *eggs_find_node(const struct eggs_map *map, u64 node);

/* places.c. Without memory a place is not noted, and the shard may then refuse the file. */

void eggs_places_init(struct eggs_places *places);
void eggs_places_destroy(struct eggs_places *places);
void eggs_note_name(struct eggs_cluster *cluster, u64 file, const struct eggs_name *name);
/* The same, unless the dentry shows that the shard knows the directory. */
void eggs_note_dentry(struct eggs_cluster *cluster, const struct eggs_dentry *dentry,
		      const struct eggs_name *name);
void eggs_note_writer(struct eggs_cluster *cluster, const struct eggs_transient *transient);
/* Calls eggs_put_shard_head with the shard and the place of an inode. */
void eggs_put_placed_head(struct eggs_writer *w, struct eggs_cluster *cluster, u64 inode,
			  const struct wire_request_id *id);

/* ask.c */

/*
 * Asks the leader of the shard, whichever process that is by now. If 0 is returned, the answer is
 * read from @r, and *@call is to be ended afterwards.
 */
int eggs_ask(struct eggs_cluster *cluster, u64 inode, const struct eggs_question *question,
	     struct eggs_call **call, struct eggs_reader *r);
/* The quotas that limit a directory, with their use. */
int eggs_ask_quotas(struct eggs_cluster *cluster, u64 dir, struct eggs_quotas *quotas);

/*
 * A change. It is done once, however often it had to be asked for. After an error, @refusal says
 * why, if it was a decision.
 */
struct eggs_change {
	struct eggs_writer w;
	struct eggs_call *call;
	struct eggs_reader r;
	u32 refusal;
	u8 bytes[];
};

/* Room for a change with @more bytes besides EGGS_CHANGE_BYTES. */
struct eggs_change *eggs_change_new(size_t more);
/* Asks the shard of an inode; the answer is then read from the change. */
int eggs_change_shard(struct eggs_cluster *cluster, u64 inode, struct eggs_change *change);
/* Asks the coordinator, for what spans shards. */
int eggs_change_shards(struct eggs_cluster *cluster, struct eggs_change *change);
/* The same, where the answer is only that it was done. Both end the change. */
int eggs_change_done(struct eggs_cluster *cluster, u64 inode, struct eggs_change *change);
int eggs_changes_done(struct eggs_cluster *cluster, struct eggs_change *change);
void eggs_change_end(struct eggs_change *change);

#endif
