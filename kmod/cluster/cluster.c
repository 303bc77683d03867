// SPDX-License-Identifier: GPL-2.0-only
/* The map of the cluster. */
#include <linux/inet.h>
#include <linux/mm.h>
#include <linux/random.h>
#include <linux/slab.h>

#include "cluster/cluster.h"

#define MAP_MS 3000 /* without progress, for the answer of one registry process */
/* The first connection of a host may wait while the kernel loads its ciphers. */
#define FIRST_MAP_ATTEMPTS 5
#define SUSPICION_MS 10000
#define MAP_AGE_MS 10000

int eggs_parse_address(struct net *net, const char *text, size_t len,
		       struct sockaddr_storage *address)
{
	char host[EGGS_ADDRESS_MAX + 1];
	char *port;
	size_t end;

	memset(address, 0, sizeof(*address));
	if (len >= sizeof(host))
		return -EINVAL;
	memcpy(host, text, len);
	host[len] = 0;
	port = strrchr(host, ':');
	if (!port)
		return -EINVAL;
	*port++ = 0;
	end = strlen(host);
	if (host[0] == '[' && host[end - 1] == ']') {
		host[end - 1] = 0;
		return inet_pton_with_scope(net, AF_INET6, host + 1, port, address);
	}
	return inet_pton_with_scope(net, AF_INET, host, port, address);
}

static void free_map(struct kref *ref)
{
	struct eggs_map *map = container_of(ref, struct eggs_map, ref);

	kvfree(map->nodes);
	kvfree(map->disks);
	kvfree(map->groups);
	kfree(map);
}

void eggs_map_put(struct eggs_map *map)
{
	if (map)
		kref_put(&map->ref, free_map);
}

struct eggs_map *eggs_map_get(struct eggs_cluster *cluster)
{
	struct eggs_map *map;

	spin_lock(&cluster->lock);
	map = cluster->map;
	kref_get(&map->ref);
	spin_unlock(&cluster->lock);
	return map;
}

static int read_nodes(struct eggs_cluster *cluster, struct eggs_list nodes, struct eggs_map *map)
{
	struct wire_node_info node;
	u32 i;

	map->node_count = nodes.count;
	map->nodes = kvcalloc(map->node_count + 1, sizeof(*map->nodes), GFP_KERNEL);
	if (!map->nodes)
		return -ENOMEM;
	for (i = 0; i < map->node_count; i++) {
		wire_get_node_info(&nodes.items, &node);
		if (node.address.len > EGGS_ADDRESS_MAX || (i && node.node <= map->nodes[i - 1].node))
			return -EPROTO;
		map->nodes[i].node = node.node;
		if (eggs_parse_address(cluster->transport.net, node.address.at, node.address.len,
				       &map->nodes[i].address))
			map->nodes[i].address.ss_family = AF_UNSPEC;
	}
	return 0;
}

static int read_disks(struct eggs_list disks, struct eggs_map *map)
{
	struct wire_disk_info info;
	u32 i;

	map->disk_count = disks.count;
	map->disks = kvcalloc(map->disk_count + 1, sizeof(*map->disks), GFP_KERNEL);
	if (!map->disks)
		return -ENOMEM;
	for (i = 0; i < map->disk_count; i++) {
		wire_get_disk_info(&disks.items, &info);
		if (i && info.disk_id <= map->disks[i - 1].disk_id)
			return -EPROTO;
		map->disks[i].disk_id = info.disk_id;
		map->disks[i].node = info.node;
		map->disks[i].domain = info.domain;
		map->disks[i].takes_reads = info.state.kind == wire_disk_state_is_active ||
					       info.state.kind == wire_disk_state_is_no_write;
		map->capacity_bytes += info.capacity_bytes;
		map->available_bytes += info.available_bytes;
	}
	return 0;
}

static int read_groups(struct eggs_list groups, struct eggs_map *map)
{
	u32 i;

	map->group_count = groups.count;
	if (map->group_count <= EGGS_GROUP_COORDINATOR)
		return -EPROTO;
	map->groups = kvcalloc(map->group_count, sizeof(*map->groups), GFP_KERNEL);
	if (!map->groups)
		return -ENOMEM;
	for (i = 0; i < map->group_count; i++)
		eggs_get_group(&groups.items, &map->groups[i]);
	return groups.items.bad ? -EPROTO : 0;
}

static noinline_for_stack struct eggs_map *read_map(struct eggs_cluster *cluster,
						    struct eggs_reader *r)
{
	struct eggs_map *map = kzalloc(sizeof(*map), GFP_KERNEL);
	struct eggs_outcome outcome;
	struct wire_cluster_map told;
	int err;

