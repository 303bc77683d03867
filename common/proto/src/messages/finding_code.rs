//! The kinds of damage that fsck finds, each with its stable name and its effect.

use serde::{Deserialize, Serialize};

macro_rules! finding_codes {
    ($($(#[$doc:meta])* $code:ident($name:literal) => $effect:literal,)*) => {
        /// A kind of damage. The position of a variant is its number in messages.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FindingCode {
            $($(#[$doc])* $code,)*
        }

        impl FindingCode {
            pub const ALL: &[Self] = &[$(Self::$code),*];

            /// Its name, on which programs may rely, and its effect.
            pub const fn words(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$code => ($name, $effect),)*
                }
            }
        }
    };
}

finding_codes! {
    /// An inode is stored on a shard that does not own it.
    InodeOnWrongShard("inode-on-wrong-shard") => "the inode is unreachable",
    /// A dentry or old version is in a directory that does not exist.
    NameWithoutDirectory("name-without-directory") => "the file or directory is unreachable",
    /// A name is not at the position of its hash.
    NameMisplaced("name-misplaced") => "listings show the name, lookups miss it",
    /// A placeholder without a lock.
    PlaceholderUnlocked("placeholder-unlocked") => "the name cannot be used",
    /// A directory miscounts its dentries or old versions.
    DirectoryCounts("directory-counts") => "rmdir may be refused or remove a full directory",
    DetachedWithEntries("detached-with-entries") => "files remain below a removed directory",
    /// A name owns a file that does not exist or is not published.
    NameWithoutFile("name-without-file") => "the content of this name is lost",
    /// A name refers to a directory that does not exist.
    NameWithoutInode("name-without-inode") => "the directory of this name is lost",
    /// A file miscounts the names that own it.
    FileOwners("file-owners") => "the file may be kept too long, or be erased too early",
    /// An extent belongs to a file that does not exist.
    ExtentWithoutFile("extent-without-file") => "its space is never freed",
    /// The extents of a file leave a gap, overlap, or do not end where it ends.
    ExtentGap("extent-gap") => "a part of the file cannot be read",
    /// A file miscounts its bytes on disks or its pending extents.
    FileCounts("file-counts") => "usage is wrong, and publishing the file may fail",
    /// A published file has an extent that is not certified.
    PublishedUncertified("published-uncertified") => "a part of the file may be missing",
    /// Sizes, checksums or disks of an extent do not match.
    ExtentMalformed("extent-malformed") => "a part of the file may be unreadable",
    /// A block is in two places.
    BlockTwice("block-twice") => "erasing the block of one owner destroys data of the other",
    /// Garbage is stored under the id of another block.
    GarbageMisfiled("garbage-misfiled") => "its space is never freed",
    DiskIndex("disk-index") => "repair and drain may miss this file",
    DeadlineIndex("deadline-index") => "an expired file may never be collected",
    UsageCounters("usage-counters") => "the shard reports wrong usage",
    /// The shard might assign a number twice.
    NumberReused("number-reused") => "new files may overwrite existing ones",
    /// A published file that no name owns.
    FileWithoutName("file-without-name") => "its space is never freed",
    /// A file that several names own.
    FileWithSeveralNames("file-with-several-names") => "deleting one name would destroy the other",
    DirectoryWithoutName("directory-without-name") => "the files below it are unreachable",
    DirectoryWithSeveralNames("directory-with-several-names") =>
        "removing one name would break the other",
    DirectoryParent("directory-parent") => "`..` and the inherited policies are wrong",
    /// The coordinator stores a wrong parent.
    CoordinatorParent("coordinator-parent") => "a rename may create a directory loop",
    /// The coordinator stores a parent for a directory that does not exist or was removed.
    CoordinatorParentOfNothing("coordinator-parent-of-nothing") =>
        "the coordinator keeps a useless row",
    /// A name is locked by a transaction that has ended.
    LockLeaked("lock-leaked") => "the name cannot be used",
    /// A directory is barred for a transaction that has ended.
    BarLeaked("bar-leaked") => "the directory cannot be used",
    /// Names of directories, or the coordinator's parents, do not lead to the root.
    ParentsLoop("parents-loop") => "these directories are unreachable",
    /// The coordinator has wrong counts of transactions.
    CoordinatorCounters("coordinator-counters") =>
        "the coordinator admits too few or too many transactions",
    /// A directory miscounts the files and bytes in it, or what its children reported.
    TreeSums("tree-sums") => "`du` reports wrong totals",
    /// An extended attribute of an inode that does not exist.
    XattrWithoutInode("xattr-without-inode") => "its space is never freed",
    /// Extended attributes beyond their limits.
    XattrsTooLarge("xattrs-too-large") => "listing the extended attributes may fail",
    /// A directory stores other totals for a child than the child has reported.
    TreeReport("tree-report") => "`du` reports wrong totals for the directories above",
    /// A name caches other attributes than its file has.
    CarriedAttributes("carried-attributes") => "lookups and listings disagree with `stat`",
    /// The list of files that share an extent is wrong, or they have different blocks.
    SharedExtent("shared-extent") => "deleting one file may destroy a part of another",
    /// The list of the drafts of a directory or file is wrong.
    DraftIndex("draft-index") => "other hosts may see a closed file late, or rmdir may be refused",
    /// The index of names lacks a row, or has a stray one.
    NameIndex("name-index") => "listings through S3 may be wrong, or old versions stay too long",
    /// A snapshot lacks an entry, an inode or content.
    SnapshotDamaged("snapshot-damaged") =>
        "a part of a snapshot cannot be read; delete the snapshot, or restore it from a mirror",
    /// The rows that say what snapshots hold do not match each other.
    SnapshotIndex("snapshot-index") =>
        "content of a snapshot may be erased too early, or its space is never freed",
}
