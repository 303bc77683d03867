//! Compares the index of drafts with the drafts.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::InodeId;
use eggs_proto::fsck::{Finding, FindingCode};

use super::cursor::FsckStage;
use super::walk::FsckWalk;
use crate::keys;
use crate::records::{FileRecord, InodeRecord};
use crate::state::{DraftList, KeyRange, draft_listings};

impl FsckWalk<'_> {
    /// Finds drafts that are not listed exactly once.
    pub(super) fn check_draft(&mut self, id: InodeId, file: &FileRecord) -> Result<(), Fault> {
        for (subject, entry) in draft_listings(id, file) {
            let drafts = self.read.drafts(subject)?;
            let count = drafts.iter().filter(|listed| **listed == entry).count();
            if count != 1 {
                let detail = format!("{subject} lists it {count} times");
                self.add_finding(Finding::new(FindingCode::DraftIndex, detail).with_inode(id));
            }
        }
        Ok(())
    }

    /// Finds entries without a matching draft.
    pub(super) fn check_drafts(&mut self, from: Vec<u8>) -> Result<FsckStage, Fault> {
        let rest = self.scan_range(
            &KeyRange::starting_at(keys::DRAFTS, from),
            |walk, key, value| {
                let subject = keys::parse_inode(key)?;
                let DraftList(drafts) = from_bytes(value)?;
                for entry in drafts {
                    walk.spend_budget(0);
                    let wanted = match walk.read.inode(entry.draft)? {
                        Some(InodeRecord::File(file)) => draft_listings(entry.draft, &file),
                        Some(InodeRecord::Directory(_)) | None => Vec::new(),
                    };
                    if !wanted.contains(&(subject, entry)) {
                        let detail = format!("it is no such draft of {subject}");
                        walk.add_finding(
                            Finding::new(FindingCode::DraftIndex, detail).with_inode(entry.draft),
                        );
                    }
                }
                Ok(())
            },
        )?;
        Ok(match rest {
            Some(from) => FsckStage::Drafts { from },
            None => FsckStage::Names { from: Vec::new() },
        })
    }
}
