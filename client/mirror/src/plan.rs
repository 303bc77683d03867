//! Decides from the snapshots of both sides whether a mirror may go on, and what it sends.

use std::collections::BTreeSet;
use std::path::Path;

use eggs_proto::snapshot::{
    HISTORY_MAX, MerkleDigest, SnapshotCatalog, SnapshotIdentity, SnapshotInfo, SnapshotLineage,
    SnapshotOrigin,
};
use eggs_proto::{InodeId, Name, Time};
use serde::{Deserialize, Serialize};

use crate::KeepPolicy;
use crate::error::{MirrorError, MirrorResult};

/// Most paths that are listed for one snapshot, and the most characters of each text.
const MISSING_PATHS_MAX: usize = 10_000;
const TEXT_CHARS_MAX: usize = 1024;
/// A name keeps so many bytes before a suffix.
const STEM_BYTES_MAX: usize = 200;
const PARTIAL_SUFFIX: &str = ".incomplete";

/// Whether a snapshot can be restored, as far as is known. The best comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotCondition {
    /// The bucket has lost some of it.
    Damaged,
    /// Its source could not deliver some files.
    Incomplete,
    /// It can.
    Whole,
}

/// A snapshot at a source or a target.
#[derive(Clone, Debug)]
pub struct SnapshotSummary {
    pub name: Name,
    /// Its identity, its date and its parent.
    pub lineage: SnapshotLineage,
    /// Its digest. A cluster may not have computed it yet.
    pub digest: Option<MerkleDigest>,
    pub files: u64,
    pub bytes: u64,
    /// Whether it can be restored.
    pub condition: SnapshotCondition,
    /// Since when this side has it.
    pub(crate) arrived: Time,
    /// Whether a mirror has brought it there.
    pub(crate) is_copy: bool,
    pub(crate) root: Option<InodeId>,
}

impl SnapshotSummary {
    pub(crate) const fn identity(&self) -> SnapshotIdentity {
        self.lineage.identity
    }

    /// The newest snapshot has the highest one. A cluster may have it both whole and incomplete.
    pub(crate) const fn rank(&self) -> (Time, SnapshotCondition) {
        (self.lineage.order, self.condition)
    }
}

impl From<&SnapshotInfo> for SnapshotSummary {
    fn from(info: &SnapshotInfo) -> Self {
        let is_partial = info.origin == SnapshotOrigin::PartialCopy;
        Self {
            name: info.name.clone(),
            lineage: info.lineage,
            digest: info.digest,
            files: info.sums.files,
            bytes: info.sums.bytes.try_into().unwrap_or(u64::MAX),
            condition: if is_partial {
                SnapshotCondition::Incomplete
            } else {
                SnapshotCondition::Whole
            },
            arrived: info.created,
            is_copy: is_partial || info.origin == SnapshotOrigin::Copy,
            root: Some(info.id.root),
        }
    }
}

/// What a snapshot lacks. Buckets store it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingEntries {
    /// The number of entries. A directory counts once.
    pub count: u64,
    /// The paths of the first 10,000 below the snapshot, each with the reason.
    pub listed: Vec<(String, String)>,
}

impl MissingEntries {
    pub(crate) fn add_entry(&mut self, path: &Path, reason: impl ToString) {
        self.count = self.count.saturating_add(1);
        if self.listed.len() < MISSING_PATHS_MAX {
            let cut = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect();
            self.listed
                .push((cut(&path.to_string_lossy()), cut(&reason.to_string())));
        }
    }

    pub(crate) fn add_below(&mut self, dir: &Path, other: &Self) {
        let count = self.count.saturating_add(other.count);
        for (path, reason) in &other.listed {
            self.add_entry(dir.join(path).components().as_path(), reason);
        }
        self.count = count;
    }
}

#[derive(Debug, Default)]
pub(crate) struct SideSnapshots {
    /// In the order of their arrival.
    pub(crate) present: Vec<SnapshotSummary>,
    pub(crate) former: BTreeSet<SnapshotIdentity>,
    /// The oldest one that it remembers, if it has forgotten earlier ones.
    pub(crate) horizon: Option<SnapshotIdentity>,
}

impl From<&SnapshotCatalog> for SideSnapshots {
    fn from(catalog: &SnapshotCatalog) -> Self {
        let history = &catalog.history;
        Self {
            present: catalog.published().map(Into::into).collect(),
            former: history.iter().copied().collect(),
            horizon: history
                .first()
                .copied()
                .filter(|_| history.len() >= HISTORY_MAX),
        }
    }
}

impl SideSnapshots {
    pub(crate) fn find_copy(&self, of: &SnapshotSummary) -> Option<&SnapshotSummary> {
        self.present
            .iter()
            .filter(|it| it.identity() == of.identity())
            .max_by_key(|it| it.condition)
    }

    pub(crate) fn newest(&self) -> Option<&SnapshotSummary> {
        self.present.iter().max_by_key(|it| it.rank())
    }

    /// The snapshot with this name or digest.
    pub(crate) fn find_called(&self, text: &Name) -> Option<&SnapshotSummary> {
        let digest = MerkleDigest::from_name(text);
        self.present
            .iter()
            .find(|it| it.name == *text || (digest.is_some() && it.digest == digest))
    }

