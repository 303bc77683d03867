//! Cache of directories with a lease.
//!
//! Pure: the caller passes the time, from one clock that also runs while the machine sleeps.
//!
//! **Invariant:** the cache returns what the shard would answer. For names in unfinished changes of
//! this client it returns nothing. Changes that a delegation has queued count as finished.

mod own_changes;

pub(crate) use own_changes::{CoveredFile, DirectoryEffect};

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::{Dentry, Lease, LeaseDetail, LeasedFile, LeasedNames, ListEntry};
use eggs_proto::{
    Attributes, Extent, FileTime, InodeId, LEASE_MS, LEASED_NAMES_MAX, LEASES_MAX, Name, ShardId,
    Time,
};

use super::file_cache::{CachedFile, FileCache, FileOrigin, UnfinishedChanges};

/// The client asks for a lease after this many uses of a directory within [`HEAT`].
const NEEDED_MIN: u32 = 3;
const HEAT: Duration = Duration::from_secs(1);
/// The first lease brings the names of a directory only if it has at most so many.
const FIRST_NAMES_MAX: u32 = 256;
/// A query costs about as much as so many names in a lease. The client asks for all names again
/// when its queries have cost as much as that, but not before [`MISSES_MIN`] of them.
const NAMES_PER_QUERY: u64 = 16;
const MISSES_MIN: u64 = 8;
/// The same for files that it opens.
const OPENS_MIN: u64 = 2;
/// For how long extents are used. Repair moves blocks without waiting for leases.
const EXTENTS_FRESH: Duration = Duration::from_secs(10);
/// The client renews a lease with less remaining time than this.
const PROLONG: Duration = Duration::from_millis(20);
/// Pause after the shard refused a lease.
const REFUSED: Duration = Duration::from_secs(1);
/// Maximum number of directories, and of names in all of them. Beyond that, idle ones are dropped.
const DIRECTORIES_MAX: usize = 4096;
const NAMES_MAX: usize = if cfg!(test) { 6 } else { 1 << 20 };

#[derive(Debug, Default)]
pub(crate) struct DirectoryCache {
    directories: HashMap<InodeId, CachedDirectory>,
    files: FileCache,
    /// The directories that were used last, each with the time.
    recent: VecDeque<(InodeId, Duration)>,
    names: usize,
    /// Logical clock that orders queries, answers and ends of changes.
    clock: u64,
}

#[derive(Debug, Default)]
struct CachedDirectory {
    /// Start of the current interval, and number of uses since then.
    needed: (Duration, u32),
    /// End of the lease. Until then, no other client changes the directory.
    until: Duration,
    /// Id of the lease, and the logical time since which no other client changed the directory.
    lease: u64,
    since: u64,
    /// End of a delegation to this client; zero without one.
    delegated_until: Duration,
    /// True once the cache has had all names during the delegation. It then needs no lease for
    /// names and for the attributes of the directory.
    is_held: bool,
    /// True if this client has made the directory, and is likely to fill it.
    is_own: bool,
    refused_until: Duration,
    /// True while a request for a lease is in progress.
    asking: bool,
    /// True if the leader has recalled the lease that this request may bring.
    is_recalled: bool,
    attributes: Option<Attributes>,
    /// Number of names, as of the last lease.
    size: u64,
    /// Lookups and opens that needed a query since the names arrived.
    misses: u64,
    opens: u64,
    /// When the client may ask for extents again.
    extents_until: Duration,
    names: HashMap<Name, CachedName>,
    /// True if the cache has all names of the directory.
    complete: bool,
    /// Names in unfinished changes of this client.
    changing: HashMap<Name, UnfinishedChanges>,
    /// Number of unfinished changes, and the logical time when the last one ended.
    changes: u32,
    changed: u64,
    /// Logical time of the last change whose effect on the attributes is unknown.
    obscured: u64,
    /// The change time and the modification time after the latest change with a known effect.
    latest: (FileTime, FileTime),
}

