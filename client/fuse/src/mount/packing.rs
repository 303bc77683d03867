//! Shrinks the tables of the mount after a walk (`docs/design/performance.md`).
//!
//! The kernel forgets inodes only when the whole host lacks memory, and it cannot reclaim that of
//! the daemon. A busy mount packs only at a limit, because it would unpack the same entries again.

use std::collections::HashSet;
use std::sync::Weak;
use std::time::Duration;

use eggs_collections::PackedMap;

use crate::file_system::FileSystem;
use crate::kernel::attr::to_inode;

const PERIOD: Duration = Duration::from_secs(2);
/// Fewer entries are not worth packing.
const ENTRIES_MIN: usize = 1024;
/// The mount is quiet if it has more than so many entries for each use in a period.
const ENTRIES_PER_USE: usize = 512;
/// With more inodes that are not packed, a busy mount packs them, too. Each takes 500 bytes.
const UNPACKED_INODES_MAX: usize = 1 << 18;
/// The inodes that the mount packs at once. Requests wait for that.
const SLICE_INODES: usize = 256;

/// Packs the tables whenever that is due, until the file system is gone.
pub(super) async fn pack_periodically(fs: Weak<FileSystem>) {
    loop {
        tokio::time::sleep(PERIOD).await;
        let Some(fs) = fs.upgrade() else { return };
        let uses = fs.mount.names.lock().take_use_count();
        let pack: fn(&FileSystem) = if is_quiet(count_entries(&fs), uses) {
            pack_tables
        } else if fs.mount.names.lock().unpacked_count() > UNPACKED_INODES_MAX {
            pack_names
        } else {
            continue;
        };
        let _a_panic_is_logged = tokio::task::spawn_blocking(move || pack(&fs)).await;
    }
}

/// The entries that are not packed.
fn count_entries(fs: &FileSystem) -> usize {
    let inodes = fs.mount.names.lock().unpacked_count();
    inodes + fs.mount.client.unpacked_entries()
}

fn pack_tables(fs: &FileSystem) {
    with_trimmed_heap(|| {
        let before = count_entries(fs);
        fs.mount.client.pack_caches();
        pack_names(fs);
        // Trimming also costs a stream its free buffers, so it has to be worth that.
        count_entries(fs) + ENTRIES_MIN / 2 <= before
    });
}

const fn is_quiet(entries: usize, uses: usize) -> bool {
    entries >= ENTRIES_MIN && uses * ENTRIES_PER_USE < entries
}

/// The root and open files stay, so that no limit drops them.
fn pack_names(fs: &FileSystem) {
    let open = fs.files.nodes.all_nodes().into_iter();
    let open = open.flat_map(|node| to_inode(node.id));
    let kept: HashSet<_> = open.chain([fs.root]).collect();
    let mut inodes = fs.mount.names.lock().unpacked_inodes();
    inodes.retain(|inode| !kept.contains(inode));
    PackedMap::sort_inodes(&mut inodes);
    for slice in inodes.chunks(SLICE_INODES) {
        fs.mount.names.lock().pack_inodes(slice);
    }
    fs.mount.names.lock().shrink_tables();
}

/// Makes jemalloc return memory to the system if `work` says that it has freed much. By itself, it
/// takes up to twenty seconds for that, and longer on a busy host (ADR 120).
#[cfg(feature = "jemalloc")]
#[allow(unsafe_code)]
fn with_trimmed_heap(work: impl FnOnce() -> bool) {
    use std::ptr::null_mut;

    /// 4096 is `MALLCTL_ARENAS_ALL`.
    const PURGE_ALL: &std::ffi::CStr = c"arena.4096.purge";
    if work() {
        // SAFETY: the name ends with a NUL, and this command neither reads nor writes a value.
        unsafe {
            tikv_jemalloc_sys::mallctl(PURGE_ALL.as_ptr(), null_mut(), null_mut(), null_mut(), 0);
        }
    }
}

/// Makes glibc return memory to the system if `work` says that it has freed much.
///
/// `malloc_trim` leaves the free end of each thread's arena, which only `free` can shrink. So the
/// threshold for that is low meanwhile. Setting it stops glibc from raising its thresholds, so they
/// end at the values that it would reach.
#[cfg(not(feature = "jemalloc"))]
#[allow(unsafe_code)]
#[cfg_attr(not(target_env = "gnu"), expect(unused_variables))]
fn with_trimmed_heap(work: impl FnOnce() -> bool) {
    #[cfg(target_env = "gnu")]
    // SAFETY: mallopt takes two integers, locks for itself, and may be called at any time.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 32 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 128 << 10);
    }
    let has_freed_much = work();
    #[cfg(target_env = "gnu")]
    // SAFETY: as above, also for malloc_trim.
    unsafe {
        if has_freed_much {
            libc::malloc_trim(0);
        }
        libc::mallopt(libc::M_TRIM_THRESHOLD, 64 << 20);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_table_with_few_uses_is_packed() {
        assert!(is_quiet(60_000, 0) && is_quiet(60_000, 100));
        assert!(!is_quiet(60_000, 1000) && !is_quiet(100, 0));
    }
}
