//! Finds the processes that are left, and talks to them without a leader of the registry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use eggs_cluster::ClusterClient;
use eggs_proto::generation::{ClusterGeneration, GenerationRule};
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::recovery::{LostProcess, ProcessSurvey, RecoveryStep};
use eggs_proto::{CallError, NodeId};
use eggs_rpc::{ClientLimits, GenerationGate};
use futures::{StreamExt as _, stream};

use super::plan::ClusterSurvey;
use crate::error::{AdminError, AdminResult};
use crate::replicas::placement::metadata_servers;

/// Timeout of each request. A process that takes longer counts as silent.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Processes asked at the same time.
const ASKED_AT_ONCE: usize = 64;

/// The processes with replicas that answer.
pub(super) struct SurvivingServers {
    cluster: ClusterClient,
    pub survey: ClusterSurvey,
    pub addresses: BTreeMap<NodeId, SocketAddr>,
}

impl SurvivingServers {
    /// Asks the processes of the registry, then all that they have on their maps or have heard of.
    pub(super) async fn discover(cluster: &ClusterClient) -> AdminResult<Self> {
        let mut found = Self {
            cluster: cluster.clone(),
            survey: ClusterSurvey::default(),
            addresses: BTreeMap::new(),
        };
        let mut unasked: BTreeSet<SocketAddr> = cluster.registry_addresses().into_iter().collect();
        if let Some(known) = cluster.last_known(TIMEOUT).await {
            for server in metadata_servers(&known.map) {
                found.survey.on_map.insert(server.node);
                unasked.extend(server.address.parse::<SocketAddr>());
            }
        }
        let mut asked = BTreeSet::new();
        while !unasked.is_empty() {
            asked.extend(unasked.iter().copied());
            let asking = stream::iter(std::mem::take(&mut unasked));
            let asking =
                asking.map(async |address| (address, survey_process(cluster, address).await));
            let answers: Vec<_> = asking.buffer_unordered(ASKED_AT_ONCE).collect().await;
            for (address, answer) in answers {
                let Some(answer) = answer? else { continue };
                let present = answer.present.iter().filter_map(|(_, at)| at.parse().ok());
                unasked.extend(present.filter(|at: &SocketAddr| !asked.contains(at)));
                found.addresses.insert(answer.node, address);
                found.survey.answers.insert(answer.node, answer);
            }
        }
        Ok(found)
    }

    /// Sends a step to each survivor, but not to lost processes that have returned.
    pub(super) async fn send_step(
        &self,
        step: RecoveryStep,
        lost: &[LostProcess],
    ) -> AdminResult<()> {
        let request = MetaRequest::Recovery(step);
        let is_survivor = |node: &NodeId| lost.iter().all(|lost| lost.node != *node);
        for (node, address) in self.addresses.iter().filter(|(node, _)| is_survivor(node)) {
            let mut answer = self.cluster.call_meta_at(*address, &request, TIMEOUT).await;
            if answer.is_err() {
                // A survivor closes connections that are older than its generation.
                answer = self.cluster.call_meta_at(*address, &request, TIMEOUT).await;
            }
            let why = match answer {
                Ok(Ok(_)) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            let message = format!("{node} did not confirm a step of the recovery: {why}");
            return Err(AdminError::incomplete(message));
        }
        Ok(())
    }

    /// Announces a generation in a handshake. Returns the servers that have not stored it.
    pub(super) async fn announce_generation(
        &self,
        generation: ClusterGeneration,
        to: BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<NodeId> {
        let gate = GenerationGate::in_memory(generation, GenerationRule::Bound { invited: None });
        let credentials = self.cluster.rpc().credentials().clone().with_gate(&gate);
        let rpc = eggs_rpc::Client::new(credentials, "eggscli", ClientLimits::default());
        let handshakes = stream::iter(to).map(async |(node, address)| {
            let answer = rpc.connect_detached(address.into(), eggs_proto::MessageKind::Hello);
            answer.await.is_err().then_some(node)
        });
        let silent: Vec<_> = handshakes.buffered(ASKED_AT_ONCE).collect().await;
        silent.into_iter().flatten().collect()
    }
}

async fn survey_process(
    cluster: &ClusterClient,
    address: SocketAddr,
) -> AdminResult<Option<ProcessSurvey>> {
    let request = MetaRequest::Recovery(RecoveryStep::Survey);
    match cluster.call_meta_at(address, &request, TIMEOUT).await {
        Ok(Ok(MetaReply::Survey(survey))) => Ok(Some(survey)),
        Ok(Err(CallError::Forbidden)) => Err(AdminError::NeedsClusterSecret),
        Ok(_) | Err(_) => Ok(None),
    }
}
