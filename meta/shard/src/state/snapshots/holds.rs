//! Frozen files, and the content that they hold.
//!
//! **Invariant:** a frozen file and the inodes with its content name each other. Such an inode has
//! at least the held bytes, and does not expire: without an owner, it is [`FileLifecycle::Held`].
//!
//! **Invariant:** no client stores held bytes again. The shard could not compare them (ADR 95).

use std::ops::Range;

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{ContentPart, InodeImage};
use eggs_proto::snapshot::{DigestDetail, SNAPSHOTS_MAX};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, InodeKind, Refusal, Time};

use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{CopySeries, SnapshotSection};
use crate::records::snapshot::{
    ContentHold, FrozenBody, FrozenRecord, HeldSums, HoldList, is_unchanged,
};
use crate::records::{
    CountingParents, ExtentRecord, FileContent, FileLifecycle, FileLineage, FileRecord,
    InodeRecord, TransientState,
};
use crate::result::{OpError, OpResult};
use crate::state::{ShardState, StateReader, bytes_of};

/// Most frozen files with the content of one inode. A replacement changes all of them at once.
const HOLDS_MAX: usize = 16 * SNAPSHOTS_MAX;
/// Most parts of a frozen file. Our clients merge extents so that it gets about ten.
const PARTS_MAX: usize = 256;

/// The bytes of a frozen file that one inode has.
pub(crate) struct HeldPart {
    pub(crate) inode: InodeId,
    pub(crate) file: FileRecord,
    /// Where the first bytes of the inode are in the frozen file.
    pub(crate) range: Range<u64>,
    pub(crate) frozen_size: u64,
}

/// The parts of a frozen file of `size` bytes, each with its range.
pub(crate) fn part_ranges(
    parts: &[ContentPart],
    size: u64,
) -> impl Iterator<Item = (InodeId, Range<u64>)> {
    let ends = parts.iter().skip(1).map(|next| next.start).chain([size]);
    (parts.iter().zip(ends)).map(|(part, end)| (part.inode, part.start..end))
}

