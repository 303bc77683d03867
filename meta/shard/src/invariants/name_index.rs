//! Compares the index of names with the dentries and old versions.

use eggs_machine::Fault;
use eggs_proto::fsck::{Finding, FindingCode, FixStep, ShardFix};
use eggs_proto::shard::OldVersion;
use eggs_proto::{InodeId, Name};

use super::cursor::FsckStage;
use super::walk::FsckWalk;
use crate::keys::{self, NameRow};
use crate::state::{KeyRange, queue_row_of};

impl FsckWalk<'_> {
    /// Finds missing rows of a dentry or old version.
    pub(super) fn check_name_rows(
        &mut self,
        dir: InodeId,
        name: &Name,
        rows: &[NameRow],
    ) -> Result<(), Fault> {
        let mut keys = rows.iter().map(|row| keys::name_row(dir, name, *row));
        keys.try_for_each(|key| self.demand_name_row(key))
    }

    /// Finds an old version that its queue lacks.
    pub(super) fn check_queued(&mut self, dir: InodeId, version: &OldVersion) -> Result<(), Fault> {
        match self.read.is_queued(dir, &version.key)? {
            true => self.demand_name_row(queue_row_of(dir, version)),
            false => Ok(()),
        }
    }

    fn demand_name_row(&mut self, key: Vec<u8>) -> Result<(), Fault> {
        if self.read.store.get(keys::NAMES, &key)?.is_none() {
            self.find_name_row(key, "the index lacks a row");
        }
        Ok(())
    }

    /// Finds rows without a matching dentry or old version.
    pub(super) fn check_name_index(&mut self, from: Vec<u8>) -> Result<FsckStage, Fault> {
        let rest = self.scan_range(&KeyRange::starting_at(keys::NAMES, from), |walk, key, _| {
            walk.spend_budget(0);
            if !walk.read.needs_name_row(key)? {
                walk.find_name_row(key.to_vec(), "the index has a stray row");
            }
            Ok(())
        })?;
        Ok(match rest {
            Some(from) => FsckStage::Names { from },
            None => FsckStage::Snapshots {
                from: Vec::new(),
                unclaimed: 0,
            },
        })
    }

    fn find_name_row(&mut self, key: Vec<u8>, detail: &str) {
        let mut finding = Finding::new(FindingCode::NameIndex, detail);
        if let Some((dir, name, _)) = keys::parse_name_row(&key) {
            finding = finding.with_name(dir, name);
        } else if let Some((dir, Some(version))) = keys::parse_queue_row(&key) {
            finding = finding.with_name(dir, version.name);
        }
        let shard = self.read.shard;
        let fix = FixStep::Shard(ShardFix::NameIndex { shard, key });
        self.add_finding(finding.with_fix(fix));
    }
}
