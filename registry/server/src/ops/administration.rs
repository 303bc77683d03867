//! Requests about settings, quotas, upgrades and credentials.

use std::time::Instant;

use eggs_cluster::program_version;
use eggs_proto::ProcessRole::Gc;
use eggs_proto::authority::CertificateChange;
use eggs_proto::recovery::RecoveryPlan;
use eggs_proto::registry::{
    GetRateAllowance, GetSettings, IssueIdentity, ListCertificates, ListIdentities,
    ListTrackedTrees, RaiseLevel, RenewIdentity, RevokeIdentity, SetQuota, SetUsePolicy,
};
use eggs_proto::settings::SettingChange;
use eggs_proto::{CallError, CallResult, LAST_USE, Refusal};
use eggs_registry_state::{
    RegistryCommand, client_identities, named_entries, read_certificates, tracked_trees,
};

use crate::operation::{AuditEntry, Caller, Operation, RequestContext, SERVERS};

impl Operation for GetSettings {
    const CALLER: Caller<Self> = Caller::Role(SERVERS);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let settings = cx
            .read_state(|store| cx.replica.read_settings(store))
            .await?;
        Ok((*settings).clone())
    }
}

impl Operation for SettingChange {
    const CALLER: Caller<Self> = Caller::Authority;

    fn caller(&self) -> Caller<Self> {
        match self {
            Self::Converted { .. } => Caller::Role(&[Gc]),
            _by_operator => Self::CALLER,
        }
    }

    fn audit_entry(&self) -> Option<AuditEntry> {
        let (event, subject) = match self {
            Self::Pause { kind, ms: 0 } => ("resume work", kind.to_string()),
            Self::Pause { kind, ms } => ("pause work", format!("{kind} for {} s", ms / 1000)),
            Self::Throttle {
                kind,
                bytes_per_second,
            } => match bytes_per_second {
                Some(rate) => ("throttle work", format!("{kind} to {rate} bytes/s")),
                None => ("throttle work", format!("{kind} to the default")),
            },
            Self::Convert { path, .. } => ("convert files", path.clone()),
            Self::CancelConversion(scope) => ("cancel conversion", scope.dir.to_string()),
            Self::LockRetention { dir, keep_ms } => {
                ("lock retention", format!("{dir} for {} s", keep_ms / 1000))
            }
            Self::UnlockRetention(dir) => ("unlock retention", dir.to_string()),
            Self::NoteBackup => ("back up metadata", "complete".to_owned()),
            Self::Limit { .. } | Self::Watch(..) | Self::Unwatch(_) => {
                ("change setting", format!("{self:?}"))
            }
            Self::Converted { .. } => return None,
        };
        Some(AuditEntry { event, subject })
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for SetQuota {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(match self.limits {
            Some(limits) => AuditEntry::new("set quota", format!("{} {limits:?}", self.dir)),
            None => AuditEntry::new("clear quota", self.dir),
        })
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        tracing::info!(dir = %self.dir, limits = ?self.limits, "the quota of a directory is set");
        cx.propose(self).await
    }
}

impl Operation for SetUsePolicy {
    const CALLER: Caller<Self> = Caller::Authority;

    /// A collector removes the policy of a directory that is gone.
    fn caller(&self) -> Caller<Self> {
        self.policy.map_or(Caller::Role(&[Gc]), |_| Self::CALLER)
    }

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(match self.policy {
            Some(policy) => AuditEntry::new("set use policy", format!("{} {policy:?}", self.dir)),
            None => AuditEntry::new("clear use policy", self.dir),
        })
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        let map = cx
            .read_state(|store| named_entries(store, &[], &[]))
            .await?;
        if !map.level.permits(&LAST_USE) {
            return Err(Refusal::Unsupported.into());
        }
        cx.propose(self).await
    }
}

impl Operation for ListTrackedTrees {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(tracked_trees).await
    }
}

impl Operation for RaiseLevel {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(AuditEntry::new("raise level", self.level))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        let (level, version) = (self.level, program_version().version);
        tracing::info!(%level, "an upgrade is finished by hand");
        cx.propose(RegistryCommand::RaiseLevel { level, version })
            .await
    }
}

impl Operation for RecoveryPlan {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        let subject = format!("{} groups", self.groups.len());
        Some(AuditEntry::new("recover from survivors", subject))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for ListIdentities {
    const CALLER: Caller<Self> = Caller::Role(SERVERS);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(client_identities).await
    }
}

impl Operation for IssueIdentity {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(AuditEntry::new("issue identity", &self.identity.name))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.propose(self).await
    }
}

impl Operation for RenewIdentity {
    const CALLER: Caller<Self> = Caller::Authority;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.propose(self).await
    }
}

impl Operation for RevokeIdentity {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(AuditEntry::new("revoke identity", &self.name))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for GetRateAllowance {
    const CALLER: Caller<Self> = Caller::RestrictedClient;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let name = &cx.peer.identity.as_ref().ok_or(CallError::Forbidden)?.name;
        let settings = cx
            .read_state(|store| cx.replica.read_settings(store))
            .await?;
        let limits = settings.limits_of(name);
        Ok(cx
            .replica
            .allowances
            .grant_allowance(name, limits, self, Instant::now()))
    }
}

impl Operation for ListCertificates {
    const CALLER: Caller<Self> = Caller::Authority;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(read_certificates).await
    }
}

impl Operation for CertificateChange {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        let Self::Revoke { name, .. } = self else {
            return None;
        };
        Some(AuditEntry::new("revoke credential", name))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}
