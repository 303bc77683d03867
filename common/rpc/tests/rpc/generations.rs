//! Servers talk only within one generation of the cluster.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use eggs_proto::MessageKind;
use eggs_proto::generation::{ClusterGeneration, GenerationPart, GenerationRule};
use eggs_rpc::{
    Client, ClientLimits, Credentials, GenerationGate, Server, ServerLimits, test_cluster,
};
use tokio_util::sync::CancellationToken;

use crate::common::{LOCAL, LONG, RequestMode, Scripted};

const BOUND: GenerationRule = GenerationRule::Bound { invited: None };

fn serve(name: &str, gate: &GenerationGate) -> SocketAddr {
    let credentials = test_cluster::named(name).with_gate(gate);
    let handler = Arc::new(Scripted::new(RequestMode::Spawned));
    let server = Server::bind(LOCAL, credentials, ServerLimits::default(), handler).unwrap();
    let address = server.local_addr();
    tokio::spawn(server.run(CancellationToken::new()));
    address
}

fn client(credentials: Credentials) -> Client {
    Client::new(credentials, "test", ClientLimits::default())
}

fn server_client(gate: &GenerationGate) -> Client {
    client(test_cluster::named("shuckle1").with_gate(gate))
}

async fn is_served(client: &Client, address: SocketAddr) -> bool {
    let body = Bytes::from_static(b"echo");
    let call = client.call(address, MessageKind::Unknown, LONG, body, Bytes::new());
    call.await.is_ok()
}

#[tokio::test]
async fn a_block_server_refuses_the_old_generation_on_open_connections_and_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let write = |path: &std::path::Path, bytes: &[u8]| std::fs::write(path, bytes);
    let start =
        || GenerationGate::in_directory(dir.path(), GenerationRule::Follows, write).unwrap();
    let (address, recovered) = (
        serve("blocks0", &start()),
        ClusterGeneration::default().after_recovery(1),
    );
    let old = server_client(&GenerationGate::in_memory(
        ClusterGeneration::default(),
        BOUND,
    ));
    let user = client(test_cluster::named("client"));
    assert!(is_served(&old, address).await && is_served(&user, address).await);
    let new = server_client(&GenerationGate::in_memory(recovered, BOUND));
    assert!(is_served(&new, address).await);
    assert!(!is_served(&old, address).await, "the open connection");
    assert!(!is_served(&old, address).await, "a new connection");
    assert!(is_served(&user, address).await, "clients notice nothing");

    let (address, lost) = (
        serve("blocks0", &start()),
        GenerationGate::in_memory(ClusterGeneration::default(), BOUND),
    );
    assert!(!is_served(&server_client(&lost), address).await);
    assert_eq!(lost.wait_superseded().await, recovered);
    assert!(!is_served(&server_client(&lost), address).await);
}

#[tokio::test]
async fn a_metadata_server_supersedes_another_but_no_client_or_block_server_does() {
    let lost = GenerationGate::in_memory(ClusterGeneration::default(), BOUND);
    let newer = GenerationGate::in_memory(ClusterGeneration::default().after_recovery(1), BOUND);
    let (address, credentials) = (serve("shuckle0", &lost), test_cluster::named("client"));
    let hostile = client(credentials.with_gate(&newer));
    assert!(is_served(&hostile, address).await);
    let unsealed = client(test_cluster::named("blocks0").with_gate(&newer));
    assert!(!is_served(&unsealed, address).await);
    assert_eq!(lost.record().part, GenerationPart::Member);
    assert!(!is_served(&server_client(&newer), address).await);
    assert_eq!(lost.record().part, GenerationPart::Superseded);
    for _ in 0..2 {
        assert!(!is_served(&hostile, address).await);
    }
}
