//! Names across directories: hard links, exchanges, locked names, and the totals of trees.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_client::ClientError;
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, eventually, until};
use eggs_proto::shard::{LockDentry, LockPurpose, ReleaseAction, ReleaseDentry};
use eggs_proto::{InodeId, Name, Refusal, TransactionId};
use serde_json::Value;

const BOUND: Duration = Duration::from_secs(60);

#[test]
fn a_hard_link_keeps_the_file_after_its_first_name_is_collected() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    cluster.operate("policy set / retention --keep 1s")?;
    let path = |name: &str| cluster.mount().join(name);
    let content = |seed| {
        SeededContent {
            seed,
            bytes: 90_000,
        }
        .make()
    };
    fs::create_dir(path("a"))?;
    fs::create_dir(path("b"))?;
    fs::write(path("a/first"), content(1))?;
    let blocks = cluster.blocks()?;
    fs::hard_link(path("a/first"), path("b/second"))?;
    fs::set_permissions(path("b/second"), fs::Permissions::from_mode(0o604))?;
    let (first, second) = (path("a/first").metadata()?, path("b/second").metadata()?);
    assert_eq!((first.ino(), first.nlink()), (second.ino(), 2));
    assert_eq!(first.mode() & 0o777, 0o604);

    // The blocks of a file that is removed later show that the collector has been here.
    fs::write(path("a/witness"), content(2))?;
    fs::remove_file(path("a/first"))?;
    fs::remove_file(path("a/witness"))?;
    until("only the blocks of the linked file are left", BOUND, || {
        cluster.blocks().is_ok_and(|left| left == blocks)
    })?;
    let copy = cluster.scratch()?.join("copy");
    cluster.operate(&format!("get /b/second {}", copy.display()))?;
    ensure!(fs::read(copy)? == content(1), "the content has changed");
    Ok(())
}

#[test]
fn an_exchange_across_directories_never_hides_a_name() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    for dir in ["a", "b"] {
        fs::create_dir(cluster.mount().join(dir))?;
        fs::write(cluster.mount().join(dir).join("f"), dir)?;
    }
    let read = |dir: &str| fs::read_to_string(cluster.mount().join(dir).join("f"));
    std::thread::scope(|scope| -> Result<()> {
        let exchange = |_| cluster.operate("mv --exchange /a/f /b/f").map(drop);
        let exchanging = scope.spawn(move || (0..21).try_for_each(exchange));
        while !exchanging.is_finished() {
            read("a").and(read("b"))?;
        }
        exchanging.join().expect("the exchanges do not panic")
    })?;
    assert_eq!([read("a")?, read("b")?], ["b", "a"]);
    Ok(())
}

#[test]
fn a_locked_name_is_waited_for_and_then_reported_as_busy() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    fs::write(cluster.mount().join("x"), "content")?;
    let (dir, name) = (InodeId::ROOT, Name::new("x")?);
    let transaction = TransactionId(1 << 40);
    tokio::runtime::Runtime::new()?.block_on(async {
        let (server, client) = (cluster.server_client().await?, cluster.client().await?);
        let lock = LockDentry {
            dir,
            name: name.clone(),
            purpose: LockPurpose::Source { expected: None },
            transaction,
        };
        server.shard_change(dir.shard(), lock).await?;
        let release = ReleaseDentry {
            dir,
            name: name.clone(),
            action: ReleaseAction::Keep,
            transaction,
        };
        let give_up_and_release = async {
            let impatient = client.with_timeout(Duration::from_secs(5));
            let refusal = impatient.unlink(dir, &name, None).await.err();
            server.shard_change(dir.shard(), release).await?;
            anyhow::Ok(refusal)
        };
        let (found, refusal) = tokio::join!(client.lookup(dir, &name), give_up_and_release);
        assert_eq!(refusal?, Some(ClientError::Refused(Refusal::Locked)));
        assert_eq!(Refusal::Locked.errno(), libc::EBUSY);
        found?;
        Ok(())
    })
}

#[test]
fn du_becomes_exact_after_writes_moves_and_removals() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let script = "set -e; mkdir -p top/a/b other
        head -c 70000 /dev/zero > top/a/b/kept; head -c 500 /dev/zero > top/a/removed
        head -c 9 /dev/zero > other/moved; mv other top/a; rm top/a/removed";
    cluster.shell("sh", script)?.ok()?;
    eventually(BOUND, || {
        let du: Value = serde_json::from_str(&cluster.operate("du /top --json")?)?;
        let current = ["files", "directories", "bytes"].map(|key| &du["current"][key]);
        ensure!(current == [2, 3, 70_009], "{du}");
        ensure!(du["old_versions"]["bytes"] == 500, "{du}");
        Ok(())
    })
}

#[test]
fn rm_and_mv_refuse_paths_that_only_lead_to_a_directory() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let run_line = |line: &str| cluster.cli(&line.split(' ').collect::<Vec<_>>())?.ok();
    for line in ["mkdir /dir", "write /dir/file kept", "cp -s dir /link"] {
        run_line(line)?;
    }
    for line in ["rm -r /link/", "rm -r /dir/.", "mv /link/ /moved"] {
        ensure!(run_line(line).is_err(), "{line} succeeded");
    }
    run_line("cat /link/file")?;
    run_line("rm -r /dir/ /link").map(drop)
}

#[test]
fn bench_measures_each_operation_and_leaves_no_name() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    cluster.operate("policy set / extent 20M=3+2")?;
    let printed = cluster.cli(&["bench", "--time=100ms", "--json"])?.ok()?;
    let report: serde_json::Value = serde_json::from_str(&printed)?;
    for round in 0..12 {
        ensure!(
            report["rounds"][round]["per_second"].as_f64() > Some(0.0),
            "{report}"
        );
    }
    // A run that fails removes its files, too.
    cluster.operate("mkdir /full")?;
    cluster.operate("quota set /full --bytes 1M")?;
    ensure!(cluster.cli(&["bench", "/full"])?.ok().is_err());
    let left = cluster.cli(&["find", "/", "--name=bench-*"])?.ok()?;
    ensure!(left.is_empty(), "{left}");
    Ok(())
}
