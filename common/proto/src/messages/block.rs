//! Messages of a disk.

use serde::{Deserialize, Serialize};

use crate::forward::ExtentForward;
use crate::{BlockFacts, BlockId, Checksum, DiskId, InodeId, MacTag, Time};

/// A request to an `eggsblocks` process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlockRequest {
    /// Stores a block, whose bytes are the payload. The block is durable before the answer.
    /// Succeeds if the block exists already. → `Written`
    Write {
        facts: BlockFacts,
        expiry: Time,
        capability: MacTag,
    },
    /// Reads whole pages. → `Pages`, the payload is their bytes
    Read {
        disk_id: DiskId,
        block: BlockId,
        /// First page.
        page: u32,
        /// Number of pages, at least 1; the range must lie within the block.
        pages: u32,
        /// The checksum of the whole block, which restricted clients have to send. It proves that
        /// a shard has let them see the extent.
        checksum: Option<Checksum>,
    },
    /// Erases a block. Succeeds if the block does not exist. → `Erased`
    Erase {
        /// Facts about the block. A block that was never written gets a proof, too.
        facts: BlockFacts,
        /// Expiry of the last write capability. Until then, the disk refuses to write the
        /// block.
        write_expiry: Time,
        capability: MacTag,
    },
    /// Reads a block from the disk and verifies it. → `Checked`
    Check { disk_id: DiskId, block: BlockId },
    /// Blocks of a disk, in an order of its own. Servers only. → `Blocks`
    List {
        disk_id: DiskId,
        /// The last entry of the previous page.
        after: Option<BlockId>,
        /// Maximum number of entries to return.
        limit: u32,
    },
    /// Reports a block that a reader found damaged, missing or unreadable. The disk checks it
    /// when its disk has time, and remembers it if the report is true. Refused with `Overloaded` if
    /// the disk has too many reports. → `Noted`
    Report {
        disk_id: DiskId,
        block: BlockId,
        /// The file that was read. It is only a hint, which the garbage collector checks.
        file: InodeId,
        /// First byte of its extent that has the block.
        offset: u64,
    },
    /// Reported blocks that are really damaged, on all disks of the process. Servers only. →
    /// `Damaged`
    Damaged { disk_id: DiskId },
    /// Returns the physical positions of blocks. Servers only. → `Positions`
    Locate {
        disk_id: DiskId,
        /// At most [`LOCATE_BLOCKS_MAX`](crate::LOCATE_BLOCKS_MAX).
        blocks: Vec<BlockId>,
    },
    /// The checksums that blocks were written with, unverified. Servers only. → `Described`
    Describe {
        disk_id: DiskId,
        /// At most [`DESCRIBE_BLOCKS_MAX`](crate::DESCRIBE_BLOCKS_MAX).
        blocks: Vec<BlockId>,
    },
    /// Stores forwards durably. Servers only. → `Noted`
    StoreForwards {
        disk_id: DiskId,
        /// At most 4 MiB of them.
        forwards: Vec<ExtentForward>,
    },
    /// Reads a part of the stored forwards. Servers only. → `Forwards`
    ReadForwards {
        disk_id: DiskId,
        /// 0 at first, and then what the last reply says.
        from: u64,
    },
    /// Like `Write`, for several blocks of one disk, which share a flush. The payload has their
    /// bytes in this order. → `WrittenMany`
    WriteMany {
        /// 1 to `WRITE_BLOCKS_MAX` different blocks.
        orders: Vec<WriteOrder>,
    },
    /// Like `Read`, for several blocks of one disk. It fails as a whole if one of them fails. The
    /// reply has the pages in this order. It needs [`SHARED_DOMAINS`](crate::SHARED_DOMAINS). →
    /// `Pages`
    ReadMany {
        disk_id: DiskId,
        /// 1 to [`DATA_BLOCKS_MAX`](crate::DATA_BLOCKS_MAX).
        ranges: Vec<BlockRange>,
    },
}

/// Whole pages of one block. The fields are those of [`BlockRequest::Read`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRange {
    pub block: BlockId,
    pub page: u32,
    pub pages: u32,
    pub checksum: Option<Checksum>,
}

/// A certified order to write a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOrder {
    pub facts: BlockFacts,
    pub expiry: Time,
    pub capability: MacTag,
}

