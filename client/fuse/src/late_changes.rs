//! Changes of directory attributes that the mount has answered and not sent yet, on a mount with
//! `--write-behind`. Pure.
//!
//! Programs that unpack archives set owner, mode and time of each directory after they have filled
//! it. These changes become one, which is sent when the files of the directory are stored: storing
//! a file changes the time of its directory.
//!
//! **Invariant:** programs of this mount see each change from its answer on.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_proto::{AttributeChange, Attributes, InodeId};

use crate::attr::{changed, merged};

/// The changes by directory. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub struct LateChanges(Arc<HashMap<InodeId, LateChange>>);

#[derive(Clone, Copy, Debug, Default)]
struct LateChange {
    /// All changes since the first one that is not sent.
    all: AttributeChange,
    /// What is not sent yet.
    unsent: AttributeChange,
}

/// What the caller has to do with a new change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LateSender {
    /// Start a task that sends the changes of this directory.
    Missing,
    /// Nothing: there is one.
    Running,
}

impl LateChanges {
    /// Adds a change.
    pub fn add(&mut self, dir: InodeId, change: AttributeChange) -> LateSender {
        let sender = if self.0.contains_key(&dir) {
            LateSender::Running
        } else {
            LateSender::Missing
        };
        let late = Arc::make_mut(&mut self.0).entry(dir).or_default();
        late.all = merged(late.all, change);
        late.unsent = merged(late.unsent, change);
        sender
    }

    /// Returns what to send next. `None` ends the task that sends.
    pub fn next(&mut self, dir: InodeId) -> Option<AttributeChange> {
        let changes = Arc::make_mut(&mut self.0);
        let late = changes.get_mut(&dir)?;
        let unsent = std::mem::take(&mut late.unsent);
        if unsent == AttributeChange::default() {
            changes.remove(&dir);
            return None;
        }
        Some(unsent)
    }

    /// Attributes as the programs of this mount have to see them.
    pub fn shown(&self, attributes: Attributes) -> Attributes {
        match self.0.get(&attributes.inode) {
            Some(late) => Attributes {
                ctime: attributes.ctime,
                ..changed(attributes, late.all)
            },
            None => attributes,
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{FileTime, NewTime};

    use super::*;

    const DIR: InodeId = InodeId::ROOT;

    fn attributes() -> Attributes {
        let time = FileTime(1);
        Attributes {
            inode: DIR,
            size: 0,
            physical_bytes: 0,
            links: 1,
            mode: 0o700,
            uid: 0,
            gid: 0,
            mtime: time,
            ctime: time,
            atime: time,
            created: time,
        }
    }

    fn mode(mode: u32) -> AttributeChange {
        AttributeChange {
            mode: Some(mode),
            ..AttributeChange::default()
        }
    }

    #[test]
    fn changes_become_one_and_are_seen_until_all_are_sent() {
        let mut late = LateChanges::default();
        let time = AttributeChange {
            mtime: Some(NewTime::At(FileTime(7))),
            ..AttributeChange::default()
        };
        assert_eq!(late.add(DIR, time), LateSender::Missing);
        assert_eq!(late.add(DIR, mode(0o750)), LateSender::Running);
        let both = AttributeChange {
            mode: Some(0o750),
            ..time
        };
        assert_eq!(late.next(DIR), Some(both));
        // A change while the first ones are on their way.
        assert_eq!(late.add(DIR, mode(0o755)), LateSender::Running);
        let seen = late.shown(attributes());
        assert_eq!((seen.mode, seen.mtime), (0o755, FileTime(7)));
        assert_eq!(late.next(DIR), Some(mode(0o755)));
        assert_eq!(late.next(DIR), None);
        assert_eq!(late.shown(attributes()), attributes());
        assert_eq!(late.add(DIR, time), LateSender::Missing);
    }
}
