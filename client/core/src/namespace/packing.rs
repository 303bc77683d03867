//! Lets a long-lived program shrink the caches of its client while they are idle
//! (`docs/design/performance.md`).

use eggs_collections::PackedMap;

use crate::client::Client;
use crate::leases::boot_time;

/// The inodes that the client packs at once. Lookups wait for that.
const SLICE_INODES: usize = 256;

impl Client {
    /// Returns the number of cached directories, names and files that are not packed.
    pub fn unpacked_entries(&self) -> usize {
        self.inner.shards.leases.lock().cache.unpacked_count()
    }

    /// Packs the cached files and the idle directories into about a tenth of their memory. That
    /// costs no later request. Blocks for a few microseconds for each.
    pub fn pack_caches(&self) {
        let state = &self.inner.shards.leases;
        let mut inodes = state.lock().cache.list_packable(boot_time());
        PackedMap::sort_inodes(&mut inodes);
        for slice in inodes.chunks(SLICE_INODES) {
            state.lock().cache.pack_inodes(boot_time(), slice);
        }
        state.lock().cache.shrink_tables();
        self.inner.metadata.policies.drop_expired();
    }
}
