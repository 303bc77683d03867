//! Finds the processes that are left, and talks to them without a leader of the registry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use eggs_cluster::ClusterClient;
use eggs_proto::founding::{Founding, FoundingRule};
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::recovery::{ProcessSurvey, RecoveryStep};
use eggs_proto::{CallError, NodeId};
use eggs_rpc::{ClientLimits, FoundingGate};
use futures::StreamExt as _;
use futures::stream;

use super::plan::ClusterSurvey;
use crate::failure::{ExitStatus, VerbFailure};
use crate::meta::needs_secret;
use crate::meta::view::hosts;

/// Timeout of each request. A process that takes longer counts as silent.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Processes asked at the same time.
const ASKED_AT_ONCE: usize = 64;

/// The processes with replicas that answer.
pub(super) struct Survivors {
    cluster: ClusterClient,
    pub survey: ClusterSurvey,
    addresses: BTreeMap<NodeId, SocketAddr>,
}

impl Survivors {
    /// Asks the processes of the registry, then all that they have on their maps or have heard of.
    pub(super) async fn find(cluster: &ClusterClient) -> Result<Self, VerbFailure> {
        let mut found = Self {
            cluster: cluster.clone(),
            survey: ClusterSurvey::default(),
            addresses: BTreeMap::new(),
        };
        let mut unasked: BTreeSet<SocketAddr> = cluster.registry_addresses().into_iter().collect();
        if let Some(known) = cluster.last_known(TIMEOUT).await {
            found.survey.on_map = hosts(&known.map).collect();
            let addresses = hosts(&known.map).filter_map(|node| known.map.node(node));
            unasked.extend(addresses.filter_map(|info| info.address.parse::<SocketAddr>().ok()));
        }
        let mut asked = BTreeSet::new();
        while !unasked.is_empty() {
            asked.extend(unasked.iter().copied());
            let asking = stream::iter(std::mem::take(&mut unasked));
            let asking = asking.map(async |address| (address, survey(cluster, address).await));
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

    /// Sends a step to each of them, except the lost ones that are back.
    pub(super) async fn tell(
        &self,
        step: RecoveryStep,
        lost: &[NodeId],
    ) -> Result<(), VerbFailure> {
        let request = MetaRequest::Recovery(step);
        for (node, address) in self.addresses.iter().filter(|(n, _)| !lost.contains(n)) {
            let mut told = self.cluster.meta_at(*address, &request, TIMEOUT).await;
            if told.is_err() {
                // A survivor closes connections that are older than its founding.
                told = self.cluster.meta_at(*address, &request, TIMEOUT).await;
            }
            let why = match told {
                Ok(Ok(_)) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            let sentence = format!("{node} has not taken its part: {why}; repeat the command");
            return Err(VerbFailure::new(ExitStatus::Partly, sentence));
        }
        Ok(())
    }

    /// Their addresses.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.values().copied().collect()
    }

    /// Tells servers a founding, with a handshake. Returns those that have not stored it.
    pub(super) async fn spread(&self, founding: Founding, to: Vec<SocketAddr>) -> Vec<SocketAddr> {
        let gate = FoundingGate::in_memory(founding, FoundingRule::Bound { invited: None });
        let credentials = self.cluster.rpc().credentials().clone().behind(&gate);
        let rpc = eggs_rpc::Client::new(credentials, "eggscli", ClientLimits::default());
        let telling = stream::iter(to).map(async |address| {
            let answer = rpc.connect_detached(address.into(), eggs_proto::MessageKind::Hello);
            answer.await.is_err().then_some(address)
        });
        let silent: Vec<_> = telling.buffered(ASKED_AT_ONCE).collect().await;
        silent.into_iter().flatten().collect()
    }
}

async fn survey(
    cluster: &ClusterClient,
    address: SocketAddr,
) -> Result<Option<ProcessSurvey>, VerbFailure> {
    let request = MetaRequest::Recovery(RecoveryStep::Survey);
    match cluster.meta_at(address, &request, TIMEOUT).await {
        Ok(Ok(MetaReply::Survey(survey))) => Ok(Some(survey)),
        Ok(Err(CallError::Forbidden)) => Err(needs_secret()),
        Ok(_) | Err(_) => Ok(None),
    }
}
