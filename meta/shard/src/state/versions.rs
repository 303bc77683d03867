//! Replaces the content of a file. The old content moves to an inode of its own (ADR 67).
//!
//! **Invariant:** no inode has the number of a file's current version, except the file itself. The
//! transient file with that number was removed when its content moved in.

use std::collections::BTreeSet;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::CommittedFile;
use eggs_proto::{InodeId, InodeKind, Refusal, TRANSIENT_MS, Time};

use super::{ArrivingContent, FileOffset, ShardState, StateReader, shorten_note};
use crate::records::{ExtentRecord, FileHolders, FileLineage, FileRecord, InodeRecord};
use crate::result::OpResult;

/// What becomes of replaced content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldContent {
    /// It becomes an old version, unless it is empty or its directory is removed.
    Kept,
    /// Only open readers can use it, until it expires.
    Dropped,
}

/// The new content of a file, and the future of the old one.
pub(crate) struct Replacement<'a> {
    pub(crate) content: ArrivingContent,
    pub(crate) place: &'a EntryName,
    pub(crate) old: OldContent,
}

impl StateReader<'_> {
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
        let mut lineage = before.lineage.unwrap_or_default();
        let old_id = match lineage.version.replace(content.from) {
            Some(version) => version,
            None => *lineage.first.insert(self.fresh_inode(InodeKind::File)),
        };
        let is_kept = old == OldContent::Kept
            && before.size() > 0
            && self.read().keeps_versions(place.dir)?;
        if is_kept {
            lineage.kept = Some(self.steady);
        }
        lineage.shared_bytes = 0;
        let old_extents = self.move_extents(id, FileOffset::start_of(old_id))?;
        let new_extents = self.move_extents(content.from, FileOffset::start_of(id))?;
        self.remove_inode(content.from)?;
        self.move_holds(id, old_id)?;
        after.content = content.content;
        after.lineage = Some(lineage);
        let attributes = after.to_stat(id);
        self.put_file(id, after)?;
        let old = FileRecord {
            attributes: before.attributes,
            content: before.content.clone(),
            lifecycle: before.lifecycle.clone(),
            cache_owner: None,
            holders: FileHolders::default(),
            lineage: Some(FileLineage {
                origin: Some(id),
                shared_bytes: self.omit_shared(old_id, &old_extents, &new_extents),
                ..FileLineage::default()
            }),
        };
        let away = if is_kept {
            self.copy_xattrs(id, old_id)?;
            self.keep_version(old_id, old, place, Some(id))?
        } else {
            let note = shorten_note(place.name.to_string());
            self.give_up_file(old_id, old, self.steady.plus_ms(TRANSIENT_MS), note)?;
            None
        };
        Ok(CommittedFile { attributes, away })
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
