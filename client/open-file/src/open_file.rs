//! The state of one open file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use eggs_proto::shard::DraftEnding;
use eggs_proto::{ContentStamp, EditPolicy};
use rangemap::RangeSet;
use serde::{Deserialize, Serialize};

use crate::access::{WriteAccess, WriteMode};
use crate::appends::AppendTimer;
use crate::changes::ChangedBytes;
use crate::events::TableOwner;
use crate::replacement::Replacement;

/// A file that processes of one mount have open. They share its content.
///
/// Its content is a stored *base* with *unsaved* changes on top. The base is the draft if there is
/// one, and otherwise the file as this mount last saw it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenFile {
    pub(crate) naming: FileNaming,
    /// Whether storing a new file fails if its name is taken. Otherwise the mount stores its
    /// content in the file that has the name.
    pub(crate) needs_free_name: bool,
    pub(crate) deferral: StoreDeferral,
    /// Whether an NFS server writes the file for its clients.
    pub(crate) is_exported: bool,
    /// `None` until a new file is first stored, and after an empty draft was set aside.
    pub(crate) base: Option<ContentStamp>,
    /// Whether the base has bytes that another host stored after the last version of this mount.
    pub(crate) has_foreign_base: bool,
    /// The changes since the base was stored. `None` if there is nothing to store.
    pub(crate) unsaved: Option<ChangedBytes>,
    /// Whether the unsaved bytes belong at the end of the file, wherever that is by now.
    pub(crate) appended: bool,
    #[serde(skip)] // the timer ends with its process
    pub(crate) timer: AppendTimer,
    /// The time of the last write, if that had the largest size that the kernel sends. It may then
    /// be a part of a larger system call.
    pub(crate) split_write: Option<Duration>,
    /// Set while the mount holds the turn for a split append, to the size that the file had when
    /// the mount took the turn.
    #[serde(skip)] // the turn ends with its process
    pub(crate) turn_since: Option<u64>,
    /// Whether all unsaved bytes come from `write` calls that have failed or have not returned yet.
    #[serde(skip)]
    pub(crate) is_unaccepted: bool,
    /// Whether a handle that may not overwrite stored bytes has written beyond them.
    #[serde(skip)] // the next daemon concludes it from the handles
    pub(crate) only_grows: bool,
    /// The changes that other hosts do not see yet, saved or not.
    pub(crate) unpublished: ChangedBytes,
    /// Set if the changes are hidden until the last close. Otherwise each store publishes them.
    pub(crate) replacement: Option<Replacement>,
    /// What the shard would do with the draft at its deadline. `None` if there is no draft.
    pub(crate) draft: Option<DraftEnding>,
    pub(crate) handles: BTreeMap<u64, WriteAccess>,
    /// The processes that have unstored or hidden writes, so that their `close` has to store the
    /// file.
    pub(crate) writers: BTreeSet<TableOwner>,
    pub(crate) goal: StoreGoal,
    pub(crate) conflict: Option<WriteConflict>,
    /// The number of conflicts on the way to the current goal.
    pub(crate) conflicts: u32,
    /// Whether the mount has to fetch the base again, once it has published all changes.
    pub(crate) reloads: bool,
    /// Whether a step has failed. No further step then follows before the next event.
    pub(crate) waits: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewFile {
    /// Created with `O_TRUNC` or `O_EXCL`. If another host creates the same name meanwhile, this
    /// file replaces that one.
    Overwriting,
    /// Created with neither flag. If another host creates the same name meanwhile, the two files
    /// are merged.
    Merging,
    /// Created with `O_TMPFILE`.
    Nameless,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileNaming {
    /// The cluster knows the file.
    #[default]
    Published,
    /// Only this mount knows its name.
    New,
    /// It has no name, and the cluster is not going to know it.
    Nameless,
}

/// Whether a `close` can succeed without storing a new file, because of a delegation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum StoreDeferral {
    #[default]
    None,
    /// A `close` now has to store, but an earlier one may have relied on the delegation.
    Ended,
    /// The file is first stored after its last close, with a batch of the delegation.
    UntilBatch,
}

