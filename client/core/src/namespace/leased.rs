//! Tells a caller with a cache of its own, such as a mount, what the leases of the client cover.

use std::time::Duration;

use eggs_proto::shard::DirectoryCursor;
use eggs_proto::{Attributes, InodeId, Name};

use crate::ListingPage;
use crate::client::Client;
use crate::leases::boot_time;
use crate::leases::{DirectoryUse, NameState};

/// How long callers may cache the names and attributes of a snapshot. Any time would be correct.
const FROZEN_TTL: Duration = Duration::from_secs(24 * 3600);

impl Client {
    /// Returns for how long a name keeps standing for this inode, or stays free with `None`. Only
    /// this client can change it sooner. Zero if no lease says so. A snapshot needs no lease.
    pub fn name_ttl(&self, dir: InodeId, name: &Name, inode: Option<InodeId>) -> Duration {
        if dir.is_frozen() {
            // A restricted client learns from a lookup where a file is, and may forget that.
            let is_file = inode.is_some_and(|inode| !inode.is_directory());
            let needs_place = is_file && self.inner.shards.places.is_some();
            return if needs_place {
                Duration::ZERO
            } else {
                FROZEN_TTL
            };
        }
        let (cache, now) = (&self.inner.shards.leases.lock().cache, boot_time());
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
        let (cache, now) = (&self.inner.shards.leases.lock().cache, boot_time());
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
        let (cache, now) = (&self.inner.shards.leases.lock().cache, boot_time());
        let NameState::Inode(inode, _) = cache.name_state(now, dir, name) else {
            return None;
        };
        cache.attributes(now, inode)
    }

    /// Asks in one request for the leases of directories that the caller is about to list. They
    /// must be on one shard. A restricted client asks for none.
    pub async fn lease_ahead(&self, dirs: &[InodeId]) {
        if self.inner.shards.places.is_none() {
            self.inner
                .metadata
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
            .metadata
            .ensure_lease(dir, DirectoryUse::Listing(after), self.deadline())
            .await;
        let cache = &mut inner.shards.leases.lock().cache;
        cache.list_page(boot_time(), dir, after, limit.max(1) as usize)
    }
}
