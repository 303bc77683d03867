//! What a client does for a mount that acquires directories (ADR 85).
//!
//! The cache takes a change when the mount queues it, so it can answer before the shard has it.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::{DelegatedAction, DelegatedChange};
use eggs_proto::{Attributes, FileTime, InodeId, Time};

use crate::client::Client;
use crate::leases::boot_time;
use crate::leases::{DirectoryEffect, NameState};
use crate::shards::ChangeQueue;

impl Client {
    /// Makes all later requests wait for this queue. Only the first call has an effect.
    pub fn set_change_queue(&self, queue: Arc<dyn ChangeQueue>) {
        self.inner.shards.queue.get_or_init(|| queue);
    }

    /// Notes that no other client changes these directories before `until`, a [`boot_time`]. After
    /// `None`, the holder waits for [`LEASE_MS`](eggs_proto::LEASE_MS) before it returns them.
    pub fn note_delegations(
        &self,
        directories: impl Iterator<Item = InodeId>,
        until: Option<Duration>,
    ) {
        let (cache, now) = (&mut self.inner.shards.leases.lock().cache, boot_time());
        directories.for_each(|dir| cache.set_delegation(now, dir, until));
    }

    /// Lets the cache answer as if a change were applied. Raises its time above that of the last
    /// change of the directory. The queue must have the change before it answers another request.
    pub fn note_queued(&self, change: &mut DelegatedChange) {
        let (cache, dir) = (&mut self.inner.shards.leases.lock().cache, change.dir);
        let known = cache.attributes(boot_time(), dir);
        let time = known.map_or(change.time, |it| {
            change.time.max(FileTime(it.ctime.0.saturating_add(1)))
        });
        change.time = time;
        let mut effect = DirectoryEffect::at(time);
        match &change.action {
            DelegatedAction::SetAttributes(new) => {
                effect = known.map_or(DirectoryEffect::Unknown, |it| {
                    DirectoryEffect::Attributes(it.with_change(*new, time))
                })
            }
            DelegatedAction::MakeDirectory {
                reserved,
                attributes,
                ..
            } => {
                let made = reserved.file.to_subdirectory();
                cache.add_delegated_directory(dir, Attributes::of_new(made, *attributes, time));
            }
            DelegatedAction::RemoveDirectory { inode, .. } => cache.forget_dir(*inode),
            DelegatedAction::Publish { .. }
            | DelegatedAction::Unlink { .. }
            | DelegatedAction::Rename { .. } => {}
        }
        let created = Time(u64::try_from(time.0 / 1_000_000).unwrap_or(0));
        let state =
            |inode: Option<_>| inode.map_or(NameState::Free, |it| NameState::Inode(it, created));
        let states = Vec::from_iter(change.names().map(|(name, it)| (name.clone(), state(it))));
        let names = Vec::from_iter(change.names().map(|(name, _)| name.clone()));
        let begun = cache.begin_change(dir, &names);
        cache.end_change(dir, begun, &states, effect);
    }

    /// Empties the cache, because queued changes are lost or may be applied at any time.
    pub fn note_lost_changes(&self) {
        self.inner.shards.leases.reset_client_id();
    }
}
