//! Work that keeps the totals of directory trees up to date. The leader of the shard does it.
//!
//! The leader works in rounds. [`ReportSchedule`] decides when. In each [`ReportRound`], the leader
//! reads [`pending_work`], sends each report to the shard of the parent directory, and settles the
//! accepted reports here (`SettleTrees`).
//!
//! A directory stays dirty until its report is settled, so a lost report is sent again. The version
//! of a report shows whether it is late or repeated. A parent refuses a report while the directory
//! is being moved. The report then stays pending.
//!
//! A file reports in the same way to the directories of other shards that watch it. A directory
//! begins to watch in the first round after it got the file (`WatchFiles`).
//!
//! The same rounds report names of files on other shards, for their numbers of links
//! (`ReportReferences`).

mod references;
mod round;
mod schedule;

use eggs_machine::{Fault, StoreRead, from_bytes};
use eggs_proto::shard::ReferenceReport;
use eggs_proto::tree::{FileWatch, TreeReport};
use eggs_proto::{InodeId, ShardId, Time};

use crate::keys;
use crate::records::{InodeRecord, ReferenceRecord};
use crate::state::{KeyRange, StateReader, TreeDirty, bytes_of};

pub use round::{ROUND_MAX, ReportRound, RoundAction, RoundEvent, RoundResult};
pub use schedule::{GATHER, GATHER_QUOTA, ReportSchedule};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TreeWork {
    /// Totals to report to parent directories. A file has one report for each of its watchers.
    pub reports: Vec<TreeReport>,
    /// Directories whose parents are on this shard, and accept their totals.
    pub local: Vec<InodeId>,
    /// Removed directories, and files without watchers. They are settled without a report.
    pub gone: Vec<(InodeId, Time)>,
    /// Files of other shards that directories of this shard have to watch.
    pub wanted: Vec<FileWatch>,
    /// References whose names were removed or restored, for the shards of their files.
    pub references: Vec<ReferenceReport>,
    /// Set if there is more work than fits.
    pub more: bool,
}

impl TreeWork {
    /// Returns true if no work is pending.
    pub fn is_empty(&self) -> bool {
        self.reports.is_empty()
            && self.local.is_empty()
            && self.gone.is_empty()
            && self.wanted.is_empty()
            && self.references.is_empty()
    }
}

/// Returns pending work, at most `limit` items of each kind.
pub fn pending_work(
    shard: ShardId,
    store: &dyn StoreRead,
    limit: usize,
) -> Result<TreeWork, Fault> {
    let read = StateReader::new(shard, store);
    let mut work = TreeWork::default();
    // One row beyond the limit shows that another round is needed.
    let beyond = limit.saturating_add(1);
    let mut dirty = KeyRange::all(keys::TREE_DIRTY).read_rows(store, beyond, |key, value| {
        let TreeDirty(since) = from_bytes(value)?;
        Ok((keys::parse_inode(key)?, since))
    })?;
    work.more = dirty.len() > limit;
    dirty.truncate(limit);
    for (child, version) in dirty {
        // All reports of a file belong to one round, so the last file may exceed the limit.
        if work.reports.len() >= limit {
            work.more = true;
            break;
        }
        let report = |parent, totals| TreeReport {
            parent,
            child,
            version,
            totals,
        };
        match &read.inode(child)? {
            Some(InodeRecord::Directory(directory))
                if read
                    .tree_child(directory.parent, child)?
                    .is_some_and(|it| it.is_referenced()) =>
            {
                work.local.push(child)
            }
            Some(InodeRecord::Directory(directory)) => {
                let totals = read.tree(child)?.total();
                work.reports.push(report(directory.parent, totals));
            }
            Some(record @ InodeRecord::File(file)) if !file.parents.watchers.is_empty() => {
                let watchers = file.parents.watchers.iter();
                let reports = watchers.map(|dir| report(*dir, bytes_of(record)));
                work.reports.extend(reports);
            }
            Some(InodeRecord::File(_)) | None => work.gone.push((child, version)),
        }
    }
    work.wanted = KeyRange::all(keys::TREE_WANTED).read_rows(store, beyond, |key, value| {
        let (dir, file) = keys::parse_tree_child(key)?;
        let TreeDirty(version) = from_bytes(value)?;
        Ok(FileWatch { dir, file, version })
    })?;
    work.references =
        KeyRange::all(keys::REFERENCES_DIRTY).read_rows(store, beyond, |key, value| {
            let (file, reference) = keys::parse_reference(key)?;
            let ReferenceRecord { named, since } = from_bytes(value)?;
            Ok(ReferenceReport {
                file,
                reference,
                named,
                version: since,
            })
        })?;
    work.more |= work.wanted.len() > limit || work.references.len() > limit;
    work.wanted.truncate(limit);
    work.references.truncate(limit);
    Ok(work)
}
