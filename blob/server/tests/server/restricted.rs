//! A restricted client that knows the ids of all blocks.

use eggs_proto::block::{
    BlockRefusal, BlockReply, BlockRequest, CheckBlock, DescribeBlocks, EraseBlock, ListBlocks,
    ListDamagedBlocks, LocateBlocks, ReadBlock, ReadForwards, StoreForwards,
};
use eggs_proto::{
    AccessRight, Checksum, ClientIdentity, IdentityRoot, InodeId, MacTag, RenewalRule, Time,
};
use eggs_rpc::{Client, ClientLimits, test_cluster};

use crate::support::{BLOCK, Fixture, fixture};

fn thief() -> Client {
    let identity = ClientIdentity {
        name: "thief".into(),
        serial: 1,
        roots: vec![IdentityRoot {
            dir: InodeId::ROOT,
            right: AccessRight::Write,
        }],
        uids: Vec::new(),
        gids: Vec::new(),
        renewal: RenewalRule::ByOperator,
        expires: Time(u64::MAX),
    };
    let credentials = test_cluster::restricted(identity);
    Client::new(credentials, "thief", ClientLimits::default())
}

fn read_known(f: &Fixture, checksum: Checksum) -> BlockRequest {
    BlockRequest::Read(ReadBlock {
        disk_id: f.keys[0].0,
        block: BLOCK,
        page: 1,
        pages: 1,
        checksum: Some(checksum),
    })
}

#[tokio::test]
async fn read_with_a_guessed_block_id_is_refused() {
    let f = fixture();
    let thief = thief();
    let bytes = vec![7; 3 * 4096];
    f.ask(f.write(0, &bytes), bytes.clone()).await.unwrap();
    let (disk_id, block) = (f.keys[0].0, BLOCK);
    let checksum = f.facts(0, &bytes).checksum;
    let (after, limit) = (None, 10);
    for request in [
        f.read(0, 0, 1),
        BlockRequest::Check(CheckBlock { disk_id, block }),
        BlockRequest::List(ListBlocks {
            disk_id,
            after,
            limit,
        }),
        BlockRequest::Damaged(ListDamagedBlocks { disk_id }),
        BlockRequest::Describe(DescribeBlocks {
            disk_id,
            blocks: Vec::new(),
        }),
        BlockRequest::StoreForwards(StoreForwards {
            disk_id,
            forwards: Vec::new(),
        }),
        BlockRequest::ReadForwards(ReadForwards { disk_id, from: 0 }),
        BlockRequest::Locate(LocateBlocks {
            disk_id,
            blocks: Vec::new(),
        }),
        read_known(&f, Checksum(checksum.0 ^ 1)),
        read_known(&f, Checksum(0)),
    ] {
        let text = format!("{request:?}");
        let answer = f.ask_as(&thief, request, "").await;
        assert_eq!(answer, Err(BlockRefusal::Denied("thief".into())), "{text}");
    }
    let mut erase = f.erase(0, &bytes);
    if let BlockRequest::Erase(EraseBlock { capability, .. }) = &mut erase {
        *capability = MacTag([0; 16]);
    }
    let erased = f.ask_as(&thief, erase, "").await;
    assert_eq!(erased, Err(BlockRefusal::BadCapability));
    f.finish().await;
}

#[tokio::test]
async fn read_with_the_block_checksum_is_allowed() {
    let f = fixture();
    let thief = thief();
    let bytes = vec![7; 3 * 4096];
    f.ask(f.write(0, &bytes), bytes.clone()).await.unwrap();
    let checksum = f.facts(0, &bytes).checksum;
    for _ in 0..2 {
        let read = f.ask_as(&thief, read_known(&f, checksum), "").await;
        let (reply, payload) = read.unwrap();
        assert!(matches!(reply, BlockReply::Pages(_)), "{reply:?}");
        assert_eq!(payload, bytes[4096..8192]);
    }
    f.ask(f.erase(0, &bytes), "").await.unwrap();
    let read = f.ask_as(&thief, read_known(&f, checksum), "").await;
    assert_eq!(read, Err(BlockRefusal::NotFound));
    f.finish().await;
}
