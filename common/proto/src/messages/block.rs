//! Messages of a disk.

use serde::{Deserialize, Serialize};

use crate::forward::ExtentForward;
use crate::{BlockFacts, BlockId, Checksum, DiskId, InodeId, MacTag, Time, UnexpectedReply};

/// A request to a disk whose reply has a known type.
pub trait DiskRequest: Into<BlockRequest> {
    /// What the disk replies unless it refuses the request.
    type Reply: Into<BlockReply> + TryFrom<BlockReply>;
}

request_enum! {
    /// A request to an `eggsblocks` process. The position of a request is its number on the wire.
    BlockRequest:
    Write(WriteOrder),
    Read(ReadBlock),
    Erase(EraseBlock),
    Check(CheckBlock),
    List(ListBlocks),
    Report(ReportBlock),
    Damaged(ListDamagedBlocks),
    Locate(LocateBlocks),
    Describe(DescribeBlocks),
    StoreForwards(StoreForwards),
    ReadForwards(ReadForwards),
    WriteMany(WriteBlocks),
    ReadMany(ReadBlocks),
}

impl DiskRequest for BlockRequest {
    type Reply = BlockReply;
}

/// A certified order to store a block, whose bytes are the payload. The block is durable before the
/// answer. Succeeds if the block exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOrder {
    pub facts: BlockFacts,
    pub expiry: Time,
    pub capability: MacTag,
}

impl DiskRequest for WriteOrder {
    type Reply = BlockWritten;
}

/// Reads whole pages. The payload of the reply has their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadBlock {
    pub disk_id: DiskId,
    pub block: BlockId,
    /// First page.
    pub page: u32,
    /// Number of pages, at least 1; the range must lie within the block.
    pub pages: u32,
    /// The checksum of the whole block, which restricted clients have to send. It proves that
    /// a shard has let them see the extent.
    pub checksum: Option<Checksum>,
}

impl DiskRequest for ReadBlock {
    type Reply = PageChecksums;
}

/// Erases a block. Succeeds if the block does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EraseBlock {
    /// Facts about the block. A block that was never written gets a proof, too.
    pub facts: BlockFacts,
    /// Expiry of the last write capability. Until then, the disk refuses to write the
    /// block.
    pub write_expiry: Time,
    pub capability: MacTag,
}

impl DiskRequest for EraseBlock {
    type Reply = BlockErased;
}

/// Reads a block from the disk and verifies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckBlock {
    pub disk_id: DiskId,
    pub block: BlockId,
}

impl DiskRequest for CheckBlock {
    type Reply = BlockChecked;
}

/// Blocks of a disk, in an order of its own. Servers only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListBlocks {
    pub disk_id: DiskId,
    /// The last entry of the previous page.
    pub after: Option<BlockId>,
    /// Maximum number of entries to return.
    pub limit: u32,
}

impl DiskRequest for ListBlocks {
    type Reply = BlockPage;
}

/// Reports a block that a reader found damaged, missing or unreadable. The disk checks it when its
/// disk has time, and remembers it if the report is true. Refused with `Overloaded` if the disk has
/// too many reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportBlock {
    pub disk_id: DiskId,
    pub block: BlockId,
    /// The file that was read. It is only a hint, which the garbage collector checks.
    pub file: InodeId,
    /// First byte of its extent that has the block.
    pub offset: u64,
}

impl DiskRequest for ReportBlock {
    type Reply = ();
}

/// Reported blocks that are really damaged, on all disks of the process. Servers only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListDamagedBlocks {
    pub disk_id: DiskId,
}

impl DiskRequest for ListDamagedBlocks {
    type Reply = DamagedBlocks;
}

/// Returns the physical positions of blocks. Servers only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocateBlocks {
    pub disk_id: DiskId,
    /// At most [`LOCATE_BLOCKS_MAX`](crate::LOCATE_BLOCKS_MAX).
    pub blocks: Vec<BlockId>,
}

impl DiskRequest for LocateBlocks {
    type Reply = BlockPositions;
}

/// The checksums that blocks were written with, unverified. Servers only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribeBlocks {
    pub disk_id: DiskId,
    /// At most [`DESCRIBE_BLOCKS_MAX`](crate::DESCRIBE_BLOCKS_MAX).
    pub blocks: Vec<BlockId>,
}

