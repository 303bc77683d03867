//! Restricted clients renew their credentials before they expire (ADR 57).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use eggs_proto::RenewalRule;
use eggs_proto::hello::RenewedIdentity;
use eggs_proto::registry::RegistryRequest;
use eggs_rpc::{Credentials, ExistingFile, IdentityCredential};

use crate::client::Client;
use crate::error::ClientError;

/// Pause between two looks at the clock.
const PAUSE: Duration = Duration::from_secs(60);

/// Returns true if a client should renew a credential: half of its lifetime is over.
fn is_due(credential: &IdentityCredential, now_ms: u64) -> bool {
    let identity = &credential.identity;
    // The serial number is the time at which it was issued.
    let half = identity.expires.0.saturating_sub(identity.serial) / 2;
    identity.renewal == RenewalRule::ByClient && now_ms.saturating_add(half) >= identity.expires.0
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}

impl Client {
    /// Renews the credential of a restricted client if half of its lifetime is over, and the
    /// operator allows it. Writes it to `file`, where it came from.
    ///
    /// If the file cannot be written, this client still uses the new credential.
    pub async fn renew_credential(&self, file: &Path) -> Result<(), ClientError> {
        let rpc = self.inner.cluster.rpc();
        let credentials = rpc.credentials();
        let Some(old) = credentials.identity().filter(|old| is_due(old, now_ms())) else {
            return Ok(());
        };
        let id = self.next_request_id();
        let renewed: RenewedIdentity = self.registry(RegistryRequest::RenewIdentity { id }).await?;
        let secret = old.secret.unpack_renewed(&renewed);
        let credential = IdentityCredential {
            secret: secret.ok_or_else(|| ClientError::Protocol {
                what: "the registry".to_owned(),
            })?,
            identity: renewed.identity,
            root_names: old.root_names.clone(),
        };
        if let Err(error) = credential.write(file, ExistingFile::Replace) {
            tracing::warn!(file = %file.display(), %error, "cannot write the renewed credential");
        }
        rpc.set_credentials(Credentials::restricted(credential));
        Ok(())
    }

    /// Renews the credential of a restricted client in the background, as long as the client
    /// exists.
    pub fn keep_credential(&self, file: PathBuf) {
        if self.inner.places.is_none() {
            return;
        }
        let (inner, timeout) = (Arc::downgrade(&self.inner), self.timeout);
        self.inner.runtime.spawn(async move {
            while let Some(inner) = inner.upgrade() {
                let client = Self { inner, timeout };
                if let Err(error) = client.renew_credential(&file).await {
                    tracing::warn!(%error, "cannot renew the credential");
                }
                drop(client);
                tokio::time::sleep(PAUSE).await;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::hello::Secret;
    use eggs_proto::{ClientIdentity, Time};

    use super::*;

    #[test]
    fn a_credential_is_renewed_in_the_second_half_of_its_life() {
        let credential = |renewal| IdentityCredential {
            identity: ClientIdentity {
                name: "a".into(),
                serial: 1000,
                roots: Vec::new(),
                uids: Vec::new(),
                gids: Vec::new(),
                renewal,
                expires: Time(2000),
            },
            root_names: Vec::new(),
            secret: Secret::new([1; 32]),
        };
        let by_client = credential(RenewalRule::ByClient);
        assert!(!is_due(&by_client, 1499) && is_due(&by_client, 1500));
        assert!(!is_due(&credential(RenewalRule::ByOperator), 1999));
    }
}
