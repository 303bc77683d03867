//! Guests that stop sending or reading delay no other client.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use eggs_proto::{Direction, MessageKind};
use eggs_rpc::{ClientLimits, ServerLimits};
use tokio::io::{AsyncReadExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::common::{LOCAL, LONG, ask, client, made, serve};
use crate::identities::guest;

/// Enough for a handshake and the beginning of a frame.
const FORWARDED_BYTES: u64 = 40_000;

/// No time-out helps the other clients.
fn long_timeouts() -> ServerLimits {
    ServerLimits {
        least_rate_ms: 3_600_000,
        handshake_ms: 3_600_000,
        ..ServerLimits::default()
    }
}

/// Lets a guest ask for an echo through a relay that soon stops forwarding in one direction.
/// Returns the relay's connection to the server.
async fn stall(server: SocketAddr, name: &str, direction: Direction) -> TcpStream {
    let relay = TcpListener::bind(LOCAL).await.unwrap();
    let (guest, address) = (guest(name), relay.local_addr().unwrap());
    let payload = Bytes::from(vec![0; 24 << 20]);
    let call = guest.call(address, MessageKind::Block, LONG, Bytes::new(), payload);
    let mut far = TcpStream::connect(server).await.unwrap();
    let forward = async {
        let (mut near, _) = relay.accept().await.unwrap();
        let ((from, mut back), (other, mut to)) = match direction {
            Direction::Request => (near.split(), far.split()),
            Direction::Answer => (far.split(), near.split()),
        };
        let (mut from, mut other) = (from.take(FORWARDED_BYTES), other);
        tokio::select! {
            bytes = copy(&mut from, &mut to) => assert_eq!(bytes.unwrap(), FORWARDED_BYTES),
            ended = copy(&mut other, &mut back) => panic!("the connection ended: {ended:?}"),
        }
    };
    tokio::select! {
        () = forward => {}
        ended = call => panic!("the call ended: {:?}", ended.err()),
    }
    far
}

#[tokio::test]
async fn large_requests_pass_stalled_guests_and_silent_connections() {
    let server = serve(ServerLimits {
        payload_bytes_in_flight: 8 << 20,
        handshakes: 16,
        ..long_timeouts()
    });
    let (address, mut held) = (server.address, Vec::new());
    for name in ["a", "b", "c", "d"].repeat(2) {
        held.push(stall(address, name, Direction::Request).await);
    }
    for _ in 0..200 {
        held.push(TcpStream::connect(address).await.unwrap());
    }
    // Together they exceed the memory, and each exceeds the allowance of an identity.
    let (body, mut calls) = (made(3 << 20), JoinSet::new());
    for other in [
        guest("a"),
        guest("e"),
        guest("e"),
        client(ClientLimits::default()),
    ] {
        let body = body.clone();
        calls.spawn(async move { ask(&other, address, LONG, body).await.unwrap().body });
    }
    assert!(calls.join_all().await.iter().all(|echo| *echo == body));
}

#[tokio::test]
async fn unread_replies_delay_only_their_identity() {
    let server = serve(ServerLimits {
        unread_reply_bytes: 1 << 20,
        ..long_timeouts()
    });
    let (address, same, other) = (server.address, guest("a"), guest("b"));
    ask(&same, address, LONG, "echo").await.unwrap();
    let deaf = stall(address, "a", Direction::Answer).await;
    let delayed = tokio::spawn(async move { ask(&same, address, LONG, "echo").await });
    for _ in 0..20 {
        ask(&other, address, LONG, "echo").await.unwrap();
    }
    assert_eq!(server.handler.started.load(Ordering::SeqCst), 2 + 20);
    drop(deaf);
    delayed.await.unwrap().unwrap();
}
