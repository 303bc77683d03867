//! A cluster grows, and its operator converts the old files as `docs/use/policies.md` says.

use std::fs;
use std::io::Read as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{HandCluster, OperatorPage, eventually, until};
use serde_json::Value;

const PAGE: OperatorPage<'_> = OperatorPage(include_str!("../../../../docs/use/policies.md"));
const BOUND: Duration = Duration::from_secs(180);
const FILES: u64 = 24;

fn run(cluster: &HandCluster, line: &str) -> Result<String> {
    let printed = cluster.run(line)?.ok();
    printed.with_context(|| format!("run `{line}`"))
}

fn check_scheme(cluster: &HandCluster, path: &str, scheme: &str) -> Result<()> {
    let shown = run(cluster, &format!("eggscli stat {path}"))?;
    ensure!(shown.contains(&format!("{scheme} on")), "{path}: {shown}");
    Ok(())
}

/// Starts three hosts with files in three copies, and then three more hosts.
fn grow(cluster: &mut HandCluster) -> Result<()> {
    cluster.set_options("gc", "--collect-every 300ms");
    cluster.start_all(3, "20M=1+2")?;
    cluster.write_files("/data", FILES, 2 << 20)?;
    cluster.write_files("/other", 1, 2 << 20)?;
    run(cluster, "eggscli mkdir -p /data/deep/er")?;
    cluster.write_files("/data/deep/er/small", 2, 100_000)?;
    run(cluster, "eggscli cp -l /data/f1 /other/link")?;
    run(cluster, "eggscli cp /data/f2 /data/copy")?;
    for host in 3..6 {
        cluster.start(&format!("blocks{host}"), "")?;
    }
    let mount = cluster.guide_line("fuse")?;
    cluster.start_line(&mount, 0)?;
    until("the mount and all disks are there", BOUND, || {
        let disks = cluster.json("disk list").unwrap_or_default();
        let file = cluster.path("/mnt/eggsfs/data/f0", 0);
        disks.as_array().is_some_and(|all| all.len() == 12) && file.exists()
    })
    .map(drop)
}

#[test]
fn old_files_and_copies_follow_a_new_policy() -> Result<()> {
    crate::by_hand::storage_hosts()?.with_logs(|cluster| {
        grow(cluster)?;
        let identities = "stat --cached=never -c '%n %i %s %y %z' /mnt/eggsfs/data/f*";
        let before = run(cluster, identities)?;
        let mut reader = fs::File::open(cluster.path("/mnt/eggsfs/data/f0", 0))?;
        let mut read = vec![0; 4096];
        reader.read_exact(&mut read)?;

        // The request outlives the only collector that could have seen it.
        run(cluster, "eggscli gc pause convert")?;
        cluster.kill(&["gc0"]);
        cluster.follow(PAGE.section("Convert old files")?, &[0])?;
        let outdated = |cluster: &HandCluster| {
            let preview = cluster
                .json("gc convert /data --dry-run")
                .unwrap_or_default();
            preview["files"].as_u64()
        };
        cluster.start("gc0", "")?;
        // Some clients follow a new policy a second late.
        eventually(BOUND, || {
            run(
                cluster,
                "rm -f /mnt/eggsfs/other/new; cp /mnt/eggsfs/other/f0 /mnt/eggsfs/other/new",
            )?;
            check_scheme(cluster, "/other/new", "4+2")
        })?;
        run(
            cluster,
            "cmp /mnt/eggsfs/other/f0 /mnt/eggsfs/other/new; eggscli rm /other/new",
        )?;
        ensure!(outdated(cluster) == Some(FILES + 3), "the work is paused");

        // Two collectors take over from one that dies in the middle.
        run(
            cluster,
            "eggscli gc throttle convert 4M; eggscli gc resume convert",
        )?;
        until("conversion has an estimate", BOUND, || {
            let status = cluster.json("gc status").unwrap_or_default();
            status["work"][4]["progress"]["seconds_left"].is_u64()
        })?;
        cluster.kill(&["gc0"]);
        ensure!(outdated(cluster) > Some(0), "the work is throttled");
        run(cluster, "eggscli gc throttle convert default")?;
        cluster.start("gc0", "")?;
        cluster.start("gc1", "")?;
        until("the request has ended", BOUND, || {
            let list = cluster.json("gc convert").unwrap_or_default();
            list["conversions"] == Value::Array(Vec::new())
        })?;
        ensure!(outdated(cluster) == Some(0), "all files are converted");
        check_scheme(cluster, "/other/link", "4+2")?;
        check_scheme(cluster, "/other/f0", "1+2")?;
        ensure!(run(cluster, identities)? == before, "inodes and times stay");

        // Only /other/f0 still has a block of 2 MiB: three copies.
        eventually(BOUND, || {
            let large = run(
                cluster,
                "find disks* -type f -size +2048k -size -2200k | wc -l",
            )?;
            ensure!(large.trim() == "3", "{large} old blocks are left");
            Ok(())
        })?;
        reader.read_to_end(&mut read)?;
        drop(reader);
        let written = run(cluster, "realpath written/data/f0")?;
        ensure!(
            read == fs::read(written.trim())?,
            "an open file has its bytes"
        );
        run(cluster, "eggscli fsck")?;
        cluster.wait_healthy()?;

        run(cluster, "cp written/data/f2 written/data/copy")?;
        cluster.kill(&["blocks0", "blocks4"]);
        cluster.check_files("/data")
    })
}
