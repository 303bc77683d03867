//! What the key of a process may ask of the registry, and when it gets a new certificate.

use bytes::Bytes;
use eggs_cluster::GroupError;
use eggs_proto::authority::AuthorityRequest;
use eggs_proto::credential::CertificateClaims;
use eggs_proto::registry::GetSettings;
use eggs_proto::{CallError, CallResult, MessageKind, Refusal, Time, decode};
use eggs_rpc::clock;
use eggs_rpc::test_cluster::{AUTHORITY, named};

use crate::restricted::forbidden;
use crate::support::{CALL, Replicas, TIMEOUT};

/// A registry that has a leader and a date.
pub async fn start_registry() -> Replicas {
    let replicas = Replicas::start(1).await;
    replicas.client().refresh_map(TIMEOUT).await.unwrap();
    replicas
        .status_when(0, "a date", |_| clock::agreed_date().is_some())
        .await;
    replicas
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn block_server_gets_no_keys_and_cannot_change_other_servers() {
    let replicas = start_registry().await;
    let thief = replicas.client_as(named("blocks99"));
    let mut allowed = Vec::new();
    for request in forbidden() {
        if thief.call_registry(request.clone(), CALL).await != Err(GroupError::Forbidden) {
            allowed.push(request.kind());
        }
    }
    allowed.sort_unstable();
    let queries = "GetClock GetDataStatus GetHealth GetLastKnown GetSettings GetUpgradeStatus ListDisks ListIdentities ListLostProcesses ListReviews ListTrackedTrees ListWork";
    assert_eq!(allowed.join(" "), queries);
    for name in ["blocks99", "gc0", "cdc0", "shard0", "client"] {
        let peer = replicas.client_as(named(name));
        assert_eq!(
            peer.fetch_keys(&[eggs_proto::DiskId(1)], CALL)
                .await
                .is_ok(),
            name == "shard0",
            "{name}"
        );
        let replace = AuthorityRequest::Replace { generation: 1 };
        assert_eq!(
            peer.change_authority(&replace).await,
            Err(GroupError::Forbidden)
        );
        for kind in [MessageKind::Raft, MessageKind::Meta] {
            let reply = peer
                .rpc()
                .call(replicas.peers[&0], kind, CALL, Bytes::new(), Bytes::new());
            let reply: CallResult<()> = decode(&reply.await.unwrap().body).unwrap();
            assert_eq!(reply, Err(CallError::Forbidden), "{name} {kind:?}");
        }
    }
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_process_renews_its_certificate_but_a_forgotten_copy_does_not() {
    let replicas = start_registry().await;
    let claims = CertificateClaims::new("blocks0".parse().unwrap(), AUTHORITY.trust(), Time(1));
    let [process, copy] = [(); 2]
        .map(|()| replicas.client_as(AUTHORITY.issue_claims(claims.clone()).unwrap().into()));
    process.check_in().await.unwrap();
    assert!(
        !process
            .rpc()
            .credentials()
            .current()
            .claims()
            .has_expired(clock::date())
    );
    process.refresh_map(CALL).await.unwrap();
    assert_eq!(copy.check_in().await, Err(Refusal::Expired.into()));
    let refused = copy.call_registry(GetSettings, CALL / 10).await;
    assert!(refused.is_err());
    replicas.stop().await;
}
