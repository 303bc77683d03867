//! Encrypted connections carry everything, and nobody on the way can read, change or join them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::BytesMut;
use eggs_proto::hello::{Challenge, HELLO_VERSION_ENCRYPTED, Hello};
use eggs_proto::{HEADER_BYTES, Header, MessageKind, PROTOCOL_VERSION};
use eggs_rpc::{ClientLimits, Encryption, RpcError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::common::{LOCAL, LONG, ask, client, made, serve_encrypting};

const SECRET_TEXT: &str = "echo: nobody else may read this";

/// Forwards connections to `server`. `alter` may change the first frame of the client and the first
/// frame of the server. Reports whether `SECRET_TEXT` passed by.
async fn eavesdrop(
    server: SocketAddr,
    alter: fn(&mut Vec<u8>, &mut Vec<u8>),
) -> (SocketAddr, Arc<AtomicBool>) {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    let seen = Arc::new(AtomicBool::new(false));
    let heard = seen.clone();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let heard = heard.clone();
            let mut far = TcpStream::connect(server).await.unwrap();
            tokio::spawn(async move {
                let mut hello = frame(&mut near).await;
                alter(&mut hello, &mut Vec::new());
                far.write_all(&hello).await.unwrap();
                let mut challenge = frame(&mut far).await;
                alter(&mut Vec::new(), &mut challenge);
                near.write_all(&challenge).await.unwrap();
                let ((near, to_near), (far, to_far)) = (near.into_split(), far.into_split());
                tokio::join!(pump(near, to_far, &heard), pump(far, to_near, &heard));
            });
        }
    });
    (address, seen)
}

async fn pump(
    mut from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    heard: &AtomicBool,
) {
    let mut all = Vec::new();
    while let Ok(read) = from.read_buf(&mut all).await
        && read > 0
    {
        let text = SECRET_TEXT.as_bytes();
        if all.windows(text.len()).any(|window| window == text) {
            heard.store(true, Ordering::SeqCst);
        }
        if to.write_all(&all[all.len() - read..]).await.is_err() {
            return;
        }
    }
}

async fn frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut frame = vec![0; HEADER_BYTES];
    stream.read_exact(&mut frame).await.unwrap();
    let header = Header::decode(frame[..].try_into().unwrap()).unwrap();
    frame.resize(HEADER_BYTES + header.body_bytes as usize, 0);
    stream.read_exact(&mut frame[HEADER_BYTES..]).await.unwrap();
    frame
}

/// Replaces the message in a frame by one of the same length.
fn rewrite<M: serde::Serialize + serde::de::DeserializeOwned>(
    frame: &mut [u8],
    alter: impl FnOnce(&mut M),
) {
    if let Some(body) = frame.get_mut(HEADER_BYTES..) {
        let mut message: M = postcard::from_bytes(body).unwrap();
        alter(&mut message);
        body.copy_from_slice(&postcard::to_stdvec(&message).unwrap());
    }
}

#[tokio::test]
async fn requests_of_all_sizes_pass() {
    let server = serve_encrypting(Encryption::Required);
    let client = client(ClientLimits::default());
    for len in [0, 1, 16 << 10, 100_000, 5 << 20] {
        let sent = made(len);
        let (kind, body) = (MessageKind::Block, "echo".into());
        let call = client.call(server.address, kind, LONG, body, sent.clone());
        assert!(call.await.unwrap().payload == sent, "{len}");
        let half = len / 2;
        let parts = [half, len - half].map(BytesMut::with_capacity);
        let body = format!("make {len}").into();
        let call = client.call_into(server.address, kind, LONG, body, parts.into());
        let parts = call.await.unwrap().parts.unwrap();
        assert!(parts.concat() == sent, "{len}");
    }
    let calls = (0..200).map(|_| ask(&client, server.address, LONG, "make 100000"));
    for reply in futures::future::join_all(calls).await {
        assert!(reply.unwrap().payload == made(100_000));
    }
}