impl StateReader<'_> {
    /// The frozen files that hold the content of an inode.
    pub(crate) fn holds(self, content: InodeId) -> Result<Vec<ContentHold>, Fault> {
        let stored = self.get(SNAPSHOTS, &SnapshotSection::Holds.key(&[content]))?;
        Ok(stored.map_or_else(Vec::new, |HoldList(holds)| holds))
    }

    /// The parts of a frozen file, and its size in bytes.
    pub(crate) fn frozen_parts(self, id: InodeId) -> OpResult<(Vec<ContentPart>, u64)> {
        if id.is_directory() {
            return Err(Refusal::IsDirectory.into());
        }
        let record = self.frozen(id)?;
        let FrozenBody::File { parts, .. } = record.body else {
            return Err(Fault::Damaged(format!("{id} is stored as a directory")).into());
        };
        Ok((parts, record.image.attributes.size))
    }

    /// The part of a frozen file with the byte at `offset`, or its last part.
    pub(crate) fn part_at(self, id: InodeId, offset: u64) -> OpResult<HeldPart> {
        let (parts, frozen_size) = self.frozen_parts(id)?;
        let begun = part_ranges(&parts, frozen_size).take_while(|(_, it)| it.start <= offset);
        let (inode, range) = begun.last().ok_or(Refusal::NoVersion)?;
        let file = self.file(inode)?;
        if range.start.saturating_add(file.size()) < range.end {
            return Err(Refusal::NoVersion.into()); // fsck reports it
        }
        Ok(HeldPart {
            inode,
            file,
            range,
            frozen_size,
        })
    }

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
        home: Option<(CopySeries, u64)>,
    ) -> OpResult<InodeId> {
        let (content, mut file) = self.read().find_content(&image)?;
        let mut holds = self.read().holds(content)?;
        let own = holds.iter().rev().filter(|hold| hold.tree == tree);
        // Between two names of a file, an expired recorder may have frozen another state of it.
        let own = own.take(if image.attributes.links > 1 { 8 } else { 1 });
        let (mut digest, bytes) = (None, image.attributes.size);
        let mut detail = DigestDetail::None;
        for hold in own.chain(holds.last()) {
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
            let is_same_content = earlier.image.attributes.size == bytes && hold.bytes == bytes;
            digest = digest.or(earlier.digest.filter(|_| is_same_content));
            // A version only grows, so the digest can resume.
            let before = earlier.image.attributes;
            if detail == DigestDetail::None
                && before.version == image.attributes.version
                && before.size <= bytes
            {
                detail = earlier.detail;
            }
        }
        if holds.len() >= HOLDS_MAX {
            return Err(Refusal::TooManySnapshots.into());
        }
        let frozen = self.fresh_inode(content.kind()).to_frozen();
        let body = FrozenBody::File {
            parts: vec![ContentPart::whole(content)],
            references: 1,
            home,
        };
        let record = FrozenRecord {
            image,
            digest,
            detail,
            body,
        };
        self.set_frozen(frozen, Some(&record));
        holds.push(ContentHold {
            frozen,
            tree,
            bytes,
        });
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
            parts, references, ..
        } = &mut record.body
        else {
            return Ok(());
        };
        if *references > 1 {
            *references -= 1;
            self.set_frozen(id, Some(&record));
            return Ok(());
        }
        self.set_frozen(id, None);
        for &ContentPart { inode, .. } in &*parts {
            let mut holds = self.read().holds(inode)?;
            holds.retain(|hold| hold.frozen != id);
            self.set_holds(inode, holds);
            if let Some(InodeRecord::File(file)) = self.read().inode(inode)?
                && file.lifecycle.is_held()
            {
                self.give_up_file(inode, file, self.steady, String::new())?;
            }
        }
        Ok(())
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
                && let FrozenBody::File { parts, .. } = &mut record.body
                && let Some(part) = parts.iter_mut().find(|part| part.inode == file)
            {
                part.inode = old;
                self.set_frozen(hold.frozen, Some(&record));
            }
        }
        self.set_holds(file, Vec::new());
        self.set_holds(old, holds);
        Ok(())
    }

    /// A client is about to store a file again from `start` on. Gives the held ones among the
    /// `displaced` extents, which come last first, to a new inode. Their frozen files get it as a
    /// part.
    pub(crate) fn keep_displaced(
        &mut self,
        id: InodeId,
        file: &FileRecord,
        start: u64,
        displaced: &mut [ExtentRecord],
    ) -> OpResult<()> {
        let mut holds = self.read().holds(id)?;
        let held_end = holds.iter().map(|hold| hold.bytes).max().unwrap_or(0);
        if held_end <= start || planted(Bug::ExtendRewritesHeld) {
            return Ok(());
        }
        let part = ContentPart {
            start: displaced.last().map_or(0, |first| first.extent.offset),
            inode: self.fresh_inode(InodeKind::File),
        };
        // A hold stays also without bytes: a further name of the file finds its frozen copy by it.
        let mut moved = Vec::new();
        for hold in holds.iter_mut().filter(|hold| hold.bytes > start) {
            self.insert_part(hold.frozen, id, part)?;
            let bytes = std::mem::replace(&mut hold.bytes, part.start) - part.start;
            moved.push(ContentHold { bytes, ..*hold });
        }
        self.set_holds(id, holds);
        self.set_holds(part.inode, moved);
        let (mut size, mut physical_bytes, mut shared_bytes) = (0, 0, 0);
        for record in (displaced.iter_mut()).filter(|record| record.extent.offset < held_end) {
            *record = self.share_extent(id, record.clone())?;
            let mut copy = record.clone();
            copy.extent.offset -= part.start;
            self.put_fresh_extent(part.inode, &copy)?;
            size += copy.extent.size;
            physical_bytes += copy.extent.physical_bytes();
            if record.extent.offset < start {
                shared_bytes = self.omit_extent(part.inode, &copy); // the file keeps its beginning
            }
        }
        let content = match &file.content {
            FileContent::Extents { .. } => FileContent::Extents {
                size,
                physical_bytes,
            },
            FileContent::Whole(_) | FileContent::Target(_) => file.content.clone(),
        };
        let kept = FileRecord {
            content,
            cache_owner: None,
            parents: CountingParents::default(),
            lineage: Some(FileLineage {
                shared_bytes,
                ..FileLineage::default()
            }),
            ..file.clone()
        };
        Ok(self.give_up_file(part.inode, kept, self.steady, String::new())?)
    }

    /// Gives a frozen file a new part for the bytes of the inode `shortened` from `new.start` on.
    fn insert_part(
        &mut self,
        frozen: InodeId,
        shortened: InodeId,
        new: ContentPart,
    ) -> OpResult<()> {
        if let Some(mut record) = self.read().find_frozen(frozen)?
            && let FrozenBody::File { parts, .. } = &mut record.body
            && let Some(at) = parts.iter().position(|part| part.inode == shortened)
        {
            if parts.len() >= PARTS_MAX {
                return Err(Refusal::TooManySnapshots.into());
            }
            let start = parts[at].start + new.start;
            parts.insert(at + 1, ContentPart { start, ..new });
            self.set_frozen(frozen, Some(&record));
        }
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
        ..bytes_of(record).old
    };
    Some((*tree, HeldSums(sums)))
}
