//! A client with a full link moves each byte once, keeps all blocks, and blames no server. Clients
//! and servers go around a path that is cut, or that loses large packets.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_client::FollowLast;
use eggs_harness::interpose::{Interposer, InterposerOptions};
use eggs_harness::namespaces::{self, ClientHost, NetworkHub, PacketFault, PacketRule};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, eventually, until};
use eggs_proto::registry::{GetHealth, HealthFinding};
use eggs_proto::shard::GetUsage;
use eggs_proto::{BlockState, ClusterMap, ExtentBody, GroupId, ShardId};
use tokio::runtime::Runtime;

const MIB: usize = 1 << 20;
const LONG: Duration = Duration::from_secs(90);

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

/// Drops the packets to `shard1` from each of `sources`, or else those from clients.
fn with_cut_to_shard1(sources: &[&str]) -> Result<()> {
    with_hub(
        &["--no-mount", "--failure-domains=5"],
        |cluster, hub, runtime| {
            cluster.operate("policy set / extent 20M=3+2")?;
            let client = runtime.block_on(cluster.client())?.with_timeout(LONG);
            let leads = |map: &ClusterMap| {
                let led = map
                    .groups
                    .iter()
                    .filter(|it| it.leader == "shard1".parse().ok());
                led.count() >= 64
            };
            until("shard1 leads", LONG, || {
                runtime
                    .block_on(client.refresh_map())
                    .is_ok_and(|map| leads(&map))
            })?;
            let rule = |from, matter| PacketRule {
                from,
                to: Some("shard1".into()),
                matter,
            };
            let all = PacketFault::Lost { permille: 1000 };
            hub.impose(&match sources {
                [] => vec![rule(None, PacketFault::LostFromClients)],
                some => Vec::from_iter(some.iter().map(|it| rule(Some((*it).into()), all))),
            })?;
            let queries = ShardId::all().map(|shard| client.shard_query(shard, GetUsage));
            runtime.block_on(futures::future::try_join_all(queries))?;
            // Some of these get a shard that `shard1` leads.
            let paths = Vec::from_iter((0..32).map(|number| format!("/d{number}")));
            cluster.operate(&format!("--timeout=90s mkdir {}", paths.join(" ")))?;
            eventually(LONG, || {
                let health = runtime.block_on(client.call_registry(GetHealth))?;
                let names =
                    |it: &HealthFinding| it.code == "PATH_CUT" && it.what.contains("shard1");
                ensure!(health.findings.iter().any(names), "{health:?}");
                Ok(())
            })?;
            hub.lift()?;
            cluster.wait_healthy()
        },
    )
}

#[test]
fn a_client_that_cannot_reach_one_server_reaches_all_shards() -> Result<()> {
    with_cut_to_shard1(&[])
}

#[test]
fn a_coordinator_that_cannot_reach_one_server_makes_directories() -> Result<()> {
    with_cut_to_shard1(&["cdc0", "cdc1", "cdc2"])
}

#[test]
fn health_names_the_cut_between_a_client_and_the_leader_of_the_registry() -> Result<()> {
    with_hub(
        &["--no-mount", "--failure-domains=1"],
        |cluster, hub, runtime| {
            let (host, operator) = (ClientHost::start(hub)?, runtime.block_on(cluster.client())?);
            let map = runtime.block_on(operator.refresh_map())?;
            let leader = map.groups[usize::from(GroupId::REGISTRY.0)]
                .leader
                .context("a leader")?
                .to_string();
            let (from, to) = (Some(ClientHost::NAME.into()), Some(leader.clone()));
            hub.impose(&[PacketRule {
                from,
                to,
                matter: PacketFault::Lost { permille: 1000 },
            }])?;
            host.run(|| {
                let there = Runtime::new()?;
                let client = eventually(LONG, || there.block_on(cluster.client()))?;
                eventually(LONG, || {
                    there.block_on(client.call_registry(GetHealth))?;
                    let health = runtime.block_on(operator.call_registry(GetHealth))?;
                    let names =
                        |it: &HealthFinding| it.code == "PATH_CUT" && it.what.contains(&leader);
                    ensure!(health.findings.iter().any(names), "{health:?}");
                    Ok(())
                })
            })
        },
    )
}

