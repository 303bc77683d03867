//! The list of versions of a name, as S3 shows it: the current file, old files and delete markers.
//!
//! A search reads the old versions of the name backward, and at most [`SEARCH_ROWS_MAX`] of them.
//! The cost of a discard grows with the number of newer versions.
//!
//! Clients mostly discard the newest version again and again, so discarded old versions pile up at
//! the end. Each of these stores where the search continues, like path compression in a
//! [disjoint-set forest](https://en.wikipedia.org/wiki/Disjoint-set_data_structure). Such a
//! discard therefore reads only a few rows.
//!
//! **Invariant:** listed old versions have the same order by creation as by removal, because no two
//! files have a name at once, and a marker frees the name of its file.
//!
//! **Invariant:** no discardable old version was created between the `search_end` of an old version
//! and that old version. An old version never becomes discardable again, and new ones get later
//! times. The fix of dates keeps their order, and moves them only to the past.

use eggs_machine::ScanDirection;
use eggs_proto::shard::{DiscardVersion, VersionKey, VersionKind};
use eggs_proto::{InodeId, InodeKind, InvalidArgument, Name, Refusal, Time};

use super::StateReader;
use crate::records::VersionRecord;
use crate::result::OpResult;

/// Most old versions that one discard reads.
const SEARCH_ROWS_MAX: usize = 1 << 16;

pub(crate) type OldVersionRow = (VersionKey, VersionRecord);

pub(crate) struct DiscardPlan {
    pub(crate) target: DiscardTarget,
    /// The version that becomes the newest listed entry. It gets the name, unless a writer has
    /// reserved it.
    pub(crate) successor: Option<OldVersionRow>,
}

/// The entry that a discard takes off the list.
pub(crate) enum DiscardTarget {
    /// The current file, and the `search_end` for its old version.
    Current { search_end: Time },
    /// An old version or a marker.
    Old(OldVersionRow),
}

/// Reads the old versions of a name, the newest first.
struct VersionSearch<'a> {
    read: StateReader<'a>,
    dir: InodeId,
    name: &'a Name,
    /// The remaining old versions were created before this time.
    end: Time,
    rows_left: usize,
}

impl StateReader<'_> {
    /// Finds the entry that a request names, and the version that takes its place.
    pub(crate) fn plan_discard(self, request: &DiscardVersion) -> OpResult<DiscardPlan> {
        let current = match self.dentry(request.dir, &request.name)? {
            Some(dentry) => dentry.visible_inode()?,
            None => None,
        };
        let mut search = VersionSearch {
            read: self,
            dir: request.dir,
            name: &request.name,
            end: Time(u64::MAX),
            rows_left: SEARCH_ROWS_MAX,
        };
        let (target, next) = match current {
            Some(file) if file == request.inode && file.kind() == InodeKind::File => {
                search.below_current()?
            }
            Some(_) => (search.find_version(request.inode)?, None),
            None => search.among_versions(request.inode)?,
        };
        let successor =
            next.filter(|(_, record)| record.removed > request.since && !record.kind.is_marker());
        Ok(DiscardPlan { target, successor })
    }
}

impl VersionSearch<'_> {
    /// Returns the current file as the target, and the newest listed old version.
    fn below_current(&mut self) -> OpResult<(DiscardTarget, Option<OldVersionRow>)> {
        let first = self.find_next(|_, record| is_discardable(record))?;
        let search_end = first
            .as_ref()
            .map_or(Time(0), |(key, _)| key.created.plus_ms(1));
        let next = match first {
            Some((key, record)) if !is_listed(&key, &record) => self.find_next(is_listed)?,
            first => first,
        };
        Ok((DiscardTarget::Current { search_end }, next))
    }

    /// Returns the old version of an inode. If it is the newest listed one, also returns the next.
    fn among_versions(
        &mut self,
        inode: InodeId,
    ) -> OpResult<(DiscardTarget, Option<OldVersionRow>)> {
        let first = self.find_next(|key, record| is_listed(key, record) || is_of(record, inode))?;
        let (key, record) = first.ok_or(Refusal::NoVersion)?;
        if !is_of(&record, inode) {
            return Ok((self.find_version(inode)?, None));
        }
        let next = if is_listed(&key, &record) {
            self.find_next(is_listed)?
        } else {
            None
        };
        Ok((DiscardTarget::Old((key, record)), next))
    }

    fn find_version(&mut self, inode: InodeId) -> OpResult<DiscardTarget> {
        let found = self.find_next(|_, record| is_of(record, inode))?;
        Ok(DiscardTarget::Old(found.ok_or(Refusal::NoVersion)?))
    }

    /// Returns the next old version that `is_wanted` accepts. It must accept only discardable ones.
    fn find_next(
        &mut self,
        is_wanted: impl Fn(&VersionKey, &VersionRecord) -> bool,
    ) -> OpResult<Option<OldVersionRow>> {
        while self.end > Time(0) {
            if self.rows_left == 0 {
                return Err(InvalidArgument::List.into());
            }
            let (range, direction) = (Time(0)..self.end, ScanDirection::Backward);
            let rows_left = &mut self.rows_left;
            let is_last = |key: &VersionKey, record: &VersionRecord| {
                *rows_left -= 1;
                *rows_left == 0 || record.search_end.is_some() || is_wanted(key, record)
            };
            let mut rows = self
                .read
                .versions_until(self.dir, self.name, range, direction, is_last)?;
            let Some((key, record)) = rows.pop() else {
                break;
            };
            self.end = key.created.min(record.search_end.unwrap_or(key.created));
            if is_wanted(&key, &record) {
                return Ok(Some((key, record)));
            }
        }
        Ok(None)
    }
}

fn is_discardable(record: &VersionRecord) -> bool {
    match record.kind {
        VersionKind::Version => record.owned && record.inode.kind() == InodeKind::File,
        VersionKind::Discarded => false,
        VersionKind::Marker | VersionKind::NullMarker => true,
    }
}

fn is_of(record: &VersionRecord, inode: InodeId) -> bool {
    record.inode == inode && is_discardable(record)
}

/// Ignores [`DiscardVersion::since`]: all old versions that it hides are older than the listed
/// ones.
fn is_listed(key: &VersionKey, record: &VersionRecord) -> bool {
    let was_published = key.created != record.removed;
    record.kind.is_marker() || (is_discardable(record) && was_published && !record.collecting)
}
