//! The overview of a cluster: health, usage, processes and disks.

use std::cmp::Reverse;
use std::fmt::{self, Display};
use std::time::Duration;

use eggs_client::{Client, ClientError, Statistics};
use eggs_cluster::ClusterClient;
use eggs_proto::redundancy::{RedundancySummary, Topology};
use eggs_proto::registry::{
    HealthFinding, HealthReport, ListScheduledJobs, ScheduledJobKind, ScheduledJobStatus, Severity,
};
use eggs_proto::shard::GetUsage;
use eggs_proto::{ClusterMap, GroupId, InodeId, PolicySet, SHARD_COUNT, ShardId};
use futures::stream::{self, StreamExt as _};
use serde::Serialize;

use super::damage::DamageSummary;
use crate::disks::DiskList;
use crate::error::{AdminResult, ErrorContext as _};
use crate::format::size::show_size;
use crate::format::time::show_span;
use crate::format::to_strings;
use crate::outcome::ReportVerdict;
use crate::requests::fetch_map;
use crate::work::convert::{ConversionGain, sample_conversion};

/// A process counts as down after this time without a heartbeat.
const SILENT_MS: u64 = 8000;
/// The timeout of a second query to shards that were late. An election takes less.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of queries about policies, which the status can do without.
const ROOT_TIMEOUT: Duration = Duration::from_secs(2);
/// Other schemes are worth a hint if they take at most this part of the space.
const CHEAPER_SHARE: f64 = 0.9;
const SHARDS_IN_FLIGHT: usize = 32;
/// Most mirrors or schedules that a finding names.
const LATE_JOBS_MAX: usize = 5;

/// The health, usage, processes and disks of a cluster.
#[derive(Debug, Serialize)]
pub struct StatusReport {
    health: HealthReport,
    #[serde(flatten)]
    statistics: Statistics,
    /// Under the policies of the root directory. `None` if its shard does not answer.
    redundancy: Option<RedundancySummary>,
    /// Set if EggsFS would choose schemes that cost less than the listed ones.
    cheaper_redundancy: Option<String>,
    conversion_gain: Option<ConversionGain>,
    #[serde(flatten)]
    map: MapReport,
    #[serde(flatten)]
    source: StatusSource,
}

