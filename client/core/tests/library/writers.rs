//! Files while they are being written.

use std::time::Duration;

use eggs_client::{Client, ClientError, ClosedReason};
use eggs_proto::shard::{LastContent, Replace, TransientInfo, VisitTransients};
use eggs_proto::{AttributeChange, ExtentBody, InodeId, ProcessRole, Refusal, ShardId};

use crate::cluster::{Cluster, NEW, get, name, noise, put, within};

const ROOT: InodeId = InodeId::ROOT;
const MIB: usize = 1 << 20;

async fn transients(client: &Client) -> Vec<TransientInfo> {
    let query = VisitTransients {
        after: None,
        limit: 100,
    };
    let page = client.shard_query(ShardId(0), query).await.unwrap();
    let all = page.transients.into_iter();
    all.filter(|info| info.deadline > page.now).collect()
}

#[tokio::test]
async fn written_bytes_are_readable_before_publish() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let bytes = noise(45 * MIB, 9);
    let mut writer = client.create(ROOT, NEW, "f");
    let reserved = writer.reserve_inode().await.unwrap();
    for part in bytes.chunks(700_001) {
        writer.write(part).await.unwrap();
    }
    assert_eq!(writer.len(), bytes.len() as u64);
    for (offset, len) in [
        (0, 100),
        (39 * MIB, 3 * MIB),
        (44 * MIB, 5 * MIB),
        (20 * MIB - 5, 10),
    ] {
        let part = writer.read_at(offset as u64, len).await.unwrap();
        let end = (offset + len).min(bytes.len());
        assert!(part[..] == bytes[offset..end], "{offset}+{len}");
    }
    assert!(
        client
            .lookup(ROOT, &name("f"))
            .await
            .unwrap_err()
            .is_not_found()
    );
    let published = writer
        .publish_as(&name("f"), Replace::Never, AttributeChange::default())
        .await
        .unwrap();
    assert_eq!(published.inode, reserved);
    assert!(get(&client, published.inode).await == bytes);
    let closed = ClientError::Closed(ClosedReason::Published);
    assert_eq!(writer.write(b"x").await.unwrap_err(), closed);
}

#[tokio::test]
async fn sync_waits_for_full_extents_and_reports_their_failure() {
    let mut cluster = Cluster::start();
    let client = cluster.client().await;
    let late = Duration::from_millis(700);
    {
        let mut delays = cluster.world.blocks.delays.lock();
        delays.extend(
            cluster
                .world
                .blocks
                .disks
                .keys()
                .map(|disk_id| (*disk_id, late)),
        );
    }
    let mut writer = client.create(ROOT, NEW, "f");
    writer.sync().await.unwrap();
    let bytes = noise(21 * MIB, 3);
    writer.write(&bytes).await.unwrap();
    let began = std::time::Instant::now();
    writer.sync().await.unwrap();
    assert!(began.elapsed() >= late / 2, "it did not wait");
    cluster.world.blocks.delays.lock().clear();
    let files = cluster.world.blocks.count();
    assert_eq!(files, 14, "the extent is stored, the rest is not");
    writer.sync().await.unwrap();
    assert_eq!(cluster.world.blocks.count(), files);
    for domain in 0..16 {
        cluster.kill(ProcessRole::Blocks, domain).await;
    }
    writer.write(&bytes).await.unwrap();
    let failed = within(60, writer.sync()).await;
    assert!(failed.is_err(), "{failed:?}");
    let change = AttributeChange::default();
    assert!(
        writer
            .publish_as(&name("f"), Replace::Never, change)
            .await
            .is_err()
    );
}

