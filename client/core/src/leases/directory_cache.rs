//! Cache of directories with a lease.
//!
//! Pure: the caller passes the time, from one clock that also runs while the machine sleeps.
//!
//! **Invariant:** the cache returns what the shard would answer. For names in unfinished changes of
//! this client it returns nothing. Changes that a delegation has queued count as finished.

mod catalog;
mod demand;
mod names;
mod own_changes;
mod packing;
mod paths;
mod requests;

pub(crate) use demand::NamesOffer;
pub(crate) use names::NameState;
pub(crate) use own_changes::{CoveredFile, DirectoryEffect};
pub(crate) use paths::PathLease;
pub(crate) use requests::{SentLeaseRequest, WantedLease};

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eggs_collections::PackedMap;
use eggs_proto::shard::{Dentry, DirectoryCursor, HashRange, LeasedFile, LeasedName, ListEntry};
use eggs_proto::{Attributes, Extent, FileTime, InodeId, LEASE_MS, Name, NameHash};
use serde::{Deserialize, Serialize};

use super::file_cache::{CachedFile, FileCache, UnfinishedChanges};
use crate::ListingPage;
use demand::{Miss, NameDemand};
use names::{CachedName, KnownNames, NameKey};
use paths::PathDemand;

/// Maximum number of directories, and of names in all of them. Beyond that, idle ones are dropped.
const DIRECTORIES_MAX: usize = 1 << 16;
const NAMES_MAX: usize = if cfg!(test) { 10 } else { 1 << 20 };