/// The cluster map as clients see it.
#[derive(Debug, Serialize)]
pub struct MapReport {
    epoch: u64,
    time_ms: u64,
    nodes: Vec<ProcessSummary>,
    disks: DiskList,
    groups: Vec<GroupSummary>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum StatusSource {
    Leader { data: DamageSummary },
    Replica { answered_by: String },
}

#[derive(Debug, Serialize)]
struct ProcessSummary {
    node: String,
    address: String,
    started_ms: u64,
    last_seen_ms: u64,
    last_seen_ms_ago: u64,
    leads: usize,
}

#[derive(Debug, Serialize)]
struct GroupSummary {
    group: String,
    leader: Option<String>,
    replicas: Vec<String>,
}

/// Fetches the status from the registry and the shards.
///
/// # Errors
/// Fails if the registry has no leader; [`fetch_last_known_status`] may then explain why.
pub async fn fetch_status(client: &Client) -> AdminResult<StatusReport> {
    let mut health = client.health().await.context("ask the registry")?;
    let map = fetch_map(client).await?;
    let statistics = client.statistics().await.context("fetch the usage")?;
    if health.severity == Severity::Ok
        && statistics.unknown_shards > 0
        && let Some(finding) = find_unreachable_shard(client).await
    {
        // The registry may know the cause by now.
        health = client.health().await.context("ask the registry")?;
        if health.severity == Severity::Ok {
            health = HealthReport::from_findings(vec![finding]);
        }
    }
    name_late_jobs(client, &mut health).await?;
    let data = DamageSummary::fetch(client).await?;
    let quick = client.with_timeout(ROOT_TIMEOUT);
    let (policies, map_now) = (quick.policies(InodeId::ROOT).await.ok(), client.map());
    let topology = Topology::from_map(&map_now);
    let summarize =
        |it: &PolicySet| RedundancySummary::new(it, it.usable_space(&topology), &map_now);
    let chosen = PolicySet::resolve([], map.level, &topology);
    let is_cheaper = |listed: &&PolicySet| {
        let [now, then] = [listed, &chosen].map(|it| it.plan_largest().form().cost());
        listed.redundancy.is_none() && chosen.redundancy.is_some() && then < now * CHEAPER_SHARE
    };
    let conversion_gain = match statistics.unknown_shards {
        0 => sample_conversion(&quick).await,
        _ => None,
    };
    Ok(StatusReport {
        health,
        redundancy: policies.as_deref().map(summarize),
        cheaper_redundancy: (policies.as_deref().filter(is_cheaper))
            .map(|_| chosen.describe_redundancy()),
        conversion_gain,
        statistics,
        map: MapReport::new(&map),
        source: StatusSource::Leader { data },
    })
}

/// Adds the paths of late mirrors and schedules to their findings. The registry leaves them out,
/// because not each reader of findings may see paths.
async fn name_late_jobs(client: &Client, health: &mut HealthReport) -> AdminResult<()> {
    for finding in &mut health.findings {
        let is_of_mirrors = match finding.code.as_str() {
            "MIRROR_BEHIND" => true,
            "SNAPSHOT_OVERDUE" => false,
            _without_paths => continue,
        };
        let jobs = client.call_registry(ListScheduledJobs).await;
        let mut late = jobs.context("list the mirrors and schedules")?;
        late.retain(ScheduledJobStatus::is_late);
        late.sort_by_key(|status| Reverse(status.lag_ms));
        let mut names = late.into_iter().filter_map(|status| match status.job.kind {
            ScheduledJobKind::Mirror { target } => {
                is_of_mirrors.then(|| format!("{} to {target}", status.path))
            }
            ScheduledJobKind::Schedule => (!is_of_mirrors).then_some(status.path),
        });
        let first = Vec::from_iter(names.by_ref().take(LATE_JOBS_MAX));
        let rest = names.next().map_or("", |_| " and others");
        if !first.is_empty() {
            finding.what += &format!(": {}{rest}", first.join(", "));
        }
    }
    Ok(())
}

/// Asks any registry process for its last state. Returns `None` unless that shows a problem.
pub async fn fetch_last_known_status(cluster: &ClusterClient) -> Option<StatusReport> {
    let known = cluster.last_known(Duration::from_secs(2)).await;
    let known = known.filter(|known| !known.health.findings.is_empty())?;
    let answered_by = known.node.to_string();
    Some(StatusReport {
        health: known.health,
        redundancy: None,
        cheaper_redundancy: None,
        conversion_gain: None,
        statistics: Statistics {
            unknown_shards: SHARD_COUNT,
            ..Statistics::default()
        },
        map: MapReport::new(&known.map),
        source: StatusSource::Replica { answered_by },
    })
}

/// The registry learns late of shards that have stopped, and never of those that only this host
/// cannot reach.
async fn find_unreachable_shard(client: &Client) -> Option<HealthFinding> {
    let client = client.with_timeout(RETRY_TIMEOUT);
    let ask = |shard| client.shard_query(shard, GetUsage);
    let mut answers = stream::iter(ShardId::all())
        .map(ask)
        .buffer_unordered(SHARDS_IN_FLIGHT);
    while let Some(answer) = answers.next().await {
        if let Err(error @ (ClientError::Unreachable { .. } | ClientError::Deadline { .. })) =
            answer
        {
            return Some(HealthFinding {
                code: "SERVER_UNREACHABLE".into(),
                severity: Severity::Degraded,
                what: format!("shards do not answer this host: {error}"),
                affects: "requests for their files block; check the network to the shard servers"
                    .into(),
                remedy: "eggscli meta status".into(),
            });
        }
    }
    None
}

pub const fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Ok => "ok",
        Severity::Degraded => "degraded",
        Severity::Down => "down",
    }
}

impl MapReport {
    pub fn new(map: &ClusterMap) -> Self {
        let leaders = || map.groups.iter().filter_map(|group| group.leader);
        let nodes = map.current_nodes().map(|info| ProcessSummary {
            node: info.node.to_string(),
            address: info.address.clone(),
            started_ms: info.started.0,
            last_seen_ms: info.last_seen.0,
            last_seen_ms_ago: map.time.ms_since(info.last_seen),
            leads: leaders().filter(|leader| *leader == info.node).count(),
        });
        let groups = (0..).zip(&map.groups).map(|(number, info)| GroupSummary {
            group: GroupId(number).to_string(),
            leader: info.leader.map(|leader| leader.to_string()),
            replicas: to_strings(&info.replicas),
        });
        Self {
            epoch: map.epoch.0,
            time_ms: map.time.0,
            nodes: nodes.collect(),
            disks: DiskList::new(map),
            groups: groups.collect(),
        }
    }
}

impl StatusReport {
    /// Returns `Degraded` unless the leader of the registry reports a healthy cluster.
    pub fn verdict(&self) -> ReportVerdict {
        let has_leader = matches!(self.source, StatusSource::Leader { .. });
        ReportVerdict::Degraded.when(!has_leader || self.health.severity != Severity::Ok)
    }
}

