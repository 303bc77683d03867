//! Hard links.
//!
//! If all names of a file are in its first directory, the inode counts them. A removed name gives
//! up the file at once, unless it is the last one.
//!
//! A file with names in several directories is *cross-linked*. Each of its dentries and owned
//! old versions holds the file until the collector removes the old version. The inode counts those
//! of its own shard. Each other one has a *reference*: a row on the shard of the file, which the
//! dentry or old version names.
//!
//! **Invariant:** the row of a reference exists before the dentry refers to the file, and until the
//! collector removes the old version. So a file with a name anywhere is never destroyed.
//!
//! The inode also counts the names on all shards, for `stat`. A shard reports when the dentry of a
//! reference was removed or restored ([`crate::trees`]). So that number may be late.
//!
//! **Invariant:** a reference is made once and dropped once. So a repeated request does no harm.

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::fsck::ForeignName;
use eggs_proto::shard::ReferenceReport;
use eggs_proto::{FileTime, InodeId, LINKS_MAX, ReferenceId, Refusal, Time};

use super::{ShardState, StateReader, shorten_note};
use crate::keys;
use crate::records::{
    DentryRecord, DentryTarget, FileLifecycle, FileRecord, InodeRecord, ReferenceRecord,
};
use crate::result::OpResult;

/// The dentries and owned versions of a cross-linked file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct References {
    /// Those on the shard of the file.
    pub(crate) owners: u32,
    /// Those on other shards.
    pub(crate) away: u32,
    /// Only the dentries.
    pub(crate) names: u32,
}

/// What has happened to the dentry of a reference.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameChange {
    Removed,
    Restored,
}

impl StateReader<'_> {
    /// The reference of another shard to a file, if it has not ended.
    pub(crate) fn reference(
        self,
        file: InodeId,
        reference: ReferenceId,
    ) -> Result<Option<ReferenceRecord>, Fault> {
        self.get(keys::REFERENCES, &keys::reference(file, reference))
    }
}

