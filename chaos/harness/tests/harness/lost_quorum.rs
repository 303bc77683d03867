//! One surviving host is enough: `docs/operate/lost-quorum.md`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, HandCluster, OperatorPage, TestCluster, eventually, meta};

const PAGE: OperatorPage<'_> =
    OperatorPage(include_str!("../../../../docs/operate/lost-quorum.md"));
const BOUND: Duration = Duration::from_secs(180);
const LOST: [&str; 6] = ["shuckle1", "shuckle2", "shard1", "shard2", "cdc1", "cdc2"];

pub fn wait_for_process(cluster: &HandCluster, name: &str) -> Result<()> {
    eventually(BOUND, || {
        let status = cluster.json("status")?;
        let mut nodes = status["nodes"].as_array().into_iter().flatten();
        ensure!(nodes.any(|it| it["node"] == name), "no {name} in {status}");
        Ok(())
    })
}

#[test]
fn a_lagging_survivor_recovers_refuses_the_lost_hosts_and_grows_back() -> Result<()> {
    crate::by_hand::hosts()?.with_logs(|cluster| {
        cluster.start_all(3, "20M=1+2")?;
        cluster.write_files("/d", 4, 100_000)?;
        cluster
            .run("eggscli policy set /d retention --keep 1s")?
            .ok()?;
        let refused = cluster.run("eggscli meta recover --yes")?;
        ensure!(
            refused.stderr.contains("every group has a quorum"),
            "{refused:?}"
        );
        await_whole_logs(cluster)?;

        // Only the majority learns of these changes, and the survivor's coordinator.
        cluster.kill(&["shard0", "gc0"]);
        cluster
            .run("eggscli mkdir /late; eggscli write /gone text")?
            .ok()?;
        let used = [inode(cluster, "/late")?, inode(cluster, "/gone")?];
        cluster.run("eggscli rm /d/f0 /d/f1 /d/f2 /d/f3")?.ok()?;
        [1, 2].into_iter().for_each(|host| cluster.kill_host(host));
        // After a restart without a quorum, the registry has not even applied its map.
        for name in ["shuckle0", "shard0", "gc0"] {
            cluster.start(name, "")?;
        }
        for heading in ["Recognise the loss", "Preview"] {
            cluster.follow(PAGE.section(heading)?, &[0])?;
        }
        interrupt_recovery(cluster)?;
        cluster.follow(PAGE.section("Recover")?, &[0])?;
        cluster.run("eggscli fsck")?.ok()?;
        let again = cluster.run("eggscli meta recover")?;
        ensure!(again.stderr.contains("nothing to recover"), "{again:?}");
        cluster.check_files("/d")?;
        cluster
            .run("eggscli mkdir /late; eggscli write /gone text")?
            .ok()?;
        let new = [inode(cluster, "/late")?, inode(cluster, "/gone")?];
        ensure!(
            new[0] != used[0] && new[1] != used[1],
            "{used:?} are used again"
        );
        cluster.wait_for_status("GROUP_REPLICAS_LOST")?;

        return_of_the_majority(cluster)?;
        for (host, variables) in [
            (1, "OLD=1 NEW=3 ADDRESS=127.0.1.2"),
            (2, "OLD=2 NEW=4 ADDRESS=127.0.1.3"),
        ] {
            cluster.define("OLD=1 NEW=3 ADDRESS=127.0.1.2", variables);
            cluster.follow(PAGE.section("Start new hosts")?, &[host])?;
            for role in ["shuckle", "shard", "cdc"] {
                wait_for_process(cluster, &format!("{role}{}", host + 2))?;
            }
            cluster.follow(PAGE.section("Give them the replicas")?, &[0])?;
            cluster.start(&format!("blocks{host}"), "")?;
        }
        cluster.wait_healthy()?;
        // The new hosts are a quorum of their own.
        cluster.kill_host(0);
        cluster.check_files("/d")
    })
}

fn inode(cluster: &HandCluster, path: &str) -> Result<String> {
    let stat = cluster.json(&format!("stat {path}"))?;
    Ok(stat.get("inode").context("an inode")?.to_string())
}

/// Waits until each replica of a shard has all entries.
fn await_whole_logs(cluster: &HandCluster) -> Result<()> {
    eventually(BOUND, || {
        let status = cluster.json("meta status")?;
        let shard0 = status["nodes"].as_array().into_iter().flatten();
        let mut shard0 = shard0.filter(|node| node["node"] == "shard0");
        ensure!(shard0.any(|node| node["lag_max"] == 0), "shard0 lags");
        Ok(())
    })
}

/// Kills the command, and a survivor, as soon as the registry has passed the commit point.
fn interrupt_recovery(cluster: &mut HandCluster) -> Result<()> {
    let line = "eggscli meta recover --yes & \
        until [ -e /srv/eggsfs/shuckle0/generation ]; do kill -0 $!; sleep 0.01; done; kill -9 $!";
    cluster.run(line)?.ok()?;
    cluster.start("shard0", "")
}

/// The lost hosts return together, and know that the files of `/d` are garbage. Only the survivor's
/// block server, which was restarted, can tell them of the recovery.
fn return_of_the_majority(cluster: &mut HandCluster) -> Result<()> {
    cluster.kill_host(0);
    for name in LOST {
        cluster.start(name, "")?;
    }
    eventually(BOUND, || cluster.run("eggscli stat /late")?.ok())?;
    for name in ["blocks0", "gc1"] {
        cluster.start(name, "")?;
    }
    for name in LOST {
        eventually(BOUND, || {
            let is_refused = cluster.log(name).contains("was recovered without");
            ensure!(is_refused && cluster.pid(name).is_none(), "{name} runs");
            Ok(())
        })?;
    }
    for name in ["shuckle0", "shard0", "cdc0", "gc0"] {
        cluster.start(name, "")?;
    }
    eventually(BOUND, || cluster.run("eggscli ls /d")?.ok())?;
    cluster.check_files("/d")
}

#[test]
fn eggsrun_starts_without_a_quorum_for_a_recovery() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        args: &["--no-mount", "--failure-domains=3"],
        ..ClusterOptions::default()
    })?;
    cluster.cli(&["write", "/kept", "text"])?.ok()?;
    cluster.eggsrun(&["stop"])?.ok()?;
    // The registry keeps its quorum.
    for name in ["shard1", "shard2", "cdc0", "cdc2"] {
        std::fs::remove_dir_all(cluster.data(name))?;
    }
    cluster.start_with(&["--no-wait"])?;
    eventually(BOUND, || {
        let preview = meta(&cluster, &["recover"])?.stdout;
        let lost = "lost for good: shard1, shard2, cdc0, cdc2\n";
        ensure!(preview.contains(lost), "{preview}");
        Ok(())
    })?;
    meta(&cluster, &["recover", "--yes"])?.ok()?;
    ensure!(cluster.cli(&["cat", "/kept"])?.stdout == "text");
    cluster.eggsrun(&["replace", "cdc0"])?.ok()?;
    let status = cluster.cli(&["status"])?.stdout;
    ensure!(
        status.contains("3 lost processes: shard1, shard2"),
        "{status}"
    );
    Ok(())
}