/// What the steps have to achieve. Each goal includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum StoreGoal {
    #[default]
    None,
    Durable,
    /// The name of the file leads all hosts to one inode.
    Named,
    Published,
    /// The replacement has become an old version, without being published.
    SetAside,
}

/// What keeps the mount from going straight to its goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WriteConflict {
    /// Another file has the name of the new one.
    NameTaken,
    /// A program is emptying the file while its draft is incomplete. The mount first sets that
    /// draft aside, so that the saved bytes survive as an old version.
    DraftEmptied,
    /// The draft has reached its deadline, and was published or set aside without the mount.
    DraftLost,
    /// The file in the cluster no longer has the content of the base.
    Outdated,
    MergesWith(ContentStamp),
    /// The mount makes no further attempt to store the unsaved changes in the cluster.
    GivenUp,
}

impl OpenFile {
    pub fn existing(content: ContentStamp) -> Self {
        Self {
            base: Some(content),
            ..Self::default()
        }
    }

    /// An empty file that only this mount knows so far.
    pub fn new(how: NewFile) -> Self {
        Self {
            naming: match how {
                NewFile::Overwriting | NewFile::Merging => FileNaming::New,
                NewFile::Nameless => FileNaming::Nameless,
            },
            unsaved: Some(ChangedBytes::default()),
            replacement: Some(Replacement {
                overwrites: how != NewFile::Merging,
                ..Replacement::default()
            }),
            ..Self::default()
        }
    }

    /// The size of the file for the processes of this mount, in bytes.
    pub fn size(&self) -> u64 {
        let base = self.base_size();
        self.unsaved.as_ref().map_or(base, |new| new.size(base))
    }

    /// The size of the base, in bytes.
    pub fn base_size(&self) -> u64 {
        self.base.map_or(0, |base| base.size)
    }

    /// The changes on top of the base, if there are any to store.
    pub const fn unsaved(&self) -> Option<&ChangedBytes> {
        self.unsaved.as_ref()
    }

    /// The unsaved ranges in order, cut into pieces of at most `bytes_max`.
    pub fn unsaved_pieces(&self, bytes_max: u64) -> Vec<Range<u64>> {
        cut_ranges(
            self.unsaved.iter().flat_map(ChangedBytes::written),
            bytes_max,
        )
    }

    /// Like [`OpenFile::unsaved_pieces`], for the written ranges that are saved only in a draft.
    pub fn saved_pieces(&self, bytes_max: u64) -> Vec<Range<u64>> {
        let mut saved = RangeSet::from_iter(self.unpublished.written());
        for unsaved in self.unsaved.iter().flat_map(ChangedBytes::written) {
            saved.remove(unsaved);
        }
        cut_ranges(saved.into_iter(), bytes_max)
    }

    /// Returns true if the content keeps no byte of the published file.
    pub fn is_written_from_scratch(&self) -> bool {
        let is_cut = self.unpublished.kept_bytes(self.base_size()) == 0;
        !self.appended && (is_cut || !self.is_published())
    }

    /// The changes that [`FileStep::Merge`](crate::FileStep::Merge) lays over the current content.
    pub const fn unpublished(&self) -> &ChangedBytes {
        &self.unpublished
    }

    /// Returns true if the content in this mount may differ from the published content.
    ///
    /// A replacement counts even while it is empty, because it must not pick up what another host
    /// writes meanwhile.
    pub fn differs_from_cluster(&self) -> bool {
        let is_hidden = self.replacement.is_some() || self.naming != FileNaming::Published;
        self.unsaved.is_some() || self.draft.is_some() || is_hidden
    }

    /// Returns true if other hosts can reach the file. Its latest changes may still be unpublished.
    pub fn is_published(&self) -> bool {
        self.naming == FileNaming::Published
    }

    /// Returns true if the file has a name that only this mount knows.
    pub fn is_new(&self) -> bool {
        self.naming == FileNaming::New
    }

    /// Returns true if the file has no name, and no other host can reach it.
    pub fn is_nameless(&self) -> bool {
        self.naming == FileNaming::Nameless
    }

    /// Returns true if the file is going to be stored with a batch of a delegation.
    pub const fn is_deferred(&self) -> bool {
        matches!(self.deferral, StoreDeferral::UntilBatch)
    }

