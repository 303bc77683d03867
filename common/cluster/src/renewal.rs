//! Keeps the credential of a process or client current (ADR 81).
//!
//! Each holder checks in with the processes of the registry in turn. It learns the date, the
//! revocations and the authority, and asks for a new certificate when one is due. The processes of
//! the registry do the same, and so learn a new authority from each other.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::error::decode_reply;
use bytes::Bytes;
use eggs_proto::authority::{AuthorityReply, AuthorityRequest};
use eggs_proto::{CallResult, GroupId, MessageKind, encode};
use eggs_rpc::{CertifiedKey, NewKey, next_tick};
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::group_call::{AttemptFailure, permanent_error};
use crate::{ClusterClient, GroupError};

/// Time between two check-ins of a server process, unless its heartbeats show that nothing is new.
const PROCESS_PERIOD: Duration = Duration::from_secs(3);
/// Time between two check-ins of a client.
const CLIENT_PERIOD: Duration = Duration::from_secs(15);
/// Time-out of one request.
const ATTEMPT: Duration = Duration::from_secs(3);
const WHAT: &str = "the authority";

impl ClusterClient {
    /// Checks in from time to time, as long as this client exists.
    pub fn keep_credentials(&self) {
        let is_process = self.rpc().credentials().subject().process_role().is_some();
        let period = if is_process {
            PROCESS_PERIOD
        } else {
            CLIENT_PERIOD
        };
        let state = Arc::downgrade(&self.state);
        self.state.runtime.spawn(async move {
            let (mut last_complaint, mut last_noted) = (None, None);
            // A client has checked in when it connected.
            let mut pause = if is_process { Duration::ZERO } else { period };
            for turn in usize::from(rand::random::<u8>()).. {
                next_tick(std::mem::replace(&mut pause, period)).await;
                let Some(cluster) = state.upgrade().map(|state| Self { state }) else {
                    return;
                };
                if cluster.may_skip_check_in(last_noted.as_ref()).await {
                    continue;
                }
                let began = (cluster.rpc().credentials().current(), Instant::now());
                let is_noted = cluster.check_in_from(turn).await;
                last_noted = matches!(is_noted, Ok(true)).then_some(began);
                let complaint = match is_noted {
                    Err(error @ (GroupError::Unauthorized { .. } | GroupError::Refused(_))) => {
                        Some(error.to_string())
                    }
                    // Other requests report a registry that does not answer.
                    Ok(_) | Err(_) => cluster
                        .store_credentials()
                        .await
                        .err()
                        .map(|error| error.to_string()),
                };
                if let Some(error) = complaint.as_ref().filter(|_| complaint != last_complaint) {
                    tracing::warn!(
                        error,
                        "cannot keep the credential current; see `eggscli access authority list`"
                    );
                }
                last_complaint = complaint;
            }
        });
    }

    /// Brings the credential up to date, and its file if that can be replaced. A retry is safe.
    pub async fn check_in(&self) -> Result<(), GroupError> {
        self.check_in_from(0).await.map(drop)
    }

    /// `noted` is the credential that the registry has recorded, and the time of that check-in.
    async fn may_skip_check_in(&self, noted: Option<&(Arc<CertifiedKey>, Instant)>) -> bool {
        let Some((noted, at)) = noted else {
            return false;
        };
        !self.is_repeat_due(*at, Duration::ZERO)
&& noted.claims().due_expiry(eggs_rpc::clock::date()).is_none()
&& self.store_credentials().await.is_ok() // it also reads a file that was replaced
&& Arc::ptr_eq(noted, &self.rpc().credentials().current())
    }

    /// Returns true if the registry has recorded the certificate.
    async fn check_in_from(&self, turn: usize) -> Result<bool, GroupError> {
        let (address, news) = self
            .ask_authority_from(turn, &self.check_in_request().await)
            .await?;
        let is_noted = matches!(news, AuthorityReply::News { is_noted: true, .. });
        self.follow_news(address, news).await.map(|()| is_noted)
    }

    /// Sends [`AuthorityRequest::Replace`] or [`AuthorityRequest::Finish`], and follows the change.
    pub async fn change_authority(&self, request: &AuthorityRequest) -> Result<(), GroupError> {
        let (address, news) = self.ask_authority_from(0, request).await?;
        self.follow_news(address, news).await
    }

    /// Uses the join token that is the credential of this client. Returns a credential for each of
    /// its `count` names, or the refusal `Exists` if the token was used before.
    pub async fn join(
        &self,
        count: usize,
        timeout: Duration,
    ) -> Result<Vec<CertifiedKey>, GroupError> {
        let keys: Vec<NewKey> = (0..count).map(|_| NewKey::generate()).collect();
        let request = AuthorityRequest::Join {
            attempt: rand::random(),
            public_keys: keys.iter().map(|key| key.public.clone()).collect(),
        };
        let call = crate::GroupCall::to_leader(
            GroupId::REGISTRY,
            MessageKind::Authority,
            "Join",
            &request,
            ATTEMPT,
        );
        certify_keys(
            keys,
            self.call_group(&call, crate::Deadline::after(timeout))
                .await?,
        )
    }

