//! Answers from leases, and the requests that acquire and renew them.

use std::time::Duration;

use eggs_cluster::{Deadline, GroupCall};
use eggs_proto::shard::{Dentry, LeaseRequest, ListEntry, ShardCall, ShardReply, ShardRequest};
use eggs_proto::{Attributes, InodeId, LEASE_MS, Name};

use super::directory_cache::{DirectoryUse, KnownContent, NameState, QueryStamp, SentLeaseRequest};
use super::{DirectoryLeases, boot_time};
use crate::client::{Client, Inner};
use crate::raw::QUERY_ATTEMPT;

/// How long callers may cache the names and attributes of a snapshot. Any time would be correct.
const FROZEN_TTL: Duration = Duration::from_secs(24 * 3600);

impl Client {
    /// Returns for how long a name keeps standing for this inode, or stays free with `None`. Only
    /// this client can change it sooner. Zero if no lease says so. A snapshot needs no lease.
    pub fn name_ttl(&self, dir: InodeId, name: &Name, inode: Option<InodeId>) -> Duration {
        if dir.is_frozen() {
            // A restricted client learns from a lookup where a file is, and may forget that.
            let is_file = inode.is_some_and(|inode| !inode.is_directory());
            let needs_place = is_file && self.inner.places.is_some();
            return if needs_place {
                Duration::ZERO
            } else {
                FROZEN_TTL
            };
        }
        let (cache, now) = (&self.inner.leases.0.lock().cache, boot_time());
        match cache.name_state(now, dir, name) {
            NameState::Free if inode.is_none() => cache.lease_left(now, dir),
            NameState::Inode(known, _) if inode == Some(known) => cache.lease_left(now, dir),
            NameState::Free | NameState::Inode(..) | NameState::Unknown => Duration::ZERO,
        }
    }

    /// Returns for how long an inode keeps these attributes. Only this client can change them
    /// sooner. Zero if no lease says so. A snapshot needs no lease.
    pub fn attributes_ttl(&self, attributes: &Attributes) -> Duration {
        if attributes.inode.is_frozen() {
            return FROZEN_TTL;
        }
        let (cache, now) = (&self.inner.leases.0.lock().cache, boot_time());
        let is_known = cache.attributes(now, attributes.inode) == Some(*attributes);
        let dir = cache.covering_dir(attributes.inode).filter(|_| is_known);
        dir.map_or(Duration::ZERO, |dir| cache.lease_left(now, dir))
    }

    /// Lists a whole directory by a lease, for a caller that is going to look its names up.
    ///
    /// Returns `None` if the directory has more than [`eggs_proto::LEASED_NAMES_MAX`] names, is
    /// being changed or is read-only; then use [`Client::list`]. Only some entries have attributes.
    pub async fn list_leased(&self, dir: InodeId) -> Option<Vec<ListEntry>> {
        let inner = &self.inner;
        inner
            .ensure_lease(dir, DirectoryUse::Listing, self.deadline())
            .await;
        inner.leases.0.lock().cache.listing(boot_time(), dir)
    }
}

impl Inner {
    /// Returns the cached dentry of a name, or `Some(None)` if the name is free. The dentry has
    /// attributes if they are cached, too. Returns `None` if the client must ask the shard.
    pub(crate) async fn known_name(
        &self,
        dir: InodeId,
        name: &Name,
        deadline: Deadline,
    ) -> Option<Option<Dentry>> {
        if name.is_catalog() {
            return None; // no lease covers it, so it does not count as a miss
        }
        self.ensure_lease(dir, DirectoryUse::Lookup(name), deadline)
            .await;
        let (cache, now) = (&self.leases.0.lock().cache, boot_time());
        match cache.name_state(now, dir, name) {
            NameState::Free => Some(None),
            NameState::Inode(inode, created) => {
                let attributes = cache.attributes(now, inode);
                // One query answers for the name and the attributes of any other file.
                (inode.is_directory() || attributes.is_some()).then_some(Some(Dentry {
                    inode,
                    created,
                    attributes,
                }))
            }
            NameState::Unknown => None,
        }
    }

