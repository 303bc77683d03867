//! The commands of `docs/operate/copies.md`: disks that move, return in an older state or vanish,
//! and hosts that are cloned.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{HandCluster, OperatorPage, eventually, until};

use crate::by_hand::{hosts, storage_hosts};

const PAGE: OperatorPage<'_> = OperatorPage(include_str!("../../../../docs/operate/copies.md"));
const BOUND: Duration = Duration::from_secs(120);
/// Any one lost block of an extent shows as soon as a host is down.
const POLICY: &str = "20M=2+1";
const FILE_BYTES: usize = 100_000;

/// Follows a section while repair is paused, up to its last command, which waits for `health: ok`.
/// `by_hand` does what the page says in words, after so many commands.
fn follow_paused(
    cluster: &mut HandCluster,
    heading: &str,
    after: usize,
    by_hand: impl Fn(&mut HandCluster) -> Result<()>,
) -> Result<()> {
    let commands = PAGE.section(heading)?.commands();
    cluster.run("eggscli gc pause repair")?.ok()?;
    for (number, command) in commands.iter().enumerate() {
        if number == after {
            by_hand(cluster)?;
        }
        if number + 1 == commands.len() {
            cluster.run("eggscli gc resume repair")?.ok()?;
        }
        cluster.type_command(command, 0)?;
    }
    Ok(())
}

/// Copies the disks of a host to another place. Returns the `rsync` that copies them back.
fn copy_disks(cluster: &HandCluster, from: usize, to: usize) -> Result<String> {
    let [from, to] = [from, to].map(|host| cluster.path("/disks/", host));
    let (from, to) = (from.display(), to.display());
    cluster.run(&format!("cp -a {from} {to}"))?.ok()?;
    Ok(format!("rsync -a --delete --checksum {to} {from}"))
}

fn check_without(cluster: &mut HandCluster, name: &str, dirs: &[&str]) -> Result<()> {
    cluster.kill(&[name]);
    for dir in dirs {
        let checked = cluster.check_files(dir);
        checked.with_context(|| format!("without {name}"))?;
    }
    cluster.start(name, "")
}

fn swap_disks(cluster: &mut HandCluster) -> Result<()> {
    let swap = |cluster: &mut HandCluster| {
        for disk in ["/disks/a", "/disks/b"] {
            let [one, other, cart] = [(disk, 0), (disk, 1), ("/disks/cart", 0)];
            for (from, to) in [(one, cart), (other, one), (cart, other)] {
                fs::rename(cluster.path(from.0, from.1), cluster.path(to.0, to.1))?;
            }
        }
        Ok(())
    };
    follow_paused(cluster, "Move disks to another host", 1, swap)?;
    let log = cluster.log("gc0");
    ensure!(log.contains("repaired blocks"), "no extent was crowded");
    check_without(cluster, "blocks0", &["/old"])?;
    check_without(cluster, "blocks1", &["/old"])
}

/// The directories of the disks stay the same, as on a virtual machine. So only the marks tell.
fn reset_disks(cluster: &mut HandCluster) -> Result<()> {
    cluster.kill(&["blocks2"]);
    let reset = copy_disks(cluster, 2, 9)?;
    cluster.start("blocks2", "")?;
    cluster.wait_healthy()?;
    cluster.write_files("/new", 16, FILE_BYTES)?;
    // The first number of a mark is one that the registry has stored.
    eventually(BOUND, || {
        cluster.write_files("/more", 16, FILE_BYTES)?;
        cluster.run("eggscli rm -r /more")?.ok()?;
        for disk in ["b", "d"] {
            let mark =
                |host| fs::read_to_string(cluster.path(&format!("/disks/{disk}/mark"), host));
            let (old, new) = (mark(9)?, mark(2)?);
            ensure!(!old.contains(&new[..16]), "the mark of {disk} is old");
        }
        Ok(())
    })?;
    let reset = |cluster: &mut HandCluster| {
        cluster.kill(&["blocks2"]);
        cluster.run(&reset)?.ok().map(drop)
    };
    follow_paused(cluster, "Return a disk from a snapshot", 0, reset)?;
    check_without(cluster, "blocks0", &["/old", "/new"])
}

fn unmount_disk(cluster: &mut HandCluster) -> Result<()> {
    cluster.wait_healthy()?;
    let [place, away] = ["/disks/b", "/disks/away"].map(|path| cluster.path(path, 1));
    fs::rename(&place, &away)?;
    fs::create_dir(&place)?;
    cluster.write_files("/meanwhile", 16, FILE_BYTES)?;
    let mount = |_: &mut HandCluster| {
        fs::remove_dir(&place).context("the bare mount point has to stay empty")?;
        Ok(fs::rename(&away, &place)?)
    };
    follow_paused(cluster, "Bring back a missing disk", 1, mount)?;
    cluster.check_files("/meanwhile")
}

