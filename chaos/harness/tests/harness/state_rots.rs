//! The files of a metadata process rot while it is used. That is found before anybody reads them,
//! and mended without a person.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eggs_harness::{
    BackgroundLoad, ClusterOptions, TestCluster, check_moved, meta_status, until, votes,
};

const BOUND: Duration = Duration::from_secs(180);

/// Turns a bit at this place of every file of a state. Returns how many there are.
fn rot(state: &Path, at: u64) -> Result<usize> {
    let mut count = 0;
    for entry in fs::read_dir(state).context("list a state")?.flatten() {
        let path = entry.path();
        let is_table = path.extension().is_some_and(|extension| extension == "sst");
        // Files are merged into others meanwhile.
        if is_table && let Ok(file) = File::options().read(true).write(true).open(&path) {
            let mut byte = [0];
            file.read_exact_at(&mut byte, at).context("read a table")?;
            file.write_all_at(&[byte[0] ^ 0x10], at)
                .context("write a table")?;
            count += 1;
        }
    }
    Ok(count)
}

#[test]
fn corrupt_replica_state_is_detected_and_rebuilt_under_load() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        variables: &[("EGGS_CHECK_EVERY", "1s")],
        ..ClusterOptions::default()
    })?;
    // What is stopped in peace writes all of its state to files.
    cluster.eggsrun(&["stop"])?.ok()?;
    cluster.start_again()?;
    let count = BackgroundLoad::beside(&cluster, |load| {
        load.goes_on()?;
        let state = cluster.data("shard1").join("raft/state");
        let files = rot(&state, 12)?;
        ensure!(files > 0, "there is no file in {}", state.display());
        let begin = Instant::now();
        let mut at = 12;
        until("it is rebuilt under a new name", BOUND, || {
            let status = meta_status(&cluster).unwrap_or_default();
            // What was rotten may have been merged away, or made anew, before anybody looked.
            at += 1;
            if votes(&status, "shard1") == 256 {
                let _ = rot(&state, at);
            }
            votes(&status, "shard1000001") == 256 && votes(&status, "shard1") == 0
        })?;
        println!(
            "{files} files had rotten; mended after {:?}",
            begin.elapsed()
        );
        load.goes_on()
    })?;
    check_moved(&cluster, count)?;
    cluster.wait_healthy()?;
    let log = fs::read_to_string(cluster.dir().join("log/shard1.log")).context("read a log")?;
    ensure!(log.contains("the store is corrupt"), "it does not say so");
    Ok(())
}
