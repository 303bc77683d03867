//! Answers from leases, and the requests that acquire and renew them.

use crate::leases::{DirectoryLeases, boot_time};
use crate::leases::{
    DirectoryUse, KnownContent, NameState, NamesOffer, PathLease, QueryStamp, SentLeaseRequest,
    WantedLease,
};
use crate::shards::QUERY_ATTEMPT;
use crate::shards::QueueNeed;
use eggs_cluster::{Deadline, GroupCall};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{Dentry, LeaseRequest, LeasedNames, ShardCall, ShardReply, ShardRequest};
use eggs_proto::{Attributes, InodeId, LEASE_MS, LEASED_RANGES, Name};
use futures::future::BoxFuture;

use super::MetadataCache;

impl MetadataCache {
    /// Returns the cached dentry of a name, or `Some(None)` if the name is free. The dentry has
    /// attributes if they are cached, too. Returns `None` if the client must ask the shard.
    pub(crate) async fn known_name(
        &self,
        dir: InodeId,
        name: &Name,
        deadline: Deadline,
    ) -> Option<Option<Dentry>> {
        if let Some(tree) = (dir.catalog_owner()).or(name.is_catalog().then_some(dir)) {
            self.ensure_lease(tree, DirectoryUse::FileAttributes, deadline)
                .await;
            let cache = &self.shards.leases.lock().cache;
            return cache.catalog_dentry(boot_time(), dir, name).map(Some);
        }
        self.ensure_lease(dir, DirectoryUse::Lookup(name), deadline)
            .await;
        let (cache, now) = (&self.shards.leases.lock().cache, boot_time());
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
        if inode.is_frozen() && inode.is_directory() {
            return None; // the cache of snapshots has them from the parent
        }
        let dir = self.find_covering_dir(inode)?;
        let serves_paths = self.accepts_long_leases && self.has_all_leases();
        let used = match inode == dir {
            true if serves_paths => DirectoryUse::Passage,
            true => DirectoryUse::Attributes,
            false => DirectoryUse::FileAttributes,
        };
        self.ensure_lease(dir, used, deadline).await;
        self.shards
            .leases
            .lock()
            .cache
            .attributes(boot_time(), inode)
    }

    /// Returns the directory whose lease covers an inode or has covered it, also if it is packed.
    fn find_covering_dir(&self, inode: InodeId) -> Option<InodeId> {
        let cache = &mut self.shards.leases.lock().cache;
        cache.unpack_file(inode);
        cache.covering_dir(inode)
    }

    /// The inode of a name, if a lease says so. Sends no request.
    pub(crate) fn leased_inode(&self, entry: &EntryName) -> Option<InodeId> {
        let cache = &self.shards.leases.lock().cache;
        let known = cache.last_inode(entry.dir, &entry.name);
        known.filter(|_| !cache.lease_left(boot_time(), entry.dir).is_zero())
    }

    /// Notes a directory that this client has made.
    pub(crate) fn learn_own_directory(&self, dir: InodeId) {
        self.shards
            .leases
            .lock()
            .cache
            .note_own_directory(boot_time(), dir);
    }

    /// Returns the cached extents of a file.
    pub(crate) async fn known_content(
        &self,
        file: InodeId,
        deadline: Deadline,
    ) -> Option<KnownContent> {
        self.shards.places.is_none().then_some(())?; // a restricted client gets no extents
        let dir = self.find_covering_dir(file)?;
        self.ensure_lease(dir, DirectoryUse::Open(file), deadline)
            .await;
        self.shards.leases.lock().cache.content(boot_time(), file)
    }

    /// Returns up to `count` files with blocks that follow a file in the listing of its directory.
    pub(crate) fn following_contents(&self, file: InodeId, count: usize) -> Vec<KnownContent> {
        self.shards.leases.lock().cache.following_files(file, count)
    }

    /// Drops the cached extents of a file, because a reader has missed one of its blocks.
    pub(crate) fn forget_extents(&self, file: InodeId) {
        self.shards.leases.lock().cache.forget_extents(file);
    }

    /// Returns true if this client gets path leases, and leases of frozen directories.
    fn has_all_leases(&self) -> bool {
        self.shards.places.is_none() && self.names_offer() == NamesOffer::Ranges
    }

    fn names_offer(&self) -> NamesOffer {
        match self.shards.cluster.map().level.permits(&LEASED_RANGES) {
            true => NamesOffer::Ranges,
            false => NamesOffer::Whole,
        }
    }

    /// Returns a stamp for a query whose answer goes into the cache. Call this before sending it.
    pub(crate) fn query_stamp(&self) -> QueryStamp {
        self.shards.leases.lock().cache.query_stamp()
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
        // A leader of 0.3.0 takes and deletes snapshots without waiting for leases.
        let covers_catalog = self.names_offer() == NamesOffer::Ranges;
        let (cache, now) = (&mut self.shards.leases.lock().cache, boot_time());
        cache.learn_name(now, dir, name, query_stamp, stands);
        if let Some(dentry) = found.filter(|_| covers_catalog) {
            cache.learn_catalog(now, (dir, name), query_stamp, *dentry);
        }
    }

