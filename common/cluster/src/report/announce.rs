//! Registers a process and sends its heartbeats, as [`Announcer`] decides.

use std::net::SocketAddr;
use std::time::Duration;

use eggs_proto::activity::{ActivityReport, DiskDevice, ProcessDescription, to_label};
use eggs_proto::registry::{
    DescribeNode, DiskFigures, DiskLatencies, DiskRegistration, Heartbeat, ProcessReport,
    RegisterNode, ReportDamage, ReportMetricsAddress, ReportProgram,
};
use eggs_proto::upgrade::{Admission, ProgramVersion};
use eggs_proto::{DiskId, FeatureLevel, GroupId, NodeId, Refusal};
use eggs_rpc::next_tick;
use tokio_util::sync::CancellationToken;

use super::announcer::{
    ANNOUNCE_TIMEOUT, AnnounceAction, AnnounceEvent, Announcer, HeartbeatExtra, HeartbeatSender,
};
use crate::{
    ClaimOutcome, ClusterClient, CopyRefused, GroupError, LocationClaimer, ProcessLocation,
    program_version,
};

/// Timeout of a claim between two heartbeats. New marks wait a second for an entry that they can
/// share, and the claim must not delay the next heartbeat much.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(1500);

/// What a process registers when it starts.
#[derive(Clone, Debug)]
pub struct Member {
    pub node: NodeId,
    /// Address at which it serves, `host:port`.
    pub address: String,
    /// Groups that it replicates, with all their members.
    pub groups: Vec<(GroupId, Vec<NodeId>)>,
    /// Its disks, unless its location has them.
    pub disks: Vec<DiskRegistration>,
    /// The drives under these disks.
    pub devices: Vec<(DiskId, DiskDevice)>,
    /// Address at which it serves metrics.
    pub http: Option<SocketAddr>,
    /// Where it runs, which tells it from its copies.
    pub location: ProcessLocation,
}

impl Member {
    /// The address of the metrics for other hosts. A server that listens on all addresses is
    /// reached at the one that it registers.
    fn metrics_address(&self) -> Option<String> {
        let mut http = self.http?;
        if http.ip().is_unspecified()
            && let Ok(address) = self.address.parse::<SocketAddr>()
        {
            http.set_ip(address.ip());
        }
        Some(http.to_string())
    }
}

/// What a process reports with every heartbeat.
#[derive(Clone, Debug, Default)]
pub struct Condition {
    pub leads: Vec<GroupId>,
    /// Space and errors of its disks.
    pub disks: Vec<DiskFigures>,
    /// Its load since the last such report. Only for [`HeartbeatExtra::Statistics`].
    pub activity: Option<ActivityReport>,
    /// Recent latencies of its disks. Only for [`HeartbeatExtra::Statistics`].
    pub latencies: Vec<DiskLatencies>,
    /// Whether it knows of damaged blocks. The collectors then ask it for them.
    pub has_damage: bool,
}

/// Why a process is no longer announced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnnounceEnd {
    #[error("the process stops")]
    Stopped,
    /// The program does not support the level of the cluster. The process has to end.
    #[error("{}", wrong_level(.program, *.level, .install))]
    WrongLevel {
        program: ProgramVersion,
        level: FeatureLevel,
        /// A version that supports it.
        install: String,
    },
    /// The process is a copy of one that runs. It has to end.
    #[error(transparent)]
    Copy(#[from] CopyRefused),
}

fn wrong_level(program: &ProgramVersion, level: FeatureLevel, install: &str) -> String {
    let ProgramVersion { version, levels } = program;
    let finish = if level < levels.oldest {
        " there, type `eggscli meta upgrade finish`, and only then install this one"
    } else {
        " or a newer one"
    };
    format!(
        "the cluster uses feature level {level}, and this program (version {version}) supports {levels}: install \
         version {install}{finish}"
    )
}