impl DiskRequest for DescribeBlocks {
    type Reply = BlockChecksums;
}

/// Stores forwards durably. Servers only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreForwards {
    pub disk_id: DiskId,
    /// At most 4 MiB of them.
    pub forwards: Vec<ExtentForward>,
}

impl DiskRequest for StoreForwards {
    type Reply = ();
}

/// Reads a part of the stored forwards. Servers only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadForwards {
    pub disk_id: DiskId,
    /// 0 at first, and then what the last reply says.
    pub from: u64,
}

impl DiskRequest for ReadForwards {
    type Reply = ForwardPage;
}

/// Like [`WriteOrder`], for several blocks of one disk, which share a flush. The payload has their
/// bytes in this order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteBlocks {
    /// 1 to `WRITE_BLOCKS_MAX` different blocks.
    pub orders: Vec<WriteOrder>,
}

impl DiskRequest for WriteBlocks {
    type Reply = BlocksWritten;
}

/// Like [`ReadBlock`], for several blocks of one disk. It fails as a whole if one of them fails.
/// The reply has the pages in this order. It needs [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadBlocks {
    pub disk_id: DiskId,
    /// 1 to [`DATA_BLOCKS_MAX`](crate::DATA_BLOCKS_MAX).
    pub ranges: Vec<BlockRange>,
}

impl DiskRequest for ReadBlocks {
    type Reply = PageChecksums;
}

/// Whole pages of one block. The fields are those of [`ReadBlock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRange {
    pub block: BlockId,
    pub page: u32,
    pub pages: u32,
    pub checksum: Option<Checksum>,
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
    Written(BlockWritten),
    Pages(PageChecksums),
    Erased(BlockErased),
    Checked(BlockChecked),
    Blocks(BlockPage),
    /// The disk received the report, or has stored the forwards.
    Noted,
    Damaged(DamagedBlocks),
    Positions(BlockPositions),
    Described(BlockChecksums),
    Forwards(ForwardPage),
    WrittenMany(BlocksWritten),
}

variants! {
    BlockReply, UnexpectedReply = UnexpectedReply;
    Noted
    Written(BlockWritten)
    Pages(PageChecksums)
    Erased(BlockErased)
    Checked(BlockChecked)
    Blocks(BlockPage)
    Damaged(DamagedBlocks)
    Positions(BlockPositions)
    Described(BlockChecksums)
    Forwards(ForwardPage)
    WrittenMany(BlocksWritten)
}

/// A block is stored durably.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockWritten {
    pub proof: MacTag,
}

/// The checksums of the pages in the payload. The reader must verify the pages, because the disk
/// does not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageChecksums {
    /// One for each page of the payload.
    pub checksums: Vec<Checksum>,
}

/// A block is gone, and cannot come back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockErased {
    pub proof: MacTag,
}

/// A block was read from the disk, and is intact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockChecked {
    pub checksum: Checksum,
    /// Its size in bytes.
    pub size: u64,
}

/// A page of the blocks of a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPage {
    /// In order: id and size in bytes.
    pub blocks: Vec<(BlockId, u64)>,
    /// Whether there may be more.
    pub more: bool,
}

/// Blocks to repair, at most [`LIST_ENTRIES_MAX`](crate::LIST_ENTRIES_MAX). More may follow when
/// these are repaired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedBlocks {
    /// The blocks, in any order.
    pub blocks: Vec<DamagedBlock>,
}

/// The physical order of blocks: positions ascend from the start of the disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPositions {
    /// One for each block of the request; 0 if the disk cannot open the block.
    pub positions: Vec<u64>,
}

/// Checksums over whole blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockChecksums {
    /// One for each block of the request; `None` if the disk cannot read its footer.
    pub checksums: Vec<Option<Checksum>>,
}

/// A part of the stored forwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardPage {
    /// The forwards, oldest first.
    pub forwards: Vec<ExtentForward>,
    /// Where the next part begins; `None` at the end.
    pub next: Option<u64>,
}

/// Several blocks were stored or refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlocksWritten {
    /// The proof or refusal of each, in the order of the request.
    pub proofs: Vec<Result<MacTag, BlockRefusal>>,
}

/// The body of an answer.
pub type BlockResult = Result<BlockReply, BlockRefusal>;
