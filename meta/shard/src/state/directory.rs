//! Changes a directory: its dentries and old versions, with all counts and times that depend on
//! them.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{Replace, VersionKey, VersionKind};
use eggs_proto::{FileTime, InodeId, Name, Refusal, Time};

use super::name_index::{NameIndexChanges, dentry_rows, version_row};
use super::recount::{CountChange, CountedEntry, DirectoryPart, NameChange};
use super::{FormerCacheOwner, NameCounts, ShardState, StateReader};
use crate::keys;
use crate::records::{
    CacheOwner, CachedAttributes, DentryRecord, DentryTarget, DirectoryRecord, InodeRecord,
    VersionRecord,
};
use crate::result::OpResult;

/// Whether an old version owns its inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionOwnership {
    /// Collecting the old version destroys the inode.
    Owned,
    /// The inode has another name.
    Elsewhere,
}

/// The current use of a name that a new entry wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameOccupant {
    Inode(InodeId),
    /// A transient file has reserved the name.
    Writer,
}

impl NameOccupant {
    fn is_directory(self) -> bool {
        match self {
            Self::Inode(inode) => inode.is_directory(),
            Self::Writer => false,
        }
    }
}

impl StateReader<'_> {
    /// The dentry of a name, including locked ones and placeholders.
    pub(crate) fn dentry(self, dir: InodeId, name: &Name) -> Result<Option<DentryRecord>, Fault> {
        let key = keys::dentry(dir, name.hash_in(dir), name);
        self.get(keys::DENTRIES, &key)
    }

    pub(crate) fn version(
        self,
        dir: InodeId,
        key: &VersionKey,
    ) -> Result<Option<VersionRecord>, Fault> {
        self.get(keys::VERSIONS, &keys::version(dir, key))
    }
}

impl ShardState<'_> {
    /// A new old version that owns its inode. Its age starts now.
    pub(crate) const fn old_version(&self, inode: InodeId, removed: Time) -> VersionRecord {
        VersionRecord {
            inode,
            removed,
            removed_steady: self.steady,
            owned: true,
            collecting: false,
            reference: None,
            kind: VersionKind::Version,
            search_end: None,
        }
    }
}

/// A directory that is being changed. Closing it writes the directory's own record.
pub(crate) struct OpenDirectory {
    pub(crate) id: InodeId,
    pub(crate) record: DirectoryRecord,
    /// The stored record, from before the change.
    stored: InodeRecord,
    /// For each inode, the change in the number of names and old versions that refer to it.
    name_counts: BTreeMap<InodeId, NameCounts>,
    /// Files whose attributes were cached in a removed dentry.
    uncached: BTreeSet<InodeId>,
    /// Changes of names, for a running recount of the directory.
    changes: Vec<NameChange>,
    /// Changes of the index of names. Closing the directory writes them.
    index: NameIndexChanges,
}

impl OpenDirectory {
    /// Opens a directory of this shard, removed or not.
    pub(crate) fn open(state: &ShardState<'_>, id: InodeId) -> OpResult<Self> {
        let record = state.read().directory(id)?;
        Ok(Self {
            id,
            stored: InodeRecord::Directory(record.clone()),
            record,
            name_counts: BTreeMap::new(),
            uncached: BTreeSet::new(),
            changes: Vec::new(),
            index: NameIndexChanges::default(),
        })
    }

    /// Opens a directory that accepts entries.
    pub(crate) fn open_attached(state: &ShardState<'_>, id: InodeId) -> OpResult<Self> {
        let dir = Self::open(state, id)?;
        dir.record.check_attached()?;
        Ok(dir)
    }

    /// Writes the directory back, with new mtime and ctime.
    pub(crate) fn close(mut self, state: &mut ShardState<'_>) -> OpResult<()> {
        let now = FileTime::from(state.now);
        self.record.attributes.mtime = now;
        self.record.attributes.ctime = now;
        // The client that makes this change may keep its own lease, but gets no further long one.
        let leases_end = state.steady.plus_ms(eggs_proto::LONG_LEASE_MS);
        self.record.long_leases_until = self.record.long_leases_until.min(leases_end);
        self.close_untouched(state)
    }

    /// Writes the directory back without new times, after a change that users do not see.
    pub(crate) fn close_untouched(self, state: &mut ShardState<'_>) -> OpResult<()> {
        state.recount_names(&self.changes)?;
        state.apply_name_counts(self.id, &self.name_counts)?;
        self.index.write_rows(state);
        let record = InodeRecord::Directory(self.record);
        Ok(state.put_over(self.id, Some(&self.stored), &record)?)
    }

    /// The dentry of a name, locked or not.
    pub(crate) fn get(
        &self,
        state: &ShardState<'_>,
        name: &Name,
    ) -> OpResult<Option<DentryRecord>> {
        Ok(state.read().dentry(self.id, name)?)
    }

