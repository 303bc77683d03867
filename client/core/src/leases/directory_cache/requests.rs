//! Decides when the client asks for a lease, and takes the answer into the cache.

use std::time::Duration;

use eggs_proto::shard::{HashRange, Lease, LeaseDetail, LeasedFile, LeasedNames};
use eggs_proto::{Attributes, InodeId, LEASE_MS, LEASED_NAMES_MAX, LEASES_MAX, NameHash, ShardId};

use super::demand::{NamesOffer, PAGE_NAMES_MAX, WantedNames};
use super::{DirectoryCache, DirectoryUse, PathLease, QueryStamp};
use crate::leases::file_cache::FileOrigin;

/// The client asks for a lease after this many uses of a directory within [`HEAT`].
const NEEDED_MIN: u32 = 3;
const HEAT: Duration = Duration::from_secs(1);
/// The client renews a lease with less remaining time than this.
const PROLONG: Duration = Duration::from_millis(20);
/// Pause after the shard refused a lease.
pub(crate) const REFUSED: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct WantedLease {
    pub(crate) query_stamp: QueryStamp,
    /// Id of the lease that the client has.
    lease: u64,
    /// `None` for a renewal. That brings the names of a small directory only if they have changed.
    names: Option<WantedNames>,
    /// Set if a path lease will do.
    pub(crate) path: Option<PathLease>,
}

impl WantedLease {
    pub(crate) const fn is_renewal(&self) -> bool {
        self.lease != 0 && self.names.is_none() && self.path.is_none()
    }

    /// The fields `known`, `names_max` and `detail` of the request.
    pub(crate) const fn to_fields(self, offer: NamesOffer) -> (u64, u32, LeaseDetail) {
        if self.path.is_some() {
            return (self.lease, PAGE_NAMES_MAX, LeaseDetail::Path);
        }
        let Some(WantedNames {
            hashes,
            with_extents,
        }) = self.names
        else {
            return (self.lease, PAGE_NAMES_MAX, LeaseDetail::Attributes);
        };
        let detail = match offer {
            NamesOffer::Ranges => LeaseDetail::Range {
                hashes,
                with_extents,
            },
            NamesOffer::Whole if with_extents => LeaseDetail::Extents,
            NamesOffer::Whole => LeaseDetail::Attributes,
        };
        (0, LEASED_NAMES_MAX, detail)
    }
}

/// A request for a lease that the client has sent at the time `asked`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentLeaseRequest {
    pub(crate) dir: InodeId,
    pub(crate) wanted: WantedLease,
    pub(crate) asked: Duration,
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
        offer: NamesOffer,
    ) -> Option<WantedLease> {
        self.make_room(now, dir);
        self.unpack_for_use(dir, used);
        let directory = self.directories.entry(dir).or_default();
        if directory.is_answered_by_delegation(now, dir, used) {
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
        let is_renewal = directory.lease != 0 && !directory.is_path;
        let is_worth_it = *times >= NEEDED_MIN || is_renewal || directory.is_own;
        let miss = directory.find_miss(dir, used, &self.files);
        let is_ending = match directory.is_path {
            true => now >= directory.until || miss.is_some(),
            false => now + PROLONG >= directory.until,
        };
        let names = miss.and_then(|it| directory.demand.count_miss(now, it, directory.size, offer));
        // Several threads of a program may each miss another name of a large directory.
        let is_wanted = match names {
            Some(names) if names.hashes != HashRange::ALL => true,
            Some(_) => directory.asking == 0,
            None => directory.asking == 0 && is_worth_it && is_ending,
        };
        let path = match used {
            _ if is_wanted && now >= directory.refused_until => None,
            DirectoryUse::Passage => Some(directory.choose_path_lease(now)?),
            _other => return None,
        };
        directory.asking += 1;
        if let Some(names) = names {
            directory.demand.note_request(now, names);
        }
        let is_same_kind = path.is_some() == directory.is_path;
        let lease = if is_same_kind { directory.lease } else { 0 };
        self.files.begin_request(dir);
        Some(WantedLease {
            query_stamp: self.query_stamp(),
            lease,
            names,
            path,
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
            let is_due = it.lease != 0
                && !it.is_path
                && it.until < now + period / 2
                && it.refused_until <= now;
            // A delegated directory would have to send its queued changes first.
            (is_due && it.asking == 0 && it.delegated_until.is_zero()).then_some(())?;
            it.asking += 1;
            self.files.begin_request(dir);
            let wanted = WantedLease {
                query_stamp,
                lease: it.lease,
                names: None,
                path: None,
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

    /// Records the answer to a request for a lease.
    pub(crate) fn record_answer(
        &mut self,
        now: Duration,
        sent: SentLeaseRequest,
        lease: Option<Lease>,
    ) {
        self.clock += 1;
        let files = self.take_lease(now, sent, lease);
        let origin = FileOrigin {
            dir: sent.dir,
            listing: self.directories.get(&sent.dir).map_or(0, |it| it.since),
        };
        // A page of a large directory may have had no room for further extents.
        let has_all_extents = sent.wanted.names.is_some_and(|wanted| {
            let HashRange { first, last } = wanted.hashes;
            wanted.with_extents && first == last
        });
        self.files.end_request(origin, files, has_all_extents);
    }

    /// Returns the files of the lease whose names this client has not changed meanwhile.
    fn take_lease(
        &mut self,
        now: Duration,
        sent: SentLeaseRequest,
        lease: Option<Lease>,
    ) -> Vec<(NameHash, LeasedFile)> {
        let query_stamp = sent.wanted.query_stamp;
        let Some(directory) = self.directories.get_mut(&sent.dir) else {
            return Vec::new();
        };
        directory.asking = directory.asking.saturating_sub(1);
        let is_path = sent.wanted.path.is_some();
        if is_path {
            directory.paths.note_answer(now, lease.as_ref());
        } else if lease.is_none() {
            directory.refused_until = now + REFUSED;
        }
        let Some(lease) = lease else {
            return Vec::new();
        };
        // Replies may overtake each other. One with another id is the later one only if the client
        // has asked for it after the current lease had arrived.
        let is_anew = lease.id != directory.lease;
        let known_since = match is_anew {
            true => directory.since,
            false => directory.first_asked,
        };
        if query_stamp.0 < known_since {
            return Vec::new();
        }
        self.names -= directory.names.weight();
        if is_anew {
            directory.restart(lease.id, query_stamp.0, self.clock);
            directory.is_path = is_path;
        }
        let changing = directory.states_of_changing(sent.dir);
        if let LeasedNames::Subdirectories(names) = &lease.names {
            directory.learn_subdirectories(sent.dir, names, query_stamp.0);
        }
        let told = lease.names.into_range();
        let files = told.map(|told| directory.learn_range(sent.dir, told, query_stamp.0));
        self.names += directory.names.weight();
        if changing != directory.states_of_changing(sent.dir) {
            directory.attributes = None; // the reply may have a change that their size lacks
        }
        directory.size = lease.attributes.size;
        if directory.recalled < query_stamp.0 {
            let until = sent.asked + Duration::from_millis(lease.ms.into());
            directory.until = if is_anew {
                until
            } else {
                until.max(directory.until)
            };
        } else if is_anew {
            directory.until = Duration::ZERO;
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
            directory.names.count().map(|size| Attributes {
                size,
                mtime,
                ctime,
                ..told
            })
        } else {
            None
        };
        files.unwrap_or_default()
    }
}
