//! Three `eggsshard` and an `eggscdc` enforce quotas. Knowledge travels between the servers, so the
//! tests wait until a change is refused or accepted.

use std::time::{Duration, Instant};

use eggs_proto::cdc::CdcOperation;
use eggs_proto::shard::{CreateFile, Replace, UnlinkFile};
use eggs_proto::{InodeId, Quota, QuotaLimits, Refusal};

use crate::cluster::{ATTRIBUTES, Cluster, at};

const ROOT: InodeId = InodeId::ROOT;
/// Far above what it takes on a loaded machine.
const BOUND: Duration = Duration::from_secs(60);
const FILE_BYTES: usize = 10;
/// Directories between the one with the quota and the files.
const DEPTH: usize = 8;

fn limit(dir: InodeId, bytes_max: Option<u64>, files_max: Option<u64>) -> Quota {
    let limits = QuotaLimits {
        bytes_max,
        files_max,
        counts_old: false,
    };
    Quota { dir, limits }
}

async fn create(c: &mut Cluster, dir: InodeId, name: &str) -> Result<(), Refusal> {
    let create = CreateFile {
        dir,
        name: at(dir, name).name,
        replace: Replace::Files,
        attributes: ATTRIBUTES,
        content: vec![7; FILE_BYTES],
    };
    c.change(dir, create).await.map(drop)
}

async fn unlink(c: &mut Cluster, dir: InodeId, name: &str) {
    let name = at(dir, name).name;
    let expected = None;
    let unlink = UnlinkFile {
        dir,
        name,
        expected,
    };
    c.change(dir, unlink).await.unwrap();
}

async fn rename(
    c: &mut Cluster,
    from: (InodeId, &str),
    to: (InodeId, &str),
) -> Result<(), Refusal> {
    let operation = CdcOperation::Rename {
        source: at(from.0, from.1),
        target: at(to.0, to.1),
        replace: Replace::Never,
    };
    c.run(operation).await.map(drop)
}

/// Creates files until a quota refuses one. Returns how many fitted.
async fn fill(c: &mut Cluster, dir: InodeId) -> usize {
    let began = Instant::now();
    for number in 0.. {
        match create(c, dir, &format!("f{number}")).await {
            Ok(()) => {}
            Err(refusal) => {
                assert_eq!(refusal, Refusal::QuotaExceeded);
                println!("refused after {number} files, {:?}", began.elapsed());
                return number;
            }
        }
        assert!(began.elapsed() < BOUND, "nothing is refused");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    unreachable!("the loop has no end")
}

#[tokio::test]
async fn a_full_tree_refuses_files_until_some_are_deleted() {
    let mut c = Cluster::start(3, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    let other = c.mkdir(at(ROOT, "other")).await.unwrap();
    create(&mut c, other, "from outside").await.unwrap();
    let mut deep = top;
    for _ in 0..DEPTH {
        deep = c.mkdir(at(deep, "d")).await.unwrap();
    }
    c.set_quotas(vec![limit(top, Some(100), None)]).await;
    let files = fill(&mut c, deep).await;
    assert!(files >= 100 / FILE_BYTES, "only {files} files fitted");

    // Other directories notice nothing. A move into the tree counts, and one within it does not.
    create(&mut c, other, "free").await.unwrap();
    let moved = rename(&mut c, (other, "from outside"), (deep, "inside")).await;
    assert_eq!(moved, Err(Refusal::QuotaExceeded));
    let moved = rename(&mut c, (ROOT, "other"), (top, "other")).await;
    assert_eq!(moved, Err(Refusal::QuotaExceeded));
    rename(&mut c, (deep, "f0"), (top, "f0")).await.unwrap();
    // No limit of files is set, and a directory has no bytes.
    c.mkdir(at(deep, "empty")).await.unwrap();

    unlink(&mut c, top, "f0").await;
    for number in 1..files {
        unlink(&mut c, deep, &format!("f{number}")).await;
    }
    let began = Instant::now();
    while create(&mut c, deep, "again").await.is_err() {
        assert!(began.elapsed() < BOUND, "deleting makes no room");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!("accepted after {:?}", began.elapsed());
    c.stop_all().await;
}

#[tokio::test]
async fn directories_count_as_files_and_quota_removal_lifts_the_limit() {
    let mut c = Cluster::start(1, 1).await;
    let top = c.mkdir(at(ROOT, "top")).await.unwrap();
    c.set_quotas(vec![
        limit(ROOT, None, Some(1000)),
        limit(top, None, Some(2)),
    ])
    .await;
    let files = fill(&mut c, top).await;
    assert!(files >= 2);
    let refused = c.mkdir(at(top, "d")).await;
    assert_eq!(refused, Err(Refusal::QuotaExceeded));
    c.set_quotas(Vec::new()).await;
    let began = Instant::now();
    while c.mkdir(at(top, "d")).await.is_err() {
        assert!(began.elapsed() < BOUND, "the quota stays");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    c.stop_all().await;
}
