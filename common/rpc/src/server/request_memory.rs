//! Shares the memory for requests among the peers of a server (ADR 80).
//!
//! | peer | takes from |
//! |---|---|
//! | a server | the pool, or a reserve for servers if the pool is short |
//! | a client with the client secret | the pool |
//! | an identity | its share, then the share of all identities, then the pool |
//!
//! **Invariant:** a request waits for a limit only while it holds nothing of a wider one. So a peer
//! that has used up its share delays no other.

use std::sync::Arc;

use eggs_proto::hello::PeerRole;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Smaller requests do not count against the share of all identities. So identities that stall
/// together cannot stop the small requests of another one.
const SMALL_BYTES: usize = 16 << 10;

/// A number of bytes that requests take in the order of their arrival.
#[derive(Debug)]
pub(super) struct MemoryLimit {
    bytes: u32,
    free: Arc<Semaphore>,
}

impl MemoryLimit {
    fn new(bytes: usize) -> Self {
        let bytes = u32::try_from(bytes.clamp(1, Semaphore::MAX_PERMITS)).unwrap_or(u32::MAX);
        let free = Arc::new(Semaphore::new(bytes as usize));
        Self { bytes, free }
    }

    /// A request that is larger than the limit takes all of it.
    fn charge(&self, length: usize) -> u32 {
        u32::try_from(length).unwrap_or(u32::MAX).min(self.bytes)
    }

    fn try_take(&self, length: usize) -> Option<OwnedSemaphorePermit> {
        self.free
            .clone()
            .try_acquire_many_owned(self.charge(length))
            .ok()
    }

    async fn take(&self, length: usize) -> Option<OwnedSemaphorePermit> {
        match self.try_take(length) {
            // The semaphore is never closed.
            None => self
                .free
                .clone()
                .acquire_many_owned(self.charge(length))
                .await
                .ok(),
            taken => taken,
        }
    }
}

/// The memory of one server.
#[derive(Debug)]
pub(super) struct RequestMemory {
    pool: MemoryLimit,
    identities: MemoryLimit,
    reserve: MemoryLimit,
}

/// The memory of one request. Dropping it frees the memory.
#[derive(Debug)]
pub(super) struct MemoryGrant {
    _permits: [Option<OwnedSemaphorePermit>; 3],
}

impl RequestMemory {
    pub(super) fn new(pool_bytes: usize) -> Self {
        Self {
            pool: MemoryLimit::new(pool_bytes),
            identities: MemoryLimit::new(pool_bytes / 2),
            reserve: MemoryLimit::new(pool_bytes / 4),
        }
    }

    /// Makes the share of one identity.
    pub(super) fn new_share(&self) -> MemoryLimit {
        MemoryLimit::new(self.pool.bytes as usize / 4)
    }

    /// Waits for the memory of a request of `length` bytes. Only an identity has a `share`.
    pub(super) async fn take(
        &self,
        role: PeerRole,
        share: Option<&MemoryLimit>,
        length: usize,
    ) -> MemoryGrant {
        let permits = match (share, role) {
            (Some(share), _) => {
                let length = share.charge(length) as usize;
                let own = share.take(length).await;
                let common = match length {
                    ..=SMALL_BYTES => None,
                    _ => self.identities.take(length).await,
                };
                [own, common, self.pool.take(length).await]
            }
            (None, PeerRole::Client) => [self.pool.take(length).await, None, None],
            (None, PeerRole::Server) => {
                let permit = tokio::select! {
                    biased;
                    permit = self.pool.take(length) => permit,
                    permit = self.reserve.take(length) => permit,
                };
                [permit, None, None]
            }
        };
        MemoryGrant { _permits: permits }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const POOL: usize = 1 << 20;

    fn take_now(
        memory: &RequestMemory,
        role: PeerRole,
        share: Option<&MemoryLimit>,
        length: usize,
    ) -> Option<MemoryGrant> {
        memory.take(role, share, length).now_or_never()
    }

    #[tokio::test]
    async fn identities_that_stall_leave_memory_for_all_others() {
        let memory = RequestMemory::new(POOL);
        let shares = [(); 3].map(|()| memory.new_share());
        let of = |identity: usize, length| {
            take_now(&memory, PeerRole::Client, Some(&shares[identity]), length)
        };
        let _first = of(0, 100 * POOL).unwrap();
        assert!(of(0, 1).is_none());
        let second = of(1, POOL).unwrap();
        assert!(of(2, SMALL_BYTES + 1).is_none());
        assert!(of(2, SMALL_BYTES).is_some());
        assert!(take_now(&memory, PeerRole::Client, None, POOL / 2).is_some());
        drop(second);
        assert!(of(2, POOL).is_some());
    }

    #[tokio::test]
    async fn servers_have_a_reserve_that_no_client_gets() {
        let memory = RequestMemory::new(POOL);
        let _all = take_now(&memory, PeerRole::Client, None, POOL).unwrap();
        assert!(take_now(&memory, PeerRole::Client, None, 1).is_none());
        let _reserve = take_now(&memory, PeerRole::Server, None, POOL).unwrap();
        assert!(take_now(&memory, PeerRole::Server, None, 1).is_none());
    }
}
