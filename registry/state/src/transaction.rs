//! The state while one command changes it.

use eggs_machine::{ApplyContext, Fault, Store};
use eggs_proto::registry::TypedRequest;
use eggs_proto::{DiskId, NodeId, Refusal, Time};

use crate::map_log::{self, MapEntries, MapEntry};
use crate::record::{ClusterRecord, NodeRecord};
use crate::tables;

/// A request that changes the state. Each one has its file in `ops`.
pub(crate) trait ApplyRequest: TypedRequest {
    /// Changes the state of each replica. Depends only on the state and the request.
    fn apply(self, tx: &mut Transaction<'_>) -> Result<Self::Reply, CommandError>;
}

/// Why a command fails.
#[derive(Debug, derive_more::From)]
pub(crate) enum CommandError {
    /// A deterministic "no" that every replica gives.
    #[from]
    Refusal(Refusal),
    #[from]
    Fault(Fault),
}

/// The state while one command changes it.
pub(crate) struct Transaction<'a> {
    pub store: &'a mut dyn Store,
    pub cluster: ClusterRecord,
    /// The date. It can step back.
    pub now: Time,
    /// Steady time, for waiting.
    pub steady: Time,
    changed: MapEntries,
    filled: MapEntries,
}

impl<'a> Transaction<'a> {
    pub(crate) fn begin(store: &'a mut dyn Store, clocks: ApplyContext) -> Result<Self, Fault> {
        let cluster = ClusterRecord::read(store)?;
        Ok(Self {
            store,
            cluster,
            now: clocks.now,
            steady: clocks.steady,
            changed: MapEntries::default(),
            filled: MapEntries::default(),
        })
    }

    /// Refuses with `NotFound` unless the process has registered.
    pub(crate) fn require_node(&self, node: NodeId) -> Result<(), CommandError> {
        let known: Option<NodeRecord> = tables::get(self.store, tables::NODES, node)?;
        known.map(drop).ok_or(Refusal::NotFound.into())
    }

    /// Marks an entry of the map as changed, so that all peers fetch it.
    pub(crate) fn advance_epoch(&mut self, entry: MapEntry) {
        if let MapEntry::Disk(_) = entry {
            self.cluster.states_valid_ms = 0;
        }
        self.changed.0.insert(entry);
    }

    /// Marks the fill level of a disk as changed, so that the peers that place blocks fetch it.
    pub(crate) fn advance_fill_epoch(&mut self, disk_id: DiskId) {
        self.filled.0.insert(MapEntry::Disk(disk_id));
    }

    /// Stores the cluster's record. Each epoch grows by one if its part of the map has changed.
    pub(crate) fn finish(mut self) {
        let (store, cluster) = (self.store, &mut self.cluster);
        cluster.time = self.now;
        map_log::append_changes(store, tables::MAP_LOG, &mut cluster.epoch, &self.changed);
        map_log::append_changes(
            store,
            tables::FILL_LOG,
            &mut cluster.fill_epoch,
            &self.filled,
        );
        tables::put(store, tables::CLUSTER, (), cluster);
    }
}
