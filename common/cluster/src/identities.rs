//! Which client identities are revoked. Servers fetch the list when the cluster map changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::registry::ListIdentities;
use eggs_proto::settings::RateLimits;
use eggs_proto::{AdmissionVerdict, ClientIdentity, Epoch, InodeId, IssuedIdentity};

use crate::{ClusterClient, GroupError};

/// The revocations as of an epoch of the cluster map.
#[derive(Debug)]
pub(crate) struct IdentityList {
    epoch: Epoch,
    /// The smallest valid serial number by name.
    valid_from: BTreeMap<String, u64>,
    /// The roots of the identities that are not revoked.
    pub(crate) roots: BTreeSet<InodeId>,
}

impl IdentityList {
    fn new(epoch: Epoch, all: Vec<IssuedIdentity>) -> Self {
        let valid = all.iter().filter(|issued| !issued.is_revoked());
        let roots = valid.flat_map(|issued| &issued.identity.roots);
        let roots = roots.map(|root| root.dir).collect();
        let revoked = all.into_iter().filter(|issued| issued.valid_from > 0);
        let entry = |issued: IssuedIdentity| (issued.identity.name, issued.valid_from);
        Self {
            epoch,
            valid_from: revoked.map(entry).collect(),
            roots,
        }
    }

    fn verdict_for(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        match self.valid_from.get(&identity.name) {
            Some(valid_from) if identity.serial < *valid_from => AdmissionVerdict::Revoked,
            Some(_) | None => AdmissionVerdict::Accepted,
        }
    }
}

impl ClusterClient {
    /// Decides whether a restricted client may connect to this server. The answer is a second or
    /// two old. It needs [`ClusterClient::keep_fresh`].
    pub fn admit_client(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        let list = self.state.identities.load();
        let verdict = list.as_ref().map(|list| list.verdict_for(identity));
        verdict.unwrap_or(AdmissionVerdict::NotReady)
    }

    /// The limits of an identity, as old as the answer of [`ClusterClient::admit_client`].
    pub fn limits_of(&self, identity: &ClientIdentity) -> RateLimits {
        self.with_settings(|settings| settings.limits_of(&identity.name))
    }

    /// Fetches all client identities; for servers only.
    pub async fn fetch_identities(
        &self,
        timeout: Duration,
    ) -> Result<Vec<IssuedIdentity>, GroupError> {
        self.call_registry(ListIdentities, timeout).await
    }

    /// Fetches the list, and the settings, if the cluster map has changed since the last time.
    pub(crate) async fn refresh_identities(&self, timeout: Duration) -> Result<(), GroupError> {
        let _fetching = self.state.fetching_identities.lock().await;
        let epoch = self.map().epoch;
        let known = self.state.identities.load();
        if known.as_ref().is_some_and(|known| known.epoch == epoch) {
            return Ok(());
        }
        self.refresh_settings(timeout).await?;
        let all = self.fetch_identities(timeout).await?;
        let list = IdentityList::new(epoch, all);
        self.state.identities.store(Some(Arc::new(list)));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{AccessRight, IdentityRoot, InodeId, RenewalRule, Time};

    use super::*;

    fn identity(name: &str, serial: u64) -> ClientIdentity {
        ClientIdentity {
            name: name.into(),
            serial,
            roots: vec![IdentityRoot {
                dir: InodeId::ROOT,
                right: AccessRight::Read,
            }],
            uids: Vec::new(),
            gids: Vec::new(),
            renewal: RenewalRule::ByOperator,
            expires: Time(1),
        }
    }

    #[test]
    fn only_older_credentials_of_the_same_name_are_revoked() {
        let issued = IssuedIdentity {
            identity: identity("a", 7),
            valid_from: 5,
        };
        let list = IdentityList::new(Epoch(1), vec![issued]);
        let verdict = |name, serial| list.verdict_for(&identity(name, serial));
        assert_eq!(verdict("a", 4), AdmissionVerdict::Revoked);
        assert_eq!(verdict("a", 5), AdmissionVerdict::Accepted);
        assert_eq!(verdict("b", 4), AdmissionVerdict::Accepted);
    }
}
