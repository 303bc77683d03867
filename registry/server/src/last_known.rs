//! What this process can say without a leader.

use eggs_proto::recovery::LastKnown;
use eggs_proto::registry::{HealthReport, RegistryReply};
use eggs_raft::Node;
use eggs_registry_state::{ClusterView, RegistryOutcome, registry_without_quorum};

use crate::queries::unreadable;
use crate::remedies::ProcessManager;
use crate::replica::Replica;

/// The first page of the applied map, and whether this process hears a quorum of the registry.
pub(crate) async fn last_known(node: &Node, replica: &Replica) -> RegistryOutcome {
    let view = replica.group.read_local(ClusterView::read);
    let map = view.map_err(|fault| unreadable(&fault))?.map.first_page();
    let mut heard = node.heard_peers();
    heard.push(node.id());
    let survey = replica.group.survey().await;
    let mut findings = Vec::new();
    if let Some(survey) = survey.filter(|survey| !survey.has_quorum(|v| heard.contains(v))) {
        let mut silent = survey.voters.concat();
        silent.retain(|voter| !heard.contains(voter));
        silent.sort_unstable();
        silent.dedup();
        findings.push(registry_without_quorum(&silent));
    }
    ProcessManager::of_environment().adapt(&mut findings, &map);
    Ok(RegistryReply::LastKnown(LastKnown {
        node: node.id(),
        map,
        health: HealthReport::of(findings),
    }))
}
