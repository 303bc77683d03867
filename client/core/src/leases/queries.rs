//! Answers from leases, and the requests that acquire and renew them.

use std::time::Duration;

use eggs_cluster::{Deadline, GroupCall};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    Dentry, DirectoryCursor, LeaseRequest, LeasedNames, ShardCall, ShardReply, ShardRequest,
};
use eggs_proto::{Attributes, InodeId, LEASE_MS, LEASED_RANGES, Name};
use futures::future::BoxFuture;

use super::directory_cache::{
    DirectoryUse, KnownContent, NameState, NamesOffer, PathLease, QueryStamp, SentLeaseRequest,
    WantedLease,
};
use super::{DirectoryLeases, QueueNeed, boot_time};
use crate::ListingPage;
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
            // The lease of `.snapshots` may end before a delegation of its directory.
            NameState::Inode(known, _) if inode == Some(known) => match known.catalog_owner() {
                Some(_) => cache.lease_left(now, known),
                None => cache.lease_left(now, dir),
            },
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
        let Some(mut known) = cache.attributes(now, attributes.inode) else {
            return Duration::ZERO;
        };
        if known.inode.is_directory() {
            known.size = known.size.max(attributes.size); // a mount counts its hidden files
        }
        match known == *attributes {
            true => cache.lease_left(now, known.inode),
            false => Duration::ZERO,
        }
    }

    /// Returns the attributes of what a name refers to, if leases cover both. Sends no request.
    pub fn leased_entry(&self, dir: InodeId, name: &Name) -> Option<Attributes> {
        let (cache, now) = (&self.inner.leases.0.lock().cache, boot_time());
        let NameState::Inode(inode, _) = cache.name_state(now, dir, name) else {
            return None;
        };
        cache.attributes(now, inode)
    }

    /// Asks in one request for the leases of directories that the caller is about to list. They
    /// must be on one shard. A restricted client asks for none.
    pub async fn lease_ahead(&self, dirs: &[InodeId]) {
        if self.inner.places.is_none() {
            self.inner
                .ensure_leases(dirs, DirectoryUse::Listing(None), self.deadline())
                .await;
        }
    }

    /// Like [`Client::list`], but by a lease, for a caller that is going to look the names up.
    ///
    /// Returns `None` if the directory is being changed or is `.snapshots`; then use
    /// [`Client::list`]. Only some entries have attributes.
    pub async fn list_leased(
        &self,
        dir: InodeId,
        after: Option<&DirectoryCursor>,
        limit: u32,
    ) -> Option<ListingPage> {
        let inner = &self.inner;
        inner
            .ensure_lease(dir, DirectoryUse::Listing(after), self.deadline())
            .await;
        let cache = &mut inner.leases.0.lock().cache;
        cache.list_page(boot_time(), dir, after, limit.max(1) as usize)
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
        if let Some(tree) = (dir.catalog_owner()).or(name.is_catalog().then_some(dir)) {
            self.ensure_lease(tree, DirectoryUse::FileAttributes, deadline)
                .await;
            let cache = &self.leases.0.lock().cache;
            return cache.catalog_dentry(boot_time(), dir, name).map(Some);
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
        if inode.is_frozen() && inode.is_directory() {
            return None; // the cache of snapshots has them from the parent
        }
        let dir = self.find_covering_dir(inode)?;
        let serves_paths = self.config.accepts_long_leases && self.has_all_leases();
        let used = match inode == dir {
            true if serves_paths => DirectoryUse::Passage,
            true => DirectoryUse::Attributes,
            false => DirectoryUse::FileAttributes,
        };
        self.ensure_lease(dir, used, deadline).await;
        self.leases.0.lock().cache.attributes(boot_time(), inode)
    }

    /// Returns the directory whose lease covers an inode or has covered it, also if it is packed.
    fn find_covering_dir(&self, inode: InodeId) -> Option<InodeId> {
        let cache = &mut self.leases.0.lock().cache;
        cache.unpack_file(inode);
        cache.covering_dir(inode)
    }

    /// The inode of a name, if a lease says so. Sends no request.
    pub(crate) fn leased_inode(&self, entry: &EntryName) -> Option<InodeId> {
        let cache = &self.leases.0.lock().cache;
        let known = cache.last_inode(entry.dir, &entry.name);
        known.filter(|_| !cache.lease_left(boot_time(), entry.dir).is_zero())
    }

    /// Notes a directory that this client has made.
    pub(crate) fn learn_own_directory(&self, dir: InodeId) {
        self.leases
            .0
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
        self.places.is_none().then_some(())?; // a restricted client gets no extents
        let dir = self.find_covering_dir(file)?;
        self.ensure_lease(dir, DirectoryUse::Open(file), deadline)
            .await;
        self.leases.0.lock().cache.content(boot_time(), file)
    }

    /// Returns up to `count` files with blocks that follow a file in the listing of its directory.
    pub(crate) fn following_contents(&self, file: InodeId, count: usize) -> Vec<KnownContent> {
        self.leases.0.lock().cache.following_files(file, count)
    }

    /// Drops the cached extents of a file, because a reader has missed one of its blocks.
    pub(crate) fn forget_extents(&self, file: InodeId) {
        self.leases.0.lock().cache.forget_extents(file);
    }

    /// Returns true if this client gets path leases, and leases of frozen directories.
    fn has_all_leases(&self) -> bool {
        self.places.is_none() && self.names_offer() == NamesOffer::Ranges
    }

    fn names_offer(&self) -> NamesOffer {
        match self.cluster.map().level.permits(&LEASED_RANGES) {
            true => NamesOffer::Ranges,
            false => NamesOffer::Whole,
        }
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
        // A leader of 0.3.0 takes and deletes snapshots without waiting for leases.
        let covers_catalog = self.names_offer() == NamesOffer::Ranges;
        let (cache, now) = (&mut self.leases.0.lock().cache, boot_time());
        cache.learn_name(now, dir, name, query_stamp, stands);
        if let Some(dentry) = found.filter(|_| covers_catalog) {
            cache.learn_catalog(now, (dir, name), query_stamp, *dentry);
        }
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
        self.ensure_leases(&[dir], used, deadline).await;
    }

    /// The same for directories of one shard, with one request.
    fn ensure_leases<'a>(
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
                let mut state = self.leases.0.lock();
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
                    && self.places.is_none()
                {
                    wanted.append(&mut state.cache.join_renewal(asked, dir.shard()));
                }
                (
                    state.client,
                    self.config
                        .accepts_long_leases
                        .then_some(state.recall_owner),
                )
            };
            let prepare = |(dir, wanted): (InodeId, WantedLease)| {
                let (known, names_max, detail) = wanted.to_fields(offer);
                let attempt = LeaseAttempt {
                    leases: &self.leases,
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
            self.await_queue(QueueNeed::Directory(request.dir)).await;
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
                self.leases.0.lock().cache.forget_refusal(dir);
                continue;
            };
            let is_recallable = attempt.sent.wanted.path == Some(PathLease::Recallable);
            match &mut lease {
                Some(lease) if dir.is_frozen() => {
                    self.frozen.take_directories(lease);
                    if self.config.cache.is_some() {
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
        let mut state = self.leases.0.lock();
        if state.client == self.client {
            state
                .cache
                .record_answer(boot_time(), self.sent, self.lease.take());
        }
    }
}
