//! A call may take any time while its bytes move, but the bytes of others do not keep it alive.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use eggs_rpc::{ClientLimits, RpcError, ServerLimits};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use crate::common::{LOCAL, LONG, ask, client, serve};

const TIMEOUT: Duration = Duration::from_secs(4);

/// Copies about a megabyte in each second.
async fn trickle(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    let mut bytes = vec![0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut bytes).await {
        if to.write_all(&bytes[..count]).await.is_err() {
            return;
        }
        tokio::time::sleep(Duration::from_micros(count as u64)).await;
    }
}

fn slow_link_to(server: SocketAddr) -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(128 << 10).unwrap(); // it acknowledges only what it has passed on
    socket.bind(LOCAL).unwrap();
    let listener = socket.listen(8).unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let (near, far) = (
                near.into_split(),
                TcpStream::connect(server).await.unwrap().into_split(),
            );
            tokio::spawn(trickle(near.0, far.1));
            tokio::spawn(trickle(far.0, near.1));
        }
    });
    address
}

#[tokio::test]
async fn a_request_and_its_reply_each_outlast_the_timeout() {
    let server = serve(ServerLimits::default());
    let (client, began) = (client(ClientLimits::default()), Instant::now());
    let body = "echo".repeat(5 << 18);
    let reply = ask(&client, slow_link_to(server.address), TIMEOUT, body.clone()).await;
    assert!(reply.unwrap().body == body);
    assert!(began.elapsed() > 2 * TIMEOUT, "the link is not slow");
}

#[tokio::test]
async fn replies_to_later_calls_do_not_keep_an_unanswered_one_alive() {
    let server = serve(ServerLimits::default());
    let (client, address) = (
        client(ClientLimits::default()),
        slow_link_to(server.address),
    );
    let others = async { while ask(&client, address, LONG, "make 200000").await.is_ok() {} };
    tokio::select! {
        () = others => panic!("another call has failed"),
        held = tokio::time::timeout(LONG, ask(&client, address, TIMEOUT, "hold")) => {
            assert!(matches!(held, Ok(Err(RpcError::Deadline { .. }))), "{held:?}");
        }
    }
}
