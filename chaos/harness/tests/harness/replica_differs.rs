//! One replica has another row than the others, and `eggscli meta verify` names it.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, TestCluster, meta};
use rocksdb::{DB, IteratorMode, Options};

const CONTENT: &[u8] = b"this content lies in the metadata";

/// Changes one letter of [`CONTENT`] in a stopped store. Returns the number of changed rows.
fn falsify_content(state: &Path) -> Result<usize> {
    let tables = DB::list_cf(&Options::default(), state)?;
    let store = DB::open_cf(&Options::default(), state, &tables)?;
    let mut changed = 0;
    for table in &tables {
        let table = store.cf_handle(table).context("a table")?;
        for row in store.iterator_cf(table, IteratorMode::Start) {
            let (key, mut value) = row?;
            if let Some(at) = value.windows(CONTENT.len()).position(|at| at == CONTENT) {
                value[at] = b'T';
                store.put_cf(table, key, value)?;
                store.flush_cf(table)?;
                changed += 1;
            }
        }
    }
    Ok(changed)
}

#[test]
fn verify_names_the_replica_with_another_row() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    fs::write(cluster.mount().join("file"), CONTENT)?;
    meta(&cluster, &["verify"])?.ok()?;
    cluster.eggsrun(&["stop"])?.ok()?;
    let changed = falsify_content(&cluster.data("shard1").join("raft/state"))?;
    ensure!(changed > 0, "the store does not have the content");
    cluster.start_again()?;
    let verified = meta(&cluster, &["verify"])?;
    ensure!(verified.status.code() == Some(4), "{verified:?}");
    ensure!(verified.stdout.contains("shard1"), "{verified:?}");
    Ok(())
}
