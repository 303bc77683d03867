//! Memory of pages in transit, and settings of the allocator.

use bytes::Bytes;

use crate::memory_budget::MemoryReservation;

/// Pages with their memory reservation, which ends with the last reference to them.
struct ReservedPages {
    bytes: Bytes,
    _reservation: MemoryReservation,
}

impl AsRef<[u8]> for ReservedPages {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Attaches the reservation to pages until they are sent.
pub(crate) fn with_reservation(bytes: Bytes, reservation: MemoryReservation) -> Bytes {
    Bytes::from_owner(ReservedPages {
        bytes,
        _reservation: reservation,
    })
}

/// Limits the memory that the allocator keeps. By default, glibc creates an arena per thread, and
/// returns buffers of megabytes to the system at once. Their next use would then cost a page fault
/// per page.
#[allow(unsafe_code)]
pub(crate) fn tune_allocator() {
    #[cfg(target_env = "gnu")]
    // SAFETY: mallopt takes two integers, locks for itself, and may be called at any time.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 2);
        libc::mallopt(libc::M_MMAP_THRESHOLD, 32 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 32 << 20);
    }
}

/// Returns free memory to the system. Meant for idle times.
#[allow(unsafe_code)]
pub(crate) fn trim_heap() {
    #[cfg(target_env = "gnu")]
    // SAFETY: malloc_trim locks for itself and may be called at any time.
    unsafe {
        libc::malloc_trim(0);
    }
}
