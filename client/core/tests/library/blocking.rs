//! Calls that block.

use std::io::{ErrorKind, Read as _, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use eggs_client::blocking::{BlockingClient, BlockingError, OpenMode, RangeRead};
use eggs_client::{ClientConfig, ClientError};
use eggs_proto::{InodeId, ProcessRole, Refusal};
use tokio::runtime::Runtime;

use crate::cluster::{Cluster, NEW, name, noise};

#[path = "../../examples/blocking.rs"]
mod example;

/// A cluster on threads of its own, and how to reach it.
fn start() -> (Runtime, Cluster, ClientConfig) {
    let runtime = Runtime::new().unwrap();
    let (cluster, config) = runtime.block_on(async {
        let cluster = Cluster::start();
        let mut known = None;
        cluster
            .client_with(|config| known = Some(config.clone()))
            .await;
        (cluster, known.unwrap())
    });
    (runtime, cluster, config)
}

#[test]
fn the_example_runs() {
    let (_runtime, _cluster, config) = start();
    let client = BlockingClient::connect(config).unwrap();
    for _ in 0..2 {
        example::visit(&client).unwrap();
    }
}

#[test]
fn range_reads_span_pieces_and_stop_at_end_of_file() {
    let (_runtime, _cluster, config) = start();
    let client = BlockingClient::connect(config).unwrap();
    let bytes = noise(9_000_000, 4);
    let mut writer = client.create("/f", OpenMode::New, 0o644).unwrap();
    writer.write_all(&bytes).unwrap();
    writer.publish().unwrap();
    let file = client.open("/f").unwrap();
    let (mut long, mut short, mut none) = (vec![0; 9_000_000], [0; 10], [0; 10]);
    let range = |offset, into| RangeRead {
        file: &file,
        offset,
        into,
    };
    let ranges = vec![
        range(7, &mut long[..]),
        range(8_999_995, &mut short[..]),
        range(u64::MAX, &mut none[..]),
    ];
    assert_eq!(client.read_many(ranges).unwrap(), [8_999_993, 5, 0]);
    assert!(long[..8_999_993] == bytes[7..]);
    assert_eq!(short[..5], bytes[8_999_995..]);
}

#[test]
fn a_tree_is_removed_with_more_than_a_page_of_entries() {
    let (_runtime, _cluster, config) = start();
    let client = BlockingClient::connect(config).unwrap();
    for dir in ["/a", "/a/b", "/a/b/c", "/a/d", "/e"] {
        client.make_directory(dir, 0o755).unwrap();
    }
    for number in 0..1_100 {
        let path = format!("/a/b/{number}");
        let writer = client.create(&path, OpenMode::New, 0o644).unwrap();
        writer.publish().unwrap();
    }
    client.remove_tree("/a").unwrap();
    let left: Result<Vec<_>, _> = client.list("/").unwrap().collect();
    assert_eq!(left.unwrap().len(), 1);
    assert!(client.remove_tree("/").is_err());
}

#[test]
fn a_symlink_to_a_file_stays_when_the_file_is_replaced() {
    let (_runtime, _cluster, config) = start();
    let client = BlockingClient::connect(config).unwrap();
    let write = |path: &str, text: &[u8]| {
        let mut writer = client.create(path, OpenMode::Replace, 0o644).unwrap();
        writer.write_all(text).unwrap();
        writer.publish().unwrap();
    };
    write("/file", b"old");
    let link = name("link");
    let made = client.wait(async |client| client.symlink(InodeId::ROOT, &link, b"file", NEW).await);
    made.unwrap();
    write("/link", b"new");
    assert_eq!(client.read_link("/link").unwrap(), b"file");
    let mut text = String::new();
    let mut file = client.open("/file").unwrap();
    file.read_to_string(&mut text).unwrap();
    assert_eq!(text, "new");
    for path in ["/", "/file/", "/none/"] {
        assert!(client.create(path, OpenMode::Replace, 0o644).is_err());
    }
}

#[test]
fn refusals_map_to_error_kinds() {
    let (_runtime, _cluster, config) = start();
    let client = BlockingClient::connect(config).unwrap();
    let Err(error) = client.open("/none") else {
        panic!("there is no such file");
    };
    let refused = ClientError::Refused(Refusal::NotFound);
    assert!(matches!(&error, BlockingError::Client(found) if *found == refused));
    assert_eq!(std::io::Error::from(error).kind(), ErrorKind::NotFound);
}

#[test]
fn a_call_that_waits_can_be_interrupted() {
    let (runtime, mut cluster, mut config) = start();
    config.timeout = Duration::from_secs(60);
    let is_over = Arc::new(AtomicBool::new(false));
    let check = is_over.clone();
    let client =
        BlockingClient::connect_interruptible(config, move || check.load(Ordering::Relaxed))
            .unwrap();
    for shard in 0..3 {
        runtime.block_on(cluster.kill(ProcessRole::Shard, shard));
    }
    let begun = Instant::now();
    let waiting = std::thread::spawn(move || client.make_directory("/d", 0o755));
    std::thread::sleep(Duration::from_millis(200));
    assert!(!waiting.is_finished());
    is_over.store(true, Ordering::Relaxed);
    let ended = waiting.join().unwrap();
    assert!(matches!(ended, Err(BlockingError::Interrupted)));
    assert!(begun.elapsed() < Duration::from_secs(20));
}