#[derive(Debug, Default)]
pub(crate) struct DirectoryCache {
    directories: HashMap<InodeId, CachedDirectory>,
    packed: PackedMap<CachedDirectory>,
    files: FileCache,
    /// The directories that were used last, each with the time.
    recent: VecDeque<(InodeId, Duration)>,
    names: usize,
    /// The directories that were not idle when the cache last made room.
    kept: usize,
    /// Logical clock that orders queries, answers and ends of changes.
    clock: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct CachedDirectory {
    /// How often it was unpacked.
    unpackings: u8,
    /// Start of the current interval, and number of uses since then.
    needed: (Duration, u32),
    /// End of the lease. Until then, no other client changes the directory.
    until: Duration,
    /// Id of the lease, and the logical time since which no other client changed the directory.
    lease: u64,
    since: u64,
    /// True if it is a path lease. That covers no file and no free name.
    is_path: bool,
    paths: PathDemand,
    /// The logical time at which the client has asked for the first reply with this id.
    first_asked: u64,
    /// End of a delegation to this client; zero without one.
    delegated_until: Duration,
    /// True once the cache has had all names during the delegation. It then needs no lease for
    /// names and for the attributes of the directory.
    is_held: bool,
    /// True if this client has made the directory, and is likely to fill it.
    is_own: bool,
    refused_until: Duration,
    /// The number of requests for a lease that are under way.
    asking: u32,
    /// The logical time of the last recall. It also ends the leases that earlier requests bring.
    recalled: u64,
    attributes: Option<Attributes>,
    /// Number of names, as of the last lease.
    size: u64,
    demand: NameDemand,
    /// The dentry of `.snapshots` under `None`, and the dentries in it.
    catalog: HashMap<Option<Name>, Dentry>,
    /// Names in unfinished changes of this client.
    changing: HashMap<Name, UnfinishedChanges>,
    /// Number of unfinished changes, and the logical time when the last one ended.
    changes: u32,
    changed: u64,
    /// Logical time of the last change whose effect on the attributes is unknown.
    obscured: u64,
    /// The change time and the modification time after the latest change with a known effect.
    latest: (FileTime, FileTime),
    names: KnownNames,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovedDirectory {
    None,
    One(InodeId),
    /// Unknown, so the whole cache must be dropped.
    Any,
}

/// Logical time when a query was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueryStamp(u64);

/// What the client needs of a directory.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DirectoryUse<'a> {
    Attributes,
    /// The attributes, for a kernel that is likely to go on along a path.
    Passage,
    FileAttributes,
    Lookup(&'a Name),
    /// The names after a position.
    Listing(Option<&'a DirectoryCursor>),
    /// The extents of a cached file.
    Open(InodeId),
}

/// The whole content of a file.
#[derive(Clone, Debug)]
pub(crate) struct KnownContent {
    pub(crate) attributes: Attributes,
    pub(crate) extents: Arc<[Extent]>,
}

impl CachedDirectory {
    /// The place of a name in the listing. A frozen directory has the order of its source.
    fn name_key(&self, dir: InodeId, name: &Name) -> NameKey {
        let source = InodeId::try_from(self.lease)
            .ok()
            .filter(|_| dir.is_frozen());
        (name.hash_in(source.unwrap_or(dir)), name.clone())
    }

    /// Until when no other client changes names, or the attributes of the directory.
    fn names_until(&self) -> Duration {
        match self.is_held {
            true => self.until.max(self.delegated_until),
            false => self.until,
        }
    }

    fn is_leased(&self, now: Duration) -> bool {
        now < self.names_until()
    }

    /// Lets the delegation take over from a lease that has told all names.
    fn try_hold(&mut self, now: Duration) {
        self.is_held |= self.names.is_complete() && now < self.until.min(self.delegated_until);
    }

    fn is_answered_by_delegation(
        &self,
        now: Duration,
        dir: InodeId,
        used: DirectoryUse<'_>,
    ) -> bool {
        self.is_held
            && now < self.delegated_until
            && match used {
                DirectoryUse::Attributes | DirectoryUse::Passage => true,
                DirectoryUse::Lookup(name) => {
                    !matches!(self.name_state(dir, name), NameState::Inode(inode, _) if !inode.is_directory())
                }
                DirectoryUse::FileAttributes | DirectoryUse::Listing(_) | DirectoryUse::Open(_) => {
                    false
                }
            }
    }

    /// Returns true if a lease will make the cache forget all names before it answers for one.
    const fn awaits_first_lease(&self) -> bool {
        let is_delegated = self.is_held || !self.delegated_until.is_zero();
        self.lease == 0 && self.until.is_zero() && self.asking == 0 && !is_delegated
    }

    fn is_idle(&self, now: Duration, dir: InodeId) -> bool {
        (!self.is_leased(now) || dir.is_frozen()) && self.asking == 0 && self.changes == 0
    }

    /// Returns true if the answer to this query is still valid, except for changes of this client.
    fn has_answered(&self, now: Duration, query_stamp: QueryStamp) -> bool {
        self.is_leased(now) && self.since < query_stamp.0
    }

    /// What a name refers to, if the lease has not ended.
    fn name_state(&self, dir: InodeId, name: &Name) -> NameState {
        match self.names.state_of(&self.name_key(dir, name)) {
            _ if self.changing.contains_key(name) => NameState::Unknown,
            // Listings leave `.snapshots` out.
            NameState::Free if name.is_catalog() => NameState::Unknown,
            stands @ NameState::Inode(inode, _) if inode.is_directory() => stands,
            _ if self.is_path => NameState::Unknown,
            stands => stands,
        }
    }

    /// Up to `limit` names after a position, if the lease has not ended. `None` unless the cache
    /// has the next name, or knows that there is none.
    fn list_names(&self, after: Option<&DirectoryCursor>, limit: usize) -> Option<ListingPage> {
        self.changing.is_empty().then_some(())?;
        let last = self.names.end_of_range(first_hash(after))?;
        let (mut entries, mut more) = (Vec::new(), last != HashRange::ALL.last);
        let known = self.names.entries_after(after);
        for ((hash, name), stands) in known.take_while(|((hash, _), _)| *hash <= last) {
            match stands {
                NameState::Free => {}
                NameState::Inode(inode, created) if entries.len() < limit => {
                    let (hash, name, attributes) = (*hash, name.clone(), None);
                    let dentry = Dentry {
                        inode,
                        created,
                        attributes,
                    };
                    entries.push(ListEntry { hash, name, dentry });
                }
                NameState::Inode(..) | NameState::Unknown => {
                    more = true;
                    break;
                }
            }
        }
        (!entries.is_empty() || !more).then_some(ListingPage { entries, more })
    }

    /// What the cache lacks for a use, even if the lease lasts.
    fn find_miss(&self, dir: InodeId, used: DirectoryUse<'_>, files: &FileCache) -> Option<Miss> {
        let cached = |inode| {
            files
                .get(inode)
                .filter(|it| it.origin.listing == self.since)
        };
        match used {
            DirectoryUse::Attributes | DirectoryUse::Passage | DirectoryUse::FileAttributes => None,
            DirectoryUse::Listing(after) => {
                let is_miss = self.changing.is_empty() && self.list_names(after, 1).is_none();
                is_miss.then_some(Miss::Listing(first_hash(after)))
            }
            DirectoryUse::Lookup(name) => {
                let key = self.name_key(dir, name);
                let is_changing = self.changing.contains_key(name);
                let is_miss = match self.names.state_of(&key) {
                    _ if is_changing => true,
                    NameState::Inode(inode, _) => !inode.is_directory() && cached(inode).is_none(),
                    NameState::Free => false,
                    NameState::Unknown => true,
                };
                let is_uncovered = self.names.get(&key).is_some_and(|it| it.is_uncovered);
                // A request for a lease would have to send the queue of a delegation first.
                let miss = match is_changing || is_uncovered || !self.delegated_until.is_zero() {
                    true => Miss::Uncovered { is_open: false },
                    false => Miss::Lookup(key.0),
                };
                // The first lease tells whether the directory is large.
                (is_miss && (self.lease != 0 || self.size > 0)).then_some(miss)
            }
            DirectoryUse::Open(file) => match cached(file) {
                Some(file) if file.extents.is_some() => None,
                Some(file) if !file.is_large && self.delegated_until.is_zero() => {
                    Some(Miss::Open(file.hash))
                }
                Some(_) | None => Some(Miss::Uncovered { is_open: true }),
            },
        }
    }

    /// Caches the names of a reply to a request from the logical time `asked`. Returns the files
    /// whose names this client has not changed meanwhile.
    fn learn_range(
        &mut self,
        dir: InodeId,
        (hashes, names): (HashRange, Vec<LeasedName>),
        asked: u64,
    ) -> Vec<(NameHash, LeasedFile)> {
        self.names.begin_range(hashes, asked);
        if hashes == HashRange::ALL {
            self.demand.restart();
        }
        let mut files = Vec::new();
        for leased in names {
            let is_changing = self.changing.contains_key(&leased.name);
            let key @ (hash, _) = self.name_key(dir, &leased.name);
            let stands = NameState::Inode(leased.inode, leased.created);
            if let Some(entry) = self.names.learn(key, stands, asked)
                && !is_changing
            {
                entry.is_uncovered = leased.file.is_none();
                files.extend(leased.file.map(|file| (hash, file)));
            }
        }
        files
    }

    /// What the cache has of the names that this client is changing.
    fn states_of_changing(&self, dir: InodeId) -> Vec<NameState> {
        let keys = self.changing.keys().map(|name| self.name_key(dir, name));
        keys.map(|key| self.names.state_of(&key)).collect()
    }

    /// Forgets the names, and begins the lease `id` at the logical time `since`.
    fn restart(&mut self, id: u64, asked: u64, since: u64) {
        (self.lease, self.first_asked, self.since) = (id, asked, since);
        self.names.restart(asked);
        self.demand.restart();
        self.catalog.clear();
    }
}

fn first_hash(after: Option<&DirectoryCursor>) -> NameHash {
    after.map_or(HashRange::ALL.first, |cursor| cursor.hash)
}

impl DirectoryCache {
    /// Returns a stamp for a query whose answer goes into the cache. Call this before sending it.
    pub(crate) fn query_stamp(&mut self) -> QueryStamp {
        self.clock += 1;
        QueryStamp(self.clock)
    }

    /// Ends the leases that a leader recalls. The names stay, so a renewal need not repeat them.
    pub(crate) fn end_leases(&mut self, is_recalled: impl Fn(InodeId) -> bool) {
        self.clock += 1;
        let all = self.directories.iter_mut();
        for (_, directory) in all.filter(|(dir, _)| is_recalled(**dir)) {
            (directory.until, directory.recalled) = (Duration::ZERO, self.clock);
        }
    }

    pub(crate) fn name_state(&self, now: Duration, dir: InodeId, name: &Name) -> NameState {
        if let Some(dentry) = self.catalog_dentry(now, dir, name) {
            return NameState::Inode(dentry.inode, dentry.created);
        }
        let leased = self.leased_dir(now, dir);
        leased.map_or(NameState::Unknown, |it| it.name_state(dir, name))
    }

    /// Returns up to `limit` entries of a directory after a position, and at least one unless the
    /// listing ends there.
    pub(crate) fn list_page(
        &mut self,
        now: Duration,
        dir: InodeId,
        after: Option<&DirectoryCursor>,
        limit: usize,
    ) -> Option<ListingPage> {
        let mut page = self.leased_dir(now, dir)?.list_names(after, limit)?;
        for ListEntry { dentry, .. } in &mut page.entries {
            self.files.unpack_file(dentry.inode);
            dentry.attributes = self.attributes(now, dentry.inode);
        }
        Some(page)
    }

    /// Returns the directory whose lease covers an inode, or has covered it.
    pub(crate) fn covering_dir(&self, inode: InodeId) -> Option<InodeId> {
        if inode.is_directory() {
            return Some(inode.catalog_owner().unwrap_or(inode));
        }
        let origin = self.files.get(inode)?.origin;
        (self.directories.get(&origin.dir)?.since == origin.listing).then_some(origin.dir)
    }

    /// Returns for how long no other client changes a directory or a cached file, even if it
    /// recalls the lease.
    pub(crate) fn lease_left(&self, now: Duration, inode: InodeId) -> Duration {
        let is_delegable = inode.is_directory() && !inode.is_read_only();
        let until = |directory: &CachedDirectory| match is_delegable {
            true => directory.names_until(),
            false => directory.until,
        };
        let directory = self
            .covering_dir(inode)
            .and_then(|dir| self.directories.get(&dir));
        let directory = directory.filter(|it| !it.is_path); // its recall ends it at once
        let left = directory.map_or(Duration::ZERO, until).saturating_sub(now);
        left.min(Duration::from_millis(LEASE_MS))
    }

    /// Returns the attributes of an inode, including all finished changes of this client.
    pub(crate) fn attributes(&self, now: Duration, inode: InodeId) -> Option<Attributes> {
        if let Some(tree) = inode.catalog_owner() {
            self.catalog_attributes(now, tree)
        } else if inode.is_directory() {
            self.leased_dir(now, inode)?.attributes
        } else {
            Some(self.leased_file(now, inode)?.attributes)
        }
    }

    pub(crate) fn content(&self, now: Duration, file: InodeId) -> Option<KnownContent> {
        known_content(self.leased_file(now, file)?)
    }

    pub(crate) fn forget_extents(&mut self, file: InodeId) {
        self.files.forget_extents(file);
    }

    /// Returns the files with blocks that followed a file in the last listing of its directory.
    /// They may have changed since.
    pub(crate) fn following_files(&mut self, file: InodeId, count: usize) -> Vec<KnownContent> {
        let mut next = self.files.unpack_file(file).and_then(|it| it.next);
        let chain = std::iter::from_fn(|| {
            let known = self.files.unpack_file(next?)?;
            next = known.next;
            Some(known_content(known))
        });
        chain.take(count).flatten().collect()
    }

    fn leased_dir(&self, now: Duration, dir: InodeId) -> Option<&CachedDirectory> {
        self.directories.get(&dir).filter(|it| it.is_leased(now))
    }

    fn leased_file(&self, now: Duration, file: InodeId) -> Option<&CachedFile> {
        self.files
            .get(file)
            .filter(|_| !self.lease_left(now, file).is_zero())
    }

    /// Caches what the shard answered about a name.
    pub(crate) fn learn_name(
        &mut self,
        now: Duration,
        dir: InodeId,
        name: &Name,
        query_stamp: QueryStamp,
        stands: NameState,
    ) {
        let directory = self.directories.get_mut(&dir);
        let Some(directory) = directory.filter(|dir| dir.has_answered(now, query_stamp)) else {
            return;
        };
        if name.is_catalog() {
            return; // listings must not show it
        }
        if !directory.changing.contains_key(name) {
            self.names -= directory.names.weight();
            let key = directory.name_key(dir, name);
            directory.names.learn(key, stands, query_stamp.0);
            self.names += directory.names.weight();
        }
    }

    /// Caches the attributes that the shard returned for a directory.
    pub(crate) fn learn_attributes(
        &mut self,
        now: Duration,
        query_stamp: QueryStamp,
        attributes: Attributes,
    ) {
        let directory = self.directories.get_mut(&attributes.inode);
        if let Some(directory) = directory.filter(|dir| dir.has_answered(now, query_stamp))
            && directory.changes == 0
            && directory.changed < query_stamp.0
        {
            directory.attributes = Some(attributes);
        }
    }

    /// Drops idle directories if the cache is full, and all names if that is not enough.
    fn make_room(&mut self, now: Duration, dir: InodeId) {
        let is_full = self.directories.len() >= DIRECTORIES_MAX.max(2 * self.kept);
        if (is_full && !self.directories.contains_key(&dir)) || self.names >= NAMES_MAX {
            self.directories
                .retain(|dir, directory| !directory.is_idle(now, *dir));
            self.kept = self.directories.len();
            let kept = self.directories.values();
            self.names = kept.map(|directory| directory.names.weight()).sum();
        }
        if self.names >= NAMES_MAX {
            self.clock += 1;
            for directory in self.directories.values_mut() {
                // The next lease reports the names again. Answers to older queries are ignored.
                directory.restart(0, self.clock, self.clock);
            }
            self.names = 0;
        }
    }
}

fn known_content(file: &CachedFile) -> Option<KnownContent> {
    Some(KnownContent {
        attributes: file.attributes,
        extents: file.extents.clone()?,
    })
}
