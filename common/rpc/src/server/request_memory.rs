//! Allowances the memory for requests among the peers of a server (ADR 80).
//!
//! The memory has two halves. A request takes from the first one step by step, as its bytes arrive.
//! Half-received requests could fill that half, and none could finish. So a request that gets no
//! step takes all that it still lacks from the second half. In each half:
//!
//! | peer | takes from |
//! |---|---|
//! | a server | the pool, or a reserve for servers if the pool is short |
//! | a client with the client secret | the allowance of its host, then the pool |
//! | an identity | its allowance, then the allowance of all identities, then the pool |
//!
//! **Invariant:** a request that has memory of the second half never waits for memory again. So
//! requests cannot deadlock.
//!
//! **Invariant:** a step waits for the narrowest limit first. So a peer that has used up its
//! allowance holds no place in the queue of the pool.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::unread_replies::UnreadReplies;
use crate::ConnectionOwner;

/// Steps grow from this size with the bytes that have arrived.
const STEP_BYTES_MIN: usize = 64 << 10;
const STEP_BYTES_MAX: usize = 1 << 20;
/// Smaller requests do not count against the allowance of all identities. So identities that stall
/// together cannot stop the small requests of another one.
const SMALL_BYTES: usize = 16 << 10;

/// A number of bytes that requests take in the order of their arrival.
#[derive(Debug)]
struct MemoryLimit {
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
    fn permits_for(&self, length: usize) -> u32 {
        u32::try_from(length).unwrap_or(u32::MAX).min(self.bytes)
    }

    fn try_reserve(&self, length: usize) -> Option<OwnedSemaphorePermit> {
        self.free
            .clone()
            .try_acquire_many_owned(self.permits_for(length))
            .ok()
    }

    async fn reserve(&self, length: usize) -> Option<OwnedSemaphorePermit> {
        match self.try_reserve(length) {
            // The semaphore is never closed.
            None => self
                .free
                .clone()
                .acquire_many_owned(self.permits_for(length))
                .await
                .ok(),
            taken => taken,
        }
    }
}

/// What one step holds of each limit.
type StepPermits = [Option<OwnedSemaphorePermit>; 3];

/// The allowance of one client in one half.
#[derive(Debug)]
enum AllowanceLimit {
    Host(MemoryLimit),
    Identity(MemoryLimit),
}

#[derive(Debug)]
struct MemoryHalf {
    pool: MemoryLimit,
    identities: MemoryLimit,
    reserve: MemoryLimit,
}

impl MemoryHalf {
    fn new(bytes: usize) -> Self {
        Self {
            pool: MemoryLimit::new(bytes),
            identities: MemoryLimit::new(bytes / 2),
            reserve: MemoryLimit::new(bytes / 4),
        }
    }

    fn new_allowance(&self, owner: &ConnectionOwner) -> AllowanceLimit {
        let quarter = self.pool.bytes as usize / 4;
        match owner {
            // A stuck disk can hold half of the pool, and the host must still reach other disks.
            ConnectionOwner::Host(_) => AllowanceLimit::Host(MemoryLimit::new(3 * quarter)),
            ConnectionOwner::Identity(_) => AllowanceLimit::Identity(MemoryLimit::new(quarter)),
        }
    }

    /// Waits for `bytes` more for a request.
    async fn reserve(
        &self,
        allowance: Option<&AllowanceLimit>,
        request: &MemoryPermit,
        bytes: usize,
    ) -> StepPermits {
        // More than that would have to wait for identities that stall.
        let bytes = bytes.min((self.pool.bytes - self.identities.bytes) as usize);
        match allowance {
            Some(AllowanceLimit::Identity(allowance)) => {
                let bytes = allowance.permits_for(bytes) as usize;
                let own = allowance.reserve(bytes).await;
                let common = match request.length {
                    ..=SMALL_BYTES => None,
                    _ => self.identities.reserve(bytes).await,
                };
                [own, common, self.pool.reserve(bytes).await]
            }
            Some(AllowanceLimit::Host(allowance)) => [
                allowance.reserve(bytes).await,
                self.pool.reserve(bytes).await,
                None,
            ],
            None => tokio::select! {
                biased;
                permit = self.pool.reserve(bytes) => [permit, None, None],
                permit = self.reserve.reserve(bytes) => [permit, None, None],
            },
        }
    }
}

/// The memory that all connections of one identity, or of one host with the client secret, share.
#[derive(Debug)]
pub(super) struct ClientAllowance {
    arriving: AllowanceLimit,
    finishing: AllowanceLimit,
    pub(super) replies: Arc<UnreadReplies>,
}

/// The memory of one request. Dropping it frees the memory.
#[derive(Debug)]
pub(super) struct MemoryPermit {
    length: usize,
    permitted: usize,
    permits: Vec<StepPermits>,
}

impl MemoryPermit {
    /// An empty permit for a request of `length` bytes.
    pub(super) const fn new(length: usize) -> Self {
        Self {
            length,
            permitted: 0,
            permits: Vec::new(),
        }
    }
}