	if (!map)
		return ERR_PTR(-ENOMEM);
	kref_init(&map->ref);
	map->taken = jiffies;
	err = eggs_get_result(r, &outcome);
	if (!err)
		err = eggs_get_map_reply(r, &told);
	if (!err)
		err = read_nodes(cluster, told.nodes, map);
	if (!err)
		err = read_disks(told.disks, map);
	if (!err)
		err = read_groups(told.groups, map);
	if (err) {
		eggs_map_put(map);
		return ERR_PTR(err);
	}
	map->has_quotas = told.quotas.count;
	map->shares_domains = told.level >= EGGS_SHARED_DOMAINS_LEVEL;
	return map;
}

static struct eggs_map *fetch_map(struct eggs_cluster *cluster,
				  const struct sockaddr_storage *registry)
{
	struct eggs_question question;
	struct eggs_message message;
	struct eggs_map *map;
	struct eggs_reader r;
	struct eggs_call *call;
	int err;

	eggs_question_init(&question);
	eggs_put_map(&question.w);
	message = eggs_message_of(EGGS_KIND_REGISTRY, &question);
	call = eggs_call_start(&cluster->transport, registry, &message, MAP_MS);
	if (IS_ERR(call))
		return ERR_CAST(call);
	err = eggs_call_wait(call);
	if (!err) {
		eggs_reader_init(&r, call->answer, call->answer_len);
		map = read_map(cluster, &r);
	}
	eggs_call_end(call);
	return err ? ERR_PTR(err) : map;
}

const struct eggs_map_node *eggs_find_node(const struct eggs_map *map, u64 node)
{
	u32 low = 0, high = map->node_count;

	while (low < high) {
		u32 middle = low + (high - low) / 2;

		if (map->nodes[middle].node == node)
			return map->nodes[middle].address.ss_family == AF_UNSPEC ?
				       NULL :
				       &map->nodes[middle];
		if (map->nodes[middle].node < node)
			low = middle + 1;
		else
			high = middle;
	}
	return NULL;
}

/* Asks the processes that were named at the mount, then those that the last map names. */
static struct eggs_map *fetch_from_any(struct eggs_cluster *cluster)
{
	struct eggs_map *map = ERR_PTR(-EHOSTUNREACH), *last = NULL;
	const struct eggs_group *group;
	unsigned int i;

	for (i = 0; i < cluster->registry_count; i++) {
		map = fetch_map(cluster, &cluster->registries[i]);
		if (!IS_ERR(map) || PTR_ERR(map) == -EINTR)
			return map;
	}
	spin_lock(&cluster->lock);
	last = cluster->map;
	if (last)
		kref_get(&last->ref);
	spin_unlock(&cluster->lock);
	if (last && last->group_count > EGGS_GROUP_REGISTRY) {
		group = &last->groups[EGGS_GROUP_REGISTRY];
		for (i = 0; i < group->count; i++) {
			const struct eggs_map_node *node = eggs_find_node(last, group->replicas[i]);

			if (!node)
				continue;
			map = fetch_map(cluster, &node->address);
			if (!IS_ERR(map) || PTR_ERR(map) == -EINTR)
				break;
		}
	}
	eggs_map_put(last);
	return map;
}

int eggs_map_refresh(struct eggs_cluster *cluster, unsigned int age_ms)
{
	struct eggs_map *map, *old;
	bool is_young;
	int err = 0;

	if (mutex_lock_killable(&cluster->refresh))
		return -EINTR;
	spin_lock(&cluster->lock);
	old = cluster->map;
	is_young = old && time_before(jiffies, old->taken + msecs_to_jiffies(age_ms));
	spin_unlock(&cluster->lock);
	if (is_young)
		goto out;
	map = fetch_from_any(cluster);
	if (IS_ERR(map)) {
		err = PTR_ERR(map);
		goto out;
	}
	spin_lock(&cluster->lock);
	old = cluster->map;
	cluster->map = map;
	spin_unlock(&cluster->lock);
	eggs_map_put(old);
out:
	mutex_unlock(&cluster->refresh);
	return err;
}

static void refresh_now(struct work_struct *work)
{
	eggs_map_refresh(container_of(work, struct eggs_cluster, refresh_later), MAP_AGE_MS);
}

void eggs_map_refresh_later(struct eggs_cluster *cluster)
{
	struct eggs_map *map = eggs_map_get(cluster);

	if (time_after(jiffies, map->taken + msecs_to_jiffies(MAP_AGE_MS)))
		queue_work(cluster->transport.workers, &cluster->refresh_later);
	eggs_map_put(map);
}

void eggs_abort(struct eggs_cluster *cluster)
{
	WRITE_ONCE(cluster->aborted, cluster->aborted + 1);
}

