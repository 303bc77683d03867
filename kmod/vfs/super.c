// SPDX-License-Identifier: GPL-2.0-only
/* The module, mounts and their options. */
#include <linux/backing-dev.h>
#include <linux/fs_context.h>
#include <linux/fs_parser.h>
#include <linux/module.h>
#include <linux/nsproxy.h>
#include <linux/pagemap.h>
#include <linux/seq_file.h>
#include <linux/slab.h>
#include <linux/statfs.h>
#include <net/net_namespace.h>

#include "compat.h"
#include "vfs/vfs.h"

#define MAGIC 0x45474753 /* "EGGS" */
#define READAHEAD_BYTES (4 << 20)
/* Batches of pages that are read at once. */
#define READERS_MAX 32

static struct kmem_cache *inode_cache;

static struct inode *eggsfs_alloc_inode(struct super_block *sb)
{
	struct eggsfs_inode *inode = alloc_inode_sb(sb, inode_cache, GFP_KERNEL);

	if (!inode)
		return NULL;
	inode->extent_count = 0;
	inode->draft = NULL;
	inode->locks = NULL;
	inode->stamp = (struct wire_content_stamp){};
	inode->is_renumbered = false;
	atomic_set(&inode->opens, 0);
	atomic_set(&inode->drafts, 0);
	inode->created = 0;
	inode->asked = jiffies;
	inode->changed = 0;
	inode->rights_asked = jiffies;
	inode->acls = 0;
	inode->wanted = jiffies;
	return &inode->vfs;
}

static void eggsfs_free_inode(struct inode *inode)
{
	if (S_ISLNK(inode->i_mode))
		kfree(inode->i_link);
	kmem_cache_free(inode_cache, eggsfs_inode_of(inode));
}

static void eggsfs_evict_inode(struct inode *inode)
{
	truncate_inode_pages_final(&inode->i_data);
	clear_inode(inode);
	eggsfs_forget_extents(inode);
	kfree(eggsfs_inode_of(inode)->locks);
}

static int eggsfs_statfs(struct dentry *dentry, struct kstatfs *stat)
{
	struct dentry *dir = d_is_dir(dentry) ? dget(dentry) : dget_parent(dentry);
	struct eggsfs *fs = eggsfs_of(dentry->d_sb);
	int err = eggsfs_show_space(fs, d_inode(dir)->i_ino, stat);

	if (!err)
		eggsfs_show_quota(fs, d_inode(dir)->i_ino, stat);
	dput(dir);
	stat->f_type = MAGIC;
	stat->f_bsize = EGGS_PAGE_BYTES;
	stat->f_bavail = stat->f_bfree;
	stat->f_namelen = EGGS_NAME_BYTES_MAX;
	return err;
}

static int eggsfs_show_options(struct seq_file *seq, struct dentry *root)
{
	struct eggsfs *fs = eggsfs_of(root->d_sb);
	unsigned int i;

	for (i = 0; i < fs->cluster.registry_count; i++)
		seq_show_option(seq, "registry", fs->registries[i]);
	if (fs->cluster.is_restricted)
		seq_printf(seq, ",identity_root=%llu", fs->root);
	return 0;
}

/* For /proc/self/mountstats. */
static int eggsfs_show_stats(struct seq_file *seq, struct dentry *root)
{
	const struct eggs_counters *counters = &eggsfs_of(root->d_sb)->cluster.transport.counters;
	const struct {
		const char *name;
		const atomic64_t *value;
	} table[] = {
		{ "calls", &counters->calls },
		{ "failed_calls", &counters->failed_calls },
		{ "connections", &counters->connections },
		{ "bytes_sent", &counters->bytes_sent },
		{ "bytes_received", &counters->bytes_received },
		{ "bytes_rebuilt", &counters->bytes_rebuilt },
		{ "damaged_blocks", &counters->damaged_blocks },
		{ "late_blocks", &counters->late_blocks },
	};
	unsigned int i;

	for (i = 0; i < ARRAY_SIZE(table); i++)
		seq_printf(seq, "\n\t%s: %lld", table[i].name, atomic64_read(table[i].value));
	return 0;
}

