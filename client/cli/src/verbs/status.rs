//! `status`: prints health, processes and disks. The exit code says whether the cluster is healthy.

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_client::{Client, ClientError, Statistics};
use eggs_proto::recovery::LastKnown;
use eggs_proto::registry::{HealthFinding, HealthReport, Severity};
use eggs_proto::shard::{ShardQuery, ShardReply};
use eggs_proto::{BlockServiceInfo, ClusterMap, NodeInfo, SHARD_COUNT, ShardId};
use futures::stream::{self, StreamExt as _};
use serde_json::{Value, json};

use super::damaged::DamageSummary;
use crate::access::connect_without_leader;
use crate::args::GlobalOptions;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::disk::show_state;
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_span;
use crate::output::{OutputFormat, VerbOutput};

/// A process counts as down after so long without a heartbeat.
const SILENT_MS: u64 = 8000;
/// A shard that was late gets so long for a second answer. An election takes less.
const SECOND_CHANCE: Duration = Duration::from_secs(5);
/// Shards that are asked at the same time.
const SHARDS_PARALLEL: usize = 32;

pub(crate) async fn run(context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
    let client = &context.client;
    let failed = |error| VerbFailure::remote("ask", "the registry", &error);
    let mut health = client.health().await.map_err(failed)?;
    let map = client.refresh_map().await.map_err(failed)?;
    let statistics = client.statistics().await.map_err(failed)?;
    if health.severity == Severity::Ok
        && statistics.unknown_shards > 0
        && let Some(finding) = unreachable_shard(client).await
    {
        // The registry may know the cause by now.
        health = client.health().await.map_err(failed)?;
        if health.severity == Severity::Ok {
            health = HealthReport::of(vec![finding]);
        }
    }
    let damage = DamageSummary::fetch(client).await.map_err(failed)?;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => {
            let mut shown = as_json(&health, &map, &statistics);
            shown["data"] = damage.as_json();
            output.json(&shown)?;
        }
        OutputFormat::Text => output.lines(&as_lines(&health, &damage, &map, &statistics))?,
    }
    output.finish()?;
    Ok(match health.severity {
        Severity::Ok => ExitStatus::Fine,
        Severity::Degraded | Severity::Down => ExitStatus::Degraded,
    })
}

/// The registry learns late of shards that have stopped, and never of those that only this host
/// cannot reach.
async fn unreachable_shard(client: &Client) -> Option<HealthFinding> {
    let client = client.with_timeout(SECOND_CHANCE);
    let ask = |shard| client.shard_query::<ShardReply>(shard, ShardQuery::Usage);
    let mut answers = stream::iter(ShardId::all())
        .map(ask)
        .buffer_unordered(SHARDS_PARALLEL);
    while let Some(answer) = answers.next().await {
        if let Err(error @ (ClientError::Unreachable { .. } | ClientError::Deadline { .. })) =
            answer
        {
            return Some(HealthFinding {
                code: "SERVER_UNREACHABLE".into(),
                severity: Severity::Degraded,
                what: format!("shards do not answer this host: {error}"),
                affects: "their files wait; if this lasts, check the network to the shard servers"
                    .into(),
                remedy: "eggscli meta status".into(),
            });
        }
    }
    None
}

/// Prints what a process of the registry knows, if that explains why the connection has failed.
pub(crate) async fn run_without_leader(
    args: &GlobalOptions,
    format: OutputFormat,
    failure: VerbFailure,
) -> Result<ExitStatus, VerbFailure> {
    let Ok(cluster) = connect_without_leader(args) else {
        return Err(failure);
    };
    let known = cluster.last_known(Duration::from_secs(2)).await;
    let known = known.filter(|known| !known.health.findings.is_empty());
    let LastKnown { node, map, health } = known.ok_or(failure)?;
    let mut output = VerbOutput::new();
    match format {
        OutputFormat::Json => {
            let mut json = as_json(&health, &map, &no_statistics());
            json["answered_by"] = json!(node.to_string());
            output.json(&json)?;
        }
        OutputFormat::Text => {
            output.lines(&health_lines(&health))?;
            output.line(format!("\nthe processes, as {node} last knew them:"))?;
            for info in &map.nodes {
                output.line(format!("  {} {}", info.node, info.address))?;
            }
        }
    }
    output.finish()?;
    Ok(ExitStatus::Degraded)
}

fn no_statistics() -> Statistics {
    Statistics {
        unknown_shards: SHARD_COUNT,
        ..Statistics::default()
    }
}

const fn show_severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Ok => "ok",
        Severity::Degraded => "degraded",
        Severity::Down => "down",
    }
}

fn health_lines(health: &HealthReport) -> Vec<String> {
    let mut all = vec![format!("health: {}", show_severity(health.severity))];
    for finding in &health.findings {
        all.push(format!(
            "  {} ({}): {}",
            finding.code,
            show_severity(finding.severity),
            finding.what
        ));
        all.push(format!("    affects: {}", finding.affects));
        all.push(format!("    next: {}", finding.remedy));
    }
    all
}

fn as_lines(
    health: &HealthReport,
    damage: &DamageSummary,
    map: &ClusterMap,
    statistics: &Statistics,
) -> Vec<String> {
    let mut all = health_lines(health);
    all.extend(damage.as_lines());
    all.push(files(statistics));
    for class in &statistics.classes {
        all.push(format!(
            "{}: {} used, {} available of {}",
            class.class,
            show_size(class.used_bytes),
            show_size(class.available_bytes),
            show_size(class.capacity_bytes),
        ));
    }
    // The map keeps the last leader of a group, also after its death.
    let heard = map
        .nodes
        .iter()
        .filter(|info| map.time.ms_since(info.last_seen) < SILENT_MS);
    let heard: BTreeSet<_> = heard.map(|info| info.node).collect();
    let led = map
        .groups
        .iter()
        .filter(|group| group.leader.is_some_and(|leader| heard.contains(&leader)))
        .count();
    all.push(format!(
        "groups: {led} of {} have a leader",
        map.groups.len()
    ));
    all.push(String::new());
    all.extend(nodes(map));
    all.push(String::new());
    all.extend(services(map));
    all
}

