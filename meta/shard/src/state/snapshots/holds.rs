//! Frozen files, and the content that they hold.
//!
//! **Invariant:** a frozen file and the inode with its content name each other. That inode has at
//! least the frozen size, and does not expire: without an owner, it is [`FileLifecycle::Held`].

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::InodeImage;
use eggs_proto::snapshot::SNAPSHOTS_MAX;
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, Refusal, Time};

use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{DirectorySeries, SnapshotSection};
use crate::records::snapshot::{
    ContentHold, FrozenBody, FrozenRecord, HeldSums, HoldList, is_unchanged,
};
use crate::records::{FileLifecycle, FileRecord, InodeRecord, TransientState};
use crate::result::{OpError, OpResult};
use crate::state::{ShardState, StateReader, bytes_of};

/// Most frozen files with the content of one inode. A replacement changes all of them at once.
const HOLDS_MAX: usize = 16 * SNAPSHOTS_MAX;

impl StateReader<'_> {
    /// The frozen files that hold the content of an inode.
    pub(crate) fn holds(self, content: InodeId) -> Result<Vec<ContentHold>, Fault> {
        let stored = self.get(SNAPSHOTS, &SnapshotSection::Holds.key(&[content]))?;
        Ok(stored.map_or_else(Vec::new, |HoldList(holds)| holds))
    }

    /// The inode with the content of a frozen file, and the frozen size in bytes.
    pub(crate) fn frozen_content(self, id: InodeId) -> OpResult<(InodeId, FileRecord, u64)> {
        if id.is_directory() {
            return Err(Refusal::IsDirectory.into());
        }
        let record = self.frozen(id)?;
        let FrozenBody::File { content, .. } = record.body else {
            return Err(Fault::Damaged(format!("{id} is stored as a directory")).into());
        };
        let (file, size) = (self.file(content)?, record.image.attributes.size);
        if file.size() < size {
            return Err(Refusal::NoVersion.into()); // fsck reports it
        }
        Ok((content, file, size))
    }

    /// The inode that has the content of an image now.
    fn find_content(self, image: &InodeImage) -> OpResult<(InodeId, FileRecord)> {
        let (id, stamp) = (image.attributes.inode, image.attributes.content());
        let file = match self.file(id) {
            Err(OpError::Refused(Refusal::NotFound)) => return Err(Refusal::NoVersion.into()),
            other => other?,
        };
        // An expired file will do, as long as the collector has not begun with the frozen bytes.
        let (id, file) = self.find_version(id, file, stamp.version, Time(0))?;
        let is_written = match &file.lifecycle {
            FileLifecycle::Transient(state) => {
                state.cookie.is_some() || state.pending_extents > 0 || state.reserves.is_some()
            }
            FileLifecycle::Published { .. }
            | FileLifecycle::CrossLinked { .. }
            | FileLifecycle::Held { .. } => false,
        };
        if is_written || file.size() < stamp.size {
            return Err(Refusal::NoVersion.into());
        }
        Ok((id, file))
    }
}

