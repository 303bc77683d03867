//! Every limit in one place. A peer that exceeds one is refused; nothing is sized by a peer's word.

/// Longest name of a dentry, in bytes, as in Linux.
pub const NAME_BYTES_MAX: usize = 255;
/// Longest symlink target, in bytes (`PATH_MAX` without its NUL).
pub const SYMLINK_BYTES_MAX: usize = 4095;
/// Unit of page checksums and of alignment of cells, in bytes.
pub const PAGE_BYTES: usize = 4096;
/// Largest block, in bytes.
pub const BLOCK_BYTES_MAX: u64 = 100 << 20;
/// Free space that a disk must have besides a block that is placed on it, in bytes: others
/// are choosing it at the same time.
pub const PLACEMENT_SLACK_BYTES: u64 = 64 << 20;
/// Largest extent, in bytes: as many data blocks as a scheme may have.
pub const EXTENT_BYTES_MAX: u64 = 1 << 30;
/// Largest file, in bytes.
pub const FILE_BYTES_MAX: u64 = 1 << 60;
/// Largest inline extent that a policy may allow, in bytes.
pub const INLINE_BYTES_MAX: usize = 16 << 10;
pub const DATA_BLOCKS_MAX: usize = 16;
pub const PARITY_BLOCKS_MAX: usize = 16;
pub const STRIPES_MAX: u32 = 4096;
/// Largest message body of a frame, in bytes.
pub const BODY_BYTES_MAX: u32 = 16 << 20;
/// Largest payload of a frame, in bytes: one block with its page checksums elsewhere.
pub const PAYLOAD_BYTES_MAX: u32 = 100 << 20;
/// Most entries in one answer of a listing.
pub const LIST_ENTRIES_MAX: u32 = 4096;
/// Longest prefix or lower bound of a sorted listing, in bytes: a path and one more byte.
pub const SORT_BOUND_BYTES_MAX: usize = 4097;
/// Most names in the reply to one request for a lease.
pub const LEASED_NAMES_MAX: u32 = 2048;
/// A draft that its owner does not renew ends after this time, in milliseconds.
pub const DRAFT_MS: u64 = 15_000;
/// Time between two renewals of a draft or of a turn, in milliseconds.
pub const DRAFT_RENEW_MS: u64 = 3_000;
/// Most drafts of one directory or file.
pub const DRAFTS_MAX: usize = 65_536;
/// How long other clients wait for the holder of a delegation after its last batch, in
/// milliseconds.
pub const DELEGATION_MS: u64 = 8_000;
pub const DELEGATION_CHANGES_MAX: usize = 64;
pub const LEASES_MAX: usize = 32;
pub const DELEGATION_DIRECTORIES_MAX: usize = 1024;
/// The longest wait of a deferred change for a log entry that it can share.
pub const DEFERRAL_MS: u64 = 20;
pub const PREALLOCATION_EXTENTS_MAX: u8 = 32;
pub const WRITE_BLOCKS_MAX: usize = 64;
/// How long a request waits for the owner of a draft, in milliseconds.
pub const RECALL_MS: u64 = 2_000;
/// How long the leader keeps an `AwaitRecall` without a recall, in milliseconds.
pub const RECALL_POLL_MS: u64 = 1_000;
/// The longest duration of an ordinary lease of a directory, and of an answer in a kernel's cache.
pub const LEASE_MS: u64 = 100;
/// The duration of a lease that the leader can recall. A dead holder delays a change by this time.
pub const LONG_LEASE_MS: u64 = 5_000;
/// The largest block that a client may write under a preallocation, in bytes.
pub const PREALLOCATED_BLOCK_BYTES_MAX: u64 = 1 << 20;
/// Longest time a request may ask for, in milliseconds.
pub const DEADLINE_MS_MAX: u32 = 120_000;
/// A transient file that nobody changes is destroyed after this time, in milliseconds.
pub const TRANSIENT_MS: u64 = 10 * 60 * 1000;
/// How long a write capability is good for, in milliseconds.
pub const CAPABILITY_MS: u64 = 5 * 60 * 1000;
/// How far a disk's clock may differ from a shard's, in milliseconds.
pub const CLOCK_SKEW_MS_MAX: u64 = 60 * 1000;
/// How long a group remembers a reply, in milliseconds of steady time.
pub const REPLY_MS: u64 = 10 * 60 * 1000;
/// Most commands in one log entry.
pub const BATCH_COMMANDS_MAX: usize = 256;
/// Most bytes of commands in one log entry.
pub const BATCH_BYTES_MAX: usize = 4 << 20;
/// Most blocks of an extent that are repaired at once: all of them are copies in the layout of
/// their transient file.
pub const REPAIR_BLOCKS_MAX: usize = 1 + PARITY_BLOCKS_MAX;
/// Most blocks in one request for their positions. Each one may cost a seek.
pub const LOCATE_BLOCKS_MAX: usize = 16;
/// Most blocks in one request for their checksums. Each one may cost a seek.
pub const DESCRIBE_BLOCKS_MAX: usize = 64;
/// Most blocks in one page of a disk's listing. Each page reads all names of the disk.
pub const LIST_BLOCKS_MAX: u32 = 1 << 18;
/// Most disks named in an exclusion list.
pub const EXCLUDE_MAX: usize = 256;
pub const CERTIFY_EXTENTS_MAX: usize = 16;
/// Most names that a file may have, as in ext4.
pub const LINKS_MAX: u32 = 65_000;
/// Most extents that one commit moves into a file, or out of it: 5 TiB with the default policies.
pub const COMMIT_EXTENTS_MAX: usize = 1 << 18;
/// Most bytes at the end of a growing file that are kept in the metadata.
pub const TAIL_BYTES_MAX: usize = 64 << 10;
/// Most bytes at the end of a growing file that one commit stores anew.
pub const REWRITE_BYTES_MAX: u64 = 32 << 20;
/// Shortest time between two old versions of a file that is edited, in milliseconds.
pub const VERSION_MS_MIN: u64 = 60_000;
/// A mount has this much time to notice that the collector may take an open file, in milliseconds.
pub const OPEN_NOTICE_MS: u64 = 5_000;
/// Most extents that one request shares with another file.
pub const SHARE_EXTENTS_MAX: usize = 256;
/// Most extents with the same blocks, in all files. Repairing a block changes all of them at once.
pub const SHARERS_MAX: usize = 4096;
pub const EDIT_RANGES_MAX: usize = 4096;
pub const RESERVE_FILES_MAX: u8 = 64;
/// Most names walked in one request.
pub const WALK_NAMES_MAX: usize = 256;
/// Longest name of an extended attribute, in bytes, as in Linux.
pub const XATTR_NAME_BYTES_MAX: usize = 255;
/// Largest value of an extended attribute, in bytes, as in Linux.
pub const XATTR_VALUE_BYTES_MAX: usize = 64 << 10;
/// Most extended attributes of an inode: a list of their names fits what Linux can show, 64 KiB.
pub const XATTRS_MAX: usize = 128;
/// Most bytes of names and values of an inode's extended attributes.
pub const XATTRS_BYTES_MAX: usize = 256 << 10;
/// How long an advisory lock lasts without a renewal, in milliseconds.
pub const LOCK_LEASE_MS: u64 = 90_000;
/// Time between two renewals of an advisory lock, in milliseconds.
pub const LOCK_RENEW_MS: u64 = 10_000;
/// How long a turn to commit lasts without a renewal, in milliseconds.
pub const TURN_MS: u64 = 10_000;
/// Most clients with locks of one file. One in 4,096 other files of its shard counts, too.
pub const LOCKS_MAX: usize = 1024;
/// Most locked ranges that one client has of one file.
pub const LOCK_RANGES_MAX: usize = 256;
/// Most records that one fsck request looks at.
pub const FSCK_RECORDS_MAX: u32 = 1 << 16;
/// Longest cursor of fsck, in bytes.
pub const FSCK_CURSOR_BYTES_MAX: usize = 128 << 10;
/// Deepest directory a loop check follows before it refuses.
pub const DEPTH_MAX: usize = 4096;
pub const TRACE_STEPS_MAX: usize = 256;
/// Longest name or failure of a step, in bytes.
pub const TRACE_TEXT_BYTES_MAX: usize = 120;
/// Most bytes of all steps in one answer.
pub const TRACE_BYTES_MAX: usize = TRACE_STEPS_MAX * (2 * TRACE_TEXT_BYTES_MAX + 16);

const _: () = assert!(NAME_BYTES_MAX <= u8::MAX as usize);
const _: () = assert!(BLOCK_BYTES_MAX <= PAYLOAD_BYTES_MAX as u64);
const _: () = assert!(CAPABILITY_MS + CLOCK_SKEW_MS_MAX < TRANSIENT_MS);
const _: () = assert!(2 * LOCK_RENEW_MS + CLOCK_SKEW_MS_MAX < LOCK_LEASE_MS);
const _: () = assert!(XATTRS_MAX * (XATTR_NAME_BYTES_MAX + 1) <= 64 << 10);
const _: () = assert!(XATTRS_BYTES_MAX < BODY_BYTES_MAX as usize);
const _: () = assert!(INLINE_BYTES_MAX < BODY_BYTES_MAX as usize);
