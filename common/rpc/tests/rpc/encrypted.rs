//! Encrypted connections carry everything, and hide it from the network.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::BytesMut;
use eggs_proto::MessageKind;
use eggs_rpc::{ClientLimits, ServerLimits, test_cluster};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::common::{LOCAL, LONG, ask, client, client_as, made, serve, serve_clear};

const SECRET_TEXT: &str = "echo: nobody else may read this";

/// Forwards connections to `server`. Reports whether `SECRET_TEXT` passed by.
async fn eavesdrop(server: SocketAddr) -> (SocketAddr, Arc<AtomicBool>) {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    let seen = Arc::new(AtomicBool::new(false));
    let heard = seen.clone();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let heard = heard.clone();
            let far = TcpStream::connect(server).await.unwrap();
            tokio::spawn(async move {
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

#[tokio::test]
async fn requests_of_all_sizes_pass() {
    let server = serve(ServerLimits::default());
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
async fn only_a_client_of_a_server_with_clear_content_is_overheard() {
    let (usual, clear) = (
        serve(ServerLimits::default()),
        serve_clear(ServerLimits::default()),
    );
    for (server, name, is_heard) in [
        (&usual, "client", false),
        (&clear, "gc0", false),
        (&clear, "client", true),
    ] {
        let (between, heard) = eavesdrop(server.address).await;
        let client = client_as(test_cluster::named(name));
        let reply = ask(&client, between, LONG, SECRET_TEXT).await.unwrap();
        assert_eq!(reply.body, SECRET_TEXT);
        assert_eq!(heard.load(Ordering::SeqCst), is_heard, "{name}");
    }
}
