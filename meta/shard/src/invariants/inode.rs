//! Checks one inode with all its records.

use eggs_machine::{Fault, to_bytes};
use eggs_proto::InodeId;
use eggs_proto::fsck::{Finding, FindingCode, FixStep, PresentInode, ShardFix};

use super::cursor::{FsckStage, InodePart, InodeProgress, InodeStability};
use super::tally::InodeTally;
use super::walk::FsckWalk;
use crate::keys;
use crate::records::{DirectoryRecord, DirectoryStatus, FileLifecycle, InodeRecord};
use crate::state::{KeyRange, count_inode};

/// Approximate size of an inode on a page, in bytes.
const INODE_BYTES: usize = 20;

impl FsckWalk<'_> {
    pub(super) fn begin_inode(&mut self, raw: u64) -> Result<FsckStage, Fault> {
        let id = parse_inode(raw)?;
        let record = self.read.inode(id)?;
        self.spend_budget(INODE_BYTES);
        if let Some(record) = &record {
            count_inode(&mut self.sums, record);
            if !id.is_directory() {
                self.sums.next_inode = self.sums.next_inode.max(id.counter().saturating_add(1));
            }
            if id.shard() != self.read.shard {
                let code = FindingCode::InodeOnWrongShard;
                self.add_finding(
                    Finding::new(code, format!("it is on shard {}", self.read.shard))
                        .with_inode(id),
                );
            }
            self.check_held(id, record)?;
            self.page.inodes.extend(present_inode(id, record));
        }
        self.continue_inode(InodeProgress {
            inode: raw,
            part: InodePart::Dentries,
            from: keys::inode(id).to_vec(),
            tally: InodeTally::default(),
            record: self.bytes_of(id, record.as_ref())?,
            stability: InodeStability::Unchanged,
        })
    }

    pub(super) fn continue_inode(&mut self, mut within: InodeProgress) -> Result<FsckStage, Fault> {
        let id = parse_inode(within.inode)?;
        let record = self.read.inode(id)?;
        let now = self.bytes_of(id, record.as_ref())?;
        let moved = now != within.record || within.tally.held > 0;
        if moved && within.tally != InodeTally::default() {
            within.stability = InodeStability::Changed;
        }
        let prefix = keys::inode(id);
        loop {
            let from = std::mem::take(&mut within.from);
            let range = |table| KeyRange::with_prefix(table, &prefix, from.clone());
            let (part, tally) = (within.part, &mut within.tally);
            let rest = match part {
                InodePart::Dentries => self
                    .scan_range(&range(keys::DENTRIES), |walk, key, value| {
                        walk.check_dentry(record.as_ref(), tally, key, value)
                    })?,
                InodePart::Versions => self
                    .scan_range(&range(keys::VERSIONS), |walk, key, value| {
                        walk.check_version(record.as_ref(), tally, key, value)
                    })?,
                InodePart::Extents => {
                    self.scan_range(&range(keys::EXTENTS), |walk, key, value| {
                        walk.check_extent(id, record.as_ref(), tally, within.stability, key, value)
                    })?
                }
                InodePart::Children => self
                    .scan_range(&range(keys::TREE_CHILDREN), |walk, key, value| {
                        walk.check_child(tally, key, value)
                    })?,
                InodePart::Xattrs => self
                    .scan_range(&range(keys::XATTRS), |walk, key, value| {
                        walk.check_xattr(record.as_ref(), tally, key, value)
                    })?,
                InodePart::References => {
                    self.scan_range(&range(keys::REFERENCES), |walk, key, _| {
                        keys::parse_reference(key)?;
                        walk.spend_budget(0);
                        tally.away += 1;
                        Ok(())
                    })?
                }
            };
            if let Some(rest) = rest {
                within.from = rest;
                return Ok(FsckStage::LargeInode(Box::new(within)));
            }
            within.from = prefix.to_vec();
            within.part = match part {
                InodePart::Dentries => InodePart::Versions,
                InodePart::Versions => InodePart::Extents,
                InodePart::Extents => InodePart::Children,
                InodePart::Children => InodePart::Xattrs,
                InodePart::Xattrs => InodePart::References,
                InodePart::References => break,
            };
        }
        if within.stability == InodeStability::Unchanged {
            self.check_tally(id, record.as_ref(), &within.tally)?;
        }
        Ok(match within.inode.checked_add(1) {
            Some(from) => FsckStage::Inodes { from },
            None => FsckStage::Deadlines { from: Vec::new() },
        })
    }

    /// The records that change with each entry added to an inode or removed from it.
    fn bytes_of(&self, id: InodeId, record: Option<&InodeRecord>) -> Result<Vec<u8>, Fault> {
        let mut bytes = record.map_or_else(Vec::new, to_bytes);
        bytes.append(&mut to_bytes(&self.read.tree(id)?));
        Ok(bytes)
    }

    /// Compares the counts with the records.
    fn check_tally(
        &mut self,
        id: InodeId,
        record: Option<&InodeRecord>,
        tally: &InodeTally,
    ) -> Result<(), Fault> {
        self.check_tree(id, record, tally)?;
        self.check_xattr_totals(id, record, tally);
        self.check_references(id, record, tally);
        match record {
            None => {
                if tally.extents > 0 {
                    let detail = format!("{} extents", tally.extents);
                    self.add_finding(
                        Finding::new(FindingCode::ExtentWithoutFile, detail).with_inode(id),
                    );
                }
            }
            Some(InodeRecord::Directory(directory)) => {
                if tally.extents > 0 {
                    let detail = "a directory has extents";
                    self.add_finding(
                        Finding::new(FindingCode::ExtentWithoutFile, detail).with_inode(id),
                    );
                }
                self.check_directory(id, directory, tally);
            }
            Some(InodeRecord::File(file)) => self.check_file(id, file, tally)?,
        }
        Ok(())
    }

    /// Compares the number of references of other shards with the one that the file has counted.
    fn check_references(&mut self, id: InodeId, record: Option<&InodeRecord>, tally: &InodeTally) {
        let counted = match record {
            Some(InodeRecord::File(file)) => match file.lifecycle {
                FileLifecycle::CrossLinked { away, .. } => u64::from(away),
                FileLifecycle::Published { .. }
                | FileLifecycle::Transient(_)
                | FileLifecycle::Held { .. } => 0,
            },
            Some(InodeRecord::Directory(_)) | None => 0,
        };
        if counted != tally.away {
            let detail = format!(
                "{counted} references of other shards are recorded, {} found",
                tally.away
            );
            let fix = FixStep::Shard(ShardFix::File { file: id });
            let finding = Finding::new(FindingCode::FileOwners, detail);
            self.add_finding(finding.with_inode(id).with_fix(fix));
        }
    }

    fn check_directory(&mut self, dir: InodeId, kept: &DirectoryRecord, tally: &InodeTally) {
        let counts = |record: [u64; 4]| {
            let [entries, placeholders, reserved, versions] = record;
            format!(
                "{entries} entries, {placeholders} placeholders, {reserved} reserved names, {versions} versions"
            )
        };
        let kept_counts = [
            kept.entries,
            kept.placeholders,
            kept.reserved,
            kept.versions,
        ];
        let counted = [
            tally.entries,
            tally.placeholders,
            tally.reserved,
            tally.versions,
        ];
        if kept_counts != counted {
            let detail = format!(
                "{} are recorded, {} found",
                counts(kept_counts),
                counts(counted)
            );
            let fix = FixStep::Shard(ShardFix::Directory { dir });
            let finding = Finding::new(FindingCode::DirectoryCounts, detail);
            self.add_finding(finding.with_inode(dir).with_fix(fix));
        }
        match kept.status {
            DirectoryStatus::Attached => {}
            DirectoryStatus::Detaching(_) | DirectoryStatus::Removed(_) => {
                if tally.entries + tally.placeholders + tally.reserved > 0 {
                    let finding = Finding::new(FindingCode::DetachedWithEntries, counts(counted));
                    self.add_finding(finding.with_inode(dir));
                }
            }
        }
    }
}

/// The kind of owner that an inode needs.
fn present_inode(inode: InodeId, record: &InodeRecord) -> Option<PresentInode> {
    match record {
        InodeRecord::File(file) => match &file.lifecycle {
            FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => None,
            FileLifecycle::Published { owners, links } => Some(PresentInode::Published {
                inode,
                owners: *owners,
                links: *links,
            }),
            FileLifecycle::CrossLinked { owners, away, .. } => Some(PresentInode::CrossLinked {
                inode,
                owners: *owners,
                away: *away,
            }),
        },
        InodeRecord::Directory(directory) => {
            let attached = |barred| PresentInode::Directory {
                inode,
                parent: directory.parent,
                barred,
            };
            Some(match directory.status {
                DirectoryStatus::Attached => attached(None),
                DirectoryStatus::Detaching(transaction) => attached(Some(transaction)),
                DirectoryStatus::Removed(_) => PresentInode::Removed { inode },
            })
        }
    }
}

fn parse_inode(raw: u64) -> Result<InodeId, Fault> {
    InodeId::try_from(raw).map_err(|_| Fault::Damaged("a key does not begin with an inode".into()))
}
