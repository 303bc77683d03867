//! The identity of each volume, and the upkeep of its stored credential.
//!
//! A mount renews its own copy. The controller renews the stored one, which later mounts start
//! from. If an operator revokes the identity, the controller empties the file. If the operator
//! removes the file, the controller issues a new credential.

use std::time::{Duration, Instant};

use eggs_client::{InodeId, OptionalResult as _};
use eggs_proto::authority::CertificateChange;
use eggs_proto::credential::{CertificateSubject, IdentityClaims};
use eggs_proto::registry::{IssueIdentity, RenewIdentity, RevokeIdentity};
use eggs_proto::{AccessRight, ClientIdentity, IdentityRoot, RenewalRule};
use eggs_rpc::{CertifiedKey, clock};
use tonic::{Code, Status};

use super::store::{VolumeStage, VolumeStore};
use crate::calls::{CallResult, ClaimKind};
use crate::cluster::{StatusContext as _, read_small_file, write_small_file};
use crate::ids::VolumeId;
use crate::metrics::DriverMetrics;

/// The registry remembers a deleted identity for 30 days longer than this.
const LIFETIME_MS: u64 = 30 * 24 * 3_600_000;
/// Time between two passes over all volumes. A new authority starts one at once.
const PASS_PERIOD: Duration = Duration::from_secs(600);
const AUTHORITY_POLL: Duration = Duration::from_secs(5);

/// The inode keeps the name apart from those of operators, and of other drivers in the cluster.
fn identity_name(id: &VolumeId, dir: InodeId) -> String {
    format!("{id}.{:x}", dir.get())
}

impl VolumeStore {
    pub(super) async fn issue_credential(&self, id: &VolumeId, dir: InodeId) -> CallResult<()> {
        let right = AccessRight::Write;
        let identity = ClientIdentity {
            name: identity_name(id, dir),
            serial: 0,
            roots: vec![IdentityRoot { dir, right }],
            uids: Vec::new(),
            gids: Vec::new(),
            renewal: RenewalRule::ByClient,
            expires: clock::wall().plus_ms(LIFETIME_MS),
        };
        let issued = self.client.call_registry(IssueIdentity { identity }).await;
        let issued = issued.or_status(format_args!("add an identity for volume {id}"))?;
        self.store_credential(id, issued).await
    }

    pub(super) async fn revoke_credential(&self, id: &VolumeId, dir: InodeId) -> CallResult<()> {
        let name = identity_name(id, dir);
        let revoked = self.client.call_registry(RevokeIdentity { name }).await;
        let revoked = revoked.if_found();
        revoked.or_status(format_args!("revoke the identity of volume {id}"))?;
        self.remove_file(self.credentials, &id.to_name()).await
    }

    fn authority_key(&self) -> std::sync::Arc<CertifiedKey> {
        self.client.cluster().rpc().credentials().current()
    }

    async fn store_credential(&self, id: &VolumeId, identity: ClientIdentity) -> CallResult<()> {
        let action = format!("store the credential of volume {id}");
        let keeper = CertificateSubject::Identity(IdentityClaims {
            identity,
            root_names: vec![id.to_string()],
        });
        let key = self.authority_key().issue(keeper);
        let key = key.map_err(|error| Status::internal(format!("cannot {action}: {error}")))?;
        self.write_credential(id, &key.to_text()).await?;
        // From now on, a replacement of the authority waits for this file.
        let note = CertificateChange::Note(key.claims().into());
        let noted = self.client.call_registry(note).await;
        noted.map(drop).or_status(action)
    }

    async fn write_credential(&self, id: &VolumeId, text: &str) -> CallResult<()> {
        let name = id.to_name();
        let written = write_small_file(&self.client, self.credentials, &name, text.as_bytes());
        let written = written.await;
        written.or_status(format_args!("store the credential of volume {id}"))
    }

    /// Renews credentials, and finishes deletions, for as long as the controller runs.
    pub(super) async fn keep_volumes(&self, metrics: &DriverMetrics) {
        loop {
            let (start, authority) = (Instant::now(), self.authority_key().claims().authority);
            let report = |error: Status| {
                if error.code() != Code::Aborted {
                    metrics.upkeep_failures.inc();
                    tracing::warn!(error = error.message(), "the upkeep of volumes has failed");
                }
            };
            for id in self.list_ids().await.map_err(report).unwrap_or_default() {
                Box::pin(self.keep_volume(&id)).await.unwrap_or_else(report);
            }
            while start.elapsed() < PASS_PERIOD
                && self.authority_key().claims().authority == authority
            {
                tokio::time::sleep(AUTHORITY_POLL).await;
            }
        }
    }

    /// Claims a volume only if it needs work, because a claim makes calls fail.
    async fn keep_volume(&self, id: &VolumeId) -> CallResult<()> {
        match self.read_record(id).await?.map(|record| record.stage) {
            Some(VolumeStage::Ready) => self.keep_credential(id).await,
            Some(VolumeStage::Deleted) if self.list_catalog(id).await?.is_empty() => {
                let _claim = self.claim_volume(id, ClaimKind::Exclusive)?;
                let record = self.read_record(id).await?;
                match record.filter(|record| record.stage == VolumeStage::Deleted) {
                    Some(record) => self.remove_volume(id, record).await,
                    None => Ok(()),
                }
            }
            Some(VolumeStage::Creating | VolumeStage::Deleted) | None => Ok(()),
        }
    }

    async fn keep_credential(&self, id: &VolumeId) -> CallResult<()> {
        let action = format!("renew the credential of volume {id}");
        let text = read_small_file(&self.client, self.credentials, &id.to_name()).await;
        let text = text.or_status(&action)?;
        let is_revoked = text.as_ref().is_some_and(|text| text.is_empty());
        let key = text.and_then(|it| CertifiedKey::from_text(std::str::from_utf8(&it).ok()?).ok());
        let is_current = key.as_ref().is_some_and(|key| {
            key.claims().due_expiry(clock::wall()).is_none()
                && !key.is_behind(self.authority_key().trust())
        });
        if is_revoked || is_current {
            return Ok(());
        }
        let _claim = self.claim_volume(id, ClaimKind::Shared)?;
        let (_, dir) = self.find_ready(id).await?;
        let keeper = key.as_ref().map(|key| &key.claims().subject);
        let mut identity = match keeper {
            // The controller signs no rights that it has only read from a file.
            Some(CertificateSubject::Identity(grant))
                if is_identity_of(id, dir, &grant.identity) =>
            {
                grant.identity.clone()
            }
            Some(_) | None => return self.issue_credential(id, dir).await,
        };
        identity.expires = clock::wall().plus_ms(LIFETIME_MS);
        let renewed = self.client.call_registry(RenewIdentity { identity }).await;
        match renewed.if_found().or_status(&action)? {
            Some(identity) => self.store_credential(id, identity).await,
            None => self.write_credential(id, "").await,
        }
    }
}

fn is_identity_of(id: &VolumeId, dir: InodeId, identity: &ClientIdentity) -> bool {
    identity.name == identity_name(id, dir) && identity.roots.iter().all(|root| root.dir == dir)
}
