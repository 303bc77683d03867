//! Follows `docs/operate/backup.md`. Between the backup and the restore, all content moves.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{HandCluster, OperatorPage, eventually};

const PAGE: OperatorPage<'_> = OperatorPage(include_str!("../../../../../docs/operate/backup.md"));
const BOUND: Duration = Duration::from_secs(180);
/// Each block of such a file has a file of its own on its disk.
const FILE_BYTES: usize = 600_000;
const KEPT: [&str; 2] = ["/aged", "/converted"];

/// The paths of all block files.
fn blocks(cluster: &HandCluster) -> Result<BTreeSet<String>> {
    let found = cluster
        .run("find disks* -path '*/blocks/*' -type f")?
        .ok()?;
    Ok(found.lines().map(String::from).collect())
}

fn wait_until_erased(cluster: &HandCluster, old: &BTreeSet<String>) -> Result<()> {
    ensure!(!old.is_empty(), "there are no blocks");
    eventually(BOUND, || {
        let left = &blocks(cluster)? & old;
        ensure!(left.is_empty(), "these blocks are still there: {left:#?}");
        Ok(())
    })
}

/// Runs a step, and returns the blocks that it has added.
fn added_by(cluster: &HandCluster, step: impl FnOnce() -> Result<()>) -> Result<BTreeSet<String>> {
    let before = blocks(cluster)?;
    step()?;
    Ok(&blocks(cluster)? - &before)
}

fn shell(cluster: &HandCluster, line: &str) -> Result<()> {
    cluster.run(line)?.ok().map(drop).context(line.to_owned())
}

/// Appends to `/log`, and to a local copy.
fn append(cluster: &HandCluster, bytes: usize) -> Result<()> {
    let line = format!("head -c {bytes} /dev/urandom | tee -a log | cat >> /mnt/eggsfs/log");
    shell(cluster, &line)
}

/// Makes two snapshots. The content of one will be converted. Only the other holds its content,
/// which the drain will move.
fn take_snapshots(cluster: &mut HandCluster) -> Result<()> {
    cluster.write_files("/held", 2, FILE_BYTES)?;
    shell(
        cluster,
        "eggscli policy set /held retention --keep 0s
        for dir in /converted /held; do eggscli snapshot create $dir monday; done
        eggscli rm /held/f0 /held/f1",
    )?;
    eventually(BOUND, || shell(cluster, "! eggscli history /held/f0"))
}

fn check_snapshots(cluster: &HandCluster) -> Result<()> {
    for (dir, file) in [("converted", "f0"), ("held", "f0"), ("held", "f1")] {
        let read = format!("eggscli cat /{dir}/.snapshots/monday/{file}");
        shell(cluster, &format!("{read} | cmp - written/{dir}/{file}"))?;
    }
    Ok(())
}

/// Writes all files, and returns their blocks.
fn fill(cluster: &mut HandCluster) -> Result<BTreeSet<String>> {
    cluster.start("fuse0", "")?;
    eventually(BOUND, || shell(cluster, "mountpoint /mnt/eggsfs"))?;
    added_by(cluster, || {
        for dir in KEPT {
            cluster.write_files(dir, 3, FILE_BYTES)?;
        }
        cluster.write_files("/scratch", 1, FILE_BYTES)?;
        shell(cluster, "eggscli policy set /scratch retention --keep 1s")?;
        shell(cluster, "eggscli cp /converted/f0 /converted/copy")?;
        shell(cluster, "cp written/converted/{f0,copy}")?;
        append(cluster, 300_001)?;
        append(cluster, 100_001)?;
        shell(cluster, "cp log log-at-backup")
    })
}

/// Ages, converts, extends and deletes files, until none of the `old` blocks exists.
fn move_everything(cluster: &mut HandCluster, old: &BTreeSet<String>) -> Result<()> {
    shell(cluster, "eggscli rm /scratch/f0")?;
    for bytes in [500_000, 1_000_000] {
        append(cluster, bytes)?;
    }
    shell(cluster, "umount /mnt/eggsfs")?;
    // After a slow search for old files, the collector would rest for minutes. It has to end before
    // there is work, because an unfinished move would hold the drain up for ten minutes.
    cluster.kill(&["gc0"]);
    shell(cluster, "eggscli policy set /aged hdd --after 1s")?;
    cluster.start("gc0", "")?;
    for scheme in ["3+1", "2+1"] {
        shell(
            cluster,
            &format!("eggscli policy set --yes /converted extent 20M={scheme}"),
        )?;
        shell(cluster, "eggscli gc convert /converted")?;
        eventually(BOUND, || {
            let left = cluster.json("gc convert")?;
            ensure!(left["conversions"][0].is_null(), "{left}");
            Ok(())
        })?;
    }
    wait_until_erased(cluster, old)
}