impl Display for StatusReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "health: {}", severity_name(self.health.severity))?;
        for finding in &self.health.findings {
            let severity = severity_name(finding.severity);
            writeln!(f, "  {} ({severity}): {}", finding.code, finding.what)?;
            writeln!(f, "    affects: {}", finding.affects)?;
            writeln!(f, "    next: {}", finding.remedy)?;
        }
        match &self.source {
            StatusSource::Leader { data } => writeln!(f, "{data}{}", show_files(&self.statistics))?,
            StatusSource::Replica { answered_by } => {
                writeln!(f, "\nthe processes, as {answered_by} last knew them:")?;
                let mut nodes = self.map.nodes.iter();
                return nodes.try_for_each(|it| writeln!(f, "  {} {}", it.node, it.address));
            }
        }
        for usage in &self.statistics.classes {
            let sizes = [usage.used_bytes, usage.available_bytes];
            let [used, available] = sizes.map(show_size);
            let (class, total) = (usage.class, show_size(usage.capacity_bytes));
            writeln!(f, "{class}: {used} used, {available} available of {total}")?;
        }
        if let Some(redundancy) = &self.redundancy {
            let has_finding = |code| self.health.findings.iter().any(|it| it.code == code);
            writeln!(f, "redundancy: {}", redundancy.text)?;
            let losses = ["DISK_STALE", "DISK_MISSING", "FILES_ENDANGERED"];
            if let Some(code) = losses.into_iter().find(|code| has_finding(*code)) {
                writeln!(f, "  at the moment, some files survive less: see {code}")?;
            }
            if let Some(words) = &self.cheaper_redundancy {
                writeln!(f, "  after `eggscli policy set / redundancy`, new {words}")?;
            }
            (self.conversion_gain.iter()).try_for_each(|gain| writeln!(f, "  {gain}"))?;
            write!(f, "writable: {}", show_size(redundancy.writable_bytes))?;
            if has_finding("FAILURE_DOMAINS_BELOW_SCHEME") {
                write!(f, " once all disks take blocks")?;
            }
            if redundancy.reserved_bytes > 0 {
                let reserved = show_size(redundancy.reserved_bytes);
                write!(f, ", besides {reserved} that are kept for repair")?;
            }
            match &redundancy.limited_by {
                Some(domain) => writeln!(f, "; limited by {domain}, so add disks there")?,
                None => writeln!(f)?,
            }
        }
        // The map keeps the last leader of a group, also after its death.
        let (up, down): (Vec<_>, Vec<_>) = self
            .map
            .nodes
            .iter()
            .partition(|it| it.last_seen_ms_ago < SILENT_MS);
        let (led, groups) = (
            up.iter().map(|it| it.leads).sum::<usize>(),
            self.map.groups.len(),
        );
        writeln!(f, "groups: {led} of {groups} have a leader")?;
        writeln!(
            f,
            "processes: {} of {} are up",
            up.len(),
            self.map.nodes.len()
        )?;
        for ProcessSummary {
            node,
            address,
            last_seen_ms_ago,
            ..
        } in down
        {
            writeln!(
                f,
                "  {node} at {address}: last seen {} ago",
                show_span(*last_seen_ms_ago)
            )?;
        }
        writeln!(f, "disks: {}", self.map.disks.count_states())
    }
}

/// One line about all files, as far as the shards answer.
fn show_files(statistics: &Statistics) -> String {
    let unknown = statistics.unknown_shards;
    let reason = format!("{unknown} of {SHARD_COUNT} shards do not answer");
    if unknown == SHARD_COUNT {
        return format!("files: unknown, {reason}");
    }
    let counted = format!(
        "files: {}, directories: {}, unpublished: {}, bytes: {} ({} on disks)",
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_silent_shards_are_not_counted_as_none() {
        let line = |unknown_shards| {
            show_files(&Statistics {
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

    #[test]
    fn status_without_leader_is_degraded_and_has_flat_json() {
        let answered_by = "shuckle1".into();
        let report = StatusReport {
            redundancy: None,
            cheaper_redundancy: None,
            conversion_gain: None,
            health: HealthReport::from_findings(Vec::new()),
            statistics: Statistics::default(),
            map: MapReport::new(&ClusterMap::default()),
            source: StatusSource::Replica { answered_by },
        };
        assert_eq!(report.verdict(), ReportVerdict::Degraded);
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!(json["health"]["severity"], "ok");
        assert_eq!(json["answered_by"], "shuckle1");
        assert!(json["disks"].is_array() && json["files"] == 0);
    }
}