/* umount -f */
static void eggsfs_umount_begin(struct super_block *sb)
{
	eggs_abort(&eggsfs_of(sb)->cluster);
}

static const struct super_operations super_operations = {
	.alloc_inode = eggsfs_alloc_inode,
	.free_inode = eggsfs_free_inode,
	.evict_inode = eggsfs_evict_inode,
	.statfs = eggsfs_statfs,
	.show_options = eggsfs_show_options,
	.show_stats = eggsfs_show_stats,
	.umount_begin = eggsfs_umount_begin,
};

enum { OPTION_REGISTRY, OPTION_HELPER, OPTION_IDENTITY_ROOT };

static const struct fs_parameter_spec parameters[] = {
	fsparam_string("registry", OPTION_REGISTRY),
	fsparam_s32("helper_fd", OPTION_HELPER),
	fsparam_u64("identity_root", OPTION_IDENTITY_ROOT),
	{}
};

static int parse_registry(struct fs_context *fc, struct eggsfs *fs, struct fs_parameter *param)
{
	struct eggs_cluster *cluster = &fs->cluster;

	if (cluster->registry_count == EGGS_REGISTRIES_MAX)
		return invalf(fc, "eggsfs: at most %d registries", EGGS_REGISTRIES_MAX);
	if (eggs_parse_address(fs->net, param->string, param->size,
			       &cluster->registries[cluster->registry_count]))
		return invalf(fc, "eggsfs: registry=%s is not IP:PORT", param->string);
	fs->registries[cluster->registry_count++] = param->string;
	param->string = NULL;
	return 0;
}

static int eggsfs_parse(struct fs_context *fc, struct fs_parameter *param)
{
	struct eggsfs *fs = fc->s_fs_info;
	struct fs_parse_result result;
	int option = fs_parse(fc, parameters, param, &result);

	switch (option) {
	case OPTION_REGISTRY:
		return parse_registry(fc, fs, param);
	case OPTION_HELPER:
		fs->helper = result.int_32;
		return 0;
	case OPTION_IDENTITY_ROOT:
		if (eggs_inode_kind(result.uint_64) != EGGS_DIRECTORY)
			return invalf(fc, "eggsfs: identity_root is no directory");
		fs->root = result.uint_64;
		fs->cluster.is_restricted = true;
		return 0;
	default:
		return option;
	}
}

static int eggsfs_fill_super(struct super_block *sb, struct fs_context *fc)
{
	struct inode *root;
	int err;

	eggsfs_of(sb)->sb = sb;
	sb->s_magic = MAGIC;
	sb->s_op = &super_operations;
	set_default_d_op(sb, &eggsfs_dentry_operations);
	sb->s_xattr = eggsfs_xattr_handlers;
	sb->s_maxbytes = EGGS_FILE_BYTES_MAX;
	sb->s_time_gran = 1;
	sb->s_blocksize = PAGE_SIZE;
	sb->s_blocksize_bits = PAGE_SHIFT;
	sb->s_flags |= SB_NOATIME | SB_POSIXACL;
	err = super_setup_bdi(sb);
	if (err)
		return err;
	sb->s_bdi->ra_pages = READAHEAD_BYTES >> PAGE_SHIFT;
	sb->s_bdi->io_pages = READAHEAD_BYTES >> PAGE_SHIFT;
	root = eggsfs_iget(sb, eggsfs_of(sb)->root, NULL, 0);
	if (IS_ERR(root))
		return PTR_ERR(root);
	sb->s_root = d_make_root(root);
	return sb->s_root ? 0 : -ENOMEM;
}

static int eggsfs_get_tree(struct fs_context *fc)
{
	struct eggsfs *fs = fc->s_fs_info;
	int err;

	if (!fs->cluster.registry_count || fs->helper < 0)
		return invalf(fc, "eggsfs: needs a helper: use mount.eggsfs with the option kernel");
	err = eggs_cluster_init(&fs->cluster, fs->net, fs->helper);
	if (err) {
		errorf(fc, "eggsfs: no map from the registry: error %d", err);
		return err;
	}
	return get_tree_nodev(fc, eggsfs_fill_super);
}

