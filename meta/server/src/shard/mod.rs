//! The shard server, `eggsshard`.

mod access;
mod audit;
mod audited_read;
mod change;
mod context;
mod cut;
mod data_events;
mod disk_weights;
mod forms;
mod leader;
mod query;
mod reads;
mod removal;
mod schemes;
mod service;
mod tree_totals;

use std::sync::Arc;

use eggs_authorize::access::AccessWatch;
use eggs_authorize::{QuotaWatch, RetentionWatch};
use eggs_cluster::report_schemes;
use eggs_proto::{GroupId, ProcessRole, ShardId};
use eggs_raft::GroupSpec;
use eggs_shard::{ShardMachine, TABLES};

use crate::launch::{ProcessParts, ProgramSpec};
use crate::metrics::ShardMetrics;
use crate::router::RequestRouter;
use crate::{RunningServer, ServerConfig};
use cut::CutGate;
use data_events::DataReporter;
use disk_weights::CurrentWeights;
use leader::ShardLeaders;
use schemes::SchemesInUse;
use service::ShardService;
use tree_totals::{ChangedShards, TreeReporter};

/// Starts a server with a replica of each shard.
pub async fn start_shard(config: ServerConfig) -> anyhow::Result<RunningServer> {
    let parts = ProcessParts::new(config, ProcessRole::Shard, "eggsshard")?;
    let service = ShardService {
        cluster: parts.host.cluster.clone(),
        metrics: ShardMetrics::register(&parts.metrics),
        meter: parts.meter.clone(),
        fault: parts.fault.clone(),
        changed: ChangedShards::default(),
        weights: CurrentWeights::default(),
        schemes: SchemesInUse::default(),
        events: DataReporter::default(),
        quotas: QuotaWatch::new(parts.host.cluster.clone()),
        retention: RetentionWatch::new(parts.host.cluster.clone()),
        access: AccessWatch::new(parts.host.cluster.clone()),
        leaders: ShardLeaders::default(),
        gate: CutGate::default(),
        reads: reads::ReadRecorder::open(&parts.config.dir)?,
    };
    let groups = ShardId::all().map(|shard| GroupSpec {
        group: GroupId::of_shard(shard),
        machine: Arc::new(ShardMachine { shard }),
        members: parts.members.clone(),
    });
    let router = RequestRouter::new(service, parts.host.recovery.clone());
    let program = ProgramSpec {
        router: router.clone(),
        groups: groups.collect(),
        tables: TABLES.to_vec(),
    };
    let (cluster, stop) = (parts.host.cluster.clone(), parts.stop.clone());
    let running = parts.launch_server(program).await?;
    let weights = router.service.weights.clone().run(cluster.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(weights));
    let reporting = router.service.events.clone().run(cluster.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(reporting));
    let recording = router.service.reads.clone().run(cluster.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(recording));
    if let Some(node) = router.node.get().cloned() {
        let schemes = router.service.schemes.clone();
        let used = move || schemes.take_news();
        tokio::spawn(report_schemes(cluster, node.id(), used, stop.clone()));
        tokio::spawn(TreeReporter { router, node }.run(stop));
    }
    Ok(running)
}