fn add_unwritable_disk(cluster: &mut HandCluster) -> Result<()> {
    // Not even root can make a directory below a file.
    let (obstacle, option) = (cluster.path("/disks/new", 1), "--disk hdd:/disks/new/e");
    fs::write(&obstacle, "")?;
    cluster.start("blocks1", option)?;
    cluster.wait_for_status("a new disk cannot be written, or hangs, on blocks1")?;
    fs::remove_file(obstacle)?;
    cluster.start("blocks1", option)?;
    cluster.wait_healthy()
}

#[test]
fn moved_reset_and_missing_disks_are_reported_and_cost_no_redundancy() -> Result<()> {
    storage_hosts()?.with_logs(|cluster| {
        cluster.set_options("blocks", "--disk hdd:/disks/c --disk flash:/disks/d");
        cluster.start_all(3, POLICY)?;
        cluster.write_files("/old", 48, FILE_BYTES)?;
        swap_disks(cluster)?;
        reset_disks(cluster)?;
        unmount_disk(cluster)?;
        add_unwritable_disk(cluster)
    })
}

/// Starts a server of host 0 on host 3, from the copy of its directory.
fn start_clone(cluster: &mut HandCluster, kind: &str) -> Result<String> {
    let line = cluster.guide_line(kind)?;
    let line = line.replace("--id 0", "--id=0");
    let line = line.replace("--domain 0", "--domain=0");
    // The quotes keep the number of host 0.
    let line = line.replace(&format!("secrets/{kind}0"), &format!("secrets/'{kind}0'"));
    let line = line.replace(&format!("/{kind}0"), &format!("/clone-of-{kind}"));
    cluster.start_line(&line, 3)
}

fn wait_for_refusal(cluster: &mut HandCluster, name: &str) -> Result<()> {
    until(&format!("{name} ends"), BOUND, || {
        cluster.pid(name).is_none()
    })?;
    let log = cluster.log(name);
    ensure!(log.contains("this process is a copy"), "{name}: {log}");
    Ok(())
}

#[test]
fn clones_are_refused_while_their_originals_run() -> Result<()> {
    const KINDS: [&str; 5] = ["shuckle", "shard", "cdc", "blocks", "gc"];
    hosts()?.with_logs(|cluster| {
        cluster.start_all(3, POLICY)?;
        cluster.write_files("/old", 8, FILE_BYTES)?;
        cluster.kill(&["blocks0"]);
        copy_disks(cluster, 0, 3)?;
        cluster.start("blocks0", "")?;
        for kind in KINDS {
            // Files of a running server may vanish during the copy.
            cluster.run(&format!("cd /srv/eggsfs; cp -a {kind}0 clone-of-{kind}"))?;
            start_clone(cluster, kind)?;
        }
        for kind in KINDS {
            wait_for_refusal(cluster, &format!("{kind}3"))?;
            let original = format!("{kind}0");
            ensure!(cluster.pid(&original).is_some(), "{original} has ended");
        }
        let add = PAGE.section("Add a host that was cloned")?;
        cluster.type_command(&add.commands()[0], 0)?;

        // The clone replaces its original, which then returns twice.
        cluster.kill(&["blocks0"]);
        start_clone(cluster, "blocks")?;
        let clone = cluster.path("127.0.1.4:7003", 0).display().to_string();
        eventually(BOUND, || {
            let status = cluster.json("status")?;
            let mut nodes = status["nodes"].as_array().into_iter().flatten();
            let has_name = nodes.any(|it| it["node"] == "blocks0" && it["address"] == clone);
            ensure!(
                has_name && !status.to_string().contains("\"stale\""),
                "{status}"
            );
            Ok(())
        })?;
        cluster.write_files("/new", 8, FILE_BYTES)?;
        cluster.start("blocks0", "")?;
        wait_for_refusal(cluster, "blocks0")?;
        cluster.run("eggscli gc pause repair")?.ok()?;
        cluster.kill(&["blocks3"]);
        cluster.start("blocks0", "")?;
        cluster.wait_for_status("DISK_ROLLED_BACK")?;
        for command in &add.commands()[1..] {
            cluster.type_command(command, 3)?;
        }
        cluster.run("eggscli gc resume repair")?.ok()?;
        crate::lost_quorum::wait_for_process(cluster, "blocks3")?;
        cluster.wait_healthy()?;
        check_without(cluster, "blocks1", &["/old", "/new"])
    })
}