    /// Writes news to the secret file. Fails if the file lacks some.
    pub async fn store_credentials(&self) -> std::io::Result<()> {
        let credentials = self.rpc().credentials().clone();
        self.state
            .runtime
            .spawn_blocking(move || credentials.sync_file())
            .await?
    }

    async fn check_in_request(&self) -> AuthorityRequest {
        let is_stored = self.store_credentials().await.is_ok();
        let known = self.rpc().credentials().current().trust_checksum();
        AuthorityRequest::CheckIn { known, is_stored }
    }

    async fn follow_news(
        &self,
        address: SocketAddr,
        news: AuthorityReply,
    ) -> Result<(), GroupError> {
        let AuthorityReply::News { trust, date, .. } = news else {
            return Err(GroupError::protocol(WHAT, "a certificate in place of news"));
        };
        let credentials = self.rpc().credentials();
        let before = credentials.current();
        let mut is_due = false;
        if let Some(date) = date {
            credentials.learn_date(date);
            is_due = before.claims().due_expiry(date).is_some();
        }
        if let Some(trust) = trust {
            credentials
                .learn_trust(&trust)
                .map_err(|_| GroupError::protocol(WHAT, "a trust bundle that cannot be adopted"))?;
            is_due |= before.is_behind(&trust);
        }
        if is_due {
            let key = NewKey::generate();
            let request = AuthorityRequest::Renew {
                public_key: key.public.clone(),
            };
            for renewed in certify_keys(vec![key], self.ask_authority(address, &request).await?)? {
                credentials.adopt_key(&renewed).map_err(|_| {
                    GroupError::protocol(WHAT, "a certificate that cannot be adopted")
                })?;
                tracing::info!(
                    authority = renewed.trust().generation,
                    "the certificate is renewed"
                );
            }
        }
        if !Arc::ptr_eq(&before, &credentials.current()) {
            // This stores the news, and shows the registry that the new certificate has arrived.
            self.ask_authority(address, &self.check_in_request().await)
                .await?;
        }
        Ok(())
    }

    /// Asks one process after the other until one decides. Turn 0 begins with the leader.
    async fn ask_authority_from(
        &self,
        turn: usize,
        request: &AuthorityRequest,
    ) -> Result<(SocketAddr, AuthorityReply), GroupError> {
        let leader = self
            .leader_of(GroupId::REGISTRY)
            .and_then(|node| self.address_of(node));
        let mut addresses = self.registry_addresses();
        addresses.sort_by_key(|address| Some(*address) != leader);
        let mut failure = GroupError::Unreachable {
            what: WHAT.to_owned(),
            cause: "no address of the registry is known".to_owned(),
        };
        for step in 0..addresses.len() {
            let address = addresses[(turn + step) % addresses.len()];
            match self.ask_authority(address, request).await {
                Ok(reply) => return Ok((address, reply)),
                Err(error @ (GroupError::Refused(_) | GroupError::Forbidden)) => return Err(error),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Asks one process of the registry once.
    pub fn ask_authority<'a>(
        &'a self,
        address: SocketAddr,
        request: &'a AuthorityRequest,
    ) -> BoxFuture<'a, Result<AuthorityReply, GroupError>> {
        Box::pin(async move {
            let failed = |failure| permanent_error(WHAT.to_owned(), failure);
            let body = encode(request).into();
            let reply =
                self.rpc()
                    .call(address, MessageKind::Authority, ATTEMPT, body, Bytes::new());
            let reply = reply
                .await
                .map_err(|error| failed(AttemptFailure::Rpc(error)))?;
            let reply: CallResult<_> = decode_reply(WHAT, &reply.body)?;
            reply.map_err(|error| failed(AttemptFailure::Call(error)))
        })
    }
}

fn certify_keys(keys: Vec<NewKey>, reply: AuthorityReply) -> Result<Vec<CertifiedKey>, GroupError> {
    match reply {
        AuthorityReply::Signed(signed) if signed.len() == keys.len() => {
            let certified = keys
                .into_iter()
                .zip(signed)
                .map(|(key, signed)| CertifiedKey::new(key, signed));
            certified
                .collect::<Result<_, _>>()
                .map_err(|_| GroupError::protocol(WHAT, "a certificate that does not fit its key"))
        }
        AuthorityReply::Signed(_) | AuthorityReply::News { .. } => {
            Err(GroupError::protocol(WHAT, "no certificate for some key"))
        }
    }
}
