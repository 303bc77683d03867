//! Cache of directories with a lease.
//!
//! Pure: the caller passes the time, from one clock that also runs while the machine sleeps.
//!
//! **Invariant:** the cache returns what the shard would answer. For names in unfinished changes of
//! this client it returns nothing.

use std::collections::HashMap;
use std::time::Duration;

use eggs_proto::shard::{Lease, LeasedNames};
use eggs_proto::{Attributes, FileTime, InodeId, Name, Time};

/// The client asks for a lease after this many uses of a directory within [`HEAT`].
const NEEDED_MIN: u32 = 3;
const HEAT: Duration = Duration::from_secs(1);
/// The client renews a lease with less remaining time than this.
const PROLONG: Duration = Duration::from_millis(20);
/// Pause after the shard refused a lease.
const REFUSED: Duration = Duration::from_secs(1);
/// Maximum number of directories, and of names in all of them. Beyond that, idle ones are dropped.
const DIRECTORIES_MAX: usize = 4096;
const NAMES_MAX: usize = if cfg!(test) { 6 } else { 1 << 20 };

/// The cached directories.
#[derive(Debug, Default)]
pub(crate) struct DirectoryCache {
    directories: HashMap<InodeId, CachedDirectory>,
    /// Number of names in all directories.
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
    refused_until: Duration,
    /// True while a request for a lease is in progress.
    asking: bool,
    attributes: Option<Attributes>,
    names: HashMap<Name, CachedName>,
    /// True if the cache has all names of the directory.
    complete: bool,
    /// Names in unfinished changes of this client.
    changing: HashMap<Name, NameChanges>,
    /// Number of unfinished changes, and the logical time when the last one ended.
    changes: u32,
    changed: u64,
    /// Logical time of the last change whose effect on the attributes is unknown.
    obscured: u64,
    /// Latest modification time by a change with a known effect.
    latest: FileTime,
}

#[derive(Clone, Copy, Debug)]
struct CachedName {
    stands: NameState,
    /// Logical time of the change that set this name; 0 if the shard reported it.
    ended: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct NameChanges {
    count: u32,
    /// True if changes overlapped, so that their order is unknown.
    overlap: bool,
}

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameState {
    /// An inode, since this timestamp of the shard.
    Inode(InodeId, Time),
    /// No inode.
    Free,
    /// Unknown; ask the shard.
    Unknown,
}

/// Which directory a change removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovedDirectory {
    /// None.
    None,
    /// This one.
    One(InodeId),
    /// Unknown, so the whole cache must be dropped.
    Any,
}

/// Logical time when a query was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueryStamp(u64);

/// A lease to ask for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WantedLease {
    pub(crate) query_stamp: QueryStamp,
    /// Id of the lease that reported the cached names; 0 if they are not cached.
    pub(crate) known: u64,
}

impl CachedDirectory {
    fn is_leased(&self, now: Duration) -> bool {
        now < self.until
    }

    fn is_idle(&self, now: Duration) -> bool {
        !self.is_leased(now) && !self.asking && self.changes == 0
    }

    /// Returns true if the answer to this query is still valid, except for changes of this client.
    fn has_answered(&self, now: Duration, query_stamp: QueryStamp) -> bool {
        self.is_leased(now) && self.since < query_stamp.0
    }

