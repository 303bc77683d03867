//! The index of drafts. Each directory or file with drafts has one row, so that a lookup needs no
//! scan to learn that there are none.
//!
//! **Invariant:** a draft with an owner is listed under the file that it replaces, and under its
//! directory if that is on this shard. Each write of an inode updates the lists.

use eggs_machine::{Fault, Stored};
use eggs_proto::{InodeId, NameHash};
use serde::{Deserialize, Serialize};

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{FileRecord, InodeRecord};

/// The drafts of a directory or file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftList(pub(crate) Vec<ListedDraft>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedDraft {
    pub(crate) hash: NameHash,
    pub(crate) draft: InodeId,
    pub(crate) owner: u64,
}

impl Stored for DraftList {
    const WHAT: &'static str = "drafts";
}

/// The inodes that must list a file, each with the entry.
pub(crate) fn draft_listings(id: InodeId, file: &FileRecord) -> Vec<(InodeId, ListedDraft)> {
    let (Some(terms), Some(_)) = (file.draft(), file.cookie()) else {
        return Vec::new();
    };
    let dir = terms.place.dir;
    let entry = ListedDraft {
        hash: terms.place.name.hash_in(dir),
        draft: id,
        owner: terms.owner,
    };
    let local = (dir.shard() == id.shard()).then_some(dir);
    let subjects = local.into_iter().chain(terms.replaces);
    subjects.map(|subject| (subject, entry)).collect()
}

impl StateReader<'_> {
    /// The drafts of a directory or file.
    pub(crate) fn drafts(self, subject: InodeId) -> Result<Vec<ListedDraft>, Fault> {
        let row = self.get(keys::DRAFTS, &keys::inode(subject))?;
        Ok(row.map_or_else(Vec::new, |DraftList(drafts)| drafts))
    }
}

impl ShardState<'_> {
    /// Updates the lists when an inode is written or removed.
    pub(super) fn list_draft(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        new: Option<&InodeRecord>,
    ) -> Result<(), Fault> {
        let of = |record: Option<&InodeRecord>| match record {
            Some(InodeRecord::File(file)) => draft_listings(id, file),
            Some(InodeRecord::Directory(_)) | None => Vec::new(),
        };
        let (old, new) = (of(old), of(new));
        if old == new {
            return Ok(());
        }
        for (subject, _) in old {
            let mut drafts = self.read().drafts(subject)?;
            drafts.retain(|listed| listed.draft != id);
            self.put_drafts(subject, drafts);
        }
        for (subject, entry) in new {
            let mut drafts = self.read().drafts(subject)?;
            drafts.push(entry);
            self.put_drafts(subject, drafts);
        }
        Ok(())
    }

    fn put_drafts(&mut self, subject: InodeId, drafts: Vec<ListedDraft>) {
        let key = keys::inode(subject);
        if drafts.is_empty() {
            self.store.delete(keys::DRAFTS, &key);
        } else {
            self.put(keys::DRAFTS, &key, &DraftList(drafts));
        }
    }
}
