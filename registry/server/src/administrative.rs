//! Requests of operators, for the audit log.

use eggs_cluster::access::AuditLog;
use eggs_proto::authority::CertificateChange;
use eggs_proto::decode;
use eggs_proto::registry::{RegistryRequest, Severity};
use eggs_proto::settings::SettingChange;
use eggs_proto::sign_in::DashboardRequest;
use eggs_registry_state::{ClusterEvent, EventKind, RegistryOutcome};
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
            RegistryRequest::NoteRecovery { plan, .. } => (
                "recover from survivors",
                format!("{} groups", plan.groups.len()),
            ),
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
            RegistryRequest::ChangeSetting { change, .. } => describe_setting(change)?,
            RegistryRequest::ChangeCertificates {
                change: CertificateChange::Revoke { name, .. },
                ..
            } => ("revoke credential", name.clone()),
            RegistryRequest::RenewIdentity { .. }
            | RegistryRequest::Certificates
            | RegistryRequest::ChangeCertificates { .. }
            | RegistryRequest::Settings
            | RegistryRequest::LastKnown
            | RegistryRequest::LostProcesses
            | RegistryRequest::Dashboard { .. }
            | RegistryRequest::Work
            | RegistryRequest::Data
            | RegistryRequest::NoteData { .. }
            | RegistryRequest::ReportReplicas { .. }
            | RegistryRequest::Position { .. }
            | RegistryRequest::ReportWork { .. }
            | RegistryRequest::Clock { .. }
            | RegistryRequest::RateShare { .. }
            | RegistryRequest::Identities
            | RegistryRequest::Map { .. }
            | RegistryRequest::MapPart(_)
            | RegistryRequest::Damage { .. }
            | RegistryRequest::Keys { .. }
            | RegistryRequest::RegisterNode { .. }
            | RegistryRequest::ClaimLocation { .. }
            | RegistryRequest::Reviews
            | RegistryRequest::Reviewed { .. }
            | RegistryRequest::Heartbeat { .. }
            | RegistryRequest::Health
            | RegistryRequest::Claim { .. }
            | RegistryRequest::Members { .. }
            | RegistryRequest::Space { .. }
            | RegistryRequest::Pace { .. }
            | RegistryRequest::Describe { .. }
            | RegistryRequest::Activity { .. }
            | RegistryRequest::Disks { .. }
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

    /// The same for requests about the dashboard. Sign-ins are no events, because a client could
    /// displace all other events with them.
    pub(crate) fn of_dashboard(request: &DashboardRequest) -> Option<Self> {
        let (event, name) = match request {
            DashboardRequest::IssueMetricsToken { name, .. } => ("issue metrics token", name),
            DashboardRequest::RevokeMetricsToken(name) => ("revoke metrics token", name),
            DashboardRequest::IssueCode(_)
            | DashboardRequest::SignIn(_)
            | DashboardRequest::SignOut(_)
            | DashboardRequest::Verify(_)
            | DashboardRequest::MetricsTokens => return None,
        };
        let subject = name.clone();
        Some(Self { event, subject })
    }

    /// The act for the log of events.
    pub(crate) fn to_event(&self, peer: &Peer) -> ClusterEvent {
        let mut detail = self.subject.clone();
        if !is_forwarded(peer) {
            detail += &format!(" ({} at {})", peer.program, peer.address.ip());
        }
        ClusterEvent {
            kind: EventKind::Command,
            severity: Severity::Ok,
            node: None,
            text: self.event.to_owned(),
            detail,
        }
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

/// The event and the subject of a change; `None` if it is the progress of a collector.
fn describe_setting(change: &SettingChange) -> Option<(&'static str, String)> {
    Some(match change {
        SettingChange::Pause { kind, ms: 0 } => ("resume work", kind.to_string()),
        SettingChange::Pause { kind, ms } => ("pause work", format!("{kind} for {} s", ms / 1000)),
        SettingChange::Throttle {
            kind,
            bytes_per_second,
        } => match bytes_per_second {
            Some(rate) => ("throttle work", format!("{kind} to {rate} bytes/s")),
            None => ("throttle work", format!("{kind} to the default")),
        },
        SettingChange::Convert { path, .. } => ("convert files", path.clone()),
        SettingChange::CancelConversion(scope) => ("cancel conversion", scope.dir.to_string()),
        SettingChange::LockRetention { dir, keep_ms } => {
            ("lock retention", format!("{dir} for {} s", keep_ms / 1000))
        }
        SettingChange::UnlockRetention(dir) => ("unlock retention", dir.to_string()),
        SettingChange::NoteBackup => ("back up metadata", "complete".to_owned()),
        SettingChange::Limit { .. } | SettingChange::Watch(..) | SettingChange::Unwatch(_) => {
            ("change setting", format!("{change:?}"))
        }
        SettingChange::Converted { .. } => return None,
    })
}
