//! The queries of a shard, one per file.

pub(crate) mod directory;
pub(crate) mod extents;
pub(crate) mod files_on_disk;
pub(crate) mod flash_queues;
pub(crate) mod fsck;
pub(crate) mod fsck_trees;
pub(crate) mod list;
pub(crate) mod list_sorted;
pub(crate) mod lookup;
pub(crate) mod owners;
pub(crate) mod page;
pub(crate) mod read_link;
pub(crate) mod snapshots;
pub(crate) mod stat;
pub(crate) mod test_lock;
pub(crate) mod tree;
pub(crate) mod usage;
pub(crate) mod versions;
pub(crate) mod visit_garbage;
pub(crate) mod visit_inodes;
pub(crate) mod visit_transients;
pub(crate) mod walk;
pub(crate) mod xattrs;

#[cfg(test)]
mod tests;