#[derive(Clone, Copy, Debug)]
struct CachedName {
    stands: NameState,
    /// Logical time of the change that set this name; 0 if the shard reported it.
    ended: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameState {
    /// An inode, since this timestamp of the shard.
    Inode(InodeId, Time),
    Free,
    /// Unknown; ask the shard.
    Unknown,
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
    FileAttributes,
    Lookup(&'a Name),
    Listing,
    /// The extents of a cached file.
    Open(InodeId),
}

/// The whole content of a file.
#[derive(Clone, Debug)]
pub(crate) struct KnownContent {
    pub(crate) attributes: Attributes,
    pub(crate) extents: Arc<[Extent]>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct WantedLease {
    pub(crate) query_stamp: QueryStamp,
    /// Id of the lease that reported the cached names; 0 if the client wants them again.
    pub(crate) known: u64,
    pub(crate) names_max: u32,
    pub(crate) detail: LeaseDetail,
}

/// A request for a lease that the client has sent at the time `asked`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentLeaseRequest {
    pub(crate) dir: InodeId,
    pub(crate) query_stamp: QueryStamp,
    pub(crate) asked: Duration,
}

impl CachedDirectory {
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
        self.is_held |= self.complete && now < self.until.min(self.delegated_until);
    }

    fn is_answered_by_delegation(&self, now: Duration, used: DirectoryUse<'_>) -> bool {
        self.is_held
            && now < self.delegated_until
            && match used {
                DirectoryUse::Attributes => true,
                DirectoryUse::Lookup(name) => {
                    !matches!(self.name_state(name), NameState::Inode(inode, _) if !inode.is_directory())
                }
                DirectoryUse::FileAttributes | DirectoryUse::Listing | DirectoryUse::Open(_) => {
                    false
                }
            }
    }

    fn is_idle(&self, now: Duration) -> bool {
        !self.is_leased(now) && !self.asking && self.changes == 0
    }

    /// Returns true if the answer to this query is still valid, except for changes of this client.
    fn has_answered(&self, now: Duration, query_stamp: QueryStamp) -> bool {
        self.is_leased(now) && self.since < query_stamp.0
    }

    /// What a name refers to, if the lease has not ended.
    fn name_state(&self, name: &Name) -> NameState {
        match self.names.get(name) {
            _ if self.changing.contains_key(name) => NameState::Unknown,
            // Leases leave `.snapshots` out, and do not keep it from appearing.
            entry if name.is_catalog() && entry.is_none_or(|it| it.stands == NameState::Free) => {
                NameState::Unknown
            }
            Some(entry) => entry.stands,
            None if self.complete => NameState::Free,
            None => NameState::Unknown,
        }
    }

    fn has_listing(&self) -> bool {
        self.changing.is_empty() && self.name_count().is_some()
    }

    /// Counts a use that the cache cannot answer. Returns what to ask for if all names are worth a
    /// request by now.
    fn count_miss(
        &mut self,
        now: Duration,
        used: DirectoryUse<'_>,
        files: &FileCache,
    ) -> Option<LeaseDetail> {
        let cached = |inode| {
            files
                .get(inode)
                .filter(|it| it.origin.listing == self.since)
        };
        let queries = self.size / NAMES_PER_QUERY;
        let wanted = match used {
            DirectoryUse::Attributes | DirectoryUse::FileAttributes => None,
            DirectoryUse::Listing => (!self.has_listing()).then_some(LeaseDetail::Attributes),
            DirectoryUse::Lookup(name) => {
                let is_miss = match self.name_state(name) {
                    NameState::Inode(inode, _) => !inode.is_directory() && cached(inode).is_none(),
                    NameState::Free => false,
                    NameState::Unknown => self.lease != 0,
                };
                self.misses += u64::from(is_miss);
                (self.misses >= queries.max(MISSES_MIN)).then_some(LeaseDetail::Attributes)
            }
            DirectoryUse::Open(file) => {
                self.opens +=
                    u64::from(cached(file).and_then(|it| known_content(now, it)).is_none());
                let is_due = self.opens >= queries.max(OPENS_MIN) && now >= self.extents_until;
                is_due.then_some(LeaseDetail::Extents)
            }
        };
        wanted.filter(|_| self.size <= LEASED_NAMES_MAX.into())
    }

    fn name_count(&self) -> Option<u64> {
        let mut count = 0;
        for entry in self.names.values() {
            match entry.stands {
                NameState::Inode(..) => count += 1,
                NameState::Free => {}
                NameState::Unknown => return None,
            }
        }
        self.complete.then_some(count)
    }
}

impl DirectoryCache {
    /// Records a use of a directory. Returns the lease to ask for, if any.
    ///
    /// The caller must pass the answer to [`DirectoryCache::record_answer`].
    pub(crate) fn record_use(
        &mut self,
        now: Duration,
        dir: InodeId,
        used: DirectoryUse<'_>,
    ) -> Option<WantedLease> {
        self.make_room(now, dir);
        let directory = self.directories.entry(dir).or_default();
        if directory.is_answered_by_delegation(now, used) {
            return None;
        }
        self.recent.retain(|(other, _)| *other != dir);
        self.recent.push_front((dir, now));
        self.recent.truncate(LEASES_MAX);
        let (since, times) = &mut directory.needed;
        if now.saturating_sub(*since) > HEAT {
            (*since, *times) = (now, 0);
        }
        *times += 1;
        // A renewal costs no more than the query that it saves.
        let is_worth_it = *times >= NEEDED_MIN || directory.lease != 0 || directory.is_own;
        let is_ending = now + PROLONG >= directory.until;
        let anew = directory.count_miss(now, used, &self.files);
        let is_wanted = anew.is_some() || (is_worth_it && is_ending);
        if !is_wanted || now < directory.refused_until || directory.asking {
            return None;
        }
        (directory.asking, directory.is_recalled) = (true, false);
        if anew == Some(LeaseDetail::Extents) {
            directory.extents_until = now + EXTENTS_FRESH;
        }
        let (known, names_max) = match anew {
            Some(_) => (0, LEASED_NAMES_MAX),
            None => (directory.lease, FIRST_NAMES_MAX),
        };
        self.files.begin_request(dir);
        Some(WantedLease {
            query_stamp: self.query_stamp(),
            known,
            names_max,
            detail: anew.unwrap_or(LeaseDetail::Attributes),
        })
    }

