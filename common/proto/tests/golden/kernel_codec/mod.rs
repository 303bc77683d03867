//! Generates the codec of the kernel client, `kmod/codec/generated/protocol.[ch]`, from the
//! message types. The test fails if the files are not current. `make reference` writes them.

mod c_source;

use std::path::Path;

use eggs_proto::block::{BlockRefusal, BlockReply, BlockRequest};
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest};
use eggs_proto::redundancy::{Placement, RedundancyPolicy, SmallFiles, Spread};
use eggs_proto::registry::{RegistryCall, RegistryReply, RegistryRequest};
use eggs_proto::shard::*;
use eggs_proto::*;
use expect_test::expect_file;
use serde_reflection::{Tracer, TracerConfig};

use c_source::{CSource, CodecUse};

/// The messages that the kernel client sends, each with the variants that it uses.
const SENT: &[(&str, &str)] = &[
    ("RegistryRequest", "GetMap"),
    ("RegistryCall", ""),
    ("BlockRequest", "Read ReadMany Write WriteMany Report"),
    ("ShardRequest", "Query Change Quotas"),
    ("ShardCall", ""),
    (
        "ShardQuery",
        "Lookup Stat List ReadLink Extents Directory Forms GetXattr ListXattrs TestLock",
    ),
    (
        "ShardChange",
        "AddInline AddHole AddExtent ReplaceBlocks CertifyExtent Publish CreateFile Symlink \
         KeepAlive Abort Unlink HardLink Rename SetAttributes Reserve ReserveName SetXattr \
         RemoveXattr SetLocks Commit SaveDraft EndDraft RestartExtent",
    ),
    ("ContentChange", "Append AppendTo Extend Replace"),
    ("CdcRequest", "Run"),
    (
        "CdcOperation",
        "MakeDirectory RemoveDirectory Rename Link SetAside",
    ),
];

/// The messages that it receives. Other variants do not decode.
const RECEIVED: &[(&str, &str)] = &[
    ("RegistryReply", "Map"),
    ("BlockReply", "Written Pages"),
    (
        "ShardReply",
        "Done Dentry Attributes Listing Target Extents Directory Placed Published Reserved Xattr \
         Xattrs Committed LockConflict Quotas Removed Renamed Forms",
    ),
    ("CdcReply", "Done Made"),
    ("CallError", "NotLeader"),
];

/// These end a message, and the client appends them to its head. It can then send the same bytes
/// again with another request id.
const APPENDED: &[&str] = &["ShardQuery", "ShardChange", "CdcOperation"];

#[test]
fn the_kernel_codec_is_current() {
    // The tracer decodes these values, so they must be a valid inode and a valid name.
    let config = TracerConfig::default()
        .default_u64_value(InodeId::ROOT.into())
        .default_borrowed_bytes_value(b"n")
        .default_byte_buf_value(b"n".to_vec());
    let mut tracer = Tracer::new(config);
    let (_, refusals) = tracer.trace_simple_type::<Refusal>().unwrap();
    let mut traced = vec!["Refusal"];
    macro_rules! trace {
        ($($name:ident)*) => {$(
            tracer.trace_simple_type::<$name>().unwrap();
            traced.push(stringify!($name));
        )*};
    }
    trace! {
        Urgency FilePlace QueryRoute Replace XattrMode NewTime StorageClass BlockState DiskState ExtentBody
        Spread Placement SmallFiles RedundancyPolicy EditPolicy DurabilityPolicy Policy
        LastContent PublishTarget LockKind LockSpace DraftEnding KeepOld
        QuotaRule ContentChange ShardQuery ShardChange ShardRequest ShardCall ShardReply
        CdcOperation CdcRequest CdcReply BlockRequest BlockReply BlockRefusal RegistryRequest
        RegistryCall RegistryReply CallError
    }
    let registry = tracer.registry_unchecked();
    let mut source = CSource::new(&registry, &traced);
    macro_rules! limits {
        ($($name:ident)*) => { $(source.limit(stringify!($name), $name);)* };
    }
    limits! {
        NAME_BYTES_MAX SYMLINK_BYTES_MAX INLINE_BYTES_MAX DATA_BLOCKS_MAX PARITY_BLOCKS_MAX
        STRIPES_MAX BLOCK_BYTES_MAX EXTENT_BYTES_MAX FILE_BYTES_MAX LIST_ENTRIES_MAX XATTRS_MAX
        XATTR_VALUE_BYTES_MAX TAIL_BYTES_MAX DRAFT_RENEW_MS LOCK_RENEW_MS LOCK_RANGES_MAX
        DEPTH_MAX QUOTAS_MAX EXCLUDE_MAX PROTOCOL_VERSION
    }
    source.limit("SHARED_DOMAINS_LEVEL", SHARED_DOMAINS.since.0);
    for (messages, usage) in [(SENT, CodecUse::Put), (RECEIVED, CodecUse::Get)] {
        for (name, _) in messages {
            source.message(name, usage);
        }
    }
    source.variant_numbers("BlockRefusal");
    source.variant_numbers("Refusal");
    source.errno_table(&refusals);

    let (header, code) = source.finish();
    let kmod = Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../../kmod");
    expect_file![kmod.join("codec/generated/protocol.h")].assert_eq(&header);
    expect_file![kmod.join("codec/generated/protocol.c")].assert_eq(&code);
}
