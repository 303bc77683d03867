//! Reports between shards, which keep tree totals and link counts current.

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest};
use crate::tree::{FileWatch, TreeReport};
use crate::{InodeId, ReferenceId, Time};

/// Reports the totals of subdirectories and the sizes of remote files to their parents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportTrees {
    /// At most `LIST_ENTRIES_MAX`.
    pub reports: Vec<TreeReport>,
}

impl ChangeRequest for ReportTrees {
    type Reply = Vec<bool>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Asks for the sizes of files of this shard, now and after each change, for directories of another
/// shard. The reply has one report for each pair, in order. A file that is gone has no bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchFiles {
    /// Pairs of a directory and a file in it; at most `LIST_ENTRIES_MAX`.
    pub files: Vec<(InodeId, InodeId)>,
}

impl ChangeRequest for WatchFiles {
    type Reply = Vec<TreeReport>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Records what a round of reports has achieved. Each list has at most `LIST_ENTRIES_MAX` entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleTrees {
    /// Directories and files of this shard that have reported, with the versions of their reports.
    pub reported: Vec<(InodeId, Time)>,
    /// Directories that no longer have a file of this shard, with the version of the refused
    /// report. They get no more reports, unless the file has a later version by now.
    pub left: Vec<FileWatch>,
    /// Files of other shards that directories of this shard now watch. Each comes with the time
    /// since which its size was wanted, and with the reply to `WatchFiles`.
    pub watched: Vec<(Time, TreeReport)>,
    /// Directories whose parents are on this shard. The command adds their totals to all ancestors
    /// there.
    pub local: Vec<InodeId>,
}

impl ChangeRequest for SettleTrees {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Reports whether the dentry of a reference was removed or restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceReport {
    /// The file, on another shard.
    pub file: InodeId,
    pub reference: ReferenceId,
    /// Whether a name has it. If not, an old version does.
    pub named: bool,
    /// Of two reports, the one with the later version counts.
    pub version: Time,
}

/// Updates the link counts of files of this shard. Reports of dropped references are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReferences {
    /// At most `LIST_ENTRIES_MAX`.
    pub reports: Vec<ReferenceReport>,
}

impl ChangeRequest for ReportReferences {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Records that the shards of the files have accepted these reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleReferences {
    /// At most `LIST_ENTRIES_MAX`.
    pub reported: Vec<ReferenceReport>,
}

impl ChangeRequest for SettleReferences {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}