#[tokio::test]
async fn holes_take_no_space() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let mut writer = client.create(ROOT, NEW, "f");
    let mut expected = noise(10_000, 1);
    writer.write(&expected).await.unwrap();
    writer.write_hole(3_000_000).await.unwrap();
    expected.resize(3_010_000, 0);
    writer.write_hole(100).await.unwrap();
    expected.resize(3_010_100, 0);
    let end = noise(70_000, 2);
    writer.write(&end).await.unwrap();
    expected.extend(&end);
    let published = writer
        .publish_as(&name("f"), Replace::Never, AttributeChange::default())
        .await
        .unwrap();
    assert!(get(&client, published.inode).await == expected);
    let extents = client.extents(published.inode).await.unwrap();
    assert!(extents.iter().all(|extent| extent.offset % 4096 == 0));
    let holes = extents
        .iter()
        .filter(|extent| extent.body == ExtentBody::Hole);
    assert!(holes.map(|hole| hole.size).sum::<u64>() > 2_900_000);
    let zeros = put(&client, ROOT, "zeros", &vec![0; 5 * MIB]).await;
    assert_eq!(client.stat(zeros.inode).await.unwrap().physical_bytes, 0);
}

#[tokio::test]
async fn dropped_writer_leaves_no_file() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let mut aborted = client.create(ROOT, NEW, "aborted");
    aborted.write(&noise(100_000, 1)).await.unwrap();
    aborted.reserve_inode().await.unwrap();
    let mut dropped = client.create(ROOT, NEW, "dropped");
    dropped.reserve_inode().await.unwrap();
    let unused = client.create(ROOT, NEW, "unused");
    assert_eq!(
        transients(&client).await.len(),
        3,
        "a writer without a request has no file; one is on the shelf, because the second batch had two"
    );
    drop(unused);
    aborted.abort().await.unwrap();
    assert_eq!(transients(&client).await.len(), 2);
    drop(dropped);
    for _ in 0..200 {
        if transients(&client).await.len() == 1 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("the dropped writer's file is still there");
}

#[tokio::test]
async fn refused_publish_can_retry_another_name_and_replace_is_atomic() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    put(&client, ROOT, "taken", b"old").await;
    for size in [10, 100_000] {
        let bytes = noise(size, 1);
        let mut writer = client.create(ROOT, NEW, "f");
        writer.write(&bytes).await.unwrap();
        let change = AttributeChange::default();
        let refused = writer
            .publish_as(&name("taken"), Replace::Never, change)
            .await;
        assert_eq!(refused.unwrap_err(), ClientError::Refused(Refusal::Exists));
        let other = name(&format!("free{size}"));
        let published = writer
            .publish_as(&other, Replace::Never, change)
            .await
            .unwrap();
        assert!(get(&client, published.inode).await == bytes);
    }
    let new = put(&client, ROOT, "taken", b"new").await;
    assert_eq!(
        client.lookup(ROOT, &name("taken")).await.unwrap().inode,
        new.inode
    );
}

#[tokio::test]
async fn a_run_of_small_files_uses_preallocated_blocks_and_survives_refusals() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    put(&client, ROOT, "taken", b"").await;
    let mut preallocated = 0;
    for number in 0..60 {
        let (text, mut bytes) = (
            number.to_string(),
            noise(20_000 + 9_001 * number, number as u64),
        );
        let mut writer = client.create(ROOT, NEW, &text);
        writer.reserve_inode().await.unwrap();
        writer.write(&bytes).await.unwrap();
        let last = writer.new_content().await.unwrap().last;
        let is_preallocated = matches!(last, LastContent::Preallocated(_));
        preallocated += usize::from(is_preallocated);
        let none = AttributeChange::default();
        if is_preallocated && number % 5 == 0 {
            let refused = writer
                .publish_as(&name("taken"), Replace::Never, none)
                .await;
            assert!(matches!(
                refused,
                Err(ClientError::Refused(Refusal::Exists))
            ));
            if number % 2 == 0
                && matches!(
                    writer.new_content().await.unwrap().last,
                    LastContent::Preallocated(_)
                )
            {
                writer.write(b"more").await.unwrap();
                bytes.extend_from_slice(b"more");
            }
        }
        let published = writer
            .publish_as(&name(&text), Replace::Never, none)
            .await
            .unwrap();
        assert!(get(&client, published.inode).await == bytes, "{text}");
    }
    assert!(
        preallocated > 10,
        "{preallocated} files used preallocated blocks"
    );
}
