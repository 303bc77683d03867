//! Checks the totals of directory trees, one directory at a time.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::InodeId;
use eggs_proto::fsck::{Finding, FindingCode, FixStep, ShardFix};

use super::tally::InodeTally;
use super::walk::FsckWalk;
use crate::keys;
use crate::records::InodeRecord;
use crate::state::{TreeChild, TreeRecord, bytes_of, unit_sums};

/// Whether a name or an old version refers to an inode.
#[derive(Clone, Copy)]
pub(super) enum ReferenceKind {
    Current,
    Old,
}

impl FsckWalk<'_> {
    /// Counts a name or owned version that refers to an inode.
    pub(super) fn count_holder(
        &self,
        tally: &mut InodeTally,
        dir: InodeId,
        inode: InodeId,
        holding: ReferenceKind,
    ) -> Result<(), Fault> {
        let mut each = unit_sums(inode);
        if self.read.is_child(inode) {
            tally.references += 1;
        } else if let Some(record) = self.read.inode(inode)? {
            each = each.plus(bytes_of(&record));
            if let InodeRecord::File(file) = &record {
                let holder = file.parents.in_directory(dir);
                let names = match holding {
                    ReferenceKind::Current => holder.current,
                    ReferenceKind::Old => holder.old,
                };
                tally.unheld += u64::from(names == 0);
            }
        }
        let (sums, each) = match holding {
            ReferenceKind::Current => (&mut tally.direct.current, each.current),
            ReferenceKind::Old => (&mut tally.direct.old, each.old),
        };
        *sums = sums.plus(each);
        Ok(())
    }

    pub(super) fn check_child(
        &mut self,
        tally: &mut InodeTally,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        let (_, child) = keys::parse_tree_child(key)?;
        let record: TreeChild = from_bytes(value)?;
        self.spend_budget(0);
        tally.children = tally.children.plus(record.totals_for(child));
        tally.recorded += u64::from(record.current) + u64::from(record.old);
        Ok(())
    }

    pub(super) fn check_tree(
        &mut self,
        dir: InodeId,
        record: Option<&InodeRecord>,
        tally: &InodeTally,
    ) -> Result<(), Fault> {
        let kept = self.read.tree(dir)?;
        let (found, references) = match record {
            Some(InodeRecord::Directory(_)) => {
                let found = TreeRecord {
                    direct: tally.direct,
                    children: tally.children,
                    ..kept
                };
                (found, tally.references)
            }
            Some(InodeRecord::File(_)) | None => (TreeRecord::default(), 0),
        };
        let unheld = match record {
            Some(InodeRecord::Directory(_)) => tally.unheld,
            Some(InodeRecord::File(_)) | None => 0,
        };
        if kept.sums() == found.sums() && tally.recorded == references && unheld == 0 {
            return Ok(());
        }
        let detail = format!(
            "recorded are {} and {} of children, found are {} and {}; {} children are recorded, {references} found; {unheld} files do not know the directory",
            kept.direct, kept.children, found.direct, found.children, tally.recorded,
        );
        let mut finding = Finding::new(FindingCode::TreeSums, detail).with_inode(dir);
        if let Some(InodeRecord::Directory(_)) = record {
            let fix = FixStep::Shard(ShardFix::Directory { dir });
            finding = finding.with_fix(fix);
        }
        self.add_finding(finding);
        Ok(())
    }
}
