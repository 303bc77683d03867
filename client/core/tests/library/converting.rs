//! Old files and copies follow a new policy.

use std::cell::RefCell;

use eggs_client::maintenance::{ConversionWalk, OutdatedExtent, OutdatedFile};
use eggs_client::{Client, ClientError, FileInDirectory, ReadCache};
use eggs_proto::conversion::ConversionScope;
use eggs_proto::shard::Replace;
use eggs_proto::{
    AttributeChange, Attributes, BlockId, ClassPolicy, ExtentBody, ExtentPolicy, ExtentRow,
    InodeId, Policy, Refusal, Scheme,
};

use crate::cluster::{Cluster, NEW, get, name, noise, put, within};

const MIB: usize = 1 << 20;
const ROOT: InodeId = InodeId::ROOT;

async fn set_scheme(client: &Client, data: u8, parity: u8) {
    let rows = vec![ExtentRow {
        extent_bytes_max: 2 << 20,
        scheme: Scheme { data, parity },
    }];
    let policy = Policy::Extent(ExtentPolicy { rows });
    client.set_policy(ROOT, policy).await.unwrap();
}

async fn outdated(client: &Client) -> Vec<(InodeId, OutdatedExtent)> {
    let (dir, file) = (ROOT, None);
    let mut walk = ConversionWalk::new(ConversionScope { dir, file });
    let found = RefCell::new(Vec::new());
    while let Some(batch) = walk.next_batch(client).await {
        let note = async |file: OutdatedFile| {
            let inode = file.attributes.inode;
            let extents = file.extents.into_iter();
            found.borrow_mut().extend(extents.map(|one| (inode, one)));
        };
        assert!(batch.unwrap().visit_outdated(client, note).await.is_empty());
    }
    found.take()
}

/// How each extent in blocks is stored, and its first block.
async fn stored(client: &Client, file: InodeId) -> (Vec<String>, Vec<BlockId>) {
    let extents = client.extents(file).await.unwrap().into_iter();
    let in_blocks = extents.filter_map(|extent| match extent.body {
        ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } => Some((format!("{} {class}", layout.scheme), blocks[0].block)),
        ExtentBody::Inline(_) | ExtentBody::Hole => None,
    });
    in_blocks.unzip()
}

#[tokio::test]
async fn open_readers_and_their_cache_survive_a_conversion() {
    let (cluster, dir) = (Cluster::start(), tempfile::tempdir().unwrap());
    let server = cluster.server().await;
    set_scheme(&server, 1, 2).await;
    let bytes = noise(4 * MIB + 70_001, 1);
    let file = put(&server, ROOT, "f", &bytes).await.inode;
    let before = server.stat(file).await.unwrap();
    let cache = ReadCache::open(dir.path(), Some(64 << 20)).unwrap();
    let cached = cluster
        .client_with(|config| config.cache = Some(cache))
        .await;
    // There and back, so that the readers meet both a wider and a narrower layout.
    for (data, parity, old_blocks) in [(10, 4, 9), (1, 3, 9 + 42)] {
        let readers = [
            server.open(file).await.unwrap(),
            cached.open(file).await.unwrap(),
        ];
        readers[1].read_at(MIB as u64, 50_000).await.unwrap();
        set_scheme(&server, data, parity).await;
        for (file, extent) in outdated(&server).await {
            server
                .maintenance()
                .convert_extent(FileInDirectory { dir: ROOT, file }, &extent)
                .await
                .unwrap();
        }
        assert_eq!(cluster.erase_garbage(file.shard()), old_blocks);
        for reader in readers {
            assert!(within(20, reader.read_at(0, bytes.len())).await.unwrap() == bytes);
        }
        let expected = ["HDD", "HDD", "FLASH"].map(|class| format!("{data}+{parity} {class}"));
        assert_eq!(stored(&server, file).await.0, expected);
        assert_eq!(outdated(&server).await, []);
    }
    let after = Attributes {
        physical_bytes: before.physical_bytes,
        ..server.stat(file).await.unwrap()
    };
    assert_eq!(after, before);
}

