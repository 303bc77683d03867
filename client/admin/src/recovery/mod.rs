//! Rebuilds Raft groups from their surviving replicas after a permanent loss of quorum (ADR 71).
//!
//! The survivors store the plan until its last step. So the caller keeps no state, and a repeated
//! recovery continues where an interrupted one stopped.

mod plan;
mod readiness;
mod report;
mod survivors;

use std::fmt::Display;
use std::time::{Duration, Instant};

use eggs_cluster::ClusterClient;
use eggs_proto::ProcessRole;
use eggs_proto::recovery::RecoveryStep;

use crate::backup::relink::{relink_while_paused, suspend_collection};
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::{show_list, to_strings};
use crate::fsck::fix_until_clean;
use crate::requests::fetch_map;
use crate::session::AdminSession;
use plan::{RecoveryObstacle, RecoveryTask};
pub use report::RecoveryReport;
use report::RecoveryResult;
use survivors::SurvivingServers;

/// Survivors take a few seconds to notice a loss, and to report their addresses.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(30);
const SURVEY_INTERVAL: Duration = Duration::from_millis(500);

/// A recovery that the state of the survivors permits.
pub struct QuorumRecovery {
    survivors: SurvivingServers,
    task: RecoveryTask,
}

impl QuorumRecovery {
    /// Surveys the survivors and plans a recovery. It changes nothing and needs no registry leader.
    ///
    /// # Errors
    /// `Rejected` if each group has a quorum, a group has no survivor, or a silent process lives.
    pub async fn plan(cluster: &ClusterClient) -> AdminResult<Self> {
        let tag = getrandom::u32().expect("the system has random numbers");
        let begin = Instant::now();
        loop {
            let survivors = SurvivingServers::discover(cluster).await?;
            match survivors.survey.decide_task(eggs_rpc::clock::wall(), tag) {
                Ok(task) => return Ok(Self { survivors, task }),
                Err(RecoveryObstacle::Heard { .. } | RecoveryObstacle::NoSurvivor(_))
                    if begin.elapsed() < SURVEY_TIMEOUT => {}
                Err(obstacle) => reject!("{obstacle}"),
            }
            tokio::time::sleep(SURVEY_INTERVAL).await;
        }
    }

    /// Describes what [`Self::apply`] would do, and which changes may be lost.
    pub fn preview(&self) -> RecoveryReport {
        RecoveryReport::new(&self.survivors.survey, &self.task)
    }

    /// Runs the recovery. The lost processes can never rejoin the cluster afterwards.
    ///
    /// `connect` is awaited after the commit point, and must wait until the new registry has a
    /// leader. `narrate` receives the result of each step as soon as it is known.
    ///
    /// # Errors
    /// After any error, plan and apply again to complete the recovery.
    pub async fn apply<E: From<AdminError>>(
        self,
        connect: impl Future<Output = Result<AdminSession, E>>,
        narrate: &dyn Fn(&dyn Display),
    ) -> Result<RecoveryReport, E> {
        let (survivors, plan, mut report) = (&self.survivors, self.task.plan(), self.preview());
        narrate(&format_args!("{}recovering", report.summary));
        if let RecoveryTask::Begin(plan) = &self.task {
            let prepare = RecoveryStep::Prepare(plan.clone());
            survivors.send_step(prepare, &plan.lost).await?;
        }
        // The commit point. A survivor that misses it learns of it from the others.
        let addresses = survivors.addresses.clone();
        survivors
            .announce_generation(plan.generation, addresses)
            .await;
        report.result = Some(self.reconcile_cluster(&connect.await?, narrate).await?);
        report.applied = true;
        let finish = RecoveryStep::Finish(plan.generation);
        survivors.send_step(finish, &plan.lost).await?;
        Ok(report)
    }

    /// Does all that follows the commit point. Each step is idempotent.
    async fn reconcile_cluster(
        &self,
        session: &AdminSession,
        narrate: &dyn Fn(&dyn Display),
    ) -> AdminResult<RecoveryResult> {
        let (client, plan) = (&session.client, self.task.plan());
        let noted = client.call_registry(plan.clone());
        noted.await.context("record the recovery")?;
        suspend_collection(client).await?;

        let map = fetch_map(client).await?;
        let block_servers = map
            .nodes
            .iter()
            .filter(|info| info.node.role() == ProcessRole::Blocks)
            .filter_map(|info| Some((info.node, info.address.parse().ok()?)));
        let announced = self
            .survivors
            .announce_generation(plan.generation, block_servers.collect());
        let silent = announced.await;
        readiness::await_leaders(session, plan).await?;
        narrate(&format!("{} groups are rebuilt", plan.groups.len()));
        if !silent.is_empty() {
            let names = show_list(&silent);
            narrate(&format!("block servers that do not answer: {names}"));
        }

        // Each survivor may have stopped at another step of a transaction.
        readiness::await_transactions(session).await?;
        let fsck = fix_until_clean(client).await?;
        // The lost majority may have moved blocks to which a lagging survivor still refers.
        let relink = relink_while_paused(session).await?;
        narrate(&format_args!("{relink}{fsck}"));
        Ok(RecoveryResult {
            silent_block_servers: to_strings(silent),
            relink,
            fsck,
        })
    }
}