    /// The dentry and inode of a name. Refuses names that are missing or locked.
    pub(crate) fn get_unlocked(
        &self,
        state: &ShardState<'_>,
        name: &Name,
    ) -> OpResult<(DentryRecord, InodeId)> {
        let dentry = self.get(state, name)?.ok_or(Refusal::NotFound)?;
        let inode = dentry.visible_inode()?.ok_or(Refusal::NotFound)?;
        Ok((dentry, inode))
    }

    /// Sets or removes a dentry.
    pub(crate) fn set_dentry(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        dentry: Option<DentryRecord>,
    ) -> OpResult<()> {
        let key = keys::dentry(self.id, name.hash_in(self.id), name);
        let known = self.get(state, name)?;
        let (old, new) = (
            known.as_ref().map(CountedEntry::from),
            dentry.as_ref().map(CountedEntry::from),
        );
        self.notify_recount(state, DirectoryPart::Dentries, &key, old, new);
        let rows = [&known, &dentry].map(|side| side.as_ref().map_or(&[][..], dentry_rows));
        self.index.replace_rows(self.id, name, rows);
        if let Some(known) = known {
            match known.target {
                DentryTarget::Inode(inode) | DentryTarget::Reference(inode, _) => {
                    if known.cached.is_some() && dentry.is_none() {
                        self.uncached.insert(inode);
                    }
                    decrement_count(&mut self.record.entries)?;
                    self.name_counts.entry(inode).or_default().current -= 1;
                }
                DentryTarget::Placeholder => decrement_count(&mut self.record.placeholders)?,
                DentryTarget::Writer(_) => decrement_count(&mut self.record.reserved)?,
            }
        }
        match dentry {
            Some(new) => {
                match new.target {
                    DentryTarget::Inode(inode) | DentryTarget::Reference(inode, _) => {
                        self.record.entries += 1;
                        self.name_counts.entry(inode).or_default().current += 1;
                    }
                    DentryTarget::Placeholder => self.record.placeholders += 1,
                    DentryTarget::Writer(_) => self.record.reserved += 1,
                }
                state.put(keys::DENTRIES, &key, &new);
            }
            None => state.store.delete(keys::DENTRIES, &key),
        }
        Ok(state.note_name_change(self.id, name, dentry.is_some())?)
    }

    /// Notes a change of a name, if a recount of the directory is running.
    fn notify_recount(
        &mut self,
        state: &ShardState<'_>,
        part: DirectoryPart,
        key: &[u8],
        old: Option<CountedEntry>,
        new: Option<CountedEntry>,
    ) {
        if !state.is_recounting(self.id) {
            return;
        }
        for (counted, weight) in [(old, CountChange::Less), (new, CountChange::More)] {
            let key = key.to_vec();
            self.changes.extend(counted.map(|counted| NameChange {
                part,
                key,
                counted,
                weight,
            }));
        }
    }

    /// Makes a name refer to an inode. The dentry caches the attributes of a file of this shard.
    pub(crate) fn enter_inode(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        inode: InodeId,
    ) -> OpResult<()> {
        // A rename removes the old name first. Then there is no dentry to look for.
        let former = if self.uncached.contains(&inode) {
            FormerCacheOwner::Gone
        } else {
            FormerCacheOwner::MayExist
        };
        let cached = state.cache_attributes(inode, self.cache_owner(name), former)?;
        self.enter_with_cached(state, name, inode, cached)
    }

    /// Makes a name refer to what another dentry of this directory has referred to.
    pub(crate) fn enter_target(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        target: DentryTarget,
    ) -> OpResult<()> {
        match target {
            DentryTarget::Inode(inode) => self.enter_inode(state, name, inode),
            DentryTarget::Reference(..) | DentryTarget::Placeholder | DentryTarget::Writer(_) => {
                let dentry = DentryRecord {
                    target,
                    created: state.next_name_time(self.id, name)?,
                    lock: None,
                    cached: None,
                };
                self.set_dentry(state, name, Some(dentry))
            }
        }
    }

    /// Makes a name refer to an inode whose cached attributes the caller already has.
    pub(crate) fn enter_with_cached(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        inode: InodeId,
        cached: Option<CachedAttributes>,
    ) -> OpResult<()> {
        let dentry = DentryRecord {
            target: DentryTarget::Inode(inode),
            created: state.next_name_time(self.id, name)?,
            lock: None,
            cached,
        };
        self.set_dentry(state, name, Some(dentry))
    }

    /// The position of a name's dentry, for an inode whose attributes it caches.
    pub(crate) fn cache_owner(&self, name: &Name) -> CacheOwner {
        CacheOwner {
            dir: self.id,
            hash: name.hash_in(self.id),
        }
    }

