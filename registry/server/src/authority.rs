//! The authority of the cluster: it renews certificates and admits new hosts (ADR 81).
//!
//! Each process of the registry has the key of the authority in its secret file, and answers by
//! itself. So processes get new certificates also while the registry has no leader.

use std::sync::Arc;
use std::time::Duration;

use eggs_authorize::AuditLog;
use eggs_cluster::GroupError;
use eggs_proto::authority::{
    AuthorityReply, AuthorityRequest, CertificateChange, CertificateList, KnownCertificate,
};
use eggs_proto::credential::{CertificateClaims, CertificateSubject, JoinToken};
use eggs_proto::registry::{ListCertificates, RenewIdentity, TypedRequest};
use eggs_proto::{AdmissionVerdict, CallError, CallResult, Checksum, Refusal};
use eggs_registry_state::{known_certificate, read_revocations};
use eggs_rpc::{Credentials, Peer, clock, next_tick};

use crate::replica::Replica;

/// Time between two looks at the replicated revocations.
const FOLLOW_PERIOD: Duration = Duration::from_millis(500);
/// Time-out of a change of the replicated state. The caller waits three seconds.
const COMMIT: Duration = Duration::from_secs(2);

/// Answers [`AuthorityRequest`]s.
pub(crate) struct AuthorityService {
    pub replica: Arc<Replica>,
}

impl AuthorityService {
    fn credentials(&self) -> &Credentials {
        self.replica.cluster.rpc().credentials()
    }

    /// Copies the revocations from the replicated state into the credential of this process.
    pub(crate) async fn follow_revocations(&self) {
        loop {
            if let Err(error) = self.copy_revocations() {
                tracing::warn!(%error, "cannot read the revocations");
            }
            next_tick(FOLLOW_PERIOD).await;
        }
    }

    fn copy_revocations(&self) -> CallResult<()> {
        let revoked = self.replica.read_local(read_revocations)?;
        let mut trust = self.credentials().current().trust().clone();
        trust.add_revocations(&revoked);
        if let Some(date) = clock::agreed_date() {
            self.credentials().learn_date(date);
        }
        self.credentials().learn_trust(&trust).map_err(unavailable)
    }

    pub(crate) async fn answer_request(
        &self,
        peer: &Peer,
        request: AuthorityRequest,
    ) -> CallResult<AuthorityReply> {
        use AuthorityRequest::{CheckIn, Finish, Join, Renew, Replace};
        match (request, peer.subject()) {
            (
                Join {
                    attempt,
                    public_keys,
                },
                CertificateSubject::Token(token),
            ) => self.admit_host(peer, token, attempt, &public_keys).await,
            (Replace { generation }, CertificateSubject::Operator) => {
                self.replace_authority(peer, generation).await
            }
            (Finish { generation }, CertificateSubject::Operator) => {
                self.finish_replacement(peer, generation).await
            }
            (Join { .. } | Replace { .. } | Finish { .. }, _)
            | (_, CertificateSubject::Token(_)) => Err(CallError::Forbidden),
            (CheckIn { known, is_stored }, _) => {
                let is_noted = is_stored && self.note_certificate(peer.claims()).await?;
                Ok(self.news_reply(Some(known), is_noted))
            }
            (Renew { public_key }, _) => self.renew_certificate(peer, &public_key).await,
        }
    }

    fn news_reply(&self, known: Option<Checksum>, is_noted: bool) -> AuthorityReply {
        let own = self.credentials().current();
        AuthorityReply::News {
            trust: (known != Some(own.trust_checksum())).then(|| own.trust().clone()),
            date: clock::agreed_date(),
            is_noted,
        }
    }

    fn newest_known(&self, subject: &CertificateSubject) -> CallResult<Option<KnownCertificate>> {
        self.replica
            .read_local(|store| known_certificate(store, &subject.to_string()))
    }

    /// Returns true if the replicated state has the certificate.
    async fn note_certificate(&self, claims: &CertificateClaims) -> CallResult<bool> {
        let is_new =
            KnownCertificate::from(claims).supersedes(self.newest_known(&claims.subject)?.as_ref());
        if is_new && self.replica.group.leader().is_some() {
            return Ok(self
                .ask_leader(CertificateChange::Note(claims.into()))
                .await
                .is_ok());
        }
        Ok(!is_new)
    }

