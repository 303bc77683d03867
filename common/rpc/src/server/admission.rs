//! Whether a restricted client may be connected.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{AdmissionVerdict, ClientIdentity};

use super::ServerState;
use super::policing::IdentityBuckets;
use crate::{Handler, Peer, clock};

/// Time between two checks of an open connection.
const CHECK: Duration = Duration::from_secs(1);

impl<H: Handler> ServerState<H> {
    /// Decides about an authenticated identity.
    pub(super) fn admission(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        if clock::date() >= identity.expires {
            return AdmissionVerdict::Expired;
        }
        self.handler.admit(identity)
    }

    /// Gives the buckets of an identity its current limits, and returns them.
    pub(super) fn police(&self, identity: &ClientIdentity) -> Arc<IdentityBuckets> {
        let buckets = self.policed.of(&identity.name, &self.memory);
        buckets.set(self.handler.limits(identity));
        buckets
    }

    /// Waits until the client must be disconnected. Never returns for unrestricted clients.
    pub(super) async fn until_dismissed(&self, peer: &Peer) {
        let Some(identity) = &peer.identity else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(CHECK).await;
            self.police(identity);
            match self.admission(identity) {
                AdmissionVerdict::Accepted | AdmissionVerdict::NotReady => {}
                verdict => {
                    let name = &identity.name;
                    let reason = format!("identity {name} is no longer admitted: {verdict}");
                    return self.log.report(peer.address, &reason);
                }
            }
        }
    }
}