#[tokio::test]
async fn only_encryption_hides_requests() {
    for (encryption, is_heard) in [(Encryption::Required, false), (Encryption::Off, true)] {
        let server = serve_encrypting(encryption);
        let (between, heard) = eavesdrop(server.address, |_, _| {}).await;
        let client = client(ClientLimits::default());
        let reply = ask(&client, between, LONG, SECRET_TEXT).await.unwrap();
        assert_eq!(reply.body, SECRET_TEXT);
        assert_eq!(heard.load(Ordering::SeqCst), is_heard, "{encryption}");
    }
}

#[tokio::test]
async fn nobody_on_the_way_can_turn_it_off() {
    let server = serve_encrypting(Encryption::Required);
    let strip_offer = |hello: &mut Vec<u8>, _: &mut Vec<u8>| {
        rewrite(hello, |hello: &mut Hello| {
            hello.version_max = PROTOCOL_VERSION
        });
    };
    let strip_answer = |_: &mut Vec<u8>, challenge: &mut Vec<u8>| {
        rewrite(challenge, |challenge: &mut Challenge| {
            assert_eq!(challenge.version, HELLO_VERSION_ENCRYPTED);
            challenge.version = PROTOCOL_VERSION;
        });
    };
    let both = |hello: &mut Vec<u8>, challenge: &mut Vec<u8>| {
        rewrite(hello, |hello: &mut Hello| {
            hello.version_max = PROTOCOL_VERSION
        });
        rewrite(challenge, |challenge: &mut Challenge| {
            challenge.version = PROTOCOL_VERSION
        });
    };
    for alter in [strip_offer as fn(&mut _, &mut _), strip_answer, both] {
        let (between, heard) = eavesdrop(server.address, alter).await;
        let client = client(ClientLimits::default());
        let refused = ask(&client, between, LONG, SECRET_TEXT).await.unwrap_err();
        assert!(!matches!(refused, RpcError::Deadline { .. }), "{refused}");
        assert!(!heard.load(Ordering::SeqCst));
    }
    assert_eq!(server.handler.started.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn a_client_that_requires_it_sends_nothing_in_the_clear() {
    let server = serve_encrypting(Encryption::Off);
    let credentials = client(ClientLimits::default()).credentials();
    let insisting = credentials.clone().encrypting(Encryption::Required);
    let client = eggs_rpc::Client::new(insisting, "test", ClientLimits::default());
    client.set_credentials(credentials); // as a renewal does
    let strip_demand: fn(&mut Vec<u8>, &mut Vec<u8>) = |hello, _| {
        rewrite(hello, |hello: &mut Hello| {
            hello.version_min = PROTOCOL_VERSION
        });
    };
    for (alter, is_answered) in [(strip_demand, false), (|_, _| {}, true)] {
        let (between, heard) = eavesdrop(server.address, alter).await;
        let reply = ask(&client, between, LONG, SECRET_TEXT).await;
        assert_eq!(reply.is_ok(), is_answered);
        assert!(!heard.load(Ordering::SeqCst));
    }
}

#[tokio::test]
async fn a_client_that_encrypts_metadata_sends_only_blocks_in_the_clear() {
    let server = serve_encrypting(Encryption::Off);
    let credentials = client(ClientLimits::default()).credentials();
    let credentials = credentials.encrypting(Encryption::Metadata);
    let client = eggs_rpc::Client::new(credentials, "test", ClientLimits::default());
    let (between, heard) = eavesdrop(server.address, |_, _| {}).await;
    ask(&client, between, LONG, "echo").await.unwrap(); // opens a connection in the clear
    for (kind, is_heard) in [(MessageKind::Shard, false), (MessageKind::Block, true)] {
        let call = client.call(between, kind, LONG, SECRET_TEXT.into(), made(0));
        call.await.unwrap();
        assert_eq!(heard.load(Ordering::SeqCst), is_heard, "{kind:?}");
    }
}
