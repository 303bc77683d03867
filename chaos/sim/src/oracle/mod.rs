//! Checks a run against a simple model of the file system.
//!
//! The oracle sees each command when it is committed, each read when it is served, and each answer
//! when its client gets it. Its model changes when a shard commits a change, or when the
//! coordinator decides a transaction. A read must return exactly what the model contains at that
//! moment. This is linearizability with a known order.

mod answers;
mod blocks;
mod check;
mod content;
mod conversion;
mod edits;
mod effect;
mod files;
mod frozen;
mod heartbeats;
mod leader;
mod names;
mod reads;
mod registry;
mod repair;
mod shards;
mod snapshots;
mod totals;
mod transactions;
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use eggs_cdc::TransactionOutcome;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{DraftTerms, LockRange};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{GroupId, InodeId, Policy, PolicyKind, RequestId, Time, TransactionId, XattrName};

pub(crate) use content::Part;
pub use names::{Directory, Names};
pub(crate) use watch::Before;

/// A transaction in progress.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub request: RequestId,
    pub operation: CdcOperation,
    /// Whether it passed its commit point.
    pub decided: bool,
    /// Whether both names of a rename were names of one file at some time. Then nothing may happen.
    pub same: bool,
}

/// A draft that has an owner.
#[derive(Clone, Debug)]
pub(crate) struct KnownDraft {
    pub terms: DraftTerms,
    pub deadline: Time,
    /// The true time of its first save.
    pub saved_us: u64,
    /// From this true time on, its owner ends it before it answers a recall.
    pub closed_us: Option<u64>,
}

/// The model with all known facts.
#[derive(Debug, Default)]
pub struct Oracle {
    pub names: Names,
    /// Creation times of names, where they are known.
    pub(crate) created: BTreeMap<InodeId, Time>,
    /// Whether the date of the cluster may have been wrong.
    pub(crate) all_clocks_were_wrong: bool,
    /// The first answer to each change.
    pub(crate) answers: BTreeMap<(GroupId, RequestId), Vec<u8>>,
    /// Each refusal that a check of rights has given to a change, which never reached the log.
    pub(crate) refused_by_rights: BTreeSet<(RequestId, Vec<u8>)>,
    pub(crate) transactions: BTreeMap<TransactionId, Known>,
    pub(crate) outcomes: BTreeMap<RequestId, TransactionOutcome>,
    /// Transactions by request.
    pub(crate) begun: BTreeMap<RequestId, TransactionId>,
    pub(crate) deadlines: BTreeMap<InodeId, Time>,
    pub(crate) contents: BTreeMap<InodeId, Vec<Part>>,
    /// Transient files of conversions, with the content that each one encodes anew.
    pub(crate) encodes: BTreeMap<InodeId, Part>,
    /// The versions of files whose content was replaced.
    pub(crate) versions: BTreeMap<InodeId, InodeId>,
    pub(crate) drafts: BTreeMap<InodeId, KnownDraft>,
    /// Advisory locks by file and client, with their deadline.
    pub(crate) locks: BTreeMap<(InodeId, u64), (Time, Vec<LockRange>)>,
    pub(crate) xattrs: BTreeMap<InodeId, BTreeMap<XattrName, Vec<u8>>>,
    pub(crate) snapshots: BTreeMap<SnapshotId, snapshots::KnownSnapshot>,
    pub(crate) policies: BTreeMap<(InodeId, PolicyKind), Policy>,
    /// Whether any policy ever limited the number of versions.
    pub(crate) versions_count: bool,
    /// Old versions live at least this long, unless a policy says less.
    pub keep_ms_min: u64,
    /// Whether the plan allows such limits.
    pub(crate) versions_may_count: bool,
    /// Committed heartbeats.
    pub(crate) heard: heartbeats::Heard,
    /// Number of checks so far.
    pub(crate) checks: u64,
    /// Epoch of the registry at the last check.
    pub(crate) epoch: u64,
    pub acknowledged: u64,
}

impl Oracle {
    /// Whether a transaction in progress may hold the lock of a name.
    pub(crate) fn is_busy(&self, at: &EntryName) -> bool {
        self.transactions
            .values()
            .any(|known| known.operation.entries().any(|entry| entry == at))
    }

    /// Whether no transaction is in progress.
    pub(crate) fn is_quiet(&self) -> bool {
        self.transactions.is_empty()
    }
}