#[derive(Debug)]
pub(super) struct RequestMemory {
    arriving: MemoryHalf,
    finishing: MemoryHalf,
    /// A request keeps its allowance alive, so that reconnecting gains nothing.
    allowances: Mutex<HashMap<ConnectionOwner, Weak<ClientAllowance>>>,
}

impl RequestMemory {
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            arriving: MemoryHalf::new(bytes / 2),
            finishing: MemoryHalf::new(bytes / 2),
            allowances: Mutex::default(),
        }
    }

    pub(super) fn allowance_of(&self, owner: ConnectionOwner) -> Arc<ClientAllowance> {
        let mut allowances = self.allowances.lock();
        if let Some(allowance) = allowances.get(&owner).and_then(Weak::upgrade) {
            return allowance;
        }
        if allowances.len() == allowances.capacity() {
            allowances.retain(|_, allowance| allowance.strong_count() > 0);
        }
        let allowance = Arc::new(ClientAllowance {
            arriving: self.arriving.new_allowance(&owner),
            finishing: self.finishing.new_allowance(&owner),
            replies: Arc::default(),
        });
        allowances.insert(owner, Arc::downgrade(&allowance));
        allowance
    }

    /// Waits for more memory for a request that has filled its permit. Returns how many more bytes
    /// the caller may receive. A server has no `allowance`.
    pub(super) async fn extend_permit(
        &self,
        allowance: Option<&ClientAllowance>,
        permit: &mut MemoryPermit,
    ) -> usize {
        let rest = permit.length - permit.permitted;
        let step = (3 * permit.permitted)
            .clamp(STEP_BYTES_MIN, STEP_BYTES_MAX)
            .min(rest);
        let (arriving, finishing) = allowance
            .map(|allowance| (&allowance.arriving, &allowance.finishing))
            .unzip();
        let (permits, bytes) = tokio::select! {
            biased;
            permits = self.arriving.reserve(arriving, permit, step) => (permits, step),
            permits = self.finishing.reserve(finishing, permit, rest) => (permits, rest),
        };
        permit.permits.push(permits);
        permit.permitted += bytes;
        bytes
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const POOL: usize = 64 << 20;

    fn identity(memory: &RequestMemory, number: u8) -> Arc<ClientAllowance> {
        memory.allowance_of(ConnectionOwner::Identity(number.to_string()))
    }

    fn host(memory: &RequestMemory, number: u8) -> Arc<ClientAllowance> {
        memory.allowance_of(ConnectionOwner::host([10, 0, 0, number].into()))
    }

    /// The permit of a whole request; `None` if it would have to wait.
    fn receive(
        memory: &RequestMemory,
        allowance: Option<&ClientAllowance>,
        length: usize,
    ) -> Option<MemoryPermit> {
        let mut permit = MemoryPermit::new(length);
        while permit.permitted < length {
            memory
                .extend_permit(allowance, &mut permit)
                .now_or_never()?;
        }
        Some(permit)
    }

    /// Takes all that a peer can get.
    fn exhaust(memory: &RequestMemory, allowance: Option<&ClientAllowance>) -> Vec<MemoryPermit> {
        std::iter::from_fn(|| receive(memory, allowance, POOL / 64)).collect()
    }

    #[test]
    fn each_kind_of_peer_leaves_memory_for_the_next() {
        let memory = RequestMemory::new(POOL);
        let guests = [0, 0, 1, 2].map(|number| identity(&memory, number));
        let held = guests
            .each_ref()
            .map(|allowance| exhaust(&memory, Some(allowance)));
        assert_eq!(held.each_ref().map(Vec::len), [16, 0, 16, 0]);
        assert!(receive(&memory, Some(&guests[3]), SMALL_BYTES).is_some());
        let hosts = [0, 0, 1, 2].map(|number| host(&memory, number));
        assert!(receive(&memory, Some(&hosts[0]), 2 * POOL).is_some());
        drop(held);
        let held = hosts
            .each_ref()
            .map(|allowance| exhaust(&memory, Some(allowance)));
        assert_eq!(held.each_ref().map(Vec::len), [48, 0, 16, 0]);
        assert_eq!(exhaust(&memory, None).len(), 16);
    }

    #[test]
    fn half_received_requests_that_exceed_the_memory_all_finish() {
        let memory = RequestMemory::new(POOL);
        let allowances = [Some(identity(&memory, 0)), Some(host(&memory, 0)), None];
        let permits = (1..100).map(|megabytes| MemoryPermit::new(megabytes << 20));
        let mut open: Vec<_> = permits.zip(allowances.iter().cycle()).collect();
        while !open.is_empty() {
            let steps = open.iter_mut().filter_map(|(permit, allowance)| {
                memory
                    .extend_permit(allowance.as_deref(), permit)
                    .now_or_never()
            });
            assert!(steps.count() > 0, "deadlock");
            open.retain(|(permit, _)| permit.permitted < permit.length);
        }
    }
}
