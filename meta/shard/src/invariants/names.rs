//! Checks dentries and old versions, and that their inodes exist on this shard.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{Claim, Finding, FindingCode, FixStep, HeldLock, OwnerKey, ShardFix};
use eggs_proto::{InodeId, Name, NameHash};

use super::tally::InodeTally;
use super::trees::ReferenceKind;
use super::walk::FsckWalk;
use crate::keys;
use crate::records::{
    CacheOwner, CachedAttributes, DentryRecord, DentryTarget, InodeRecord, VersionRecord,
};
use crate::state::{dentry_rows, version_row};

/// Approximate size of a name on a page without its text, in bytes.
const NAME_BYTES: usize = 60;

impl FsckWalk<'_> {
    pub(super) fn check_dentry(
        &mut self,
        dir_record: Option<&InodeRecord>,
        tally: &mut InodeTally,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        let (dir, hash, name) = keys::parse_dentry(key)?;
        let record: DentryRecord = from_bytes(value)?;
        self.spend_budget(NAME_BYTES + name.as_bytes().len());
        let reserved = match record.target {
            DentryTarget::Writer(file) => self.read.reserved_until(file, dir, &name)?.is_some(),
            DentryTarget::Placeholder | DentryTarget::Inode(_) | DentryTarget::Reference(..) => {
                false
            }
        };
        let held = record.lock.is_some() || reserved;
        tally.count_dentry(&record, held);
        let in_place = self.check_place(dir_record, dir, hash, &name);
        if in_place {
            self.check_name_rows(dir, &name, dentry_rows(&record))?;
        }
        let entry = || EntryName::new(dir, name.clone());
        if let Some(lock) = record.lock {
            self.page.locks.push(HeldLock {
                name: entry(),
                transaction: lock.transaction,
            });
        }
        let inode = match record.target {
            DentryTarget::Inode(inode) | DentryTarget::Reference(inode, _) => inode,
            DentryTarget::Placeholder | DentryTarget::Writer(_) if held => return Ok(()),
            DentryTarget::Placeholder | DentryTarget::Writer(_) => {
                let fix = FixStep::Shard(ShardFix::Directory { dir });
                let finding = Finding::new(FindingCode::PlaceholderUnlocked, "");
                self.add_finding(finding.with_name(dir, name).with_fix(fix));
                return Ok(());
            }
        };
        // The collector may destroy a removed directory before its transaction releases the name.
        let is_local = inode.is_directory() && inode.shard() == self.read.shard;
        let found = match is_local && record.lock.is_some() && self.read.inode(inode)?.is_none() {
            true => None,
            false => self.check_inode(dir, &name, inode)?,
        };
        if in_place {
            let cache_owner = CacheOwner { dir, hash };
            self.check_cached(cache_owner, &name, &record, found.as_ref());
        }
        self.count_holder(tally, dir, inode, ReferenceKind::Current)?;
        self.page.claims.push(Claim {
            inode,
            owner: OwnerKey::Current {
                name: entry(),
                created: record.created,
            },
            owned: true,
            collecting: false,
            lock: record.lock.map(|lock| lock.transaction),
            reference: match record.target {
                DentryTarget::Reference(_, reference) => Some(reference),
                DentryTarget::Inode(_) | DentryTarget::Placeholder | DentryTarget::Writer(_) => {
                    None
                }
            },
        });
        Ok(())
    }

    pub(super) fn check_version(
        &mut self,
        dir_record: Option<&InodeRecord>,
        tally: &mut InodeTally,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        let (dir, key) = keys::parse_version(key)?;
        let record: VersionRecord = from_bytes(value)?;
        self.spend_budget(NAME_BYTES + key.name.as_bytes().len());
        tally.versions += 1;
        if self.check_place(dir_record, dir, key.hash, &key.name) {
            self.check_name_rows(dir, &key.name, version_row(&key, &record).as_slice())?;
            self.check_queued(dir, &record.describe(key.clone()))?;
        }
        // The collector removes a directory before its old version.
        if record.owned && !record.inode.is_directory() {
            self.check_inode(dir, &key.name, record.inode)?;
        }
        if record.owned {
            self.count_holder(tally, dir, record.inode, ReferenceKind::Old)?;
        }
        self.page.claims.push(Claim {
            inode: record.inode,
            owner: OwnerKey::OldVersion { dir, key },
            owned: record.owned,
            collecting: record.collecting,
            lock: None,
            reference: record.reference,
        });
        Ok(())
    }

    /// Returns true if a name is in a directory and under the right hash.
    fn check_place(
        &mut self,
        dir_record: Option<&InodeRecord>,
        dir: InodeId,
        hash: NameHash,
        name: &Name,
    ) -> bool {
        let code = match dir_record {
            Some(InodeRecord::Directory(_)) if name.hash_in(dir) == hash => return true,
            Some(InodeRecord::Directory(_)) => FindingCode::NameMisplaced,
            Some(InodeRecord::File(_)) | None => FindingCode::NameWithoutDirectory,
        };
        self.add_finding(Finding::new(code, "").with_name(dir, name.clone()));
        false
    }

    /// Checks that the dentry caches the attributes in the inode, and that the inode names this
    /// dentry as the cache owner.
    fn check_cached(
        &mut self,
        cache_owner: CacheOwner,
        name: &Name,
        record: &DentryRecord,
        inode: Option<&InodeRecord>,
    ) {
        let (Some(cached), Some(id)) = (record.cached, record.inode()) else {
            return;
        };
        let fine = match inode {
            Some(InodeRecord::File(file)) => {
                file.cache_owner == Some(cache_owner) && CachedAttributes::from_file(file) == cached
            }
            Some(InodeRecord::Directory(_)) => false,
            None => id.shard() == self.read.shard,
        };
        if !fine {
            let dir = cache_owner.dir;
            let fix = FixStep::Shard(ShardFix::Carry {
                dir,
                name: name.clone(),
            });
            let finding = Finding::new(FindingCode::CarriedAttributes, "");
            let finding = finding.with_name(dir, name.clone()).with_inode(id);
            self.add_finding(finding.with_fix(fix));
        }
    }

    /// Checks that the inode exists if it is on this shard, and that a file is published.
    fn check_inode(
        &mut self,
        dir: InodeId,
        name: &Name,
        inode: InodeId,
    ) -> Result<Option<InodeRecord>, Fault> {
        if inode.shard() != self.read.shard {
            return Ok(None);
        }
        let found = self.read.inode(inode)?;
        let (fine, code) = match &found {
            Some(InodeRecord::File(file)) => {
                (file.lifecycle.is_owned(), FindingCode::NameWithoutFile)
            }
            Some(InodeRecord::Directory(_)) => (true, FindingCode::NameWithoutInode),
            None if inode.is_directory() => (false, FindingCode::NameWithoutInode),
            None => (false, FindingCode::NameWithoutFile),
        };
        if !fine {
            let finding = Finding::new(code, "");
            self.add_finding(finding.with_name(dir, name.clone()).with_inode(inode));
        }
        Ok(found)
    }
}