    async fn renew_certificate(
        &self,
        peer: &Peer,
        public_key: &[u8],
    ) -> CallResult<AuthorityReply> {
        let date = clock::agreed_date();
        if date.is_none() && peer.claims().expires.is_some() {
            return Err(unavailable("this process does not know the date yet"));
        }
        self.copy_revocations()?;
        let (own, mut claims) = (self.credentials().current(), peer.claims().clone());
        // A process that was off for long has its newest certificate. A forgotten copy has not.
        let is_superseded = self
            .newest_known(&claims.subject)?
            .is_some_and(|known| known.serial > claims.serial);
        match self.credentials().check_peer(&claims) {
            _ if !peer.is_trusted_by(&own) => return Err(CallError::Forbidden),
            AdmissionVerdict::Accepted => {}
            AdmissionVerdict::Expired
                if claims.subject.process_role().is_some() && !is_superseded => {}
            _refused => return Err(Refusal::Expired.into()),
        }
        let expires = date.and_then(|date| claims.due_expiry(date));
        // Each new serial costs a commit, so a subject cannot have as many as it likes.
        if let Some(expires) = expires {
            claims.expires = Some(expires);
            claims.serial.renewals = claims.serial.renewals.saturating_add(1);
            if let CertificateSubject::Identity(grant) = &mut claims.subject {
                grant.identity.expires = expires;
                let identity = grant.identity.clone();
                grant.identity = self.ask_leader(RenewIdentity { identity }).await?;
            }
            AuditLog::log_change(peer, "renew certificate", &claims.subject.to_string());
        }
        let signed = own
            .sign_claims(claims, public_key)
            .map_err(|_| CallError::Malformed)?;
        Ok(AuthorityReply::Signed(vec![signed]))
    }

    async fn admit_host(
        &self,
        peer: &Peer,
        token: &JoinToken,
        attempt: u64,
        public_keys: &[Vec<u8>],
    ) -> CallResult<AuthorityReply> {
        let list: CertificateList = self.ask_leader(ListCertificates).await?;
        let own = self.credentials().current();
        let mut trust = own.trust().clone();
        trust.add_revocations(&list.revoked);
        if public_keys.len() != token.names.len() || !peer.is_trusted_by(&own) {
            return Err(CallError::Forbidden);
        }
        let mut signed = Vec::new();
        for (name, public_key) in token.names.iter().zip(public_keys) {
            let subject = name.parse().map_err(|_| CallError::Malformed)?;
            let mut claims = CertificateClaims::new(subject, own.trust(), clock::date());
            // So revoking a name also ends the tokens for it.
            claims.serial.enrolled = peer.claims().serial.enrolled;
            if trust.has_revoked(name, claims.serial) {
                return Err(Refusal::Expired.into());
            }
            signed.push(
                own.sign_claims(claims, public_key)
                    .map_err(|_| CallError::Malformed)?,
            );
        }
        self.ask_leader(CertificateChange::UseToken {
            token: token.id,
            attempt,
        })
        .await?;
        AuditLog::log_change(peer, "join", &token.names.join(" "));
        Ok(AuthorityReply::Signed(signed))
    }

    async fn replace_authority(&self, peer: &Peer, generation: u32) -> CallResult<AuthorityReply> {
        let own = self.credentials().current();
        if own.trust().generation == generation && own.trust().previous.is_none() {
            let next = own.replace_authority().map_err(unavailable)?;
            self.credentials().adopt_key(&next).map_err(unavailable)?;
            AuditLog::log_change(peer, "replace authority", &generation.to_string());
        } else if own.trust().generation <= generation {
            return Err(unavailable(
                "this process has not heard of the last change yet",
            ));
        }
        // After a failure, this process stays `pending`. A retry elsewhere would make a rival.
        let _ = self.replica.cluster.store_credentials().await;
        Ok(self.news_reply(None, false))
    }

    async fn finish_replacement(&self, peer: &Peer, generation: u32) -> CallResult<AuthorityReply> {
        let mut trust = self.credentials().current().trust().clone();
        if trust.generation != generation {
            return Err(unavailable("this process has another authority"));
        }
        if trust.previous.take().is_some() {
            self.credentials()
                .learn_trust(&trust)
                .map_err(unavailable)?;
            AuditLog::log_change(peer, "finish authority", &generation.to_string());
        }
        self.replica
            .cluster
            .store_credentials()
            .await
            .map_err(unavailable)?;
        Ok(self.news_reply(None, false))
    }

    async fn ask_leader<R: TypedRequest>(&self, request: R) -> CallResult<R::Reply> {
        self.replica
            .cluster
            .call_registry(request, COMMIT)
            .await
            .map_err(|error| match error {
                GroupError::Refused(refusal) => refusal.into(),
                other => unavailable(other),
            })
    }
}

fn unavailable(cause: impl ToString) -> CallError {
    CallError::Unavailable(cause.to_string())
}
