//! Promises S1, S2 and V2: deleted files and the content of a killed writer are kept as old
//! versions until their retention ends. Then all their blocks are erased, as are those of files
//! that were never finished.

use std::fs;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_harness::interpose::{Interposer, ProcessFaults};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, until};
use eggs_proto::TRANSIENT_MS;

const BOUND: Duration = Duration::from_secs(240);

#[test]
fn removing_a_tree_frees_every_block() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    let tree = cluster.mount().join("tree");
    for dir in ["", "a", "a/b", "c"] {
        fs::create_dir(tree.join(dir)).context("make a directory")?;
        for (seed, bytes) in [100, 20_000, 300_000, 3_000_000].into_iter().enumerate() {
            let path = tree.join(dir).join(bytes.to_string());
            fs::write(
                path,
                SeededContent {
                    seed: seed as u64,
                    bytes,
                }
                .make(),
            )
            .context("write")?;
        }
    }
    fs::rename(tree.join("a/20000"), tree.join("c/moved")).context("move across directories")?;
    fs::write(tree.join("c/3000000"), "replaced").context("replace a file")?;
    assert!(!cluster.block_files()?.is_empty());
    let before = cluster.blocks()?.len();

    cluster.operate("policy set / retention --keep 1h")?;
    fs::remove_dir_all(&tree).context("remove the tree")?;
    assert!(!tree.exists());
    assert_eq!(
        cluster.blocks()?.len(),
        before,
        "blocks went although versions are kept"
    );

    cluster.operate("policy set / retention --keep 2s")?;
    until("all blocks are gone", BOUND, || {
        cluster.block_files().is_ok_and(|files| files.is_empty())
    })?;
    // The name space still works, and nothing else was taken.
    fs::write(
        cluster.mount().join("kept"),
        SeededContent {
            seed: 9,
            bytes: 50_000,
        }
        .make(),
    )?;
    let bytes = fs::read(cluster.mount().join("kept"))?;
    SeededContent {
        seed: 9,
        bytes: 50_000,
    }
    .check(&bytes)
    .map_err(anyhow::Error::msg)
}

#[test]
fn the_content_of_a_killed_writer_is_collected_like_an_old_version() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    let line = "python3 -c \"import os; f = open('half', 'wb', 0); f.write(b'x' * 30000000); os.kill(os.getpid(), 9)\"";
    let finished = cluster.shell("bash", line)?;
    assert!(!finished.status.success());
    assert!(
        !cluster.mount().join("half").exists(),
        "a half-written file can be seen"
    );
    assert_eq!(cluster.cli(&["ls", "/"])?.ok()?, "");
    until("it is an old version", BOUND, || {
        cluster.operate("history /half").is_ok()
    })?;
    assert!(!cluster.block_files()?.is_empty());
    cluster.operate("policy set / retention --keep 1s")?;
    until("its blocks are gone", BOUND, || {
        cluster.block_files().is_ok_and(|files| files.is_empty())
    })?;
    Ok(())
}

#[test]
fn a_file_whose_host_has_died_is_removed_after_ten_minutes() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let interposer = Interposer::start(runtime.handle())?;
    let cluster = TestCluster::start_in(interposer.programs(), ClusterOptions::small())?;
    cluster.operate("mkdir /narrow")?;
    cluster.operate("policy set /narrow extent 20M=3+2")?;
    let mut file = fs::File::create(cluster.mount().join("narrow/unfinished"))?;
    file.write_all(&vec![7; 50 << 20])?;
    until("the file has blocks", BOUND, || {
        cluster.blocks().is_ok_and(|blocks| !blocks.is_empty())
    })?;
    cluster.eggsrun(&["kill", "fuse0"])?.ok()?;
    drop(file);
    let transient_files = || cluster.operate("transient-files --json");
    assert_ne!(transient_files()?.trim(), "[]");

    let processes = cluster.process_names()?;
    let let_time_pass = |ms: u64| {
        let faults = ProcessFaults {
            clock_ns: ms as i64 * 1_000_000,
            steady_ns: ms as i64 * 1_000_000,
            ..ProcessFaults::default()
        };
        let set = |process: &String| interposer.set_faults(process, faults);
        processes.iter().try_for_each(set)
    };
    let_time_pass(TRANSIENT_MS + 1000)?;
    until("the file is gone", BOUND, || {
        transient_files().is_ok_and(|files| files.trim() == "[]")
    })?;
    // Blocks are erased only when the capabilities to write them have expired.
    let_time_pass(2 * TRANSIENT_MS)?;
    until("its blocks are gone", BOUND, || {
        cluster.blocks().is_ok_and(|blocks| blocks.is_empty())
    })
    .map(drop)
}
