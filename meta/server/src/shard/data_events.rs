//! Tells the registry about refused and degraded writes, and changed policies (ADR 74).

use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::ClusterClient;
use eggs_proto::damage::{DataEvent, RefusedWrite};
use eggs_proto::registry::SchemeInUse;
use eggs_proto::shard::{ClearPolicy, DelegatedAction, LastContent, SetPolicy, ShardChange};
use eggs_proto::{ClusterMap, InodeId, PolicyKind, Refusal, Scheme};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Pause after each round of reports. A full cluster refuses thousands of writes per second.
const PAUSE: Duration = Duration::from_secs(1);
/// Most events that wait for the registry.
const UNTOLD_MAX: usize = 4096;
const TIMEOUT: Duration = Duration::from_secs(3);

/// What the registry has to learn about a change, depending on its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WatchedChange {
    /// A writer asks for the disks of a new extent with blocks of so many bytes, and accepts any.
    NewExtent(Scheme, u64),
    /// A writer asks for other disks, because its writes have failed.
    OtherDisks,
    /// The extent or class policy of a directory below the root changes.
    Policy,
    /// A writer completes extents without a proof for each block.
    DegradedWrite,
}

impl WatchedChange {
    pub fn from_change(change: &ShardChange) -> Option<Self> {
        let policy = |dir: InodeId, kind| {
            let places_blocks = matches!(kind, PolicyKind::Extent | PolicyKind::Class);
            (dir != InodeId::ROOT && places_blocks).then_some(Self::Policy)
        };
        let degraded = |last: &LastContent| match last {
            LastContent::Proofs(extents) => {
                let mut proofs = extents.iter().flat_map(|extent| &extent.proofs);
                proofs.any(Option::is_none).then_some(Self::DegradedWrite)
            }
            LastContent::Preallocated(preallocated) => preallocated
                .proofs
                .contains(&None)
                .then_some(Self::DegradedWrite),
            LastContent::Inline(_) => None,
        };
        match change {
            ShardChange::Publish(publish) => degraded(&publish.content),
            ShardChange::SaveDraft(draft) => degraded(&draft.content.last),
            ShardChange::Delegation(batch) => batch.changes.iter().find_map(|change| match &change
                .action
            {
                DelegatedAction::Publish { file, .. } => degraded(&file.content.last),
                _without_content => None,
            }),
            ShardChange::Commit(commit) => degraded(&commit.change.new_content()?.last),
            ShardChange::CertifyExtent(extent) => {
                let lacks_proof = extent.proofs.iter().any(Option::is_none);
                lacks_proof.then_some(Self::DegradedWrite)
            }
            // A writer that has excluded disks asks again without exclusions.
            ShardChange::AddExtent(_)
            | ShardChange::Preallocate(_)
            | ShardChange::RestartExtent(_)
            | ShardChange::CreateWithExtent(_) => {
                let extent = change.new_extent().filter(|it| it.exclude.is_empty())?;
                let (scheme, block_bytes) = (extent.layout.scheme, extent.layout.block_bytes());
                let used = SchemeInUse::of_rule(scheme, extent.placement.to_rule(scheme))?;
                Some(Self::NewExtent(used.scheme, block_bytes))
            }
            ShardChange::ReplaceBlocks(_) => Some(Self::OtherDisks),
            ShardChange::SetPolicy(SetPolicy { dir, policy: new }) => policy(*dir, new.kind()),
            ShardChange::ClearPolicy(ClearPolicy { dir, kind }) => policy(*dir, *kind),
            _other => None,
        }
    }

    pub fn to_event(self, refusal: Option<&Refusal>, map: &ClusterMap) -> Option<DataEvent> {
        let lacks_space = matches!(refusal, Some(Refusal::NoSpace { .. }));
        match self {
            Self::NewExtent(scheme, bytes) => {
                lacks_space.then(|| DataEvent::Refused(RefusedWrite::of_extent(map, scheme, bytes)))
            }
            Self::OtherDisks => {
                lacks_space.then_some(DataEvent::Refused(RefusedWrite::DisksFailed))
            }
            Self::DegradedWrite => refusal.is_none().then_some(DataEvent::DegradedWrite),
            Self::Policy => refusal.is_none().then_some(DataEvent::OtherPolicy),
        }
    }
}

/// Events that the registry has not accepted yet.
#[derive(Clone, Debug, Default)]
pub(super) struct DataReporter(Arc<(Mutex<Vec<DataEvent>>, Notify)>);

impl DataReporter {
    pub fn queue_event(&self, event: DataEvent) {
        let (untold, noted) = &*self.0;
        let mut untold = untold.lock();
        untold.retain(|known| !replaces(&event, known));
        if untold.len() >= UNTOLD_MAX {
            untold.remove(0);
        }
        untold.push(event);
        noted.notify_one();
    }

    /// Reports for ever.
    pub async fn run(self, registry: ClusterClient) {
        let (untold, noted) = &*self.0;
        loop {
            noted.notified().await;
            let all = std::mem::take(&mut *untold.lock());
            for event in all {
                if let Err(error) = registry.call_registry(event.clone(), TIMEOUT).await {
                    tracing::debug!(%error, ?event, "the registry was not told; trying again");
                    self.put_back(event);
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn put_back(&self, event: DataEvent) {
        let (untold, noted) = &*self.0;
        let mut untold = untold.lock();
        if untold.len() < UNTOLD_MAX && !untold.iter().any(|later| replaces(later, &event)) {
            untold.insert(0, event);
        }
        noted.notify_one();
    }
}

/// Each deletion is an event. Of other events, only the latest of each kind matters.
fn replaces(later: &DataEvent, earlier: &DataEvent) -> bool {
    let is_event = matches!(later, DataEvent::SnapshotDeleted { .. });
    !is_event && discriminant(later) == discriminant(earlier)
}