    /// The leases that a renewal renews, too: those of the same shard that are in use and half
    /// over. The caller treats them like the result of [`DirectoryCache::record_use`].
    pub(crate) fn join_renewal(
        &mut self,
        now: Duration,
        shard: ShardId,
    ) -> Vec<(InodeId, WantedLease)> {
        let (period, query_stamp) = (Duration::from_millis(LEASE_MS), self.query_stamp());
        let in_use = self
            .recent
            .iter()
            .filter(|(dir, used)| dir.shard() == shard && now < *used + period * 3 / 2);
        let renew = |&(dir, _): &(InodeId, Duration)| {
            let it = self.directories.get_mut(&dir)?;
            let is_due = it.lease != 0 && it.until < now + period / 2 && it.refused_until <= now;
            // A delegated directory would have to send its queued changes first.
            (is_due && !it.asking && it.delegated_until.is_zero()).then_some(())?;
            (it.asking, it.is_recalled) = (true, false);
            self.files.begin_request(dir);
            let wanted = WantedLease {
                query_stamp,
                known: it.lease,
                names_max: FIRST_NAMES_MAX,
                detail: LeaseDetail::Attributes,
            };
            Some((dir, wanted))
        };
        in_use.filter_map(renew).collect()
    }

    /// The reply to a request had no room for this lease. The next use asks again.
    pub(crate) fn forget_refusal(&mut self, dir: InodeId) {
        self.directories
            .entry(dir)
            .and_modify(|it| it.refused_until = Duration::ZERO);
    }

