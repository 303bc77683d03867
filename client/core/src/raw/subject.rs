//! The inode that a read is about. Reads of one inode go to one replica, which has it cached.

use eggs_proto::InodeId;
use eggs_proto::shard::ShardQuery;

/// Returns the inode; `None` if the query is about the whole shard.
pub(super) fn subject_of(query: &ShardQuery) -> Option<InodeId> {
    match query {
        ShardQuery::Lookup { dir, .. }
        | ShardQuery::List { dir, .. }
        | ShardQuery::ListImages { dir, .. }
        | ShardQuery::Directory { dir }
        | ShardQuery::Versions { dir, .. }
        | ShardQuery::Walk { dir, .. }
        | ShardQuery::Catalog { tree: dir }
        | ShardQuery::ListFrozen { dir, .. }
        | ShardQuery::Tree { dir } => Some(*dir),
        ShardQuery::DescribeFrozen { inodes } => inodes.first().copied(),
        ShardQuery::ListSorted(listing) => Some(listing.dir),
        ShardQuery::Stat { inode }
        | ShardQuery::ReadLink { inode }
        | ShardQuery::GetXattr { inode, .. }
        | ShardQuery::ListXattrs { inode } => Some(*inode),
        ShardQuery::Extents { file, .. }
        | ShardQuery::TestLock { file, .. }
        | ShardQuery::Owners { file } => Some(*file),
        ShardQuery::VisitTransients { .. }
        | ShardQuery::VisitDirectories { .. }
        | ShardQuery::VisitVersionDirectories { .. }
        | ShardQuery::VisitFiles { .. }
        | ShardQuery::VisitGarbage { .. }
        | ShardQuery::FilesOnService { .. }
        | ShardQuery::VisitCatalogs { .. }
        | ShardQuery::VisitSnapshots { .. }
        | ShardQuery::HeldSpace { .. }
        | ShardQuery::HoldingFiles { .. }
        | ShardQuery::Subdirectories { .. }
        | ShardQuery::Usage
        | ShardQuery::Fsck { .. }
        | ShardQuery::FsckTrees { .. } => None,
    }
}
