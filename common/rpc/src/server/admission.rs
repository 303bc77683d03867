//! Whether a peer may be connected.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::credential::CertificateClaims;
use eggs_proto::{AdmissionVerdict, ClientIdentity};

use super::ServerState;
use super::policing::IdentityBuckets;
use crate::{Handler, Peer};

/// Time between two checks of an open connection of an identity, whose limits may change.
const IDENTITY_CHECK: Duration = Duration::from_secs(1);
/// The same for all other connections.
const CHECK: Duration = Duration::from_secs(5);

impl<H: Handler> ServerState<H> {
    /// Decides about a verified certificate.
    pub(super) fn check_admission(&self, claims: &CertificateClaims) -> AdmissionVerdict {
        let (own, subject) = (self.credentials.subject(), &claims.subject);
        if !subject.may_connect_to(own) {
            return AdmissionVerdict::Unsupported;
        }
        match (self.credentials.check_peer(claims), subject.identity()) {
            (AdmissionVerdict::Accepted, Some(grant)) => self.handler.admit_client(&grant.identity),
            // The registry lets such a process ask for a renewal, and for nothing else.
            (AdmissionVerdict::Expired, _)
                if own.is_authority() && subject.process_role().is_some() =>
            {
                AdmissionVerdict::Accepted
            }
            (verdict, _) => verdict,
        }
    }

    /// Gives the buckets of an identity its current limits, and returns them.
    pub(super) fn update_buckets(&self, identity: &ClientIdentity) -> Arc<IdentityBuckets> {
        let buckets = self.policed.buckets_of(&identity.name);
        buckets.set_limits(self.handler.limits_of(identity));
        buckets
    }

    /// Waits until the peer must be disconnected.
    pub(super) async fn until_dismissed(&self, peer: &Peer) {
        let mut verified_by = peer.certificate.verified_by.clone();
        let reason = loop {
            crate::next_tick(peer.identity.as_ref().map_or(CHECK, |_| IDENTITY_CHECK)).await;
            if let Some(identity) = &peer.identity {
                self.update_buckets(identity);
            }
            if !self.credentials.is_current(&verified_by) {
                verified_by = self.credentials.current();
                if !peer.is_trusted_by(&verified_by) {
                    break "its authority was replaced".to_owned();
                }
            }
            match self.check_admission(peer.claims()) {
                AdmissionVerdict::Accepted | AdmissionVerdict::NotReady => {}
                verdict => break verdict.to_string(),
            }
        };
        let line = format!("{} is no longer admitted: {reason}", peer.subject());
        self.log.log_close(peer.address, &line);
    }
}
