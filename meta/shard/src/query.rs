//! Maps each query to the function that answers it.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{ShardQuery as Q, ShardReply};
use eggs_proto::{DiskId, DiskKey, Refusal, ShardId, Time};

use crate::queries::{self, snapshots};
use crate::result::{OpReply, split_refusal};
use crate::state::StateReader;

/// What a query needs besides the state.
pub struct QueryContext<'a> {
    /// Returns the key of a disk, for erase capabilities.
    pub keys: &'a dyn Fn(DiskId) -> Option<DiskKey>,
    pub origin: PeerRole,
    /// The steady time of the replica that answers. Deadlines pass while no change is applied.
    pub now: Time,
}

/// Returns true if the answer to a query depends on [`QueryContext::now`].
pub const fn needs_time(query: &Q) -> bool {
    matches!(
        query,
        Q::Extents { .. }
            | Q::VisitTransients { .. }
            | Q::TestLock { .. }
            | Q::Usage
            | Q::Uses { .. }
    )
}

/// Answers a query from a consistent view.
pub fn answer_query(
    shard: ShardId,
    store: &dyn StoreRead,
    context: &QueryContext<'_>,
    query: &Q,
) -> Result<Result<ShardReply, Refusal>, Fault> {
    split_refusal(dispatch_query(
        StateReader::new(shard, store),
        context,
        query,
    ))
}

fn dispatch_query(read: StateReader<'_>, context: &QueryContext<'_>, query: &Q) -> OpReply {
    if let Some(subject) = snapshots::read_only_subject(query) {
        return snapshots::frozen::answer(read, subject, query);
    }
    match query {
        Q::Lookup { dir, name } => queries::lookup::answer(read, *dir, name),
        Q::Stat { inode } => queries::stat::answer(read, *inode),
        Q::List { dir, after, limit } => queries::list::answer(read, *dir, after.as_ref(), *limit),
        Q::ListSorted(listing) => queries::list_sorted::answer(read, listing),
        Q::ReadLink { inode } => queries::read_link::answer(read, *inode),
        Q::Extents {
            file,
            offset,
            limit,
            cookie,
            version,
        } => {
            let right = queries::extents::ReadRight {
                origin: context.origin,
                cookie: *cookie,
                now: context.now,
            };
            queries::extents::answer(read, *file, *version, *offset, *limit, right)
        }
        // The server adds what depends on the disks of the cluster.
        Q::Directory { dir } | Q::Policies { dir } | Q::Forms { dir } => {
            queries::directory::answer(read, *dir)
        }
        Q::Versions { dir, after, limit } => {
            queries::versions::answer(read, *dir, after.as_ref(), *limit)
        }
        Q::QueuedVersions {
            dir,
            queue,
            from,
            after,
            limit,
        } => queries::versions::list_queue(read, *dir, *queue, (*from, after.as_ref()), *limit),
        Q::VisitTransients { after, limit } => {
            queries::visit_transients::answer(read, *after, *limit, context.now)
        }
        Q::VisitDirectories { after, limit } => {
            queries::visit_inodes::list_directories(read, *after, *limit)
        }
        Q::VisitVersionDirectories {
            after,
            limit,
            since,
        } => queries::visit_inodes::with_versions(read, *since, *after, *limit),
        Q::VisitFiles { after, limit } => queries::visit_inodes::list_files(read, *after, *limit),
        Q::VisitGarbage { after, limit } => match context.origin {
            PeerRole::Client => Err(Refusal::Forbidden.into()),
            PeerRole::Server => queries::visit_garbage::answer(read, *after, *limit, context.keys),
        },
        Q::FilesOnDisk {
            disk_id,
            after,
            limit,
        } => queries::files_on_disk::answer(read, *disk_id, *after, *limit),
        Q::VisitFlashQueues {
            selection,
            after,
            limit,
        } => queries::flash_queues::list_queues(read, *selection, *after, *limit),
        Q::FlashQueue { dir, after, limit } => {
            queries::flash_queues::list_files(read, *dir, *after, *limit)
        }
        Q::Walk { dir, names } => queries::walk::answer(read, *dir, names),
        Q::GetXattr { inode, name } => queries::xattrs::get_xattr(read, *inode, name),
        Q::ListXattrs { inode } => queries::xattrs::list_xattrs(read, *inode),
        Q::Fsck { after, limit } => queries::fsck::answer(read, after.as_ref(), *limit),
        Q::FsckTrees { after, limit } => queries::fsck_trees::answer(read, *after, *limit),
        Q::Tree { dir } => queries::tree::answer(read, *dir),
        Q::TestLock {
            file,
            client,
            wanted,
        } => queries::test_lock::answer(read, *file, *client, *wanted, context.now),
        Q::Owners { file } => queries::owners::answer(read, *file),
        Q::Usage => queries::usage::answer(read, context.now),
        Q::Uses { subjects } => crate::uses::answer(read, subjects, context.now),
        Q::Catalog { tree } => {
            read.directory(*tree)?;
            Ok(ShardReply::Catalog(read.catalog(*tree)?))
        }
        Q::Schedule { tree } => {
            read.directory(*tree)?;
            Ok(ShardReply::Schedule(read.schedule(*tree)?))
        }
        Q::VisitCatalogs { after, limit } => snapshots::visit::list_catalogs(read, *after, *limit),
        Q::VisitSnapshots { after } => snapshots::visit::list_snapshots(read, *after),
        Q::DescribeFrozen { inodes } => snapshots::frozen::describe_inodes(read, inodes),
        Q::ListFrozen {
            dir,
            from,
            selection,
        } => snapshots::listing::list_frozen(read, *dir, from, *selection),
        Q::Subdirectories { dir, limit } => queries::tree::list_subdirectories(read, *dir, *limit),
        Q::ListImages { dir, unless, after } => {
            snapshots::capture::list_images(read, *dir, *unless, after.as_ref())
                .map(ShardReply::Images)
        }
        Q::Settings { dir } => Ok(ShardReply::Settings(read.settings(*dir)?)),
        Q::HoldingFiles { file } => snapshots::visit::list_holding(read, *file),
        Q::HeldSpace { after } => snapshots::visit::sum_held(read, *after),
    }
}