/// A block that is damaged, missing or unreadable, according to a reader and the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DamagedBlock {
    pub disk_id: DiskId,
    pub block: BlockId,
    /// The file, according to the reader.
    pub file: InodeId,
    /// First byte of its extent.
    pub offset: u64,
}

/// Why a disk refuses a request. The position of a variant is its number, so new ones go
/// to the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BlockRefusal {
    #[error("no such block")]
    NotFound,
    /// The disk is not in this process.
    #[error("this block server does not serve the disk")]
    WrongDisk,
    /// The capability is not valid for this request.
    #[error("the capability does not match the block")]
    BadCapability,
    /// The capability has expired, or its expiry is too far in the future.
    #[error("the block capability has expired or is dated in the future; check the clocks")]
    Expired,
    /// The payload does not match the capability.
    #[error("the data does not match the size or checksum in its capability")]
    BadPayload,
    /// The block was erased and cannot come back.
    #[error("the block was erased")]
    WasErased,
    #[error("the range is outside of the block")]
    BadRange,
    /// Only the reserve of the disk is free.
    #[error("the disk is full")]
    NoSpace,
    #[error("the disk failed: {0}")]
    DiskFailed(String),
    #[error("the block is damaged")]
    Damaged,
    /// Too many requests are waiting for this disk.
    #[error("the disk is overloaded")]
    Overloaded,
    #[error("only servers and holders of the cluster secret may send this request")]
    Forbidden,
    /// The message does not decode.
    #[error("the message does not decode")]
    Malformed,
    /// The disk reports that it cannot read the block. Only for `Check`.
    #[error("the disk cannot read the block")]
    Unreadable,
    #[error("the program of the disk is too old for this request")]
    Unsupported,
    /// The identity of the client has no right to this.
    #[error("permission denied: identity {0} may not use this block")]
    Denied(String),
}

impl BlockRefusal {
    /// Whether only a faulty or hostile client can get this refusal.
    pub const fn is_suspicious(&self) -> bool {
        match self {
            Self::BadCapability
            | Self::BadPayload
            | Self::BadRange
            | Self::Forbidden
            | Self::Malformed => true,
            Self::NotFound
            | Self::WrongDisk
            | Self::Expired
            | Self::WasErased
            | Self::NoSpace
            | Self::DiskFailed(_)
            | Self::Damaged
            | Self::Overloaded
            | Self::Unreadable
            | Self::Unsupported
            | Self::Denied(_) => false,
        }
    }
}

/// Answers of a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlockReply {
    /// Stored durably.
    Written {
        proof: MacTag,
    },
    /// Pages. The reader must verify them, because the disk does not.
    Pages {
        /// One for each page of the payload.
        checksums: Vec<Checksum>,
    },
    Erased {
        proof: MacTag,
    },
    Checked {
        checksum: Checksum,
        /// Its size in bytes.
        size: u64,
    },
    Blocks {
        /// In order: id and size in bytes.
        blocks: Vec<(BlockId, u64)>,
        /// Whether there may be more.
        more: bool,
    },
    /// The disk received the report, or has stored the forwards.
    Noted,
    /// Blocks to repair, at most [`LIST_ENTRIES_MAX`](crate::LIST_ENTRIES_MAX). More may follow
    /// when these are repaired.
    Damaged {
        /// The blocks, in any order.
        blocks: Vec<DamagedBlock>,
    },
    /// The physical order of blocks: positions ascend from the start of the disk.
    Positions {
        /// One for each block of the request; 0 if the disk cannot open the block.
        positions: Vec<u64>,
    },
    /// Checksums over whole blocks.
    Described {
        /// One for each block of the request; `None` if the disk cannot read its footer.
        checksums: Vec<Option<Checksum>>,
    },
    /// A part of the stored forwards.
    Forwards {
        /// The forwards, oldest first.
        forwards: Vec<ExtentForward>,
        /// Where the next part begins; `None` at the end.
        next: Option<u64>,
    },
    /// Several blocks were stored or refused.
    WrittenMany {
        /// The proof or refusal of each, in the order of the request.
        proofs: Vec<Result<MacTag, BlockRefusal>>,
    },
}

/// The body of an answer.
pub type BlockResult = Result<BlockReply, BlockRefusal>;
