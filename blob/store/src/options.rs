//! The operator's settings for a disk.

use eggs_proto::{FailureDomainId, StorageClass};

/// The operator's settings for a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskOptions {
    /// Storage class of the disk. It must match the label.
    pub class: StorageClass,
    /// Failure domain of the disk. The label follows when the disk moves to another domain.
    pub domain: FailureDomainId,
    /// Bytes of the file system that blocks never use, so that erasures and tombstones always
    /// succeed. `None` is 1 % of the file system, at most [`DiskOptions::RESERVE_BYTES_MAX`].
    pub reserve_bytes: Option<u64>,
    /// Most bytes of blocks, for disks that share a file system. `None` is the whole file system.
    pub capacity_bytes_max: Option<u64>,
    /// The number of disks on the file system, this one included. Each reports only its part of the
    /// space, so that the cluster counts the file system once.
    pub sharing_disks: u64,
    /// Size from which blocks bypass the page cache, in bytes, where the file system supports it.
    /// The first read of such a block comes from the disk.
    pub direct_bytes_min: u64,
    /// Most blocks in packs, which limits the memory of their index. Further blocks get files.
    pub packed_blocks_max: usize,
}

impl DiskOptions {
    /// Largest reserve chosen by default.
    pub const RESERVE_BYTES_MAX: u64 = 1 << 30;

    /// Default of [`DiskOptions::direct_bytes_min`]. Above it, a direct write costs less than a
    /// copy into fresh memory.
    pub const DIRECT_BYTES_MIN: u64 = 256 << 10;

    /// Default of [`DiskOptions::packed_blocks_max`], for about 120 MB of memory.
    pub const PACKED_BLOCKS_MAX: usize = 4_000_000;

    /// The whole file system with the default reserve.
    pub const fn new(class: StorageClass, domain: FailureDomainId) -> Self {
        Self {
            class,
            domain,
            reserve_bytes: None,
            capacity_bytes_max: None,
            sharing_disks: 1,
            direct_bytes_min: Self::DIRECT_BYTES_MIN,
            packed_blocks_max: Self::PACKED_BLOCKS_MAX,
        }
    }

    pub(crate) fn reserve_of(&self, file_system_bytes: u64) -> u64 {
        let default = (file_system_bytes / 100).min(Self::RESERVE_BYTES_MAX);
        self.reserve_bytes.unwrap_or(default)
    }
}
