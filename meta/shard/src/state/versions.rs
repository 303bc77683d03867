//! Replaces the content of a file. The old content moves to an inode of its own (ADR 67).
//!
//! **Invariant:** no inode has the number of a file's current version, except the file itself. The
//! transient file with that number was removed when its content moved in.

use std::collections::BTreeSet;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::CommittedFile;
use eggs_proto::{ExpectedFile, InodeId, InodeKind, Refusal, TRANSIENT_MS, Time, VERSION_MS_MIN};

use super::{ArrivingContent, FileOffset, ShardState, StateReader, shorten_note};
use crate::queries::extents::encoded_bytes;
use crate::records::{ExtentRecord, FileLineage, FileRecord, InodeRecord, KeptVersion};
use crate::result::OpResult;

/// An edited file leaves old versions with at most this many bytes of extents in
/// [`VERSION_MS_MIN`].
const VERSION_BYTES_MAX: u64 = 128 << 10;

/// What becomes of replaced content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldContent {
    /// It becomes an old version, unless it is empty or its directory is removed.
    Kept { cut_epoch: u64 },
    /// Only snapshots keep it. Open readers can use replaced content until it expires.
    Dropped,
}

/// The new content of a file, and the future of the old one.
pub(crate) struct Replacement<'a> {
    pub(crate) content: ArrivingContent,
    pub(crate) place: &'a EntryName,
    pub(crate) old: OldContent,
}

/// A version that is no longer the content of its file.
pub(super) struct RetiredContent<'a> {
    /// The inode that has its extents.
    pub(super) id: InodeId,
    pub(super) extents: Vec<ExtentRecord>,
    /// The extents that the file has now.
    pub(super) new_extents: Vec<ExtentRecord>,
    pub(super) place: &'a EntryName,
    pub(super) ending: OldContent,
}

impl StateReader<'_> {
    /// Refuses with `Changed` unless `current` is the expected file, if one is expected.
    pub(crate) fn check_expected(
        self,
        expected: Option<ExpectedFile>,
        current: Option<InodeId>,
    ) -> OpResult<()> {
        if let Some(ExpectedFile { inode, content }) = expected
            && (current != Some(inode)
                || (content.is_some()
                    && inode.shard() == self.shard
                    && content != Some(self.file(inode)?.stamp(inode))))
        {
            return Err(Refusal::Changed.into());
        }
        Ok(())
    }

    /// The inode that has a version of a file now.
    pub(crate) fn find_version(
        self,
        mut id: InodeId,
        mut file: FileRecord,
        mut version: InodeId,
        now: Time,
    ) -> OpResult<(InodeId, FileRecord)> {
        // An old version may have been restored and replaced again. Each step leads to a younger
        // inode, so the loop ends.
        while file.stamp(id).version != version {
            if version == id {
                let first = file.lineage.and_then(|lineage| lineage.first);
                version = first.ok_or(Refusal::NoVersion)?;
            }
            let Some(InodeRecord::File(old)) = self.inode(version)? else {
                return Err(Refusal::NoVersion.into());
            };
            if old.lineage.and_then(|lineage| lineage.origin) != Some(id) {
                return Err(Refusal::NoVersion.into());
            }
            (id, file) = (version, old);
        }
        // The collector may have destroyed a part.
        if let (Some(deadline), None, None) = (file.deadline(), file.cookie(), file.draft())
            && deadline <= now
        {
            return Err(Refusal::NoVersion.into());
        }
        Ok((id, file))
    }
}

impl ShardState<'_> {
    /// Gives a file a new version. `after` has the new attributes.
    pub(crate) fn replace_content(
        &mut self,
        id: InodeId,
        before: &FileRecord,
        mut after: FileRecord,
        Replacement {
            content,
            place,
            old,
        }: Replacement<'_>,
    ) -> OpResult<CommittedFile> {
        let old_id = self.begin_version(&mut after, content.from);
        let extents = self.move_extents(id, FileOffset::start_of(old_id))?;
        let new_extents = self.move_extents(content.from, FileOffset::start_of(id))?;
        self.remove_inode(content.from)?;
        after.content = content.content;
        after.lineage.get_or_insert_default().is_log = false;
        let retired = RetiredContent {
            id: old_id,
            extents,
            new_extents,
            place,
            ending: old,
        };
        self.retire_content(id, before, after, retired)
    }

    /// Gives a file the number of its next version. Returns the inode for the present one.
    pub(super) fn begin_version(&mut self, file: &mut FileRecord, version: InodeId) -> InodeId {
        let lineage = file.lineage.get_or_insert_default();
        lineage.shared_bytes = 0;
        match lineage.version.replace(version) {
            Some(version) => version,
            None => *lineage.first.insert(self.fresh_inode(InodeKind::File)),
        }
    }

    /// Writes a file with its new version, and the inode that has the extents of the old one.
    pub(super) fn retire_content(
        &mut self,
        id: InodeId,
        before: &FileRecord,
        mut after: FileRecord,
        retired: RetiredContent<'_>,
    ) -> OpResult<CommittedFile> {
        let (old_id, place) = (retired.id, retired.place);
        let mut is_kept = false;
        if let OldContent::Kept { cut_epoch } = retired.ending
            && before.size() > 0
            && self.read().is_in_tree(place.dir)?
        {
            let rows = retired.new_extents.iter();
            let bytes: usize = rows.map(|record| encoded_bytes(&record.extent)).sum();
            let pause_ms = VERSION_MS_MIN * (bytes as u64).div_ceil(VERSION_BYTES_MAX).max(1);
            after.lineage.get_or_insert_default().kept = Some(KeptVersion {
                next_due: self.steady.plus_ms(pause_ms),
                cut_epoch,
                extents: retired.new_extents.len() as u64,
            });
            is_kept = true;
        }
        self.move_holds(id, old_id)?;
        let attributes = after.to_stat(id);
        self.put_file(id, after)?;
        let old = FileRecord {
            lineage: Some(FileLineage {
                origin: Some(id),
                shared_bytes: self.omit_shared(old_id, &retired.extents, &retired.new_extents),
                ..FileLineage::default()
            }),
            ..FileRecord::new(
                before.attributes,
                before.content.clone(),
                before.lifecycle.clone(),
            )
        };
        let away = if is_kept {
            self.copy_xattrs(id, old_id)?;
            self.keep_version(old_id, old, place, Some(id))?
        } else {
            let note = shorten_note(place.name.to_string());
            self.give_up_file(old_id, old, self.steady.plus_ms(TRANSIENT_MS), note)?;
            None
        };
        Ok(CommittedFile {
            attributes,
            away,
            shown: None,
        })
    }

    /// Omits the extents of an old version that new ones share. Returns their space, in bytes.
    fn omit_shared(&mut self, id: InodeId, old: &[ExtentRecord], new: &[ExtentRecord]) -> u64 {
        let groups: BTreeSet<_> = new.iter().filter_map(|record| record.group).collect();
        old.iter()
            .filter(|record| record.group.is_some_and(|group| groups.contains(&group)))
            .fold(0, |sum, record| {
                sum.saturating_add(self.omit_extent(id, record))
            })
    }
}
