//! Tells the registry where a process runs and how busy it is, for the dashboard.

use std::time::{Duration, Instant};

use eggs_proto::NodeId;
use eggs_proto::activity::{ProcessDescription, to_label};
use eggs_proto::registry::{DescribeNode, ReportActivity};
use eggs_rpc::ActivityMeter;
use tokio_util::sync::CancellationToken;

use crate::{ANNOUNCE_TIMEOUT, ClusterClient, GroupError, Member};

/// Time between reports.
const PERIOD: Duration = Duration::from_secs(10);

/// Reports what `meter` counts, until `stop`. A report that fails is dropped.
pub async fn report_activity(
    registry: ClusterClient,
    node: NodeId,
    meter: ActivityMeter,
    stop: CancellationToken,
) {
    let reporting = async {
        let mut since = Instant::now();
        loop {
            tokio::time::sleep(PERIOD).await;
            let report = meter.take_report(since.elapsed());
            since = Instant::now();
            let request = ReportActivity { node, report };
            if let Err(error) = registry.call_registry(request, ANNOUNCE_TIMEOUT).await {
                tracing::debug!(%error, "cannot report activity to the registry");
            }
        }
    };
    stop.run_until_cancelled(reporting).await;
}

/// Describes a process and the disks that it has registered. `run` is its random number. Returns
/// false if the next heartbeat has to repeat it.
pub(crate) async fn describe_process(
    registry: &ClusterClient,
    registered: &Member,
    run: u64,
) -> bool {
    let mut disks = registered.devices.clone();
    disks.retain(|(id, _)| registered.services.iter().any(|disk| disk.service == *id));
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
