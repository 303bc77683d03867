//! A file grows in place, also beside readers and other writers.

use std::sync::atomic::Ordering;

use eggs_client::{Client, FileReader};
use eggs_proto::{ExtentBody, InodeId, TAIL_BYTES_MAX};

use crate::cluster::{Cluster, get, noise, put, within};

const ROOT: InodeId = InodeId::ROOT;

async fn read_all(reader: &FileReader) -> Vec<u8> {
    reader.read_at(0, usize::MAX).await.unwrap().to_vec()
}

#[tokio::test]
async fn small_appends_keep_few_extents_and_one_version() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    let file = put(&client, ROOT, "log", b"").await.inode;
    let bytes = noise(40 * TAIL_BYTES_MAX, 1);
    let (mut size, mut blocks_max) = (0, 0);
    cluster.asked();
    for line in bytes.chunks(3001) {
        let attributes = client.append(ROOT, file, line).await.unwrap();
        size += line.len() as u64;
        assert_eq!((attributes.version, attributes.size), (file, size));
        let extents = client.extents(file).await.unwrap();
        let in_blocks = extents.iter();
        let in_blocks = in_blocks.filter(|it| matches!(it.body, ExtentBody::Blocks { .. }));
        blocks_max = blocks_max.max(in_blocks.count());
        // Inline bytes may take one extent per page.
        assert!(extents.len() <= 8 + 17, "{} extents", extents.len());
    }
    assert!((2..=7).contains(&blocks_max), "{blocks_max} in blocks");
    let (asked, appends) = (cluster.asked(), bytes.len() / 3001);
    let commits = asked.iter().filter(|kind| *kind == "Commit").count();
    assert!(commits < appends + 50, "{commits} commits for {appends}");
    assert!(get(&client, file).await == bytes);
    let attributes = client.stat(file).await.unwrap();
    assert!(attributes.physical_bytes < 4 * size, "{attributes:?}");
    assert_eq!(client.versions("/log").await.unwrap().old, []);
}

#[tokio::test]
async fn bytes_of_any_length_follow_a_file_of_any_size() {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    for first in [0, 1, 256, 300, 4096, 5000, 65_536, 1_000_001] {
        let mut bytes = noise(first, 1);
        let file = put(&client, ROOT, "f", &bytes).await.inode;
        for len in [0, 1, 300, 4095, 65_536, 65_537, 7, 1_200_000, 1] {
            let more = noise(len, len as u64);
            client.append(ROOT, file, &more).await.unwrap();
            bytes.extend(more);
            assert!(get(&client, file).await == bytes, "{len} after {first}");
        }
    }
}

const RECORDS: u8 = 60;

/// A record names its writer and its number. Some are too long for the metadata.
fn record(writer: u8, number: u8) -> Vec<u8> {
    let len = if number % 20 == 7 { 70_000 } else { 5003 };
    let mut bytes = vec![writer, number];
    bytes.extend(noise(len, u64::from(writer) << 8 | u64::from(number)));
    bytes
}

async fn append_records(client: Client, file: InodeId, writer: u8) {
    for number in 0..RECORDS {
        let record = record(writer, number);
        client.append(ROOT, file, &record).await.unwrap();
    }
}

#[tokio::test]
async fn concurrent_appends_arrive_once_and_in_one_piece() {
    let cluster = Cluster::start();
    let (one, other) = (cluster.client().await, cluster.client().await);
    let file = put(&one, ROOT, "log", b"").await.inode;
    cluster.world.lose_one_in.store(29, Ordering::Relaxed);
    let writers = [
        append_records(one.clone(), file, 0),
        append_records(other, file, 1),
    ];
    within(120, futures::future::join_all(writers)).await;
    let bytes = get(&one, file).await;
    let (mut rest, mut next) = (&bytes[..], [0, 0]);
    while let Some(&writer) = rest.first() {
        let number = &mut next[usize::from(writer)];
        let after = rest.strip_prefix(&record(writer, *number)[..]);
        rest = after.unwrap_or_else(|| panic!("record {number} of writer {writer}"));
        *number += 1;
    }
    assert_eq!(next, [RECORDS; 2]);
}

#[tokio::test]
async fn reader_keeps_its_bytes_when_the_tail_is_rewritten() {
    let cluster = Cluster::start();
    let (writer, client) = (cluster.client().await, cluster.client().await);
    let mut bytes = noise(100_000, 1);
    let file = put(&writer, ROOT, "log", &bytes).await.inode;
    writer.append(ROOT, file, b"tail").await.unwrap();
    bytes.extend(b"tail");
    let knows_extents = client.open(file).await.unwrap();
    let knows_none = client.reader_for(file, None, knows_extents.content());
    let before = client.extents(file).await.unwrap();

    writer.append(ROOT, file, &noise(500_000, 2)).await.unwrap();
    let after = client.extents(file).await.unwrap();
    assert!(after[0].size > before[0].size, "the extents were merged");
    assert!(cluster.erase_garbage(file.shard()) > 0);
    for reader in [knows_extents, knows_none] {
        assert!(read_all(&reader).await == bytes);
    }
}
