//! The coordinator server, `eggscdc`.
//!
//! A request puts a transaction into the log ([`service`]). The leader drives it with one task
//! ([`driver`]), as [`eggs_cdc::TransactionDriver`] decides: it sends the current step to its shard
//! ([`steps`]) and puts the reply into the log, until the transaction ends. The next leader finds
//! all transactions in the state.

mod driver;
mod service;
mod steps;
mod waiters;

use std::sync::Arc;

use eggs_authorize::access::AccessWatch;
use eggs_authorize::{QuotaWatch, RetentionWatch};
use eggs_cdc::{CDC_TABLES, CdcMachine};
use eggs_proto::{GroupId, ProcessRole};
use eggs_raft::GroupSpec;

use crate::barriers::WriteBarriers;
use crate::launch::{ProcessParts, ProgramSpec};
use crate::metrics::CdcMetrics;
use crate::router::RequestRouter;
use crate::{RunningServer, ServerConfig};
use driver::TransactionService;
use service::CdcService;
use steps::ShardCaller;
use waiters::OutcomeWaiters;

/// Starts a server with a replica of the coordinator.
pub async fn start_cdc(config: ServerConfig) -> anyhow::Result<RunningServer> {
    let parts = ProcessParts::new(config, ProcessRole::Cdc, "eggscdc")?;
    let metrics = CdcMetrics::register(&parts.metrics);
    let driver = Arc::new(TransactionService {
        caller: ShardCaller::new(parts.host.cluster.clone(), metrics.clone()),
        waiters: OutcomeWaiters::default(),
        metrics: metrics.clone(),
        fault: parts.fault.clone(),
        wake: driver::NewTransactions::default(),
    });
    let service = CdcService {
        meter: parts.meter.clone(),
        driver: driver.clone(),
        metrics,
        fault: parts.fault.clone(),
        barriers: WriteBarriers::default(),
        quotas: QuotaWatch::new(parts.host.cluster.clone()),
        retention: RetentionWatch::new(parts.host.cluster.clone()),
        access: AccessWatch::new(parts.host.cluster.clone()),
        cluster: parts.host.cluster.clone(),
    };
    let groups = vec![GroupSpec {
        group: GroupId::CDC,
        machine: Arc::new(CdcMachine),
        members: parts.members.clone(),
    }];
    let router = RequestRouter::new(service, parts.host.recovery.clone());
    let program = ProgramSpec {
        router: router.clone(),
        groups,
        tables: CDC_TABLES.to_vec(),
    };
    let stop = parts.stop.clone();
    let running = parts.launch_server(program).await?;
    if let Some(group) = router.node.get().and_then(|node| node.group(GroupId::CDC)) {
        tokio::spawn(driver.run(group, stop));
    }
    Ok(running)
}