#[tokio::test]
async fn conversion_decodes_around_damage_and_refuses_other_bytes() {
    let cluster = Cluster::start();
    let server = cluster.server().await;
    set_scheme(&server, 2, 1).await;
    let bytes = noise(300_000, 2);
    let file = put(&server, ROOT, "f", &bytes).await.inode;
    set_scheme(&server, 4, 2).await;
    let (_, extent) = outdated(&server).await.remove(0);
    let mut other = extent.clone();
    let ExtentBody::Blocks { blocks, .. } = &mut other.extent.body else {
        panic!("{other:?}");
    };
    // All pages are intact, but the block is not the one that the metadata describe.
    blocks[1].checksum.0 ^= 1;
    let first = cluster
        .world
        .blocks
        .file(blocks[0].disk_id, blocks[0].block);
    let refused = within(
        20,
        server
            .maintenance()
            .convert_extent(FileInDirectory { dir: ROOT, file }, &other),
    )
    .await;
    assert!(
        matches!(refused, Err(ClientError::Damaged { .. })),
        "{refused:?}"
    );
    std::fs::remove_file(first).unwrap();
    within(
        20,
        server
            .maintenance()
            .convert_extent(FileInDirectory { dir: ROOT, file }, &extent),
    )
    .await
    .unwrap();
    cluster.erase_garbage(file.shard());
    assert!(get(&server, file).await == bytes);
}

#[tokio::test]
async fn conversion_gives_way_to_repair_and_never_stores_fewer_blocks() {
    let cluster = Cluster::with_domains(5);
    let server = cluster.server().await;
    set_scheme(&server, 1, 2).await;
    let file = put(&server, ROOT, "f", &noise(300_000, 3)).await.inode;
    set_scheme(&server, 4, 2).await;
    let (_, extent) = outdated(&server).await.remove(0);
    let refused = server
        .maintenance()
        .convert_extent(FileInDirectory { dir: ROOT, file }, &extent)
        .await;
    let is_short = matches!(refused, Err(ClientError::Refused(Refusal::NoSpace { .. })));
    assert!(is_short, "{refused:?}");
    set_scheme(&server, 3, 2).await;
    let (_, extent) = outdated(&server).await.remove(0);
    server
        .maintenance()
        .repair_extent(file, &extent.extent, &[1])
        .await
        .unwrap();
    let refused = server
        .maintenance()
        .convert_extent(FileInDirectory { dir: ROOT, file }, &extent)
        .await;
    let is_late = matches!(refused, Err(ClientError::Refused(Refusal::Changed)));
    assert!(is_late, "{refused:?}");
    assert_eq!(stored(&server, file).await.0, ["1+2 FLASH"]);
}

#[tokio::test]
async fn copy_shares_only_conforming_extents_and_edit_shares_all() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    set_scheme(&client, 1, 2).await;
    let bytes = noise(3 * MIB, 4);
    let file = put(&client, ROOT, "f", &bytes).await.inode;
    let (reader, (_, old)) = (
        client.open(file).await.unwrap(),
        stored(&client, file).await,
    );
    let copy = async |is_edit: bool| {
        let (mut writer, all) = (client.create(ROOT, NEW, "copy"), 0..reader.size());
        if is_edit {
            writer.keep_from(&reader, all).await.unwrap();
        } else {
            writer.append_from(&reader, all).await.unwrap();
        }
        let (target, change) = (name("copy"), AttributeChange::default());
        let copy = writer
            .publish_as(&target, Replace::Files, change)
            .await
            .unwrap();
        assert!(get(&client, copy.inode).await == bytes);
        let (ways, blocks) = stored(&client, copy.inode).await;
        let shared = blocks.iter().filter(|block| old.contains(block)).count();
        (ways.join(", "), shared)
    };
    assert_eq!(copy(false).await, ("1+2 HDD, 1+2 FLASH".into(), 2));
    let flash_bytes_max = 1 << 30;
    let on_flash = Policy::Class(ClassPolicy { flash_bytes_max });
    client.set_policy(ROOT, on_flash).await.unwrap();
    assert_eq!(copy(false).await, ("1+2 FLASH, 1+2 FLASH".into(), 1));
    set_scheme(&client, 4, 3).await;
    assert_eq!(copy(false).await, ("4+3 FLASH, 4+3 FLASH".into(), 0));
    assert_eq!(copy(true).await, ("1+2 HDD, 1+2 FLASH".into(), 2));
}
