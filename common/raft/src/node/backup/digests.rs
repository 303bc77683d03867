//! Digests of a group's replicas at the same log index. Each replica computes its own when it
//! applies the system entry.
//!
//! **Invariant:** the group only waits until the snapshot to read is taken, not for the digest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use eggs_proto::GroupId;
use eggs_proto::image::StateKey;
use eggs_proto::meta::StateDigest;
use parking_lot::Mutex;

use crate::storage::state::{GroupView, StateDb};
use crate::storage::system_entry::DigestRange;

/// Maximum number of concurrent digests per process. Further ones are skipped, and the caller asks
/// again.
const AT_ONCE_MAX: usize = 8;

/// A digest, and the id of its system entry.
struct GroupDigest {
    id: u64,
    digest: StateDigest,
    /// The last row of the range, unless the state ends within it.
    next: Option<StateKey>,
    took: Duration,
}

/// The last digest of each group.
#[derive(Default)]
pub(crate) struct DigestStore {
    made: Mutex<BTreeMap<GroupId, GroupDigest>>,
    running: Mutex<BTreeSet<(GroupId, u64)>>,
}

impl DigestStore {
    /// The digest for a system entry, if it is finished.
    pub(crate) fn find_digest(&self, group: GroupId, id: u64) -> Option<StateDigest> {
        let made = self.made.lock();
        let made = made.get(&group)?;
        (made.id == id).then(|| made.digest.clone())
    }

    /// The row after which the next range begins; `None` at the end of the state.
    pub(crate) fn next_range(&self, group: GroupId, id: u64) -> Option<StateKey> {
        let made = self.made.lock();
        made.get(&group).filter(|made| made.id == id)?.next.clone()
    }

    /// True while the digest for a system entry is being computed.
    pub(crate) fn is_running(&self, group: GroupId, id: u64) -> bool {
        self.running.lock().contains(&(group, id))
    }

    pub(crate) fn last_duration(&self, group: GroupId) -> Duration {
        let made = self.made.lock();
        made.get(&group).map_or(Duration::ZERO, |made| made.took)
    }

    /// Begins a digest of the state as of `index`.
    pub(crate) fn begin_digest(
        self: &Arc<Self>,
        state: &Arc<StateDb>,
        group: GroupId,
        applied: crate::types::LogId,
        id: u64,
        range: DigestRange,
    ) {
        {
            let mut running = self.running.lock();
            if running.len() >= AT_ONCE_MAX || !running.insert((group, id)) {
                return;
            }
        }
        let (this, state) = (Arc::clone(self), Arc::clone(state));
        let (held, holds) = mpsc::sync_channel(1);
        let work = move || {
            let view = GroupView::capture(&state, group);
            let _ = held.send(()); // the snapshot exists, so the group continues
            let began = Instant::now();
            match view.digest_range(&range) {
                Ok((tables, next)) => {
                    let index = applied.index();
                    let digest = StateDigest { index, tables };
                    let took = began.elapsed();
                    this.made.lock().insert(
                        group,
                        GroupDigest {
                            id,
                            digest,
                            next,
                            took,
                        },
                    );
                }
                Err(fault) => {
                    tracing::warn!(%group, %fault, "cannot compute the digest of the state")
                }
            }
            this.running.lock().remove(&(group, id));
        };
        #[cfg(feature = "sim")]
        let spawned: std::io::Result<()> = Ok(work());
        #[cfg(not(feature = "sim"))]
        let spawned = std::thread::Builder::new()
            .name("digest".into())
            .spawn(work);
        match spawned {
            // An error means that the thread has ended, so there is no snapshot to wait for.
            Ok(_) => drop(holds.recv()),
            Err(cause) => {
                self.running.lock().remove(&(group, id));
                tracing::warn!(%group, %cause, "cannot start the thread of a digest");
            }
        }
    }
}
