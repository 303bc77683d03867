//! Restricted clients prove their identity with their certificate.

use std::sync::atomic::Ordering;

use eggs_proto::{
    AccessRight, AdmissionVerdict, ClientIdentity, IdentityRoot, InodeId, RenewalRule, Time,
};
use eggs_rpc::{Client, ClientLimits, Delivery, RpcError, ServerLimits, test_cluster};

use crate::common::{LONG, ask, serve};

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

fn restricted(identity: ClientIdentity) -> Client {
    Client::new(
        test_cluster::restricted(identity),
        "restricted",
        ClientLimits::default(),
    )
}

/// A client with a valid identity of this name.
pub fn guest(name: &str) -> Client {
    let identity = ClientIdentity {
        name: name.into(),
        ..identity()
    };
    restricted(identity)
}

#[tokio::test]
async fn a_server_knows_the_identity_of_its_client() {
    let server = serve(ServerLimits::default());
    let client = restricted(identity());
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
        let guest = restricted(identity());
        // It opens the connection for large requests.
        ask(&guest, address, LONG, "echo".repeat(1 << 15))
            .await
            .unwrap();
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
async fn an_expired_credential_is_refused_with_the_reason() {
    let server = serve(ServerLimits::default());
    let expired = ClientIdentity {
        expires: Time(1),
        ..identity()
    };
    let client = restricted(expired);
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
    let client = restricted(identity());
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