    /// Returns a stamp for a query whose answer goes into the cache. Call this before sending it.
    pub(crate) fn query_stamp(&mut self) -> QueryStamp {
        self.clock += 1;
        QueryStamp(self.clock)
    }

    /// Records the answer to a request for a lease.
    pub(crate) fn record_answer(
        &mut self,
        now: Duration,
        sent: SentLeaseRequest,
        lease: Option<Lease>,
    ) {
        self.clock += 1;
        let listing = self.clock;
        let files = self.take_lease(now, sent, lease);
        let origin = FileOrigin {
            dir: sent.dir,
            listing,
            asked: sent.asked,
        };
        self.files.end_request(origin, files);
    }

    /// Returns the files of the lease whose names this client has not changed meanwhile.
    fn take_lease(
        &mut self,
        now: Duration,
        sent: SentLeaseRequest,
        lease: Option<Lease>,
    ) -> Vec<LeasedFile> {
        let (mut files, query_stamp) = (Vec::new(), sent.query_stamp);
        let Some(directory) = self.directories.get_mut(&sent.dir) else {
            return files;
        };
        directory.asking = false;
        let Some(lease) = lease else {
            directory.refused_until = now + REFUSED;
            return files;
        };
        directory.size = lease.attributes.size;
        if !directory.is_recalled {
            directory.until = sent.asked + Duration::from_millis(lease.ms.into());
        }
        let told = match lease.names {
            LeasedNames::AsKnown => None,
            LeasedNames::All(names) => Some((names, true)),
            LeasedNames::TooMany => Some((Vec::new(), false)),
        };
        let is_anew = told.is_some();
        if let Some((names, complete)) = told {
            (directory.lease, directory.since) = (lease.id, self.clock);
            (directory.complete, directory.misses, directory.opens) = (complete, 0, 0);
            self.names -= directory.names.len();
            // Changes of this client since the query may be newer or older than the answer.
            directory.names.retain(|_, entry| {
                entry.stands = NameState::Unknown;
                entry.ended > query_stamp.0
            });
            for leased in names {
                let name = &leased.name;
                if !directory.names.contains_key(name) && !directory.changing.contains_key(name) {
                    files.extend(leased.file);
                }
                directory.names.entry(leased.name).or_insert(CachedName {
                    stands: NameState::Inode(leased.inode, leased.created),
                    ended: 0,
                });
            }
            self.names += directory.names.len();
        }
        directory.try_hold(now);
        let told = lease.attributes;
        directory.attributes = if directory.changes == 0 && directory.changed < query_stamp.0 {
            Some(told)
        } else if !is_anew && directory.attributes.is_some() {
            directory.attributes // the cache applied all changes since then
        } else if !is_anew && directory.obscured < query_stamp.0 {
            // The answer may include some changes of this client and not others. But the cache has
            // all names and the latest time, which determine the attributes.
            let (ctime, mtime) = directory.latest.max((told.ctime, told.mtime));
            directory.name_count().map(|size| Attributes {
                size,
                mtime,
                ctime,
                ..told
            })
        } else {
            None
        };
        files
    }

    /// Ends the leases that a leader recalls. The names stay, so a renewal need not repeat them.
    pub(crate) fn end_leases(&mut self, is_recalled: impl Fn(InodeId) -> bool) {
        let all = self.directories.iter_mut();
        for (_, directory) in all.filter(|(dir, _)| is_recalled(**dir)) {
            (directory.until, directory.is_recalled) = (Duration::ZERO, true);
        }
    }

    pub(crate) fn name_state(&self, now: Duration, dir: InodeId, name: &Name) -> NameState {
        let leased = self.leased_dir(now, dir);
        leased.map_or(NameState::Unknown, |directory| directory.name_state(name))
    }