/// One line about all files, as far as the shards answer.
fn files(statistics: &Statistics) -> String {
    let unknown = statistics.unknown_shards;
    let reason = format!("{unknown} of {SHARD_COUNT} shards do not answer");
    if unknown == SHARD_COUNT {
        return format!("files: unknown, {reason}");
    }
    let counted = format!(
        "files: {}, directories: {}, being written: {}, bytes: {} ({} on disks)",
        statistics.files,
        statistics.directories,
        statistics.transients,
        show_size(statistics.bytes),
        show_size(statistics.physical_bytes),
    );
    match unknown {
        0 => counted,
        _ => format!("{counted}, and more: {reason}"),
    }
}

fn nodes(map: &ClusterMap) -> Vec<String> {
    let heading = ["PROCESS", "ADDRESS", "LAST SEEN", "LEADS"]
        .map(String::from)
        .to_vec();
    let row = |info: &NodeInfo| {
        let leads = map
            .groups
            .iter()
            .filter(|group| group.leader == Some(info.node))
            .count();
        vec![
            info.node.to_string(),
            info.address.clone(),
            format!("{} ago", show_span(map.time.ms_since(info.last_seen))),
            leads.to_string(),
        ]
    };
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(map.nodes.iter().map(row))
        .collect();
    lines(
        &[
            ColumnAlign::Left,
            ColumnAlign::Left,
            ColumnAlign::Right,
            ColumnAlign::Right,
        ],
        &rows,
    )
}

pub(super) fn services(map: &ClusterMap) -> Vec<String> {
    let heading = [
        "BLOCK SERVICE",
        "PROCESS",
        "DOMAIN",
        "CLASS",
        "STATE",
        "USED",
        "AVAILABLE",
        "BLOCKS",
    ];
    let row = |info: &BlockServiceInfo| {
        vec![
            info.service.to_string(),
            info.node.to_string(),
            info.domain.to_string(),
            info.class.to_string(),
            show_state(info.state).to_owned(),
            show_size(info.used_bytes),
            show_size(info.available_bytes),
            info.blocks.to_string(),
        ]
    };
    let mut sorted: Vec<&BlockServiceInfo> = map.services.iter().collect();
    sorted.sort_by_key(|info| (info.domain, info.class, info.service));
    let heading = heading.map(String::from).to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(sorted.into_iter().map(row))
        .collect();
    let (left, right) = (ColumnAlign::Left, ColumnAlign::Right);
    lines(&[left, left, left, left, left, right, right, right], &rows)
}

/// A disk in JSON output.
pub(super) fn service_json(info: &BlockServiceInfo) -> Value {
    json!({
        "service": info.service.to_string(),
        "node": info.node.to_string(),
        "failure_domain": info.domain.to_string(),
        "class": info.class.to_string(),
        "state": show_state(info.state),
        "capacity_bytes": info.capacity_bytes,
        "used_bytes": info.used_bytes,
        "available_bytes": info.available_bytes,
        "blocks": info.blocks,
    })
}

fn as_json(health: &HealthReport, map: &ClusterMap, statistics: &Statistics) -> Value {
    let finding = |finding: &eggs_proto::registry::HealthFinding| {
        json!({
            "code": finding.code,
            "severity": show_severity(finding.severity),
            "what": finding.what,
            "affects": finding.affects,
            "remedy": finding.remedy,
        })
    };
    let node = |info: &NodeInfo| {
        json!({
            "node": info.node.to_string(),
            "address": info.address,
            "last_seen_ms_ago": map.time.ms_since(info.last_seen),
        })
    };
    let group = |(number, group): (usize, &eggs_proto::GroupInfo)| {
        json!({
            "group": eggs_proto::GroupId(number as u16).to_string(),
            "leader": group.leader.map(|leader| leader.to_string()),
            "replicas": group.replicas.iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
    };
    json!({
        "health": {
            "severity": show_severity(health.severity),
            "findings": health.findings.iter().map(finding).collect::<Vec<_>>(),
        },
        "epoch": map.epoch.0,
        "files": statistics.files,
        "directories": statistics.directories,
        "transients": statistics.transients,
        "bytes": statistics.bytes,
        "physical_bytes": statistics.physical_bytes,
        "unknown_shards": statistics.unknown_shards,
        "classes": statistics.classes.iter().map(|class| json!({
            "class": class.class.to_string(),
            "capacity_bytes": class.capacity_bytes,
            "used_bytes": class.used_bytes,
            "available_bytes": class.available_bytes,
        })).collect::<Vec<_>>(),
        "nodes": map.nodes.iter().map(node).collect::<Vec<_>>(),
        "services": map.services.iter().map(service_json).collect::<Vec<_>>(),
        "groups": map.groups.iter().enumerate().map(group).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_silent_shards_are_not_counted_as_none() {
        let line = |unknown_shards| {
            files(&Statistics {
                files: 7,
                unknown_shards,
                ..Statistics::default()
            })
        };
        let unknown = "files: unknown, 256 of 256 shards do not answer";
        assert_eq!(line(SHARD_COUNT), unknown);
        assert!(line(0).starts_with("files: 7,") && !line(0).contains("answer"));
        assert!(line(3).contains("files: 7,") && line(3).contains("3 of 256 shards"));
    }
}