impl ShardState<'_> {
    /// Adds a reference to a frozen copy of a file of this shard. The tree's last copy serves if
    /// the file has not changed since. `home` is the entry that gets the reference, if one does.
    pub(crate) fn freeze_file(
        &mut self,
        tree: InodeId,
        image: InodeImage,
        home: Option<(DirectorySeries, u64)>,
    ) -> OpResult<InodeId> {
        let (content, mut file) = self.read().find_content(&image)?;
        let mut holds = self.read().holds(content)?;
        let own = holds.iter().rfind(|hold| hold.tree == tree);
        let mut digest = None;
        for hold in own.into_iter().chain(holds.last()) {
            let Some(mut earlier) = self.read().find_frozen(hold.frozen)? else {
                continue; // fsck reports it
            };
            if let FrozenBody::File {
                references, home, ..
            } = &mut earlier.body
                && hold.tree == tree
                && is_unchanged(&earlier.image.attributes, &image.attributes)
            {
                (*references, *home) = (references.saturating_add(1), None);
                self.set_frozen(hold.frozen, Some(&earlier));
                return Ok(hold.frozen);
            }
            let is_same_content = earlier.image.attributes.size == image.attributes.size;
            digest = digest.or(earlier.digest.filter(|_| is_same_content));
        }
        if holds.len() >= HOLDS_MAX {
            return Err(Refusal::TooManySnapshots.into());
        }
        let frozen = self.fresh_frozen(content.kind());
        let body = FrozenBody::File {
            content,
            references: 1,
            home,
        };
        let record = FrozenRecord {
            image,
            digest,
            body,
        };
        self.set_frozen(frozen, Some(&record));
        holds.push(ContentHold { frozen, tree });
        self.set_holds(content, holds);
        if file.deadline().is_some() && file.draft().is_none() {
            file.lifecycle = FileLifecycle::Held { tree };
            self.put_file(content, file)?;
        }
        Ok(frozen)
    }

    /// Drops a reference to a frozen file. With the last one, it ends its hold.
    pub(crate) fn release_frozen_file(&mut self, id: InodeId) -> Result<(), Fault> {
        let Some(mut record) = self.read().find_frozen(id)? else {
            return Ok(());
        };
        let FrozenBody::File {
            content,
            references,
            ..
        } = &mut record.body
        else {
            return Ok(());
        };
        let content = *content;
        if *references > 1 {
            *references -= 1;
            self.set_frozen(id, Some(&record));
            return Ok(());
        }
        self.set_frozen(id, None);
        let mut holds = self.read().holds(content)?;
        holds.retain(|hold| hold.frozen != id);
        self.set_holds(content, holds);
        match self.read().inode(content)? {
            Some(InodeRecord::File(file)) if file.lifecycle.is_held() => {
                self.give_up_file(content, file, self.steady, String::new())
            }
            Some(InodeRecord::File(_) | InodeRecord::Directory(_)) | None => Ok(()),
        }
    }

    /// Writes a file that has lost its last owner. It expires at the deadline, unless snapshots
    /// hold it. All content that was ever published passes here before it is destroyed.
    pub(crate) fn give_up_file(
        &mut self,
        id: InodeId,
        mut file: FileRecord,
        deadline: Time,
        note: String,
    ) -> Result<(), Fault> {
        file.lifecycle = match self.read().holds(id)?.first() {
            Some(hold) if !planted(Bug::HeldFileExpires) => FileLifecycle::Held { tree: hold.tree },
            Some(_) | None => FileLifecycle::Transient(TransientState::expired(deadline, note)),
        };
        self.put_file(id, file)
    }

    /// Lets the holds of a file follow its content to the inode `old`.
    pub(crate) fn move_holds(&mut self, file: InodeId, old: InodeId) -> Result<(), Fault> {
        let holds = self.read().holds(file)?;
        if holds.is_empty() || planted(Bug::HoldStaysWithFile) {
            return Ok(());
        }
        for hold in &holds {
            if let Some(mut record) = self.read().find_frozen(hold.frozen)?
                && let FrozenBody::File { content, .. } = &mut record.body
            {
                *content = old;
                self.set_frozen(hold.frozen, Some(&record));
            }
        }
        self.set_holds(file, Vec::new());
        self.set_holds(old, holds);
        Ok(())
    }

    /// Updates the index of held space after an inode was written.
    pub(crate) fn list_held(&mut self, id: InodeId, old: Option<&InodeRecord>, new: &InodeRecord) {
        if let Some((tree, _)) = old.and_then(held_sums) {
            (self.store).delete(SNAPSHOTS, &SnapshotSection::Space.key(&[tree, id]));
        }
        if let Some((tree, sums)) = held_sums(new) {
            self.put(SNAPSHOTS, &SnapshotSection::Space.key(&[tree, id]), &sums);
        }
    }

    fn set_holds(&mut self, content: InodeId, holds: Vec<ContentHold>) {
        let list = (!holds.is_empty()).then_some(HoldList(holds));
        self.set_snapshot_row(&SnapshotSection::Holds.key(&[content]), list.as_ref());
    }
}

/// The tree that counts a held file, and what it counts.
pub(crate) fn held_sums(record: &InodeRecord) -> Option<(InodeId, HeldSums)> {
    let InodeRecord::File(FileRecord {
        lifecycle: FileLifecycle::Held { tree },
        ..
    }) = record
    else {
        return None;
    };
    let sums = TreeSums {
        files: 1,
        ..bytes_of(record)
    };
    Some((*tree, HeldSums(sums)))
}