    /// Returns the number of names, if the cache has all of them.
    fn count(&self) -> Option<u64> {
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
    /// The caller must pass the answer to [`DirectoryCache::answered`].
    pub(crate) fn need(&mut self, now: Duration, dir: InodeId) -> Option<WantedLease> {
        self.make_room(now, dir);
        let directory = self.directories.entry(dir).or_default();
        let (since, times) = &mut directory.needed;
        if now.saturating_sub(*since) > HEAT {
            (*since, *times) = (now, 0);
        }
        *times += 1;
        let is_worth_it = *times >= NEEDED_MIN || now < directory.until;
        let has_time = now + PROLONG < directory.until || now < directory.refused_until;
        if !is_worth_it || has_time || directory.asking {
            return None;
        }
        directory.asking = true;
        let known = directory.lease;
        let query_stamp = self.query_stamp();
        Some(WantedLease { query_stamp, known })
    }

    /// Returns a stamp for a query whose answer goes into the cache. Call this before sending it.
    pub(crate) fn query_stamp(&mut self) -> QueryStamp {
        self.clock += 1;
        QueryStamp(self.clock)
    }

    /// Records the answer to a request for a lease that was sent at `asked`.
    pub(crate) fn answered(
        &mut self,
        (asked, now): (Duration, Duration),
        (dir, query_stamp): (InodeId, QueryStamp),
        lease: Option<Lease>,
    ) {
        self.clock += 1;
        let Some(directory) = self.directories.get_mut(&dir) else {
            return;
        };
        directory.asking = false;
        let Some(lease) = lease else {
            directory.refused_until = now + REFUSED;
            return;
        };
        directory.until = asked + Duration::from_millis(lease.ms.into());
        let told = match lease.names {
            LeasedNames::AsKnown => None,
            LeasedNames::All(names) => Some((names, true)),
            LeasedNames::TooMany => Some((Vec::new(), false)),
        };
        let is_anew = told.is_some();
        if let Some((names, complete)) = told {
            (directory.lease, directory.since) = (lease.id, self.clock);
            directory.complete = complete;
            self.names -= directory.names.len();
            // Changes of this client since the query may be newer or older than the answer.
            directory.names.retain(|_, entry| {
                entry.stands = NameState::Unknown;
                entry.ended > query_stamp.0
            });
            for leased in names {
                directory.names.entry(leased.name).or_insert(CachedName {
                    stands: NameState::Inode(leased.inode, leased.created),
                    ended: 0,
                });
            }
            self.names += directory.names.len();
        }
        let told = lease.attributes;
        directory.attributes = if directory.changes == 0 && directory.changed < query_stamp.0 {
            Some(told)
        } else if !is_anew && directory.attributes.is_some() {
            directory.attributes // the cache applied all changes since then
        } else if !is_anew && directory.obscured < query_stamp.0 {
            // The answer may include some changes of this client and not others. But the cache has
            // all names and the latest time, which determine the attributes.
            directory.count().map(|size| Attributes {
                size,
                mtime: told.mtime.max(directory.latest),
                ctime: told.ctime.max(directory.latest),
                ..told
            })
        } else {
            None
        };
    }

    /// Returns what a name stands for.
    pub(crate) fn name(&self, now: Duration, dir: InodeId, name: &Name) -> NameState {
        let directory = self.directories.get(&dir);
        let Some(directory) = directory.filter(|dir| dir.is_leased(now)) else {
            return NameState::Unknown;
        };
        if directory.changing.contains_key(name) {
            return NameState::Unknown;
        }
        match directory.names.get(name) {
            Some(entry) => entry.stands,
            None if directory.complete => NameState::Free,
            None => NameState::Unknown,
        }
    }

    /// Returns for how long no other client changes a directory.
    pub(crate) fn lease_left(&self, now: Duration, dir: InodeId) -> Duration {
        let until = self.directories.get(&dir).map(|known| known.until);
        until.unwrap_or_default().saturating_sub(now)
    }

    /// Returns the attributes of a directory, including all finished changes of this client.
    pub(crate) fn attributes(&self, now: Duration, dir: InodeId) -> Option<Attributes> {
        let directory = self.directories.get(&dir)?;
        directory.attributes.filter(|_| directory.is_leased(now))
    }

    /// Caches what the shard answered about a name.
    pub(crate) fn learn_name(
        &mut self,
        now: Duration,
        (dir, name): (InodeId, &Name),
        query_stamp: QueryStamp,
        stands: NameState,
    ) {
        let directory = self.directories.get_mut(&dir);
        let Some(directory) = directory.filter(|dir| dir.has_answered(now, query_stamp)) else {
            return;
        };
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
        if let Some(directory) = directory.filter(|dir| dir.has_answered(now, query_stamp)) {
            if directory.changes == 0 && directory.changed < query_stamp.0 {
                directory.attributes = Some(attributes);
            }
        }
    }

    /// Registers a change of this client to some names. [`DirectoryCache::end`] must follow.
    pub(crate) fn begin(&mut self, dir: InodeId, names: &[Name]) -> QueryStamp {
        let query_stamp = self.query_stamp();
        let directory = self.directories.entry(dir).or_default();
        directory.changes += 1;
        for name in names {
            let changing = directory.changing.entry(name.clone()).or_default();
            changing.count += 1;
            changing.overlap |= changing.count > 1;
        }
        query_stamp
    }

    /// Records the end of a change and what its names stand for now. `at` is the log time, if
    /// known.
    pub(crate) fn end(
        &mut self,
        (dir, query_stamp): (InodeId, QueryStamp),
        names: &[(Name, NameState)],
        at: Option<Time>,
    ) {
        self.clock += 1;
        let ended = self.clock;
        let Some(directory) = self.directories.get_mut(&dir) else {
            return;
        };
        directory.changes = directory.changes.saturating_sub(1);
        directory.changed = ended;
        // Without a continuous lease, other clients may have changed the same names later.
        let is_latest = directory.since < query_stamp.0;
        let at = at.filter(|_| is_latest);
        let mut size = directory.attributes.map(|known| known.size);
        for (name, stands) in names {
            let mut stands = if is_latest {
                *stands
            } else {
                NameState::Unknown
            };
            if let Some(changing) = directory.changing.get_mut(name) {
                if changing.overlap {
                    stands = NameState::Unknown;
                }
                changing.count -= 1;
                if changing.count == 0 {
                    directory.changing.remove(name);
                }
            }
            let before = match directory
                .names
                .insert(name.clone(), CachedName { stands, ended })
            {
                Some(before) => before.stands,
                None => {
                    self.names += 1;
                    if directory.complete {
                        NameState::Free
                    } else {
                        NameState::Unknown
                    }
                }
            };
            size = match (before, stands) {
                (NameState::Free, NameState::Inode(..)) => size.map(|size| size + 1),
                (NameState::Inode(..), NameState::Free) => size.map(|size| size.saturating_sub(1)),
                (NameState::Free, NameState::Free)
                | (NameState::Inode(..), NameState::Inode(..)) => size,
                (NameState::Unknown, _) | (_, NameState::Unknown) => None,
            };
        }
        let Some(time) = at.map(FileTime::from) else {
            directory.obscured = ended;
            directory.attributes = None;
            return;
        };
        directory.latest = directory.latest.max(time);
        directory.attributes = match (directory.attributes, size) {
            (Some(known), Some(size)) => Some(Attributes {
                size,
                mtime: known.mtime.max(time),
                ctime: known.ctime.max(time),
                ..known
            }),
            (None, _) | (_, None) => None,
        };
    }

    /// Returns the directory that disappears when this name is removed or replaced.
    pub(crate) fn directory_at(
        &self,
        now: Duration,
        dir: InodeId,
        name: &Name,
    ) -> RemovedDirectory {
        match self.name(now, dir, name) {
            NameState::Inode(inode, _) if inode.is_directory() => RemovedDirectory::One(inode),
            NameState::Inode(..) | NameState::Free => RemovedDirectory::None,
            NameState::Unknown => RemovedDirectory::Any,
        }
    }

    /// Drops a removed directory.
    pub(crate) fn forget(&mut self, dir: InodeId) {
        if let Some(gone) = self.directories.remove(&dir) {
            self.names -= gone.names.len();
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
