//! A client with a full link moves each byte once, keeps all blocks, and blames no server. One
//! with a cut path goes around it.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::interpose::{Interposer, InterposerOptions};
use eggs_harness::namespaces::{self, NetworkHub, PacketFault, PacketRule};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, eventually, until};
use eggs_proto::registry::{GetHealth, HealthFinding};
use eggs_proto::shard::{ShardQuery, Usage};
use eggs_proto::{ClusterMap, ShardId};
use tokio::runtime::Runtime;

const MIB: usize = 1 << 20;

/// Runs a test beside a cluster whose servers have namespaces.
fn with_hub(
    args: &[&str],
    test: impl FnOnce(&TestCluster, &NetworkHub, &Runtime) -> Result<()>,
) -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: namespaces need root");
        return Ok(());
    }
    namespaces::enter_hub()?;
    let runtime = Runtime::new()?;
    let interposer = Interposer::start_in(runtime.handle(), InterposerOptions::of("slowlink"))?;
    let options = ClusterOptions {
        args,
        ..ClusterOptions::default()
    };
    let cluster = TestCluster::start_in(interposer.programs(), options)?;
    test(&cluster, interposer.hub().context("a hub")?, &runtime)
}

#[test]
fn a_client_that_cannot_reach_one_server_reaches_all_shards() -> Result<()> {
    with_hub(
        &["--no-mount", "--failure-domains=5"],
        |cluster, hub, runtime| {
            let client = runtime
                .block_on(cluster.client())?
                .with_timeout(Duration::from_secs(90));
            let leads = |map: &ClusterMap| {
                map.groups
                    .iter()
                    .any(|it| it.leader == "shard1".parse().ok())
            };
            until("shard1 leads", Duration::from_secs(60), || {
                runtime
                    .block_on(client.refresh_map())
                    .is_ok_and(|map| leads(&map))
            })?;
            hub.impose(&[PacketRule {
                from: None,
                to: Some("shard1".into()),
                matter: PacketFault::LostFromClients,
            }])?;
            let queries =
                ShardId::all().map(|shard| client.shard_query::<Usage>(shard, ShardQuery::Usage));
            runtime.block_on(futures::future::try_join_all(queries))?;
            eventually(Duration::from_secs(90), || {
                let health = runtime.block_on(client.call_registry(GetHealth))?;
                let names = |it: &HealthFinding| {
                    it.code == "PATH_CUT" && it.what.contains("reaches shard1")
                };
                ensure!(health.findings.iter().any(names), "{health:?}");
                Ok(())
            })?;
            hub.lift()?;
            cluster.wait_healthy()
        },
    )
}

#[test]
fn a_full_link_carries_each_byte_once() -> Result<()> {
    with_hub(&["--no-mount", "--meta-replicas=1"], |cluster, hub, _| {
        copy_over_full_link(cluster, hub)
    })
}

fn copy_over_full_link(cluster: &TestCluster, hub: &NetworkHub) -> Result<()> {
    let scratch = cluster.scratch()?;
    // The host ends with its input.
    let mut host = Command::new("unshare")
        .args(["-n", "cat"])
        .stdin(Stdio::piped())
        .spawn()?;
    let is_apart = || {
        fs::read_link(format!("/proc/{}/ns/net", host.id())).ok()
            != fs::read_link("/proc/self/ns/net").ok()
    };
    until(
        "the host has its namespace",
        Duration::from_secs(60),
        is_apart,
    )?;
    hub.link("laptop", host.id().try_into()?, &[])?;
    fs::create_dir(scratch.join("in"))?;
    for seed in 0..4 {
        let content = SeededContent {
            seed,
            bytes: 10 * MIB,
        };
        fs::write(scratch.join(format!("in/{seed}")), content.make())?;
    }
    // With the default policy, a write takes 1.4 times the size of its file.
    for (megabits, words, needed) in [
        (30, "put -r in /in", 56 * MIB),
        (20, "get -r /in out", 40 * MIB),
    ] {
        hub.limit_rate("laptop", Some(megabits))?;
        let before = hub.count_traffic("laptop")?;
        let eggscli = cluster.program("eggscli");
        let output = Command::new("nsenter")
            .args(["-n", "-t", &host.id().to_string()])
            .arg(eggscli.get_program())
            .args(words.split(' '))
            .envs(
                eggscli
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .env("EGGS_LOG", "info")
            .current_dir(&scratch)
            .output()?;
        let log = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success() && !log.contains("block write"),
            "{words}: {log}"
        );
        let ratio = (hub.count_traffic("laptop")? - before) as f64 / needed as f64;
        println!("{words}: {ratio:.3} times the bytes needed");
        ensure!(
            (1.0..=1.15).contains(&ratio),
            "{words}: {ratio} times the bytes needed"
        );
        let health = &cluster.status()?["health"];
        ensure!(health["severity"] == "ok", "{words}: {health}");
    }
    let same = Command::new("diff")
        .args(["-r", "in", "out"])
        .current_dir(&scratch)
        .status()?;
    ensure!(same.success(), "the copy differs");
    host.wait()?;
    Ok(())
}