    /// Returns true if a `close` may have skipped its store because of a delegation, and that
    /// delegation will no longer store the file.
    pub fn has_left_delegation(&self) -> bool {
        self.deferral == StoreDeferral::Ended && self.naming != FileNaming::Published
    }

    /// Returns true while there is a draft.
    pub const fn has_draft(&self) -> bool {
        self.draft.is_some()
    }

    /// What the shard would do with the draft at its deadline.
    pub const fn draft_ending(&self) -> Option<DraftEnding> {
        self.draft
    }

    /// Returns true if a writer has closed the replacement, and no write has followed.
    pub fn is_closed(&self) -> bool {
        (self.replacement.as_ref()).is_some_and(|new| new.closed.is_some())
    }

    /// Returns true if the file is published, and it is empty in the cluster as well as in this
    /// mount.
    pub fn is_empty_here_and_there(&self) -> bool {
        let is_published = self.naming == FileNaming::Published && self.draft.is_none();
        is_published && self.base.is_some_and(|base| base.size == 0) && self.size() == 0
    }

    pub fn has_handle(&self, handle: u64) -> bool {
        self.handles.contains_key(&handle)
    }

    /// Returns true if the draft is being set aside because its writer has not finished.
    pub fn is_abandoning_draft(&self) -> bool {
        self.goal == StoreGoal::SetAside && self.conflict.is_none()
    }

    /// Returns true if a handle is open for writing.
    pub fn has_writers(&self) -> bool {
        !self.handles.is_empty()
    }

    /// Returns true if exactly one handle is open for writing.
    pub fn has_one_writer(&self) -> bool {
        self.handles.len() == 1
    }

    /// Returns true if the changes are hidden until the last close.
    pub const fn is_replacement(&self) -> bool {
        self.replacement.is_some()
    }

    /// Returns true if appended bytes are waiting for [`OpenFile::make_durable`].
    ///
    /// Their offsets are not final until they are stored. So the shell stores them before each
    /// read, and in any case shortly after they were written.
    pub const fn has_unsaved_appends(&self) -> bool {
        self.unsaved.is_some() && self.appended
    }

    /// Returns true if a program relies on unsaved bytes, because its `write` has succeeded.
    pub fn has_accepted_bytes(&self) -> bool {
        let has_bytes = (self.unsaved.as_ref()).is_some_and(|new| new.written().next().is_some());
        has_bytes && !self.is_unaccepted
    }

    /// Returns true if a handle is open through which a program can map the file for writing.
    pub(crate) fn may_be_mapped(&self) -> bool {
        (self.handles.values()).any(|access| access.mode != WriteMode::WriteOnly)
    }

    /// The offset before which a handle may not change stored bytes.
    ///
    /// With `None`, this returns the lowest offset of all handles. That is for mapped pages, which
    /// the kernel writes back through any handle.
    pub fn fixed_bytes(&self, handle: Option<u64>) -> u64 {
        let handles = self.handles.iter();
        let meant = handles.filter(|(number, _)| handle.is_none_or(|handle| handle == **number));
        let fixed = meant.map(|(_, access)| access.fixed_bytes);
        fixed.min().unwrap_or(0)
    }

    /// Returns true if each store has to be published at once, because a handle appends or was
    /// opened under the policy `edit on`.
    pub(crate) fn publishes_each_store(&self) -> bool {
        self.handles.values().any(|access| access.hides_nothing())
    }

    /// Returns true if a handle was opened under the policy `edit on`.
    pub(crate) fn has_edit_on(&self) -> bool {
        (self.handles.values()).any(|access| access.policy == EditPolicy::On)
    }

    pub(crate) fn raise_goal(&mut self, goal: StoreGoal) {
        self.goal = self.goal.max(goal);
    }
}

fn cut_ranges(ranges: impl Iterator<Item = Range<u64>>, bytes_max: u64) -> Vec<Range<u64>> {
    let pieces = ranges.flat_map(|range| {
        let starts = range.clone().step_by(bytes_max as usize);
        starts.map(move |start| start..range.end.min(start + bytes_max))
    });
    pieces.collect()
}