#[test]
fn a_new_client_behind_a_wrong_mtu_copies_files() -> Result<()> {
    with_hub(
        &["--no-mount", "--meta-replicas=1"],
        |cluster, hub, runtime| {
            let (host, name) = (ClientHost::start(hub)?, Some(ClientHost::NAME.to_owned()));
            let rule = |from, to| PacketRule {
                from,
                to,
                matter: PacketFault::LargeLost,
            };
            hub.impose(&[rule(name.clone(), None), rule(None, name)])?;
            copy_both_ways(cluster, runtime, MIB, |arguments, _| {
                host.run(|| cluster.cli(arguments)?.ok().map(drop))
            })?;
            ensure!(hub.lift()? > 0, "no packet was lost");
            Ok(())
        },
    )
}

#[test]
fn a_full_link_carries_each_byte_once() -> Result<()> {
    with_hub(
        &["--no-mount", "--meta-replicas=1"],
        |cluster, hub, runtime| {
            let host = ClientHost::start(hub)?;
            hub.limit_rate(ClientHost::NAME, Some(20))?;
            copy_both_ways(cluster, runtime, 10 * MIB, |arguments, needed| {
                let before = hub.count_traffic(ClientHost::NAME)?;
                let output = host.run(|| {
                    Ok(cluster
                        .program("eggscli")
                        .args(arguments)
                        .env("EGGS_LOG", "info")
                        .output()?)
                })?;
                let log = String::from_utf8_lossy(&output.stderr);
                ensure!(
                    output.status.success() && !log.contains("block write"),
                    "{log}"
                );
                let ratio = (hub.count_traffic(ClientHost::NAME)? - before) as f64 / needed as f64;
                println!("{}: {ratio:.3} times the bytes needed", arguments[0]);
                ensure!(
                    (1.0..=1.15).contains(&ratio),
                    "{ratio} times the bytes needed"
                );
                let health = &cluster.status()?["health"];
                ensure!(health["severity"] == "ok", "{health}");
                Ok(())
            })
        },
    )
}

/// Puts four files of this size, checks that they have all their blocks, and gets them again.
/// `copy` gets the arguments of `eggscli`, and the bytes that have to travel.
fn copy_both_ways(
    cluster: &TestCluster,
    runtime: &Runtime,
    bytes: usize,
    copy: impl Fn(&[&str], usize) -> Result<()>,
) -> Result<()> {
    let scratch = cluster.scratch()?.display().to_string();
    let (source, target) = (format!("{scratch}/in"), format!("{scratch}/out"));
    let contents = [0, 1, 2, 3].map(|seed| (seed, SeededContent { seed, bytes }.make()));
    fs::create_dir(&source)?;
    for (name, content) in &contents {
        fs::write(format!("{source}/{name}"), content)?;
    }
    // With the default policy, a large file takes 1.4 times its size.
    copy(&["put", "-r", &source, "/in"], 4 * bytes / 10 * 14)?;
    runtime.block_on(async {
        let client = cluster.client().await?;
        for (name, _) in &contents {
            let file = client.resolve(format!("/in/{name}"), FollowLast::Yes).await?;
            for extent in client.extents(file.inode).await? {
                let is_whole = matches!(&extent.body, ExtentBody::Blocks { blocks, .. } if blocks.iter().all(|it| it.state == BlockState::Stored));
                ensure!(is_whole, "an extent lacks a block: {extent:?}");
            }
        }
        Ok(())
    })?;
    copy(&["get", "-r", "/in", &target], 4 * bytes)?;
    for (name, content) in &contents {
        ensure!(
            fs::read(format!("{target}/{name}"))? == *content,
            "file {name} differs"
        );
    }
    Ok(())
}
