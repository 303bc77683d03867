//! Restricted clients prove the secret of their identity, which nothing but the cluster secret
//! gives.

use std::sync::atomic::Ordering;

use eggs_proto::hello::Secret;
use eggs_proto::{
    AccessRight, AdmissionVerdict, ClientIdentity, IdentityRoot, InodeId, RenewalRule, Time,
};
use eggs_rpc::{
    Client, ClientLimits, Credentials, Delivery, IdentityCredential, RpcError, ServerLimits,
};

use crate::common::{LONG, ask, cluster, serve};

fn identity() -> ClientIdentity {
    ClientIdentity {
        name: "team-a".into(),
        serial: 1,
        roots: vec![IdentityRoot {
            dir: InodeId::ROOT,
            right: AccessRight::Read,
        }],
        uids: Vec::new(),
        gids: Vec::new(),
        renewal: RenewalRule::ByOperator,
        expires: Time(u64::MAX),
    }
}

/// A client that claims an identity with some secret.
fn restricted(identity: ClientIdentity, secret: Secret) -> Client {
    let credential = IdentityCredential {
        identity,
        root_names: vec!["root".into()],
        secret,
    };
    let credentials = Credentials::restricted(credential);
    Client::new(credentials, "restricted", ClientLimits::default())
}

#[tokio::test]
async fn a_server_knows_the_identity_of_its_client() {
    let server = serve(ServerLimits::default());
    let secret = cluster().derive_identity(&identity());
    let client = restricted(identity(), secret);
    let told = ask(&client, server.address, LONG, *b"identity").await;
    assert_eq!(&told.unwrap().body[..], b"team-a");
}

#[tokio::test]
async fn an_identity_takes_neither_all_connections_nor_all_memory() {
    let server = serve(ServerLimits {
        connections: 4,
        payload_bytes_in_flight: 1 << 20,
        ..ServerLimits::default()
    });
    let (address, mut guests) = (server.address, Vec::new());
    for _ in 0..4 {
        let guest = restricted(identity(), cluster().derive_identity(&identity()));
        ask(&guest, address, LONG, "echo").await.unwrap();
        guests.push(guest);
    }
    let mut held = tokio::task::JoinSet::new();
    for guest in guests {
        held.spawn(async move { ask(&guest, address, LONG, "hold".repeat(1 << 18)).await });
    }
    server.handler.until_started(5).await;
    let other = crate::common::client(ClientLimits::default());
    ask(&other, address, LONG, "echo".repeat(1 << 16))
        .await
        .unwrap();
}

#[tokio::test]
async fn changed_identities_and_those_of_other_clusters_are_refused() {
    let server = serve(ServerLimits::default());
    let refused = async |identity, secret| {
        let client = restricted(identity, secret);
        let answer = ask(&client, server.address, LONG, *b"identity").await;
        matches!(answer, Err(RpcError::Unauthorized { .. }))
    };
    let secret = cluster().derive_identity(&identity());
    let mut changed = vec![identity(); 5];
    changed[0].name.push('b');
    changed[1].serial += 1;
    changed[2].roots[0].right = AccessRight::Write;
    changed[3].uids.push(1);
    changed[4].expires = Time(u64::MAX - 1);
    for changed in changed {
        assert!(
            refused(changed.clone(), secret.clone()).await,
            "{changed:?}"
        );
    }
    let other = Secret::new([1; 32]).derive_identity(&identity());
    assert!(refused(identity(), other).await);
    // The secret of unrestricted clients gives no identity, and the other way round.
    assert!(refused(identity(), cluster().derive_client()).await);
    let client = Client::new(Credentials::client(secret), "test", ClientLimits::default());
    let answer = ask(&client, server.address, LONG, *b"identity").await;
    assert!(matches!(answer, Err(RpcError::Unauthorized { .. })));
}

#[tokio::test]
async fn an_expired_credential_is_refused_with_the_reason() {
    let server = serve(ServerLimits::default());
    let expired = ClientIdentity {
        expires: Time(1),
        ..identity()
    };
    let secret = cluster().derive_identity(&expired);
    let client = restricted(expired, secret);
    let error = ask(&client, server.address, LONG, *b"identity").await;
    let error = error.unwrap_err();
    assert_eq!(error.delivery(), Delivery::NotExecuted);
    assert!(
        !error.is_retryable() && error.to_string().contains("expired"),
        "{error}"
    );
}

#[tokio::test]
async fn a_revocation_closes_open_connections() {
    let server = serve(ServerLimits::default());
    let secret = cluster().derive_identity(&identity());
    let client = restricted(identity(), secret);
    ask(&client, server.address, LONG, *b"identity")
        .await
        .unwrap();
    server.handler.revoked.store(true, Ordering::SeqCst);
    let ended = async {
        loop {
            match ask(&client, server.address, LONG, *b"identity").await {
                Ok(_) => tokio::time::sleep(std::time::Duration::from_millis(20)).await,
                Err(RpcError::NotAdmitted { verdict, .. }) => return verdict,
                Err(RpcError::Closed { .. } | RpcError::Connect { .. }) => {}
                Err(other) => panic!("{other}"),
            }
        }
    };
    let verdict = tokio::time::timeout(LONG, ended).await.unwrap();
    assert_eq!(verdict, AdmissionVerdict::Revoked);
}
