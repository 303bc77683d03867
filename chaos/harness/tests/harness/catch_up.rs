//! The commands of `docs/operate/catch-up.md`.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_client::{Client, ClientConfig};
use eggs_harness::nemesis::outrun_log;
use eggs_harness::{HandCluster, OperatorPage, until};
use eggs_rpc::{Credentials, PeerRole};
use rustix::process::{Signal, kill_process};

use crate::by_hand::hosts;

const PAGE: OperatorPage<'_> = OperatorPage(include_str!("../../../../docs/operate/catch-up.md"));
const BOUND: Duration = Duration::from_secs(120);
const STAGED: &str = "/srv/eggsfs/shard2/raft/staging/0";
const OTHERS: [&str; 2] = ["shard0", "shard1"];

fn signal_others(cluster: &mut HandCluster, signal: Signal) -> Result<()> {
    for name in OTHERS {
        kill_process(cluster.pid(name).context("it has ended")?, signal)?;
    }
    Ok(())
}

fn outrun(cluster: &HandCluster) -> Result<()> {
    let registry = cluster.run("echo -n $REGISTRY")?.ok()?;
    let registry = registry
        .split(',')
        .map(str::parse::<eggs_client::HostAddress>);
    let secret = cluster.path("/etc/eggsfs/client", 0);
    let credentials = Credentials::from_file(&secret, PeerRole::Client)?;
    let config = ClientConfig::new(registry.collect::<Result<_, _>>()?, credentials, "test");
    let writing = async { outrun_log(&Client::connect(config).await?).await };
    tokio::runtime::Runtime::new()?.block_on(writing)
}

/// Lets shard2 fall behind and return. A directory in the place of the staged file holds the
/// transfer of the state up. Returns false if shard2 has caught up without a transfer.
fn hold_up_transfer(cluster: &mut HandCluster) -> Result<bool> {
    cluster.kill(&["shard2"]);
    outrun(cluster)?;
    let starts = |cluster: &HandCluster| cluster.log("shard2").matches(" serving ").count();
    let earlier = starts(cluster);
    signal_others(cluster, Signal::STOP)?;
    cluster.type_command(PAGE.commands().first().context("a command")?, 2)?;
    until("shard2 serves again", BOUND, || starts(cluster) > earlier)?;
    fs::create_dir_all(cluster.path(STAGED, 2))?;
    signal_others(cluster, Signal::CONT)?;
    let is_held_up = || {
        cluster
            .log("shard2")
            .contains("cannot write a received checkpoint")
    };
    let is_whole = || {
        cluster
            .run("eggscli meta status shard-000")
            .is_ok_and(|it| it.ok().is_ok())
    };
    until("the transfer fails", BOUND, || is_held_up() || is_whole())?;
    Ok(is_held_up())
}

#[test]
fn health_shows_a_returning_replica_until_caught_up() -> Result<()> {
    hosts()?.with_logs(|cluster| {
        cluster.start_all(3, "20M=1+2")?;
        // A slow machine may not have purged the log in time.
        let mut attempts = 1;
        while !hold_up_transfer(cluster)? {
            attempts += 1;
            ensure!(attempts <= 3, "shard2 has always caught up from the log");
        }
        cluster.follow(PAGE.section("Watch the progress")?, &[2])?;

        fs::remove_dir(cluster.path(STAGED, 2))?;
        cluster.follow(PAGE.section("Wait for the end")?, &[2])?;
        let logs = OTHERS.map(|name| cluster.log(name)).concat();
        ensure!(logs.matches("has installed the state").count() == 1);
        Ok(())
    })
}