/// Moves some blocks a second time, and takes the host with the only forwards away.
fn drain_the_last_host(cluster: &mut HandCluster) -> Result<()> {
    // Each failure domain has a copy. Only the hand-over can bring these back.
    let others = ["blocks0", "blocks1", "blocks2"];
    cluster.kill(&others);
    shell(cluster, "rm -r disks[012]/*/forwards")?;
    others.iter().try_for_each(|name| cluster.start(name, ""))?;
    cluster.wait_healthy()?;
    let disks = cluster.json("disk list")?;
    let disks = disks.as_array().into_iter().flatten();
    let ours = disks.filter(|disk| disk["node"] == "blocks3");
    let ours: Vec<&str> = ours.filter_map(|disk| disk["disk_id"].as_str()).collect();
    shell(
        cluster,
        &format!("eggscli disk drain --force --wait {}", ours.join(" ")),
    )?;
    let bytes = |hosts: &str| -> Result<u64> {
        let line = format!("cat disks[{hosts}]/*/forwards/* | wc -c");
        Ok(cluster.run(&line)?.ok()?.trim().parse()?)
    };
    eventually(BOUND, || {
        // Five disks take over from two, and their frames have fewer headers.
        let (had, taken) = (bytes("3")?, bytes("012")?);
        ensure!(
            2 * taken > 3 * had,
            "{taken} of {had} bytes are handed over"
        );
        Ok(())
    })?;
    cluster.kill(&["blocks3"]);
    Ok(())
}

fn start_an_empty_cluster(cluster: &mut HandCluster) -> Result<()> {
    cluster.kill(&["blocks1", "blocks2"]);
    cluster.follow(PAGE.section("1. Stop the cluster")?, &[0])?;
    cluster.follow(PAGE.section("2. Start an empty registry")?, &[0])?;
    for name in ["blocks1", "blocks2"] {
        cluster.start(name, "")?;
    }
    cluster.follow(PAGE.section("3. Start the other servers")?, &[0])?;
    eventually(BOUND, || {
        let disks = cluster.json("disk list")?;
        ensure!(
            disks.as_array().is_some_and(|all| all.len() == 6),
            "{disks}"
        );
        Ok(())
    })
}

#[test]
fn restore_finds_content_that_was_moved_converted_and_appended_to() -> Result<()> {
    crate::by_hand::storage_hosts()?.with_logs(|cluster| {
        let eager = "--balance-every 1s --collect-every 1000ms --repair-every 3000ms";
        cluster.set_options("gc", eager);
        cluster.start_all(4, "20M=1+2")?;
        let old = fill(cluster)?;
        take_snapshots(cluster)?;
        shell(
            cluster,
            "eggscli mkdir /guarded; eggscli quota set /guarded --files 77
            eggscli retention lock /guarded --keep 30d --yes
            for name in kept ended; do eggscli access identity issue $name --root /guarded $name.id; done
            eggscli access identity revoke ended",
        )?;
        cluster.follow(PAGE.section("Back up")?, &[0])?;
        move_everything(cluster, &old)?;
        drain_the_last_host(cluster)?;
        let later = added_by(cluster, || cluster.write_files("/later", 2, FILE_BYTES))?;

        let before = blocks(cluster)?;
        start_an_empty_cluster(cluster)?;
        let premature = cluster.json("meta sweep --yes")?;
        ensure!(premature["blocks"] == 0, "{premature}");
        cluster.follow(PAGE.section("4. Restore")?, &[0])?;
        shell(
            cluster,
            "eggscli quota show /guarded | grep 77; eggscli retention list | grep guarded
            eggscli --secret-file kept.id ls /
            eggscli --secret-file ended.id ls / 2>&1 | grep revoked",
        )?;
        let files_are_back = |cluster: &HandCluster| {
            KEPT.iter().try_for_each(|dir| cluster.check_files(dir))?;
            check_snapshots(cluster)?;
            shell(cluster, "eggscli cat /log | cmp - log-at-backup")
        };
        files_are_back(cluster)?;
        cluster.wait_for_status("FILES_UNREADABLE")?;
        let erased = &before - &blocks(cluster)?;
        ensure!(erased.is_empty(), "the restore has erased {erased:#?}");

        cluster.write_files("/new", 2, FILE_BYTES)?;
        cluster.follow(PAGE.section("Free the blocks that no file names")?, &[0])?;
        wait_until_erased(cluster, &later)?;
        files_are_back(cluster)?;
        cluster.check_files("/new")?;
        let again = cluster.json("meta sweep")?;
        ensure!(
            again["blocks"] == 0 && again["spared_blocks"] == 0,
            "{again}"
        );
        shell(cluster, "eggscli rm /scratch/f0")?;
        cluster.wait_healthy()?;
        shell(cluster, "eggscli fsck")
    })
}