    /// Caches the attributes that the shard returned for a directory.
    pub(crate) fn learn_attributes(&self, query_stamp: QueryStamp, attributes: &Attributes) {
        let mut state = self.shards.leases.lock();
        state
            .cache
            .learn_attributes(boot_time(), query_stamp, *attributes);
    }

    /// Acquires or renews the lease of a directory that the client uses often.
    pub(crate) async fn ensure_lease(
        &self,
        dir: InodeId,
        used: DirectoryUse<'_>,
        deadline: Deadline,
    ) {
        self.ensure_leases(&[dir], used, deadline).await;
    }

    /// The same for directories of one shard, with one request.
    pub(crate) fn ensure_leases<'a>(
        &'a self,
        dirs: &'a [InodeId],
        used: DirectoryUse<'a>,
        deadline: Deadline,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (asked, offer, mut wanted) = (boot_time(), self.names_offer(), Vec::new());
            let is_leasable =
                |dir: &&InodeId| !dir.is_read_only() || (dir.is_frozen() && self.has_all_leases());
            let (client, recall_owner) = {
                let mut state = self.shards.leases.lock();
                for &dir in dirs.iter().filter(is_leasable) {
                    wanted.extend(
                        state
                            .cache
                            .record_use(asked, dir, used, offer)
                            .map(|it| (dir, it)),
                    );
                }
                if let [(dir, only)] = wanted[..]
                    && only.is_renewal()
                    && self.shards.places.is_none()
                {
                    wanted.append(&mut state.cache.join_renewal(asked, dir.shard()));
                }
                (
                    state.client,
                    self.accepts_long_leases.then_some(state.recall_owner),
                )
            };
            let prepare = |(dir, wanted): (InodeId, WantedLease)| {
                let (known, names_max, detail) = wanted.to_fields(offer);
                let attempt = LeaseAttempt {
                    leases: &self.shards.leases,
                    client,
                    sent: SentLeaseRequest { dir, wanted, asked },
                    lease: None,
                };
                let request = LeaseRequest {
                    client,
                    dir,
                    known,
                    names_max,
                    detail,
                    recall_owner: recall_owner.filter(|_| wanted.path != Some(PathLease::Brief)),
                };
                (attempt, request)
            };
            if !wanted.is_empty() {
                let (attempts, requests) = wanted.into_iter().map(prepare).unzip();
                Box::pin(self.request_leases(attempts, requests, deadline)).await;
            }
        })
    }

    async fn request_leases(
        &self,
        attempts: Vec<LeaseAttempt<'_>>,
        mut requests: Vec<LeaseRequest>,
        deadline: Deadline,
    ) {
        for request in &requests {
            self.shards
                .await_queue(QueueNeed::Directory(request.dir))
                .await;
        }
        let shard = requests[0].dir.shard();
        let request = match requests.len() {
            1 => ShardRequest::Lease(requests.swap_remove(0)),
            _ => ShardRequest::Leases(requests),
        };
        let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
        // Without a leader there is no lease. Then the caller sends its own query and waits for
        // that.
        let mut leases = match self
            .shards
            .cluster
            .call_group(&call, deadline.at_most(QUERY_ATTEMPT))
            .await
        {
            Ok(ShardReply::Leased(lease)) => vec![lease].into_iter(),
            Ok(ShardReply::ManyLeased(leases)) => leases.into_iter(),
            Ok(_) | Err(_) => return,
        };
        for mut attempt in attempts {
            let dir = attempt.sent.dir;
            let Some(mut lease) = leases.next() else {
                drop(attempt);
                self.shards.leases.lock().cache.forget_refusal(dir);
                continue;
            };
            let is_recallable = attempt.sent.wanted.path == Some(PathLease::Recallable);
            match &mut lease {
                Some(lease) if dir.is_frozen() => {
                    self.frozen.take_directories(lease);
                    if self.wants_sources {
                        Box::pin(self.fetch_sources(files_with_blocks(&lease.names))).await;
                    }
                }
                Some(lease) if is_recallable || u64::from(lease.ms) > LEASE_MS => {
                    self.await_lease_recalls(shard);
                }
                Some(_) | None => {}
            }
            if let Some(parent) = lease.as_ref().and_then(|it| it.inherits_from) {
                self.policies.note_inheritance(dir, parent);
            }
            attempt.lease = lease;
        }
    }
}

/// The files whose extents a lease has told, unless their content is inline.
fn files_with_blocks(names: &LeasedNames) -> Vec<InodeId> {
    let (LeasedNames::All(names) | LeasedNames::Range(_, names)) = names else {
        return Vec::new();
    };
    let files = names.iter().filter_map(|it| it.file.as_ref());
    let files = files.filter(|it| it.extents.is_some() && it.attributes.physical_bytes > 0);
    files.map(|it| it.attributes.inode).collect()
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
        let mut state = self.leases.lock();
        if state.client == self.client {
            state
                .cache
                .record_answer(boot_time(), self.sent, self.lease.take());
        }
    }
}