/// Registers a process and reports its condition until `stop`, or until the registry refuses the
/// program or finds a copy. Keeps the date of the process meanwhile. `condition` must not block.
pub async fn announce_process(
    registry: ClusterClient,
    member: Member,
    mut condition: impl FnMut(HeartbeatExtra) -> Condition + Send,
    stop: CancellationToken,
) -> AnnounceEnd {
    let mut keeping_date = std::pin::pin!(crate::clocks::keep_date(&registry, member.node));
    let mut announcer = Announcer::default();
    let mut event = AnnounceEvent::Resumed;
    let (mut complained, mut is_described) = (false, false);
    let run = rand::random();
    let mut sender = HeartbeatSender::new(run);
    let location = member.location.clone();
    let mut claimer = LocationClaimer::new(member.node, member.address.clone(), location);
    let mut registered = member.clone();
    loop {
        let execute = async {
            let event = match announcer.next_action(event) {
                AnnounceAction::Register => {
                    is_described = false;
                    claimer.expire_claim();
                    match claimer.claim_location(&registry, ANNOUNCE_TIMEOUT).await? {
                        ClaimOutcome::Acts => {}
                        ClaimOutcome::Waits => return Ok(AnnounceEvent::Failed),
                        ClaimOutcome::Unknown(error) => {
                            return Ok(not_registered(member.node, &error, &mut complained));
                        }
                    }
                    // The registry keeps the location only of what is registered.
                    claimer.expire_claim();
                    registered = member.clone();
                    if let Some(disks) = &member.location.disks {
                        (registered.disks, registered.devices) = disks.describe_disks();
                    }
                    registered
                        .disks
                        .retain(|disk| claimer.can_serve(disk.disk_id));
                    register_process(&registry, &registered, &mut complained).await?
                }
                AnnounceAction::Heartbeat(extra) => {
                    let mut condition = condition(extra);
                    condition
                        .disks
                        .retain(|disk| claimer.can_serve(disk.disk_id));
                    condition
                        .latencies
                        .retain(|disk| claimer.can_serve(disk.disk_id));
                    let heartbeat =
                        send_heartbeat(&registry, &mut sender, member.node, condition).await;
                    if heartbeat.is_ok() && !is_described {
                        is_described = report_metrics_address(&registry, &member).await
                            && describe_process(&registry, &registered, run).await;
                    }
                    heartbeat.map_or(AnnounceEvent::Failed, |()| AnnounceEvent::Accepted)
                }
                AnnounceAction::Pause(pause) => {
                    let tick = next_tick(pause);
                    if event == AnnounceEvent::Accepted
                        && !claim_again(&registry, &mut claimer, &registered).await?
                    {
                        return Ok(AnnounceEvent::Outdated);
                    }
                    tick.await;
                    AnnounceEvent::Resumed
                }
            };
            Ok::<_, AnnounceEnd>(event)
        };
        let executed = tokio::select! {
            biased;
            () = stop.cancelled() => return AnnounceEnd::Stopped,
            never = &mut keeping_date => match never {},
            executed = execute => executed,
        };
        event = match executed {
            Ok(event) => event,
            Err(end) => return end,
        };
    }
}

/// Returns true if the process still has its name, and has registered all disks that it may serve.
async fn claim_again(
    registry: &ClusterClient,
    claimer: &mut LocationClaimer,
    registered: &Member,
) -> Result<bool, CopyRefused> {
    let outcome = claimer.claim_location(registry, CLAIM_TIMEOUT).await?;
    let is_registered = |disk_id: DiskId| {
        let mut disks = registered.disks.iter();
        disks.any(|disk| disk.disk_id == disk_id)
    };
    Ok(!matches!(outcome, ClaimOutcome::Waits) && claimer.granted().all(is_registered))
}

/// Reports the program and registers the process. Logs only the first failure in a row. Fails if
/// the registry refuses the program.
async fn register_process(
    registry: &ClusterClient,
    member: &Member,
    complained: &mut bool,
) -> Result<AnnounceEvent, AnnounceEnd> {
    let node = member.node;
    let program = program_version();
    let report = ReportProgram {
        node,
        program: program.clone(),
    };
    let registered = match registry.call_registry(report, ANNOUNCE_TIMEOUT).await {
        Ok(Admission::WrongLevel { level, version }) => {
            return Err(AnnounceEnd::WrongLevel {
                program,
                level,
                install: version,
            });
        }
        Ok(Admission::Admitted) => {
            let request = RegisterNode {
                node,
                address: member.address.clone(),
                groups: member.groups.clone(),
                disks: member.disks.clone(),
            };
            registry.call_registry(request, ANNOUNCE_TIMEOUT).await
        }
        Err(error) => Err(error),
    };
    let Err(error) = registered else {
        *complained = false;
        tracing::info!(node = %member.node, address = %member.address, "registered");
        return Ok(AnnounceEvent::Accepted);
    };
    Ok(not_registered(member.node, &error, complained))
}

