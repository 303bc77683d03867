//! The commands of `docs/operate/reset-host.md`. Host 1 is reset, host 2 is stale, and host 0 has
//! the newest data.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{HandCluster, OperatorPage, eventually, until};

use crate::by_hand::hosts;

const PAGE: OperatorPage<'_> = OperatorPage(include_str!("../../../../docs/operate/reset-host.md"));
const BOUND: Duration = Duration::from_secs(120);
/// Each process may have to give up forks twice.
const ROUNDS_MAX: usize = 12;
const SHARDS: &[&str] = &["shard"];
/// With the registry, no running process remembers how far host 1 had got.
const WITH_REGISTRY: &[&str] = &["shuckle", "shard"];

fn kill(cluster: &mut HandCluster, kinds: &[&str], hosts: &[usize]) {
    for (kind, host) in kinds.iter().flat_map(|k| hosts.iter().map(move |h| (k, h))) {
        cluster.kill(&[&format!("{kind}{host}")]);
    }
}

fn start(cluster: &mut HandCluster, kinds: &[&str], hosts: &[usize]) -> Result<()> {
    let mut names = kinds.iter().flat_map(|k| hosts.iter().map(move |h| (k, h)));
    names.try_for_each(|(kind, host)| cluster.start(&format!("{kind}{host}"), ""))
}

/// Hosts 0 and 1 acknowledge the files in `/newer`. Then host 1 is reset, and all three are down.
fn reset(cluster: &mut HandCluster, kinds: &[&str]) -> Result<()> {
    kill(cluster, kinds, &[2, 1]);
    let dirs = kinds.iter().map(|kind| format!("/srv/eggsfs/{kind}1"));
    for dir in dirs.clone() {
        cluster.run(&format!("cp -a {dir} {dir}.snapshot"))?.ok()?;
    }
    start(cluster, kinds, &[1])?;
    cluster.wait_for_status("GROUP_QUORUM_AT_RISK")?;
    cluster.write_files("/newer", 8, 1000)?;
    kill(cluster, kinds, &[0, 1]);
    for dir in dirs {
        let line = format!("rm -r {dir}; mv {dir}.snapshot {dir}");
        cluster.run(&line)?.ok()?;
    }
    Ok(())
}

fn fork(cluster: &mut HandCluster) -> Result<()> {
    cluster.start_all(3, "20M=1+2")?;
    reset(cluster, WITH_REGISTRY)?;
    start(cluster, WITH_REGISTRY, &[1, 2])?;
    eventually(BOUND, || cluster.run("eggscli write /later text")?.ok())?;
    ensure!(cluster.check_files("/newer").is_err(), "nothing was lost");
    // A group without a leader has no second history yet, and would take that of host 0.
    eventually(BOUND, || {
        let status = cluster.wait_for_status("258 of 258 have a leader")?;
        ensure!(!status.contains("shards do not answer"), "{status}");
        Ok(())
    })?;
    start(cluster, WITH_REGISTRY, &[0])?;
    cluster.follow(PAGE.section("Recognise a fork")?, &[0])?;
    cluster
        .wait_for_status("kept on shuckle0, shard0: shard-000")
        .map(drop)
}

#[test]
fn a_reset_host_waits_for_the_newer_one_and_is_rebuilt() -> Result<()> {
    hosts()?.with_logs(|cluster| {
        cluster.start_all(3, "20M=1+2")?;
        reset(cluster, SHARDS)?;
        start(cluster, SHARDS, &[1, 2])?;
        until("shard1 waits", BOUND, || {
            cluster.log("shard1").contains("to assign its new name")
        })?;
        cluster.wait_for_status("GROUP_WITHOUT_QUORUM")?;
        cluster.follow(PAGE.section("Let it be rebuilt")?, &[0])?;
        cluster.check_files("/newer")?;

        // A store that is known as an older copy starts under its name if the operator says so.
        cluster.kill(&["shard0"]);
        cluster.run("touch /srv/eggsfs/shard0/raft/reset")?.ok()?;
        cluster.follow(PAGE.section("Start an older copy on purpose")?, &[0])?;
        let is_gone = |name| {
            !cluster
                .path("/srv/eggsfs/shard0/raft", 0)
                .join(name)
                .exists()
        };
        until("shard0 starts", BOUND, || is_gone("trusted"))?;
        ensure!(is_gone("reset") && !cluster.log("shard0").contains("new name"));
        cluster.wait_healthy()
    })
}

/// What health says about forks, or `None` if health is ok. The finding lags behind a restart, so
/// this fails until it differs from the `treated` one, and counts all groups that are not whole.
fn next_fork_finding(cluster: &HandCluster, treated: &str) -> Result<Option<String>> {
    let status = cluster.run("eggscli status")?.stdout;
    if status.starts_with("health: ok") {
        return Ok(None);
    }
    let report = cluster.json("meta status")?;
    let groups = report["groups"].as_array().context("no groups")?;
    let not_whole = groups.iter().filter(|group| group["whole"] != true).count();
    let beginning = format!("GROUP_FORKED (down): {not_whole} group");
    let is_next = |line: &&str| line.contains(&beginning) && *line != treated;
    let finding = status.lines().find(is_next).context(status.clone())?;
    Ok(Some(finding.to_owned()))
}

#[test]
fn an_operator_keeps_the_running_history_of_a_fork() -> Result<()> {
    hosts()?.with_logs(|cluster| {
        fork(cluster)?;
        let commands = PAGE.section("Keep the running history")?.commands();
        let mut treated = String::new();
        for round in 0..ROUNDS_MAX {
            // The process rejoins 256 groups, which takes minutes on a loaded machine.
            let Some(finding) = eventually(BOUND * 3, || next_fork_finding(cluster, &treated))?
            else {
                break;
            };
            treated = finding;
            let (_, names) = treated.split_once("kept on ").context("no names")?;
            let forked = names.split([',', ':']).next().context("no name")?;
            let (kind, host) = forked.split_at(forked.len() - 1);
            for mut command in commands.clone() {
                command.line = (command.line)
                    .replace("shard@0", &format!("{kind}@{host}"))
                    .replace("shard0", forked)
                    .replace(".forked", &format!(".forked{round}"));
                cluster.type_command(&command, host.parse()?)?;
            }
        }
        cluster.wait_healthy()?;
        cluster.run("eggscli cat /later")?.ok().map(drop)
    })
}

#[test]
fn an_operator_keeps_the_newer_history_of_a_fork() -> Result<()> {
    hosts()?.with_logs(|cluster| {
        fork(cluster)?;
        cluster.follow(PAGE.section("Keep the other history")?, &[0])?;
        cluster.check_files("/newer")
    })
}
