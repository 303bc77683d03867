//! Reused memory for reads, because page faults in fresh memory cost more than the read itself.
//!
//! **Invariant:** the pool keeps at most [`KEPT_BYTES_MAX`].

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_proto::PAGE_BYTES;
use eggs_rpc::payload_buffer;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

/// The allocator handles smaller buffers well, in bytes.
const POOLED_MIN: usize = 256 << 10;
/// The pool does not keep larger buffers, in bytes.
const POOLED_MAX: usize = 20 << 20;
/// Maximum size of all idle buffers, in bytes.
const KEPT_BYTES_MAX: usize = 64 << 20;
/// A buffer that no read has taken for this long makes room. Otherwise the pool would fill up with
/// the sizes of past jobs, and refuse those of the current one.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// Idle buffers, each with the time of its return.
#[derive(Clone, Debug)]
pub(crate) struct BufferPool {
    kept: Arc<Mutex<Vec<(BytesMut, Instant)>>>,
    kept_bytes_max: usize,
}

/// Returns a buffer to the pool after use.
#[derive(Debug)]
pub(super) struct BufferLease {
    pool: Option<BufferPool>,
    /// The unused end of the buffer.
    rest: BytesMut,
    /// Its part of the memory pool.
    _permit: Option<OwnedSemaphorePermit>,
}

/// Bytes that return their buffer to the pool when the last reference is dropped.
struct PooledBytes {
    memory: BytesMut,
    lease: BufferLease,
}

impl BufferPool {
    /// The idle buffers take at most so many bytes.
    pub(crate) fn new(limit_bytes: u64) -> Self {
        Self {
            kept: Arc::default(),
            kept_bytes_max: limit_bytes.min(KEPT_BYTES_MAX as u64) as usize,
        }
    }

    /// Returns a buffer with a capacity of exactly `len` bytes. The lease holds `permit`.
    pub(super) fn take_buffer(
        &self,
        len: usize,
        permit: Option<OwnedSemaphorePermit>,
    ) -> (BytesMut, BufferLease) {
        let pooled = (POOLED_MIN..=POOLED_MAX).contains(&len);
        let known = if pooled {
            self.take_best_fit(len)
        } else {
            None
        };
        let mut memory = known.unwrap_or_else(|| payload_buffer(len));
        let rest = trim_capacity(&mut memory, len);
        let lease = BufferLease {
            pool: pooled.then(|| self.clone()),
            rest,
            _permit: permit,
        };
        (memory, lease)
    }

    /// Returns the smallest sufficient buffer, unless more than half of it would be unused.
    fn take_best_fit(&self, len: usize) -> Option<BytesMut> {
        let mut kept = self.kept.lock();
        let fitting = kept
            .iter()
            .enumerate()
            .map(|(at, (one, _))| (one.capacity(), at));
        let (_, at) = fitting
            .filter(|(room, _)| (len..2 * len + PAGE_BYTES).contains(room))
            .min()?;
        Some(kept.swap_remove(at).0)
    }

    fn recycle_buffer(&self, mut memory: BytesMut) {
        memory.clear();
        let mut kept = self.kept.lock();
        let now = Instant::now();
        kept.retain(|(_, returned)| now - *returned < IDLE_MAX);
        let sum: usize = kept.iter().map(|(one, _)| one.capacity()).sum();
        if sum + memory.capacity() <= self.kept_bytes_max {
            kept.push((memory, now));
        }
    }
}

/// Allocates a buffer with a capacity of exactly `len` bytes.
pub(super) fn allocate_buffer(len: usize) -> BytesMut {
    let mut memory = payload_buffer(len);
    trim_capacity(&mut memory, len);
    memory
}

/// Splits off the capacity beyond `len`.
fn trim_capacity(memory: &mut BytesMut, len: usize) -> BytesMut {
    if memory.capacity() > len {
        memory.split_off(len)
    } else {
        BytesMut::new()
    }
}

impl BufferLease {
    /// Converts the buffer to bytes without a copy. It returns to the pool after the last
    /// reference.
    pub(super) fn into_bytes(self, memory: BytesMut) -> Bytes {
        if self.pool.is_none() && self._permit.is_none() {
            return memory.freeze();
        }
        Bytes::from_owner(PooledBytes {
            memory,
            lease: self,
        })
    }
}

impl AsRef<[u8]> for PooledBytes {
    fn as_ref(&self) -> &[u8] {
        &self.memory
    }
}

impl Drop for PooledBytes {
    fn drop(&mut self) {
        let mut memory = std::mem::take(&mut self.memory);
        // Only a full buffer ends where the rest begins.
        if self.lease.rest.capacity() > 0 && memory.len() == memory.capacity() {
            memory.unsplit(std::mem::take(&mut self.lease.rest));
        }
        let fits = (POOLED_MIN..POOLED_MAX + PAGE_BYTES).contains(&memory.capacity());
        if let Some(pool) = &self.lease.pool
            && fits
        {
            pool.recycle_buffer(memory);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn last_reference_returns_the_whole_buffer_to_the_pool() {
        let pool = BufferPool::new(u64::MAX);
        let (mut memory, lease) = pool.take_buffer(3 * MIB, None);
        let at = memory.as_ptr();
        memory.resize(3 * MIB, 1);
        let bytes = lease.into_bytes(memory);
        let part = bytes.slice(MIB..MIB + 5);
        drop(bytes);
        assert!(pool.kept.lock().is_empty(), "a part is in use");
        assert_eq!(part[..], [1; 5]);
        drop(part);
        // Uses only a part of the buffer, split in two. The whole buffer must return.
        let (mut memory, lease) = pool.take_buffer(2 * MIB, None);
        assert_eq!((memory.as_ptr(), memory.capacity()), (at, 2 * MIB));
        let mut second = memory.split_off(MIB);
        memory.resize(MIB, 2);
        second.resize(MIB, 3);
        memory.unsplit(second);
        drop(lease.into_bytes(memory));
        assert!(pool.kept.lock()[0].0.capacity() >= 3 * MIB);
        assert_eq!(at.align_offset(PAGE_BYTES), 0);
        assert!(pool.kept.lock()[0].0.is_empty());
    }

    #[test]
    fn buffers_of_a_past_job_make_room() {
        let pool = BufferPool::new(u64::MAX);
        for _ in 0..KEPT_BYTES_MAX / MIB {
            pool.recycle_buffer(BytesMut::with_capacity(MIB));
        }
        for (_, returned) in pool.kept.lock().iter_mut().skip(1) {
            *returned -= IDLE_MAX;
        }
        pool.recycle_buffer(BytesMut::with_capacity(4 * MIB));
        assert!(pool.take_best_fit(4 * MIB).is_some());
        assert_eq!(pool.kept.lock().len(), 1);
    }

    #[test]
    fn buffer_pool_is_bounded() {
        let pool = BufferPool::new(u64::MAX);
        let lent: Vec<Bytes> = (0..30)
            .map(|_| {
                let (memory, lease) = pool.take_buffer(4 * MIB, None);
                lease.into_bytes(memory)
            })
            .collect();
        drop(lent);
        let kept: usize = pool.kept.lock().iter().map(|(one, _)| one.capacity()).sum();
        assert!(
            (KEPT_BYTES_MAX - 4 * MIB..=KEPT_BYTES_MAX).contains(&kept),
            "{kept}"
        );
        let (small, lease) = pool.take_buffer(4096, None);
        drop(lease.into_bytes(small));
        let (large, _) = pool.take_buffer(64 * MIB, None);
        assert_eq!(large.capacity(), 64 * MIB);
    }
}