static bool is_suspected(struct eggs_cluster *cluster, u64 disk_id)
{
	bool found = false;
	int i;

	spin_lock(&cluster->lock);
	for (i = 0; i < EGGS_SUSPECTS_MAX && !found; i++)
		found = cluster->suspects[i].disk_id == disk_id &&
			time_before(jiffies, cluster->suspects[i].until);
	spin_unlock(&cluster->lock);
	return found;
}

void eggs_add_disk(struct eggs_disks *disks, u64 disk_id)
{
	for (u32 i = 0; i < disks->count; i++)
		if (disks->disks[i] == disk_id)
			return;
	if (disks->count < EGGS_EXCLUDE_MAX)
		disks->disks[disks->count++] = disk_id;
}

void eggs_add_disks_of(struct eggs_disks *disks, const struct eggs_map *map, u64 node)
{
	for (u32 i = 0; i < map->disk_count; i++)
		if (map->disks[i].node == node)
			eggs_add_disk(disks, map->disks[i].disk_id);
}

void eggs_suspects(struct eggs_cluster *cluster, struct eggs_disks *disks)
{
	struct eggs_map *map = eggs_map_get(cluster);
	u64 nodes[EGGS_SUSPECTS_MAX];
	unsigned int i, node_count = 0;

	disks->count = 0;
	spin_lock(&cluster->lock);
	for (i = 0; i < EGGS_SUSPECTS_MAX; i++) {
		const struct eggs_suspect *suspect = &cluster->suspects[i];

		if (!suspect->disk_id || !time_before(jiffies, suspect->until))
			continue;
		eggs_add_disk(disks, suspect->disk_id);
		if (suspect->node)
			nodes[node_count++] = suspect->node;
	}
	spin_unlock(&cluster->lock);
	for (i = 0; i < node_count; i++)
		eggs_add_disks_of(disks, map, nodes[i]);
	eggs_map_put(map);
}

static void add_suspect(struct eggs_cluster *cluster, struct eggs_suspect new)
{
	struct eggs_suspect *suspect;
	int i;

	spin_lock(&cluster->lock);
	suspect = &cluster->suspects[cluster->next_suspect];
	for (i = 0; i < EGGS_SUSPECTS_MAX; i++)
		if (cluster->suspects[i].node == new.node &&
		    (new.node || cluster->suspects[i].disk_id == new.disk_id))
			suspect = &cluster->suspects[i];
	if (suspect == &cluster->suspects[cluster->next_suspect])
		cluster->next_suspect = (cluster->next_suspect + 1) % EGGS_SUSPECTS_MAX;
	*suspect = new;
	suspect->until = jiffies + msecs_to_jiffies(SUSPICION_MS);
	spin_unlock(&cluster->lock);
}

void eggs_suspect_disk(struct eggs_cluster *cluster, u64 disk_id)
{
	add_suspect(cluster, (struct eggs_suspect){ .disk_id = disk_id });
}

void eggs_suspect_process(struct eggs_cluster *cluster, const struct eggs_map_disk *disk)
{
	add_suspect(cluster, (struct eggs_suspect){ .disk_id = disk->disk_id, .node = disk->node });
}

const struct eggs_map_disk *eggs_map_disk(const struct eggs_map *map, u64 disk_id)
{
	u32 low = 0, high = map->disk_count;

	while (low < high) {
		u32 middle = low + (high - low) / 2;

		if (map->disks[middle].disk_id == disk_id)
			return &map->disks[middle];
		if (map->disks[middle].disk_id < disk_id)
			low = middle + 1;
		else
			high = middle;
	}
	return NULL;
}

const struct eggs_map_node *eggs_find_disk(struct eggs_cluster *cluster,
					      const struct eggs_map *map, u64 disk_id,
					      bool *is_good)
{
	const struct eggs_map_disk *disk = eggs_map_disk(map, disk_id);

	if (!disk)
		return NULL;
	*is_good = disk->takes_reads && !is_suspected(cluster, disk_id);
	return eggs_find_node(map, disk->node);
}

int eggs_cluster_init(struct eggs_cluster *cluster, struct net *net, unsigned int helper)
{
	int err;

	mutex_init(&cluster->refresh);
	spin_lock_init(&cluster->lock);
	eggs_places_init(&cluster->places);
	get_random_bytes(&cluster->client, sizeof(cluster->client));
	INIT_WORK(&cluster->refresh_later, refresh_now);
	err = eggs_transport_init(&cluster->transport, net, helper);
	if (err)
		return err;
	for (unsigned int attempt = 1;; attempt++) {
		err = eggs_map_refresh(cluster, 0);
		if (err != -ETIMEDOUT || attempt == FIRST_MAP_ATTEMPTS)
			return err;
	}
}

void eggs_cluster_destroy(struct eggs_cluster *cluster)
{
	eggs_transport_destroy(&cluster->transport);
	eggs_places_destroy(&cluster->places);
	eggs_map_put(cluster->map);
}
