//! An open file on its way to the next daemon. Its layout is that of 0.3.0.

use std::time::Duration;

use eggs_client::SavedDraft;
use eggs_open_file::{OpenAttributes, OpenFile, PageOrigin};
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, ContentStamp, FileTime, InodeId};
use serde::{Deserialize, Serialize};

use crate::files::node::{FileNode, FileState};
use crate::kernel::caller::Caller;
use crate::kernel::xattrs::Xattrs;

/// [`FileState`] describes the fields.
#[derive(Serialize, Deserialize)]
pub(super) struct HandedFile {
    pub(super) node: u64,
    pub(super) core: OpenFile,
    pub(super) attributes: Attributes,
    place: EntryName,
    fixed_time: Option<FileTime>,
    opened: Duration,
    pub(super) pages: HandedPages,
    counted_bytes: u64,
    xattrs: Xattrs,
    is_exclusive: bool,
    began_by: u32,
    creators: Vec<Caller>,
    is_retention_locked: bool,
    pub(super) base: Option<(InodeId, ContentStamp)>,
    pub(super) draft: Option<SavedDraft>,
    /// Where its unsaved ranges begin in the file of the state, one after the other.
    pub(super) unsaved_at: u64,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct HandedPages {
    are_outdated: bool,
    pub(super) is_mapped: bool,
}

impl HandedPages {
    /// What a daemon has to assume after a crash.
    pub(super) const UNKNOWN: Self = Self {
        are_outdated: true,
        is_mapped: false,
    };

    pub(super) const fn origin(self) -> PageOrigin {
        match self.are_outdated {
            true => PageOrigin::Outdated,
            false => PageOrigin::Current,
        }
    }
}

impl HandedFile {
    pub(super) fn describe(node: &FileNode, file: &FileState, unsaved_at: u64) -> Self {
        let (pages, attributes) = (node.pages.lock(), file.attributes.lock());
        Self {
            node: node.id.0,
            core: file.core.clone(),
            attributes: attributes.shown(),
            place: file.place.clone(),
            fixed_time: attributes.fixed_time(),
            opened: file.opened,
            pages: HandedPages {
                are_outdated: pages.are_outdated(),
                is_mapped: pages.is_mapped(),
            },
            counted_bytes: file.counted_bytes,
            xattrs: file.xattrs.clone(),
            is_exclusive: file.is_exclusive,
            began_by: file.began_by,
            creators: file.creators.clone(),
            is_retention_locked: file.is_retention_locked,
            base: (file.content.base.as_ref()).map(|base| (base.inode(), base.content())),
            draft: file.saved_draft(),
            unsaved_at,
        }
    }

    /// The state of the file, still without its content and its draft.
    pub(super) fn into_state(mut self) -> FileState {
        self.core.on_takeover();
        let attributes = OpenAttributes::resume(self.attributes, self.fixed_time, &self.core);
        let mut file = FileState::new(self.core, attributes, self.place);
        (file.opened, file.counted_bytes) = (self.opened, self.counted_bytes);
        (file.xattrs, file.is_exclusive) = (self.xattrs, self.is_exclusive);
        (file.began_by, file.creators) = (self.began_by, self.creators);
        file.is_retention_locked = self.is_retention_locked;
        file
    }
}