/* Nothing but "ro" and "rw" can be changed, and these are for the kernel. */
static int eggsfs_reconfigure(struct fs_context *fc)
{
	return 0;
}

static void free_fs(struct eggsfs *fs)
{
	unsigned int i;

	if (!fs)
		return;
	if (fs->readers)
		destroy_workqueue(fs->readers);
	if (fs->later)
		destroy_workqueue(fs->later); /* does what is left */
	if (fs->errands)
		destroy_workqueue(fs->errands);
	eggsfs_destroy_quotas(fs);
	eggs_cluster_destroy(&fs->cluster);
	for (i = 0; i < fs->cluster.registry_count; i++)
		kfree(fs->registries[i]);
	put_net(fs->net);
	kvfree(fs);
}

static void eggsfs_free_context(struct fs_context *fc)
{
	free_fs(fc->s_fs_info);
}

static const struct fs_context_operations context_operations = {
	.parse_param = eggsfs_parse,
	.get_tree = eggsfs_get_tree,
	.reconfigure = eggsfs_reconfigure,
	.free = eggsfs_free_context,
};

static int eggsfs_init_context(struct fs_context *fc)
{
	struct eggsfs *fs = kvzalloc(sizeof(*fs), GFP_KERNEL);

	if (!fs)
		return -ENOMEM;
	fs->root = EGGS_ROOT;
	fs->helper = -1;
	spin_lock_init(&fs->policy_lock);
	eggsfs_init_quotas(fs);
	fs->net = get_net(fc->net_ns);
	fs->readers = alloc_workqueue("eggsfs-read", WQ_UNBOUND | WQ_MEM_RECLAIM, READERS_MAX);
	fs->later = alloc_workqueue("eggsfs-later", WQ_UNBOUND, 0);
	fs->errands = alloc_workqueue("eggsfs-errands", WQ_UNBOUND, EGGS_SHARDS);
	if (!fs->readers || !fs->later || !fs->errands) {
		free_fs(fs);
		return -ENOMEM;
	}
	fc->s_fs_info = fs;
	fc->ops = &context_operations;
	return 0;
}

static void eggsfs_kill_sb(struct super_block *sb)
{
	struct eggsfs *fs = eggsfs_of(sb);

	if (fs)
		flush_workqueue(fs->later); /* ending drafts and locks may still hold inodes */
	kill_anon_super(sb);
	free_fs(fs);
}

static struct file_system_type file_system_type = {
	.owner = THIS_MODULE,
	.name = "eggsfs",
	.init_fs_context = eggsfs_init_context,
	.parameters = parameters,
	.kill_sb = eggsfs_kill_sb,
};
MODULE_ALIAS_FS("eggsfs");

static void init_once(void *object)
{
	struct eggsfs_inode *inode = object;

	spin_lock_init(&inode->lock);
	init_rwsem(&inode->growing);
	INIT_LIST_HEAD(&inode->extents);
	inode_init_once(&inode->vfs);
}

static int __init eggsfs_init(void)
{
	int err;

	inode_cache = kmem_cache_create("eggsfs_inode", sizeof(struct eggsfs_inode), 0,
					SLAB_RECLAIM_ACCOUNT | SLAB_ACCOUNT, init_once);
	if (!inode_cache)
		return -ENOMEM;
	err = eggs_helper_register();
	if (err)
		goto no_device;
	err = register_filesystem(&file_system_type);
	if (!err)
		return 0;
	eggs_helper_unregister();
no_device:
	kmem_cache_destroy(inode_cache);
	return err;
}

static void __exit eggsfs_exit(void)
{
	unregister_filesystem(&file_system_type);
	eggs_helper_unregister();
	rcu_barrier(); /* inodes are freed after a grace period */
	kmem_cache_destroy(inode_cache);
}

module_init(eggsfs_init);
module_exit(eggsfs_exit);
MODULE_DESCRIPTION("EggsFS client");
MODULE_LICENSE("GPL");
MODULE_SOFTDEP("pre: tls");