    /// Frees a name for a new file or symlink, if `replace` permits. The old inode becomes an owned
    /// old version.
    pub(crate) fn replace_existing(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        replace: Replace,
    ) -> OpResult<()> {
        let Some(occupant) = self.occupant(state, name)? else {
            return Ok(());
        };
        match replace {
            Replace::Never => Err(Refusal::Exists.into()),
            Replace::Exchange => Err(Refusal::Unsupported.into()),
            Replace::Files if occupant.is_directory() => Err(Refusal::IsDirectory.into()),
            Replace::Files => match planted(Bug::ReplacedFileNotOwned) {
                false => self.move_to_version(state, name, VersionOwnership::Owned),
                true => self.move_to_version(state, name, VersionOwnership::Elsewhere),
            },
        }
    }

    /// The current use of a name: an inode, or a transient file that has reserved it. A reservation
    /// ends when its file expires.
    pub(crate) fn occupant(
        &self,
        state: &ShardState<'_>,
        name: &Name,
    ) -> OpResult<Option<NameOccupant>> {
        let Some(known) = self.get(state, name)? else {
            let hides = name.is_catalog() && !state.read().catalog(self.id)?.snapshots.is_empty();
            return Ok(hides.then_some(NameOccupant::Inode(self.id.to_catalog())));
        };
        match (known.visible_inode()?, known.target) {
            (Some(inode), _) => Ok(Some(NameOccupant::Inode(inode))),
            (None, DentryTarget::Writer(file)) => {
                let writes = state.read().reserved_until(file, self.id, name)?;
                let alive = writes.is_some_and(|deadline| state.steady < deadline);
                Ok(alive.then_some(NameOccupant::Writer))
            }
            (
                None,
                DentryTarget::Placeholder | DentryTarget::Inode(_) | DentryTarget::Reference(..),
            ) => Ok(None),
        }
    }

    /// Frees a name if this file still reserves it.
    pub(crate) fn free_reserved(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        file: InodeId,
    ) -> OpResult<()> {
        let known = self.get(state, name)?;
        let Some(known) = known.filter(|known| known.target == DentryTarget::Writer(file)) else {
            return Ok(());
        };
        let left = DentryRecord {
            target: DentryTarget::Placeholder,
            ..known
        };
        self.set_dentry(state, name, known.lock.map(|_| left))
    }

    /// Turns a dentry into an old version.
    ///
    /// A placeholder leaves no old version. If the file has other names in this directory only, the
    /// old version does not own it.
    pub(crate) fn move_to_version(
        &mut self,
        state: &mut ShardState<'_>,
        name: &Name,
        ownership: VersionOwnership,
    ) -> OpResult<()> {
        let Some(old) = self.get(state, name)? else {
            return Ok(());
        };
        let removed = state.next_name_time(self.id, name)?;
        self.set_dentry(state, name, None)?;
        let Some(inode) = old.inode() else {
            return Ok(());
        };
        let ownership = match ownership {
            VersionOwnership::Owned if state.try_drop_name(inode, &old)? => {
                VersionOwnership::Elsewhere
            }
            VersionOwnership::Owned | VersionOwnership::Elsewhere => ownership,
        };
        let key = VersionKey {
            hash: name.hash_in(self.id),
            name: name.clone(),
            created: old.created,
        };
        let version = VersionRecord {
            owned: ownership == VersionOwnership::Owned,
            reference: match old.target {
                DentryTarget::Reference(_, reference) if ownership == VersionOwnership::Owned => {
                    Some(reference)
                }
                DentryTarget::Reference(..)
                | DentryTarget::Inode(_)
                | DentryTarget::Placeholder
                | DentryTarget::Writer(_) => None,
            },
            ..state.old_version(inode, removed)
        };
        self.set_version(state, &key, Some(version))
    }

    /// Sets or removes an old version.
    pub(crate) fn set_version(
        &mut self,
        state: &mut ShardState<'_>,
        key: &VersionKey,
        version: Option<VersionRecord>,
    ) -> OpResult<()> {
        let bytes = keys::version(self.id, key);
        let known = state.read().version(self.id, key)?;
        let (old, new) = (
            known.as_ref().map(CountedEntry::from),
            version.as_ref().map(CountedEntry::from),
        );
        self.notify_recount(state, DirectoryPart::Versions, &bytes, old, new);
        let rows = [&known, &version].map(|side| version_row(key, side.as_ref()?));
        let rows = rows.each_ref().map(Option::as_slice);
        self.index.replace_rows(self.id, &key.name, rows);
        if let Some(old) = known {
            decrement_count(&mut self.record.versions)?;
            self.name_counts.entry(old.inode).or_default().old -= i64::from(old.owned);
        }
        match version {
            Some(new) => {
                self.record.versions += 1;
                self.name_counts.entry(new.inode).or_default().old += i64::from(new.owned);
                state.put(keys::VERSIONS, &bytes, &new);
            }
            None => state.store.delete(keys::VERSIONS, &bytes),
        }
        state.requeue_version(self.id, key, [known, version], self.record.versions)?;
        Ok(state.note_version_change(self.id)?)
    }
}

fn decrement_count(count: &mut u64) -> Result<(), Fault> {
    *count = count
        .checked_sub(1)
        .ok_or_else(|| Fault::Damaged("a directory holds more than it counts".into()))?;
    Ok(())
}
