//! Requests of operators, for the audit log.

use eggs_cluster::access::AuditLog;
use eggs_proto::decode;
use eggs_proto::registry::RegistryRequest;
use eggs_registry_state::RegistryOutcome;
use eggs_rpc::{Peer, Reply};

use crate::leader_forwarding::is_forwarded;

/// What an operator wants to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AdministrativeAct {
    event: &'static str,
    subject: String,
}

impl AdministrativeAct {
    /// Returns `None` for requests of which operators need no record.
    pub(crate) fn of(request: &RegistryRequest) -> Option<Self> {
        let (event, subject) = match request {
            RegistryRequest::SetServiceState { service, state, .. } => {
                ("set disk state", format!("{service} {state:?}"))
            }
            RegistryRequest::Retire { node, .. } => ("retire process", node.to_string()),
            RegistryRequest::SetQuota { dir, limits, .. } => match limits {
                Some(limits) => ("set quota", format!("{dir} {limits:?}")),
                None => ("clear quota", dir.to_string()),
            },
            RegistryRequest::RaiseLevel { level, .. } => ("raise level", level.to_string()),
            RegistryRequest::IssueIdentity { identity, .. } => {
                ("issue identity", identity.name.clone())
            }
            RegistryRequest::RevokeIdentity { name, .. } => ("revoke identity", name.clone()),
            RegistryRequest::ChangeSetting { change, .. } => {
                ("change setting", format!("{change:?}"))
            }
            RegistryRequest::RenewIdentity { .. }
            | RegistryRequest::Settings
            | RegistryRequest::Work
            | RegistryRequest::ReportWork { .. }
            | RegistryRequest::RateShare { .. }
            | RegistryRequest::Identities
            | RegistryRequest::Map { .. }
            | RegistryRequest::Keys
            | RegistryRequest::RegisterNode { .. }
            | RegistryRequest::Heartbeat { .. }
            | RegistryRequest::Health
            | RegistryRequest::Claim { .. }
            | RegistryRequest::Members { .. }
            | RegistryRequest::Space { .. }
            | RegistryRequest::Pace { .. }
            | RegistryRequest::Disks
            | RegistryRequest::Succeed { .. }
            | RegistryRequest::Confirm { .. }
            | RegistryRequest::Schemes { .. }
            | RegistryRequest::MetricsAddress { .. }
            | RegistryRequest::RootSchemes { .. }
            | RegistryRequest::Program { .. }
            | RegistryRequest::Upgrade => return None,
        };
        Some(Self { event, subject })
    }

    /// Writes the act to the audit log if it succeeded. The process that the operator has asked
    /// does that, because the leader does not know the address of the operator.
    pub(crate) fn note(self, peer: &Peer, outcome: &RegistryOutcome) {
        if outcome.is_ok() && !is_forwarded(peer) {
            AuditLog::changed(peer, self.event, &self.subject);
        }
    }

    /// The same for an answer of the leader.
    pub(crate) fn note_reply(self, peer: &Peer, reply: &Reply) {
        if let Ok(outcome) = decode(&reply.body) {
            self.note(peer, &outcome);
        }
    }
}