    /// Returns the cached attributes of an inode.
    pub(crate) async fn known_attributes(
        &self,
        inode: InodeId,
        deadline: Deadline,
    ) -> Option<Attributes> {
        let dir = self.leases.0.lock().cache.covering_dir(inode)?;
        self.ensure_lease(dir, DirectoryUse::Attributes, deadline)
            .await;
        self.leases.0.lock().cache.attributes(boot_time(), inode)
    }

    /// Returns the cached extents of a file.
    pub(crate) async fn known_content(
        &self,
        file: InodeId,
        deadline: Deadline,
    ) -> Option<KnownContent> {
        let dir = self.leases.0.lock().cache.covering_dir(file)?;
        self.ensure_lease(dir, DirectoryUse::Open(file), deadline)
            .await;
        self.leases.0.lock().cache.content(boot_time(), file)
    }

    /// Returns up to `count` files with blocks that follow a file in the listing of its directory.
    pub(crate) fn following_contents(&self, file: InodeId, count: usize) -> Vec<KnownContent> {
        self.leases
            .0
            .lock()
            .cache
            .following_files(boot_time(), file, count)
    }

    /// Returns a stamp for a query whose answer goes into the cache. Call this before sending it.
    pub(crate) fn query_stamp(&self) -> QueryStamp {
        self.leases.0.lock().cache.query_stamp()
    }

    /// Caches the dentry that the shard returned for a name.
    pub(crate) fn learn_name(
        &self,
        dir: InodeId,
        name: &Name,
        query_stamp: QueryStamp,
        found: Option<&Dentry>,
    ) {
        let stands = found.map_or(NameState::Free, |dentry| {
            NameState::Inode(dentry.inode, dentry.created)
        });
        let cache = &mut self.leases.0.lock().cache;
        cache.learn_name(boot_time(), dir, name, query_stamp, stands);
    }

    /// Caches the attributes that the shard returned for a directory.
    pub(crate) fn learn_attributes(&self, query_stamp: QueryStamp, attributes: &Attributes) {
        let mut state = self.leases.0.lock();
        state
            .cache
            .learn_attributes(boot_time(), query_stamp, *attributes);
    }

    /// Acquires or renews the lease of a directory that the client uses often.
    async fn ensure_lease(&self, dir: InodeId, used: DirectoryUse<'_>, deadline: Deadline) {
        if dir.is_read_only() {
            return;
        }
        let asked = boot_time();
        let (client, recall_owner, wanted) = {
            let mut state = self.leases.0.lock();
            let wanted = state.cache.record_use(asked, dir, used);
            (state.client, state.recall_owner, wanted)
        };
        let Some(wanted) = wanted else {
            return;
        };
        let mut asking = LeaseAttempt {
            leases: &self.leases,
            client,
            sent: SentLeaseRequest {
                dir,
                query_stamp: wanted.query_stamp,
                asked,
            },
            lease: None,
        };
        let shard = dir.shard();
        let request = ShardRequest::Lease(LeaseRequest {
            client,
            dir,
            known: wanted.known,
            names_max: wanted.names_max,
            detail: wanted.detail,
            recall_owner: self.config.accepts_long_leases.then_some(recall_owner),
        });
        let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
        // Without a leader there is no lease. Then the caller sends its own query and waits for
        // that.
        let deadline = deadline.at_most(QUERY_ATTEMPT);
        if let Ok(ShardReply::Leased(lease)) = self.cluster.call_group(&call, deadline).await {
            if lease.as_ref().is_some_and(|it| u64::from(it.ms) > LEASE_MS) {
                self.await_lease_recalls(shard);
            }
            asking.lease = lease;
        }
    }
}

/// An attempt to get a lease. Dropped without one, it counts as refused.
struct LeaseAttempt<'a> {
    leases: &'a DirectoryLeases,
    client: u64,
    sent: SentLeaseRequest,
    lease: Option<eggs_proto::shard::Lease>,
}

impl Drop for LeaseAttempt<'_> {
    fn drop(&mut self) {
        let mut state = self.leases.0.lock();
        if state.client == self.client {
            state
                .cache
                .record_answer(boot_time(), self.sent, self.lease.take());
        }
    }
}
