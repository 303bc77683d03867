//! Limits of the registry.

/// Silence after which a process or disk is stale, in milliseconds of observed time. The leader's
/// configuration can override it.
pub const STALE_MS: u64 = 8_000;
/// Longest time between two observations that counts as observed, in milliseconds. After a longer
/// one, the leader itself was paused or cut off, so the time says nothing about others.
pub const ELAPSED_MS_MAX: u64 = 4_000;
/// Shortest time between two successions of the same process, in milliseconds. It keeps
/// a disk that fails repeatedly from being filled repeatedly.
pub const SUCCESSION_PAUSE_MS: u64 = 600_000;
/// A scheme that no client used for this long is no longer in use, in milliseconds. It
/// covers more than the time between two nightly backups.
pub const SCHEME_KEPT_MS: u64 = 48 * 3600 * 1000;
/// How long the registry skips repeated notes of a scheme, in milliseconds.
pub const SCHEME_AGAIN_MS: u64 = 3600 * 1000;
const _: () = assert!(SCHEME_AGAIN_MS * 2 < SCHEME_KEPT_MS);
/// A backup is overdue after this time, in milliseconds. One nightly backup may fail.
pub const BACKUP_AGE_MS_MAX: u64 = 50 * 3600 * 1000;
pub const NODES_MAX: u32 = 100_000;
/// Most disks: a million in use, and as many that were replaced.
pub const DISKS_MAX: u32 = 2_000_000;
pub const DISKS_PER_NODE_MAX: usize = 256;
/// Number of groups: the shards, the CDC and the registry.
pub const GROUPS_MAX: usize = eggs_proto::SHARD_COUNT + 2;
pub const REPLICAS_MAX: usize = 9;
/// Longest address, in bytes: an IPv6 address with scope and port.
pub const ADDRESS_BYTES_MAX: usize = 64;
