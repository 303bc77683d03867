//! The state while one command changes it.

use eggs_machine::{ApplyContext, Fault, Store};
use eggs_proto::{Epoch, Refusal, Time};

use crate::record::ClusterRecord;
use crate::tables;

/// Why a command fails.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// A deterministic "no" that every replica gives.
    Refusal(Refusal),
    /// This replica is broken.
    Fault(Fault),
}

impl From<Refusal> for CommandError {
    fn from(refusal: Refusal) -> Self {
        Self::Refusal(refusal)
    }
}

impl From<Fault> for CommandError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// Whether a command changed what clients act upon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MapChange {
    None,
    Changed,
}

/// The state while one command changes it.
pub(crate) struct Transaction<'a> {
    pub store: &'a mut dyn Store,
    pub cluster: ClusterRecord,
    /// The date. It can step back.
    pub now: Time,
    /// Steady time, for waiting.
    pub steady: Time,
    news: MapChange,
}

impl<'a> Transaction<'a> {
    pub(crate) fn begin(store: &'a mut dyn Store, clocks: ApplyContext) -> Result<Self, Fault> {
        let cluster = tables::get(store, tables::CLUSTER, ())?.unwrap_or_default();
        Ok(Self {
            store,
            cluster,
            now: clocks.now,
            steady: clocks.steady,
            news: MapChange::None,
        })
    }

    /// Marks the map as changed, so that clients fetch it again.
    pub(crate) fn advance_epoch(&mut self) {
        self.news = MapChange::Changed;
    }

    /// Stores the cluster's record. The epoch grows by one if the map changed.
    pub(crate) fn finish(mut self) {
        self.cluster.time = self.now;
        match self.news {
            MapChange::None => {}
            MapChange::Changed => {
                self.cluster.epoch = Epoch(self.cluster.epoch.0.saturating_add(1));
            }
        }
        tables::put(self.store, tables::CLUSTER, (), &self.cluster);
    }
}
