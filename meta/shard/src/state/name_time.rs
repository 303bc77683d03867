//! The time at which a change creates or removes a name.
//!
//! The versions of a name are ordered and identified by their times. These are dates, and a date
//! can step back. A name with times from before such a step continues after them, until
//! `eggscli meta clock fix` moves them. All other names get the right date at once.
//!
//! **Invariant:** each change of a name has a later time than all times that the name has.

use std::ops::{ControlFlow, Range};

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, ScanDirection, from_bytes};
use eggs_proto::shard::VersionKey;
use eggs_proto::{InodeId, Name, Time};

use super::{KeyRange, ShardState, StateReader, visit_range};
use crate::keys;
use crate::records::VersionRecord;

/// Most old versions that one search for the last removal reads.
const DRAFTS_MAX: usize = 256;

impl ShardState<'_> {
    /// Returns the time for a change of a name. Call it before the name is changed.
    pub(crate) fn next_name_time(&mut self, dir: InodeId, name: &Name) -> Result<Time, Fault> {
        // No stored time is later than log time.
        if self.now >= self.log_time || planted(Bug::VersionOlderThanReplaced) {
            return Ok(self.name_time);
        }
        let followed = (dir, name.clone());
        if !self.followed_names.contains(&followed) {
            self.followed_names.push(followed);
            let read = self.read();
            let current = read.dentry(dir, name)?.map(|dentry| dentry.created);
            let versions = read.last_versions(dir, name, Time(u64::MAX))?;
            let removals = versions.iter().map(|(_, record)| record.removed);
            if let Some(latest) = removals.chain(current).max() {
                self.name_time = self.name_time.max(latest.plus_ms(1));
            }
        }
        Ok(self.name_time)
    }
}

impl StateReader<'_> {
    /// Of the old versions of a name that were created before `end`, those that were removed last.
    /// These are the last one that had the name, and the drafts and markers after it.
    pub(crate) fn last_versions(
        self,
        dir: InodeId,
        name: &Name,
        end: Time,
    ) -> Result<Vec<(VersionKey, VersionRecord)>, Fault> {
        let mut drafts = 0;
        let direction = ScanDirection::Backward;
        self.versions_until(dir, name, Time(0)..end, direction, |key, record| {
            drafts += 1;
            key.created != record.removed || drafts == DRAFTS_MAX
        })
    }

    /// The old versions of a name that were created in a range of time, up to the first
    /// one that `is_last` accepts.
    pub(crate) fn versions_until(
        self,
        dir: InodeId,
        name: &Name,
        created: Range<Time>,
        direction: ScanDirection,
        mut is_last: impl FnMut(&VersionKey, &VersionRecord) -> bool,
    ) -> Result<Vec<(VersionKey, VersionRecord)>, Fault> {
        let key_at = |created| {
            let (hash, name) = (name.hash_in(dir), name.clone());
            keys::version(
                dir,
                &VersionKey {
                    hash,
                    name,
                    created,
                },
            )
        };
        let range = KeyRange {
            table: keys::VERSIONS,
            from: key_at(created.start),
            until: Some(key_at(created.end)),
            direction,
        };
        let mut versions = Vec::new();
        visit_range(self.store, &range, |key, value| {
            let (key, record) = (keys::parse_version(key)?.1, from_bytes(value)?);
            let flow = if is_last(&key, &record) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            };
            versions.push((key, record));
            Ok::<_, Fault>(flow)
        })?;
        Ok(versions)
    }
}
