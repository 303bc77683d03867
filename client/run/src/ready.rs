//! Waits until the cluster serves, and reports what is missing.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use eggs_client::{Client, ClientConfig};
use eggs_proto::shard::GetUsage;
use eggs_proto::{ClusterMap, DiskState, GroupId, ShardId};
use futures::{StreamExt, stream};

use crate::layout::ClusterLayout;
use crate::manifest::ClusterShape;
use crate::start_watch::{ServingParts, StartStage};

const PROBE: Duration = Duration::from_millis(1500);
const PAUSE: Duration = Duration::from_millis(50);
/// Each query wakes its shard, which costs a busy machine time that its elections need.
const SHARDS_AT_ONCE: usize = 8;
/// Timeout of the requests of a start. A busy machine takes seconds to answer.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for missing disks after the metadata serves. A lost disk does not return by itself.
const DISK_TIMEOUT: Duration = Duration::from_secs(20);

/// Health codes that every start causes. Others, such as too few failure domains, are permanent.
const PASSING: [&str; 5] = [
    "GROUP_WITHOUT_LEADER",
    "GROUP_QUORUM_AT_RISK",
    "GROUP_STALLED",
    "NODE_DOWN",
    "REPLICA_LAGGING",
];

/// Connects a client with a short timeout.
pub async fn connect(layout: &ClusterLayout, registry: Vec<SocketAddr>) -> Result<Client> {
    connect_within(layout, registry, PROBE).await
}

/// Connects a client whose requests have this timeout.
pub async fn connect_within(
    layout: &ClusterLayout,
    registry: Vec<SocketAddr>,
    timeout: Duration,
) -> Result<Client> {
    let secret = layout.client_secret();
    let mut config = ClientConfig::from_secret_file(registry, Some(&secret), "eggsrun")?;
    config.timeout = timeout;
    config.connect_timeout = timeout;
    Client::connect(config)
        .await
        .context("cannot connect to the registry")
}

/// Waits until all shards, the CDC and all available disks serve. Returns how many disks do not.
pub async fn wait_for_cluster(
    layout: &ClusterLayout,
    registry: Vec<SocketAddr>,
    shape: ClusterShape,
    report: impl Fn(StartStage),
) -> usize {
    let client = loop {
        match connect_within(layout, registry.clone(), START_TIMEOUT).await {
            Ok(client) => break client,
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    };
    let mut pending: BTreeSet<ShardId> = ShardId::all().collect();
    let disks_expected = (shape.hdd_per_domain + shape.flash_per_domain) * shape.failure_domains;
    let mut parts = ServingParts {
        shards: 0,
        cdc: false,
        disks: 0,
        disks_expected: disks_expected as usize,
    };
    let mut metadata_since = None;
    loop {
        let round = Instant::now();
        if client.refresh_map().await.is_ok() {
            parts.disks = count_ready_disks(&client.map());
        }
        let map = client.map();
        // Only groups that have reported a leader are asked.
        let is_led = |group: GroupId| {
            let info = map.groups.get(usize::from(group.0));
            info.is_some_and(|info| info.leader.is_some())
        };
        parts.cdc = parts.cdc || (is_led(GroupId::CDC) && client.cdc_status().await.is_ok());
        let mut led: Vec<ShardId> = pending.iter().copied().collect();
        led.retain(|shard| is_led(GroupId::of_shard(*shard)));
        let mut answers = stream::iter(led)
            .map(|shard| query_shard(&client, shard))
            .buffer_unordered(SHARDS_AT_ONCE);
        while let Some(answer) = answers.next().await {
            parts.shards += usize::from(answer.is_some_and(|shard| pending.remove(&shard)));
            report(StartStage::Servers(parts));
        }

        let metadata_serves = pending.is_empty() && parts.cdc;
        let missing_disks = parts.disks_expected.saturating_sub(parts.disks);
        if metadata_serves && missing_disks == 0 {
            match passing_finding(&client).await {
                Some(finding) => report(StartStage::Health(finding)),
                None => return 0,
            }
        } else if metadata_serves
            && metadata_since.get_or_insert_with(Instant::now).elapsed() > DISK_TIMEOUT
        {
            return missing_disks;
        } else {
            report(StartStage::Servers(parts));
        }
        // A slow machine is asked less often.
        tokio::time::sleep((round.elapsed() / 2).clamp(PAUSE, PROBE)).await;
    }
}

/// Returns the shard if it answers a query.
async fn query_shard(client: &Client, shard: ShardId) -> Option<ShardId> {
    let answer = client.shard_query(shard, GetUsage).await;
    answer.is_ok().then_some(shard)
}

/// Describes what the cluster's health still reports of the start.
async fn passing_finding(client: &Client) -> Option<String> {
    let Ok(health) = client.health().await else {
        return Some("the registry does not report the cluster's health".to_owned());
    };
    let mut findings = health.findings.into_iter();
    let finding = findings.find(|finding| PASSING.contains(&&*finding.code));
    finding.map(|finding| finding.what)
}

/// Number of disks that serve, or that a person or the registry has disabled.
fn count_ready_disks(map: &ClusterMap) -> usize {
    let disks = map.disks.iter();
    disks.filter(|info| info.state != DiskState::Stale).count()
}