impl ShardState<'_> {
    /// Adds a reference of another shard, which has a name. The caller counts it.
    pub(crate) fn put_reference(&mut self, file: InodeId, reference: ReferenceId) {
        let named = ReferenceRecord {
            named: true,
            since: Time(0),
        };
        self.put(keys::REFERENCES, &keys::reference(file, reference), &named);
    }

    /// Adds a reference of another shard that fsck has found. The caller counts it.
    pub(crate) fn restore_reference(&mut self, file: InodeId, name: &ForeignName) {
        let record = ReferenceRecord {
            named: name.is_current,
            since: Time(0),
        };
        let key = keys::reference(file, name.reference);
        self.put(keys::REFERENCES, &key, &record);
    }

    /// Removes a reference of another shard. The caller counts it.
    pub(crate) fn remove_reference(&mut self, file: InodeId, reference: ReferenceId) {
        let key = keys::reference(file, reference);
        self.store.delete(keys::REFERENCES, &key);
    }

    /// What a new dentry of this shard stores for a file with this reference. On the shard of the
    /// file, the inode counts the dentry, and the row of the reference is removed.
    pub(crate) fn take_reference(
        &mut self,
        id: InodeId,
        reference: ReferenceId,
    ) -> OpResult<DentryTarget> {
        if id.shard() != self.shard {
            return Ok(DentryTarget::Reference(id, reference));
        }
        let mut file = self.read().file(id)?;
        let known = self.read().reference(id, reference)?;
        let (FileLifecycle::CrossLinked { owners, away, .. }, Some(_)) =
            (&mut file.lifecycle, known)
        else {
            return Err(Refusal::NotFound.into());
        };
        *owners = owners.saturating_add(1);
        *away = away.saturating_sub(1);
        self.remove_reference(id, reference);
        self.put_file(id, file)?;
        Ok(DentryTarget::Inode(id))
    }

    /// Changes what refers to a cross-linked file. Without any reference, the file expires.
    pub(crate) fn leave_references(
        &mut self,
        id: InodeId,
        mut file: FileRecord,
        left: References,
        note: &str,
    ) -> OpResult<()> {
        match left {
            _ if (left.owners, left.away) == (0, 0) || planted(Bug::FirstReferenceTakesFile) => {
                return Ok(self.give_up_file(id, file, self.steady, shorten_note(note.into()))?);
            }
            References {
                owners: 1, away: 0, ..
            } => file.lifecycle = FileLifecycle::NAMED,
            References {
                owners,
                away,
                names,
            } => {
                file.lifecycle = FileLifecycle::CrossLinked {
                    owners,
                    away,
                    names,
                };
            }
        }
        Ok(self.put_file(id, file)?)
    }

    /// Removes one of several names of a file and returns true, if the removed name does not hold
    /// the file.
    pub(crate) fn try_drop_name(&mut self, id: InodeId, dentry: &DentryRecord) -> OpResult<bool> {
        if let DentryTarget::Reference(file, reference) = dentry.target {
            self.mark_reference(file, reference, NameChange::Removed);
            return Ok(false);
        }
        if !self.has_other_names(id, dentry)? {
            return Ok(false);
        }
        let mut file = self.read().file(id)?;
        if let FileLifecycle::CrossLinked { names, .. } = &mut file.lifecycle {
            *names = names.saturating_sub(1);
            file.attributes.ctime = FileTime::from(self.now);
            self.put_file(id, file)?;
            return Ok(false);
        }
        self.drop_name(id)?;
        Ok(true)
    }

    /// Counts the restored name of a cross-linked file.
    pub(crate) fn restored_name(&mut self, target: DentryTarget) -> OpResult<()> {
        let id = match target {
            DentryTarget::Inode(id) if id.shard() == self.shard => id,
            DentryTarget::Reference(file, reference) => {
                self.mark_reference(file, reference, NameChange::Restored);
                return Ok(());
            }
            DentryTarget::Inode(_) | DentryTarget::Placeholder | DentryTarget::Writer(_) => {
                return Ok(());
            }
        };
        let mut file = self.read().file(id)?;
        if let FileLifecycle::CrossLinked { names, .. } = &mut file.lifecycle {
            *names = names.saturating_add(1);
            file.attributes.ctime = FileTime::from(self.now);
            self.put_file(id, file)?;
        }
        Ok(())
    }

    fn mark_reference(&mut self, file: InodeId, reference: ReferenceId, change: NameChange) {
        let record = ReferenceRecord {
            named: change == NameChange::Restored,
            since: self.log_time,
        };
        let key = keys::reference(file, reference);
        self.put(keys::REFERENCES_DIRTY, &key, &record);
    }

    /// Settles a report, unless the name has changed since.
    pub(crate) fn settle_reference(&mut self, report: &ReferenceReport) -> Result<(), Fault> {
        let key = keys::reference(report.file, report.reference);
        let known: Option<ReferenceRecord> = self.read().get(keys::REFERENCES_DIRTY, &key)?;
        if known.is_some_and(|known| known.since == report.version) {
            self.store.delete(keys::REFERENCES_DIRTY, &key);
        }
        Ok(())
    }

    /// Accepts a report. One that is not newer than the last is ignored.
    pub(crate) fn take_reference_report(&mut self, report: &ReferenceReport) -> OpResult<()> {
        let ReferenceReport {
            file: id,
            reference,
            named,
            version,
        } = *report;
        let known = self.read().reference(id, reference)?;
        let Some(known) = known.filter(|known| known.since < version) else {
            return Ok(());
        };
        let record = ReferenceRecord {
            named,
            since: version,
        };
        self.put(keys::REFERENCES, &keys::reference(id, reference), &record);
        if known.named == named {
            return Ok(());
        }
        let mut file = self.read().file(id)?;
        if let FileLifecycle::CrossLinked { names, .. } = &mut file.lifecycle {
            *names = if named {
                names.saturating_add(1)
            } else {
                names.saturating_sub(1)
            };
        }
        file.attributes.ctime = FileTime::from(self.now);
        Ok(self.put_file(id, file)?)
    }

    /// Returns true if a file has names besides this dentry. Most dentries cache the number of
    /// links.
    pub(crate) fn has_other_names(
        &self,
        inode: InodeId,
        dentry: &DentryRecord,
    ) -> Result<bool, Fault> {
        if let DentryTarget::Reference(..) = dentry.target {
            return Ok(true);
        }
        if inode.is_directory() || inode.shard() != self.shard || planted(Bug::LastNameTakesFile) {
            return Ok(false);
        }
        if let Some(cached) = dentry.cached {
            return Ok(cached.size_and_links.links > 1);
        }
        Ok(match self.read().inode(inode)? {
            Some(InodeRecord::File(file)) => match file.lifecycle {
                FileLifecycle::Published { links, .. } => links > 1,
                FileLifecycle::CrossLinked { .. } => true, // never cached
                FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => false,
            },
            Some(InodeRecord::Directory(_)) | None => false,
        })
    }

    /// Adds one name to a file.
    pub(crate) fn hard_link(&mut self, inode: InodeId) -> OpResult<()> {
        self.change_links(inode, |count| count.checked_add(1))
    }

    /// Removes one of several names of a file.
    fn drop_name(&mut self, inode: InodeId) -> OpResult<()> {
        self.change_links(inode, |count| count.checked_sub(1))
    }

    fn change_links(
        &mut self,
        inode: InodeId,
        change: impl Fn(u32) -> Option<u32>,
    ) -> OpResult<()> {
        let mut file = self.read().file(inode)?;
        let limited = |links: &u32| *links <= LINKS_MAX;
        match &mut file.lifecycle {
            FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => {
                return Err(Refusal::NotFound.into()); // it has no names
            }
            FileLifecycle::Published { owners, links } => {
                *links = change(*links)
                    .filter(limited)
                    .ok_or(Refusal::TooManyLinks)?;
                *owners = change(*owners)
                    .ok_or_else(|| Fault::Damaged(format!("{inode} has more names than owners")))?;
            }
            FileLifecycle::CrossLinked {
                owners,
                away,
                names,
            } => {
                *owners = change(*owners)
                    .filter(|owners| limited(&owners.saturating_add(*away)))
                    .ok_or(Refusal::TooManyLinks)?;
                *names = change(*names).unwrap_or_default();
            }
        }
        file.attributes.ctime = FileTime::from(self.now);
        Ok(self.put_file(inode, file)?)
    }
}
