//! Lists the sender of every request to a shard. The test fails for a new request without one.

use std::collections::BTreeSet;
use std::path::Path;

use eggs_proto::shard::{ShardChange, ShardQuery};

/// Which code sends a request.
#[derive(Clone, Copy)]
enum Sender {
    Library(&'static str),
    /// Another program, for this reason.
    Other(&'static str),
}

use Sender::{Library, Other};

const COORDINATOR: Sender = Other("a step of a transaction: eggs-cdc");
const COLLECTOR: Sender = Other("eggs-gc, through the library's `shard_change` and `shard_query`");
const SHARD: Sender = Other("one shard to another: eggs-meta-server");

const CHANGES: &[(&str, Sender)] = &[
    ("CreateTransient", Library("write/transient.rs")),
    ("AddInline", Library("write/upload_worker.rs")),
    ("AddHole", Library("write/upload_worker.rs")),
    ("AddExtent", Library("write/upload_worker.rs")),
    ("ReplaceBlocks", Library("write/store_blocks.rs")),
    ("RestartExtent", Library("write/interim.rs")),
    ("CertifyExtent", Library("write/transient.rs")),
    ("Publish", Library("write/publish.rs")),
    ("CreateFile", Library("write/publish.rs")),
    ("Symlink", Library("namespace/symlink.rs")),
    ("KeepAlive", Library("write/transient.rs")),
    ("Abort", Library("write/transient.rs")),
    ("Unlink", Library("namespace/unlink.rs")),
    ("HardLink", Library("namespace/hard_link.rs")),
    ("Rename", Library("namespace/rename.rs")),
    ("SetAttributes", Library("namespace/attributes.rs")),
    ("SetPolicy", Library("namespace/policy.rs")),
    ("ClearPolicy", Library("namespace/policy.rs")),
    ("DestroyTransient", COLLECTOR),
    ("CollectVersion", COLLECTOR),
    ("BeginCollect", COLLECTOR),
    ("AbortForeign", COLLECTOR),
    ("RemoveDirectory", COLLECTOR),
    ("GarbageErased", COLLECTOR),
    ("CreateDirectory", COORDINATOR),
    ("AbandonDirectory", COORDINATOR),
    ("AttachDirectory", COORDINATOR),
    ("LockDentry", COORDINATOR),
    ("ReleaseDentry", Library("../../admin/src/fsck/fix.rs")),
    ("DetachDirectory", COORDINATOR),
    ("SettleDirectory", Library("../../admin/src/fsck/fix.rs")),
    ("CreateWithExtent", Library("write/transient.rs")),
    ("Undelete", Library("namespace/undelete.rs")),
    ("MarkDeleted", Library("namespace/versioning.rs")),
    ("DiscardVersion", Library("namespace/versioning.rs")),
    ("ReviveDirectory", COORDINATOR),
    ("LockVersion", COORDINATOR),
    ("RestoreDentry", COORDINATOR),
    ("AddReference", COORDINATOR),
    ("DropReference", COLLECTOR),
    ("ReportReferences", SHARD),
    ("SettleReferences", SHARD),
    ("Reserve", Library("write/inode_pool.rs")),
    ("ReserveName", Library("write/publish.rs")),
    ("SetXattr", Library("namespace/xattr.rs")),
    ("RemoveXattr", Library("namespace/xattr.rs")),
    ("Fix", Library("../../admin/src/fsck/fix.rs")),
    ("ReportTrees", SHARD),
    ("SettleTrees", SHARD),
    ("AdvanceTime", COLLECTOR),
    ("AssignToHdd", COLLECTOR),
    ("MarkBlocks", Library("maintenance/damage/verify.rs")),
    ("ConvertExtent", Library("write/convert.rs")),
    ("RelinkExtent", Library("write/refill.rs")),
    ("DiscardUnnamed", Other("`eggscli meta sweep`")),
    (
        "Delegation",
        Library("../../fuse/src/delegations/sending.rs"),
    ),
    (
        "Delegate",
        Library("../../fuse/src/delegations/acquiring.rs"),
    ),
    ("Preallocate", Library("write/preallocations.rs")),
    ("MakeSubdirectory", Library("namespace/directory.rs")),
    ("RemoveSubdirectory", Library("namespace/directory.rs")),
    ("MoveFile", Library("namespace/rename.rs")),
    ("TraceAncestors", COORDINATOR),
    ("SetLocks", Library("namespace/locks.rs")),
    ("Commit", Library("write/commit.rs")),
    ("SaveDraft", Library("write/draft.rs")),
    ("RenewDraft", Library("write/draft.rs")),
    ("EndDraft", Library("write/draft.rs")),
    ("WatchFiles", SHARD),
    ("AllowLongLeases", SHARD),
    ("SettleAbandoned", COORDINATOR),
    (
        "BeginRepair",
        Library("maintenance/repair/extent_repair.rs"),
    ),
    (
        "FinishRepair",
        Library("maintenance/repair/extent_repair.rs"),
    ),
    ("ShareExtents", Library("write/share.rs")),
    ("BeginSnapshot", Library("snapshot/create.rs")),
    ("UpdateSnapshot", Library("snapshot/catalog.rs")),
    ("ScheduleSnapshots", Library("snapshot/catalog.rs")),
    ("FreezeInodes", Library("snapshot/record.rs")),
    ("FreezeAndClean", Library("snapshot/record.rs")),
    ("RecordEntries", Library("snapshot/record.rs")),
    ("StoreDigests", Library("snapshot/digest.rs")),
    ("ReleaseSnapshot", COLLECTOR),
    ("QueueVersions", COLLECTOR),
    ("FillFlashQueues", COLLECTOR),
    ("SettleFlashQueues", COLLECTOR),
    ("ScheduleThinned", Library("snapshot/catalog.rs")),
    ("RecordUses", Library("last_use/survey/mod.rs")),
    ("ExpireFile", Library("last_use/survey/mod.rs")),
];

const QUERIES: &[(&str, Sender)] = &[
    ("Lookup", Library("namespace/lookup.rs")),
    ("Stat", Library("namespace/lookup.rs")),
    ("List", Library("namespace/listing.rs")),
    ("ReadLink", Library("namespace/symlink.rs")),
    ("Extents", Library("namespace/extents.rs")),
    (
        "Directory",
        Other("`ShardQuery::directory` makes it for the library"),
    ),
    ("Versions", Library("namespace/versions.rs")),
    ("VisitTransients", COLLECTOR),
    ("VisitDirectories", COLLECTOR),
    ("VisitVersionDirectories", COLLECTOR),
    ("VisitFiles", COLLECTOR),
    ("QueuedVersions", COLLECTOR),
    ("VisitFlashQueues", COLLECTOR),
    ("FlashQueue", COLLECTOR),
    ("Uses", Library("last_use/records.rs")),
    ("Schedule", Library("snapshot/catalog.rs")),
    ("VisitCatalogs", COLLECTOR),
    ("VisitSnapshots", COLLECTOR),
    ("Catalog", Library("snapshot/catalog.rs")),
    ("HeldSpace", Library("snapshot/catalog.rs")),
    ("DescribeFrozen", Library("snapshot/listing.rs")),
    ("ListFrozen", Library("snapshot/listing.rs")),
    ("VisitGarbage", COLLECTOR),
    ("FilesOnDisk", Library("maintenance/damage/search.rs")),
    ("Usage", Library("namespace/statistics.rs")),
    ("Walk", Library("namespace/lookup.rs")),
    ("GetXattr", Library("namespace/xattr.rs")),
    ("ListXattrs", Library("namespace/xattr.rs")),
    ("Fsck", Library("../../admin/src/fsck/pass.rs")),
    ("Tree", Library("namespace/tree.rs")),
    ("FsckTrees", Library("../../admin/src/fsck/pass.rs")),
    (
        "Subdirectories",
        Library("../../fuse/src/delegations/acquiring.rs"),
    ),
    ("ListImages", Library("../../sync/src/source/cluster.rs")),
    (
        "Policies",
        Other("`ShardQuery::directory` makes it for the library"),
    ),
    ("Forms", Other("the kernel client")),
    ("Settings", Library("namespace/settings.rs")),
    ("HoldingFiles", Library("../../admin/src/reports/copies.rs")),
    ("TestLock", Library("namespace/locks.rs")),
    ("Owners", Library("maintenance/damage/search.rs")),
    ("ListSorted", Library("namespace/sorted_listing.rs")),
];

/// Each kind of change with the type of its request.
macro_rules! requests {
    ($($kind:ident($request:ty) -> $reply:ty,)*) => {
        &[$((stringify!($kind), stringify!($request))),*]
    };
}
const REQUESTS: &[(&str, &str)] = eggs_proto::shard_changes!(requests);

/// Checks the senders of all kinds. `sent` returns what the code of a sender contains.
fn check(sent: impl Fn(&str) -> String, kinds: &[&str], senders: &[(&str, Sender)]) {
    // Read this at run time, because the binary may have been built in another checkout.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs this");
    let sources = Path::new(&package).join("src");
    for kind in kinds {
        let sender = senders.iter().find(|(of, _)| of == kind);
        let (_, sender) = sender.unwrap_or_else(|| panic!("who sends {kind}?"));
        match sender {
            Library(file) => {
                let source = std::fs::read_to_string(sources.join(file)).unwrap();
                let sent = sent(kind);
                let mut found = source.match_indices(&sent);
                let is_whole = |(at, _): (usize, &str)| {
                    let after = source[at + sent.len()..].chars().next();
                    !after.is_some_and(char::is_alphanumeric)
                };
                assert!(found.any(is_whole), "{file} does not send {sent}");
            }
            Other(who) => assert!(!who.is_empty()),
        }
    }
    let known: BTreeSet<&str> = kinds.iter().copied().collect();
    let listed: BTreeSet<&str> = senders.iter().map(|(kind, _)| *kind).collect();
    assert_eq!(listed, known);
}

#[test]
fn every_shard_request_has_a_sender() {
    let request = |kind: &str| {
        let found = REQUESTS.iter().find(|(of, _)| *of == kind);
        found.expect("it is in the list").1.to_owned()
    };
    check(request, ShardChange::KINDS, CHANGES);
    let query = |kind: &str| format!("ShardQuery::{kind}");
    check(query, ShardQuery::KINDS, QUERIES);
}
