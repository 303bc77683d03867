//! The part of a process with replicas in a recovery (ADR 71).
//!
//! A recovery has two phases. First each survivor stores the plan. Then one of them hears of the
//! plan's generation, which is the commit point: the generation spreads with each connection, and
//! each survivor carries out its part. So an interrupted recovery has no effect, or completes.
//!
//! **Invariant:** a replica bootstraps its group anew only after its process has stored the new
//! generation. From then on, no lost member can reach it.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::ClusterClient;
use eggs_durable::replace_file;
use eggs_proto::generation::{ClusterGeneration, GenerationPart, GenerationRule};
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::recovery::{ProcessSurvey, RecoveryPlan, RecoveryStep};
use eggs_proto::{CallError, CallResult, NodeId, decode, encode};
use eggs_raft::Node;
use eggs_raft::lost_store::STORE;
use eggs_rpc::{GenerationGate, next_tick};
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;

use crate::{DataDirectory, HostError, NameBinding, ProcessIncarnation};

/// The file of the plan. It is in the store, because it is void without the store.
const PLAN: &str = "recovery";
/// Most processes whose addresses are remembered.
const PRESENT_MAX: usize = 4096;
/// Time between two looks at the registry, and timeout of each request.
const PERIOD: Duration = Duration::from_secs(1);
/// How long a superseded process still answers handshakes. The other lost processes learn from it.
const LINGER: Duration = Duration::from_secs(2);

/// Answers the requests of a recovery, and carries out its plan.
pub struct RecoveryAgent {
    gate: GenerationGate,
    path: PathBuf,
    plan: Mutex<Option<RecoveryPlan>>,
    /// Addresses of processes that found the registry without a leader.
    present: Mutex<BTreeMap<NodeId, SocketAddr>>,
}

impl RecoveryAgent {
    /// Reads the generation and the plan of a directory. Fails if the process was superseded.
    pub fn open(
        directory: &DataDirectory,
        incarnation: &ProcessIncarnation,
    ) -> Result<Arc<Self>, HostError> {
        let failed =
            |source| crate::label::io_error("read the generation of", &directory.path, source);
        let path = directory.path.join(STORE).join(PLAN);
        // Without a readable plan the process counts as lost, which is safe.
        let plan = std::fs::read(&path).ok().and_then(|b| decode(&b).ok());
        let gate =
            GenerationGate::in_directory(&directory.path, GenerationRule::Follows, replace_file);
        let agent = Self {
            gate: gate.map_err(failed)?,
            path,
            plan: Mutex::new(plan),
            present: Mutex::default(),
        };
        if incarnation.binding != NameBinding::New {
            agent.bind_generation();
        }
        agent.check_superseded(incarnation.node)?;
        Ok(Arc::new(agent))
    }

    /// The gate for all connections of the process.
    pub const fn gate(&self) -> &GenerationGate {
        &self.gate
    }

    /// Binds the process to its generation, because it has replicas from now on.
    pub(crate) fn bind_generation(&self) {
        let plan = self.plan.lock();
        let invited = plan.as_ref().map(|plan| plan.generation);
        self.gate.set_rule(GenerationRule::Bound { invited });
    }

    fn check_superseded(&self, node: NodeId) -> Result<(), HostError> {
        match self.gate.record().part {
            GenerationPart::Member => Ok(()),
            GenerationPart::Superseded => Err(HostError::Superseded(node)),
        }
    }

    /// Greets the registry before the replicas start, so that lost hosts do not serve for a moment
    /// when they return.
    pub(crate) async fn greet_registry(
        &self,
        cluster: &ClusterClient,
        node: NodeId,
    ) -> Result<(), HostError> {
        notify_registry(cluster, &MetaRequest::Standing).await;
        let checked = self.check_superseded(node);
        if checked.is_err() {
            tokio::time::sleep(LINGER).await;
        }
        checked
    }

