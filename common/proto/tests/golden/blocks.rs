//! Messages of disks.

use eggs_proto::block::{
    BlockChecked, BlockChecksums, BlockErased, BlockPage, BlockPositions, BlockRefusal, BlockReply,
    BlockRequest, BlockWritten, BlocksWritten, CheckBlock, DamagedBlock, DamagedBlocks,
    DescribeBlocks, EraseBlock, ForwardPage, ListBlocks, ListDamagedBlocks, LocateBlocks,
    PageChecksums, ReadBlock, ReadBlocks, ReadForwards, ReportBlock, StoreForwards, WriteBlocks,
    WriteOrder,
};
use eggs_proto::*;
use expect_test::expect;

use crate::values::{BLOCK, DISK, FACTS, FILE, TAG};
use crate::{bytes_of, golden_file, hex};

#[test]
fn block_messages_are_pinned() {
    let (disk_id, block) = (DISK, BLOCK);
    pin!(
        BlockRequest[Write, Read, Erase, Check, List, Report, Damaged, Locate, Describe, StoreForwards, ReadForwards, WriteMany, ReadMany],
        [
            BlockRequest::Write(WriteOrder { facts: FACTS, expiry: Time(1), capability: TAG }),
            BlockRequest::Read(ReadBlock { disk_id, block, page: 1, pages: 2, checksum: Some(Checksum(11)) }),
            BlockRequest::Erase(EraseBlock { facts: FACTS, write_expiry: Time(1), capability: TAG }),
            BlockRequest::Check(CheckBlock { disk_id, block }),
            BlockRequest::List(ListBlocks { disk_id, after: Some(BLOCK), limit: 1 }),
            BlockRequest::Report(ReportBlock { disk_id, block, file: FILE, offset: 1 }),
            BlockRequest::Damaged(ListDamagedBlocks { disk_id }),
            BlockRequest::Locate(LocateBlocks { disk_id, blocks: vec![block] }),
            BlockRequest::Describe(DescribeBlocks { disk_id, blocks: vec![block] }),
            BlockRequest::StoreForwards(StoreForwards { disk_id, forwards: vec![crate::values::forward()] }),
            BlockRequest::ReadForwards(ReadForwards { disk_id, from: 1 }),
            BlockRequest::WriteMany(WriteBlocks { orders: vec![WriteOrder { facts: FACTS, expiry: Time(1), capability: TAG }] }),
            BlockRequest::ReadMany(ReadBlocks { disk_id, ranges: vec![eggs_proto::block::BlockRange { block, page: 1, pages: 2, checksum: None }] }),
        ],
        golden_file("BlockRequest")
    );
    pin!(
        BlockReply[Written, Pages, Erased, Checked, Blocks, Noted, Damaged, Positions, Described, Forwards, WrittenMany],
        [
            BlockReply::Written(BlockWritten { proof: TAG }),
            BlockReply::Pages(PageChecksums { checksums: vec![Checksum(1)] }),
            BlockReply::Erased(BlockErased { proof: TAG }),
            BlockReply::Checked(BlockChecked { checksum: Checksum(1), size: 2 }),
            BlockReply::Blocks(BlockPage { blocks: vec![(BLOCK, 1)], more: true }),
            BlockReply::Noted,
            BlockReply::Damaged(DamagedBlocks { blocks: vec![DamagedBlock { disk_id, block, file: FILE, offset: 1 }] }),
            BlockReply::Positions(BlockPositions { positions: vec![1] }),
            BlockReply::Described(BlockChecksums { checksums: vec![Some(Checksum(1)), None] }),
            BlockReply::Forwards(ForwardPage { forwards: vec![crate::values::forward()], next: Some(1) }),
            BlockReply::WrittenMany(BlocksWritten { proofs: vec![Ok(TAG), Err(BlockRefusal::NoSpace)] }),
        ],
        golden_file("BlockReply")
    );
    pin!(
        BlockRefusal[
            NotFound, WrongDisk, BadCapability, Expired, BadPayload, WasErased, BadRange,
            NoSpace, DiskFailed, Damaged, Overloaded, Forbidden, Malformed, Unreadable, Unsupported,
            Denied,
        ],
        [
            BlockRefusal::NotFound,
            BlockRefusal::WrongDisk,
            BlockRefusal::BadCapability,
            BlockRefusal::Expired,
            BlockRefusal::BadPayload,
            BlockRefusal::WasErased,
            BlockRefusal::BadRange,
            BlockRefusal::NoSpace,
            BlockRefusal::DiskFailed("x".into()),
            BlockRefusal::Damaged,
            BlockRefusal::Overloaded,
            BlockRefusal::Forbidden,
            BlockRefusal::Malformed,
            BlockRefusal::Unreadable,
            BlockRefusal::Unsupported,
            BlockRefusal::Denied("x".into()),
        ],
        expect![[r#"
            NotFound 00
            WrongDisk 01
            BadCapability 02
            Expired 03
            BadPayload 04
            WasErased 05
            BadRange 06
            NoSpace 07
            DiskFailed 080178
            Damaged 09
            Overloaded 0a
            Forbidden 0b
            Malformed 0c
            Unreadable 0d
            Unsupported 0e
            Denied 0f0178
        "#]]
    );
}
