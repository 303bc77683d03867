//! Which requests are uses of files, and which of those the records lack (ADR 133).

use crate::query::{Query, QueryContext};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::last_use::{USE_BATCH_MAX, UseRecord};
use eggs_proto::shard::{
    GetUses, QueryInput, QueryRequest, ShardChange, ShardReply, ShardRequest, UseRecords,
    WalkedPath,
};
use eggs_proto::{InodeId, InvalidArgument, Refusal, ShardId};

use crate::result::OpResult;
use crate::state::StateReader;

/// Returns the subject for which a read of an inode counts, with its record. A frozen file counts
/// for the file of which it is a copy. Returns `None` if no policy has given it a record.
pub fn tracked_subject(
    shard: ShardId,
    store: &dyn StoreRead,
    inode: InodeId,
) -> Result<Option<(InodeId, UseRecord)>, Fault> {
    let read = StateReader::new(shard, store);
    let mut subject = inode;
    if inode.is_frozen() && !inode.is_directory() {
        let frozen = read.find_frozen(inode)?;
        subject = frozen.map_or(inode, |it| it.image.attributes.inode);
    }
    Ok(read.use_record(subject)?.map(|record| (subject, record)))
}

/// The file that a request copies without reading it.
pub const fn copied_by(request: &ShardRequest) -> Option<InodeId> {
    if let ShardRequest::Change { change, .. } = request
        && let ShardChange::ShareExtents(copy) = change
    {
        return Some(copy.from);
    }
    None
}

/// For a client that reports no reads: the subjects that it may read from its caches after this
/// request. [`found_by`] has those of the reply.
pub fn exposed_by(request: &ShardRequest) -> Vec<InodeId> {
    let subject = match request {
        ShardRequest::Lease(wanted) => Some(wanted.dir),
        ShardRequest::Leases(wanted) => return wanted.iter().map(|it| it.dir).collect(),
        ShardRequest::Query { query, .. } => match query.footprint().input {
            QueryInput::Listing(dir) => Some(dir),
            of_one_inode => of_one_inode.subject().filter(|it| is_file_or_catalog(*it)),
        },
        ShardRequest::Change { .. }
        | ShardRequest::AwaitRecall(_)
        | ShardRequest::Quotas(_)
        | ShardRequest::QuietShards
        | ShardRequest::ReadLog(_) => None,
    };
    subject.into_iter().collect()
}

/// The files and the directories `.snapshots` whose names a reply resolves.
pub fn found_by(reply: &ShardReply) -> impl Iterator<Item = InodeId> {
    let dentries = match reply {
        ShardReply::Dentry(dentry) => std::slice::from_ref(dentry),
        ShardReply::Walked(WalkedPath { dentries, .. }) => dentries,
        _without_names => &[],
    };
    let inodes = dentries.iter().map(|dentry| dentry.inode);
    inodes.filter(|it| is_file_or_catalog(*it))
}

fn is_file_or_catalog(inode: InodeId) -> bool {
    !inode.is_directory() || inode.catalog_owner().is_some()
}

impl Query for GetUses {
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let subjects = &self.subjects;
        if subjects.len() > USE_BATCH_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        let records = subjects.iter().map(|subject| read.use_record(*subject));
        Ok(UseRecords {
            steady: context.now,
            restore: read.counters()?.restored_frozen_directory,
            records: records.collect::<Result<_, _>>()?,
        })
    }
}