    /// Returns all entries of a directory, in the order of listings.
    pub(crate) fn listing(&self, now: Duration, dir: InodeId) -> Option<Vec<ListEntry>> {
        let directory = self.leased_dir(now, dir).filter(|it| it.has_listing())?;
        let entry = |(name, known): (&Name, &CachedName)| match known.stands {
            NameState::Inode(inode, created) => Some(ListEntry {
                hash: name.hash_in(dir),
                name: name.clone(),
                dentry: Dentry {
                    inode,
                    created,
                    attributes: self.attributes(now, inode),
                },
            }),
            NameState::Free | NameState::Unknown => None,
        };
        let mut entries: Vec<_> = directory.names.iter().filter_map(entry).collect();
        entries.sort_unstable_by(|a, b| (a.hash, &a.name).cmp(&(b.hash, &b.name)));
        Some(entries)
    }

    /// Returns the directory whose lease covers an inode, or has covered it.
    pub(crate) fn covering_dir(&self, inode: InodeId) -> Option<InodeId> {
        if inode.is_directory() {
            return Some(inode);
        }
        let origin = self.files.get(inode)?.origin;
        (self.directories.get(&origin.dir)?.since == origin.listing).then_some(origin.dir)
    }

    /// Returns for how long no other client changes a directory or a cached file, even if it
    /// recalls the lease.
    pub(crate) fn lease_left(&self, now: Duration, inode: InodeId) -> Duration {
        let until = |directory: &CachedDirectory| match inode.is_directory() {
            true => directory.names_until(),
            false => directory.until,
        };
        let directory = self
            .covering_dir(inode)
            .and_then(|dir| self.directories.get(&dir));
        let left = directory.map_or(Duration::ZERO, until).saturating_sub(now);
        left.min(Duration::from_millis(LEASE_MS))
    }

    /// Returns the attributes of an inode, including all finished changes of this client.
    pub(crate) fn attributes(&self, now: Duration, inode: InodeId) -> Option<Attributes> {
        if inode.is_directory() {
            self.leased_dir(now, inode)?.attributes
        } else {
            Some(self.leased_file(now, inode)?.attributes)
        }
    }

    pub(crate) fn content(&self, now: Duration, file: InodeId) -> Option<KnownContent> {
        known_content(now, self.leased_file(now, file)?)
    }

    /// Returns the files with blocks that followed a file in the last listing of its directory.
    /// They may have changed since.
    pub(crate) fn following_files(
        &self,
        now: Duration,
        file: InodeId,
        count: usize,
    ) -> Vec<KnownContent> {
        let next = |known: &&CachedFile| self.files.get(known.next?);
        let chain = std::iter::successors(self.files.get(file), next).skip(1);
        chain
            .take(count)
            .filter_map(|it| known_content(now, it))
            .collect()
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
        let known = directory.names.get(name);
        let is_newer = known.is_some_and(|known| known.ended > query_stamp.0);
        if is_newer || directory.changing.contains_key(name) {
            return; // this client changed the name after the query
        }
        let entry = CachedName { stands, ended: 0 };
        self.names += usize::from(directory.names.insert(name.clone(), entry).is_none());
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
        let is_full = self.directories.len() >= DIRECTORIES_MAX;
        if (is_full && !self.directories.contains_key(&dir)) || self.names >= NAMES_MAX {
            self.directories
                .retain(|_, directory| !directory.is_idle(now));
            let kept = self.directories.values();
            self.names = kept.map(|directory| directory.names.len()).sum();
        }
        if self.names >= NAMES_MAX {
            self.clock += 1;
            let all = self.directories.values_mut();
            for directory in all.filter(|directory| !directory.asking) {
                self.names -= directory.names.len();
                directory.names = HashMap::new();
                // The next lease reports the names again. Answers to older queries are ignored.
                (directory.complete, directory.lease, directory.since) = (false, 0, self.clock);
            }
        }
    }
}

fn known_content(now: Duration, file: &CachedFile) -> Option<KnownContent> {
    let is_fresh = now < file.origin.asked + EXTENTS_FRESH;
    Some(KnownContent {
        attributes: file.attributes,
        extents: file.extents.clone().filter(|_| is_fresh)?,
    })
}