fn not_registered(node: NodeId, error: &GroupError, complained: &mut bool) -> AnnounceEvent {
    if !std::mem::replace(complained, true) {
        tracing::warn!(%node, %error, "cannot register with the registry; retrying");
    }
    AnnounceEvent::Failed
}

async fn send_heartbeat(
    registry: &ClusterClient,
    sender: &mut HeartbeatSender,
    node: NodeId,
    condition: Condition,
) -> Result<(), GroupError> {
    let report = ProcessReport {
        node,
        leads: condition.leads,
        disks: condition.disks,
    };
    let mut send = || {
        let heartbeat = Heartbeat {
            latencies: condition.latencies.clone(),
            activity: condition.activity.clone().map(Box::new),
            ..sender.next_heartbeat(&report)
        };
        registry.send_heartbeat(heartbeat, ANNOUNCE_TIMEOUT)
    };
    match send().await {
        Err(GroupError::Refused(Refusal::Changed)) => send().await?, // now it is whole
        sent => sent?,
    }
    sender.record_accepted(report);
    if condition.has_damage {
        let reported = registry.call_registry(ReportDamage(node), ANNOUNCE_TIMEOUT);
        if let Err(error) = reported.await {
            tracing::debug!(%error, "damage was not reported; the next heartbeat repeats it");
        }
    }
    Ok(())
}

/// Reports the address of the metrics. Returns false if the next heartbeat has to repeat it.
async fn report_metrics_address(registry: &ClusterClient, member: &Member) -> bool {
    let (node, address) = (member.node, member.metrics_address());
    let reported = registry.call_registry(ReportMetricsAddress { node, address }, ANNOUNCE_TIMEOUT);
    matches!(reported.await, Ok(()) | Err(GroupError::Refused(_)))
}

/// Describes a process and the disks that it has registered. `run` is its random number. Returns
/// false if the next heartbeat has to repeat it.
async fn describe_process(registry: &ClusterClient, registered: &Member, run: u64) -> bool {
    let mut disks = registered.devices.clone();
    disks.retain(|(id, _)| registered.disks.iter().any(|disk| disk.disk_id == *id));
    let host = host_name();
    let request = DescribeNode {
        node: registered.node,
        description: ProcessDescription { host, run, disks },
    };
    let described = registry.call_registry(request, ANNOUNCE_TIMEOUT).await;
    matches!(described, Ok(()) | Err(GroupError::Refused(_)))
}

/// The name of this host; empty if the kernel does not tell it.
fn host_name() -> String {
    to_label(&std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use eggs_proto::{LevelRange, ProcessRole};

    use super::*;

    #[test]
    fn refusal_names_the_version_to_install() {
        let end = |oldest, newest| {
            let levels = LevelRange {
                oldest: FeatureLevel(oldest),
                newest: FeatureLevel(newest),
            };
            let program = ProgramVersion {
                version: "1.0".into(),
                levels,
            };
            let (level, install) = (FeatureLevel(3), "3.0".to_owned());
            AnnounceEnd::WrongLevel {
                program,
                level,
                install,
            }
            .to_string()
        };
        let old = "the cluster uses feature level 3, and this program (version 1.0) supports levels 1 to 2: install version \
                   3.0 or a newer one";
        assert_eq!(end(1, 2), old);
        assert!(end(4, 5).ends_with(
            "install version 3.0 there, type `eggscli meta upgrade finish`, and only then install this one"
        ));
    }

    #[test]
    fn metrics_are_found_at_an_address_that_other_hosts_reach() {
        let member = |http: Option<&str>| Member {
            node: NodeId::new(ProcessRole::Blocks, 3),
            address: "10.0.0.3:7003".into(),
            groups: vec![],
            disks: vec![],
            location: ProcessLocation::default(),
            devices: Vec::new(),
            http: http.map(|http| http.parse().unwrap()),
        };
        let told = |http| member(http).metrics_address();
        assert_eq!(told(None), None);
        assert_eq!(told(Some("10.0.0.4:7083")), Some("10.0.0.4:7083".into()));
        assert_eq!(told(Some("0.0.0.0:7083")), Some("10.0.0.3:7083".into()));
    }
}
