//! A cache of encoded changes of the cluster map (ADR 88).

use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_proto::Epoch;
use parking_lot::Mutex;

/// Lifetime of a cached reply. It is short, because heartbeat times and fill levels change.
const REPLY_KEPT: Duration = Duration::from_millis(500);
/// Most replies in memory. Nearly all peers come from one of the last epochs.
const REPLIES_MAX: usize = 32;

/// An epoch, and the version of the fill levels if the peer follows them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct MapVersion {
    pub epoch: Epoch,
    pub fills: Option<Epoch>,
}

/// The version that a peer has, and the current one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct VersionStep {
    pub known: MapVersion,
    pub current: MapVersion,
}

/// The last encoded changes. After a new epoch, all peers ask for the same ones.
#[derive(Default)]
pub(crate) struct RecentReplies(Mutex<Vec<(VersionStep, Instant, Bytes)>>);

impl RecentReplies {
    pub(crate) fn get(&self, step: VersionStep) -> Option<Bytes> {
        let mut replies = self.0.lock();
        replies.retain(|(_, made, _)| made.elapsed() < REPLY_KEPT);
        let found = replies.iter().find(|(of, ..)| *of == step);
        found.map(|(.., reply)| reply.clone())
    }

    pub(crate) fn insert(&self, step: VersionStep, reply: Bytes) {
        let mut replies = self.0.lock();
        replies.truncate(REPLIES_MAX - 1);
        replies.insert(0, (step, Instant::now(), reply));
    }
}