    /// Answers a request. `node` is `None` until the replicas have started.
    pub fn answer_step<'a>(
        &'a self,
        node: Option<&'a Node>,
        step: RecoveryStep,
    ) -> BoxFuture<'a, CallResult<MetaReply>> {
        Box::pin(async move {
            let stored = match (step, node) {
                (RecoveryStep::Present { node, address }, _) => {
                    let address = address.parse().map_err(|_| CallError::Malformed)?;
                    let mut present = self.present.lock();
                    if present.len() < PRESENT_MAX || present.contains_key(&node) {
                        present.insert(node, address);
                    }
                    Ok(())
                }
                (
                    RecoveryStep::Survey | RecoveryStep::Prepare(_) | RecoveryStep::Finish(_),
                    None,
                ) => {
                    return Err(CallError::NotHosted);
                }
                (RecoveryStep::Survey, Some(node)) => {
                    return Ok(MetaReply::Survey(self.survey_process(node).await));
                }
                (RecoveryStep::Prepare(plan), Some(_)) => self.prepare_plan(plan),
                (RecoveryStep::Finish(generation), Some(_)) => self.finish_plan(generation),
            };
            stored.map_err(|error| CallError::Unavailable(error.to_string()))?;
            Ok(MetaReply::Done)
        })
    }

    async fn survey_process(&self, node: &Node) -> ProcessSurvey {
        let replicas = node.survey_replicas().await;
        let generation = self.gate.record().newest;
        let present = self.present.lock().clone().into_iter();
        ProcessSurvey {
            node: node.id(),
            generation,
            replicas,
            heard: node.heard_peers(),
            present: present.map(|(node, at)| (node, at.to_string())).collect(),
            unfinished: self.plan_of(generation),
        }
    }

    fn plan_of(&self, generation: ClusterGeneration) -> Option<RecoveryPlan> {
        let plan = self.plan.lock();
        plan.clone().filter(|plan| plan.generation == generation)
    }

    fn prepare_plan(&self, plan: RecoveryPlan) -> io::Result<()> {
        let mut known = self.plan.lock();
        let invited = Some(plan.generation);
        if plan.generation <= self.gate.record().newest {
            return Err(io::Error::other("another recovery has begun meanwhile"));
        }
        replace_file(&self.path, &encode(&plan))?;
        *known = Some(plan);
        self.gate.set_rule(GenerationRule::Bound { invited });
        Ok(())
    }

    fn finish_plan(&self, generation: ClusterGeneration) -> io::Result<()> {
        let mut known = self.plan.lock();
        if known
            .as_ref()
            .is_some_and(|plan| plan.generation == generation)
        {
            std::fs::remove_file(&self.path)?;
            *known = None;
        }
        Ok(())
    }

    /// Carries out each plan that commits. Ends the process when it is superseded.
    pub(crate) async fn follow_generations(&self, node: &Node) {
        loop {
            let record = self.gate.record();
            if let Err(superseded) = self.check_superseded(node.id()) {
                tokio::time::sleep(LINGER).await;
                return node.report_fatal(&superseded.to_string());
            }
            if let Some(plan) = self.plan_of(record.newest)
                && !rebootstrap_groups(node, &plan).await
            {
                tokio::time::sleep(PERIOD).await;
                continue;
            }
            self.gate.wait_for(|now| *now != record).await;
        }
    }
}

/// Bootstraps the groups anew whose founder this process is. Returns true if all are done.
async fn rebootstrap_groups(node: &Node, plan: &RecoveryPlan) -> bool {
    let own = plan.groups.iter().filter(|new| new.founder == node.id());
    let rebootstrapping = own.map(|new| async move {
        let done = node.group(new.group)?.rebootstrap(new, plan.time).await;
        Some((new.group, done.err()?))
    });
    let failure = join_all(rebootstrapping).await.into_iter().flatten().next();
    if let Some((group, error)) = &failure {
        tracing::warn!(%group, %error, "the recovery of a group failed; retrying");
    }
    failure.is_none()
}

/// Tells the processes of the registry where this one is, whenever they have no leader. Their map
/// may be too old to know, and they cannot change it.
pub(crate) async fn announce_address(cluster: &ClusterClient, node: NodeId, address: String) {
    let present = MetaRequest::Recovery(RecoveryStep::Present { node, address });
    loop {
        if cluster.refresh_unconfirmed(PERIOD).await.is_err() {
            notify_registry(cluster, &present).await;
        }
        next_tick(2 * PERIOD).await;
    }
}

/// Sends a request to each process of the registry once, and ignores the answers.
async fn notify_registry(cluster: &ClusterClient, request: &MetaRequest) {
    let addresses = cluster.registry_addresses().into_iter();
    join_all(addresses.map(|address| cluster.call_meta_at(address, request, PERIOD))).await;
}