    pub(crate) fn has_had(&self, snapshot: &SnapshotSummary) -> bool {
        let identity = snapshot.identity();
        self.former.contains(&identity)
            || self.find_copy(snapshot).is_some()
            || self
                .horizon
                .is_some_and(|oldest| oldest.tree == identity.tree && identity.date < oldest.date)
    }

    /// Returns true if the snapshot belongs to the history of this side.
    pub(crate) fn knows(&self, snapshot: &SnapshotSummary) -> bool {
        self.has_had(snapshot)
            || self
                .present
                .iter()
                .any(|it| it.lineage.parent == Some(snapshot.identity()))
    }

    /// A free name for a copy. If another snapshot has that of the original, it gets its date.
    pub(crate) fn choose_name(
        &self,
        original: &SnapshotSummary,
        condition: SnapshotCondition,
    ) -> Name {
        let (name, date) = (
            original.name.as_bytes(),
            show_date(original.identity().date),
        );
        let mark = if condition < original.condition {
            PARTIAL_SUFFIX
        } else {
            ""
        };
        let endings = [mark.to_owned(), format!("@{date}{mark}")]
            .into_iter()
            .chain((2..).map(|number| format!("@{date}-{number}{mark}")));
        let mut names = endings.filter_map(|ending| {
            let stem = if ending.is_empty() {
                name
            } else {
                &name[..name.len().min(STEM_BYTES_MAX)]
            };
            Name::new([stem, ending.as_bytes()].concat()).ok()
        });
        names
            .find(|name| self.present.iter().all(|it| it.name != *name))
            .expect("there are more names than snapshots")
    }
}

pub(crate) fn show_date(date: Time) -> String {
    let time = jiff::Timestamp::from_millisecond(date.0.try_into().unwrap_or(i64::MAX));
    time.unwrap_or(jiff::Timestamp::MAX)
        .strftime("%Y%m%dT%H%M%S%.3fZ")
        .to_string()
}

#[derive(Clone, Copy)]
pub(crate) struct BothSides<'a> {
    pub(crate) source: &'a SideSnapshots,
    pub(crate) target: &'a SideSnapshots,
}

impl<'a> BothSides<'a> {
    /// The snapshots of the target that the source knows.
    pub(crate) fn common(self) -> impl DoubleEndedIterator<Item = &'a SnapshotSummary> {
        self.target
            .present
            .iter()
            .filter(move |it| self.source.knows(it))
    }

    /// Fails if the target, which messages call `address`, may be the better copy.
    pub(crate) fn check_lineage(self, address: &str) -> MirrorResult<()> {
        let (present, target) = (&self.target.present, address.to_owned());
        let newest = self.common().max_by_key(|it| it.rank());
        let last_known = present.iter().rposition(|it| self.source.knows(it));
        // A cluster may also take snapshots of the copy. What counts then is whether that has
        // changed.
        let unknown = present.iter().enumerate().rfind(|(at, it)| {
            newest.map_or(it.is_copy || it.files > 0, |newest| {
                it.is_copy && (Some(*at) > last_known || it.lineage.order > newest.lineage.order)
            })
        });
        if let Some((_, SnapshotSummary { name, .. })) = unknown {
            return Err(MirrorError::Diverged {
                target,
                name: name.clone(),
            });
        }
        match newest.zip(self.source.newest()) {
            Some((theirs, ours)) if theirs.lineage.order > ours.lineage.order => {
                Err(MirrorError::TargetAhead {
                    target,
                    name: theirs.name.clone(),
                })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// What a mirror sends without being asked by name: the newest snapshot, and the others unless
    /// the target has deleted them or would do so.
    pub(crate) fn select_usual(
        self,
        keep: Option<KeepPolicy>,
        now: Time,
    ) -> Vec<&'a SnapshotSummary> {
        let expired = keep
            .map(|keep| keep.select_expired(&Vec::from_iter(&self.source.present), now))
            .unwrap_or_default();
        let is_wanted = |it: &&SnapshotSummary| {
            !self.target.has_had(it) && expired.iter().all(|old| old.name != it.name)
        };
        self.source
            .present
            .iter()
            .filter(is_wanted)
            .chain(self.source.newest())
            .collect()
    }

    /// Those of `wanted` that the target lacks, and all that it has damaged, the oldest one first.
    pub(crate) fn select_unsent(
        self,
        mut wanted: Vec<&'a SnapshotSummary>,
    ) -> Vec<&'a SnapshotSummary> {
        let at_target = |it: &SnapshotSummary| self.target.find_copy(it).map(|copy| copy.condition);
        wanted.extend(
            self.source
                .present
                .iter()
                .filter(|it| at_target(it) == Some(SnapshotCondition::Damaged)),
        );
        wanted.retain(|it| at_target(it) < Some(it.condition));
        wanted.sort_by_key(|it| {
            (
                it.lineage.order,
                it.identity(),
                std::cmp::Reverse(it.condition),
            )
        });
        wanted.dedup_by_key(|it| it.identity());
        wanted
    }
}
