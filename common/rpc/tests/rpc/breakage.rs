//! Servers crash, restart, hang, refuse and stop. Every call returns what is known about its
//! request.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use eggs_rpc::{Client, ClientLimits, Delivery, RpcError, Server, ServerLimits, test_cluster};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::common::{
    LOCAL, LONG, RequestMode, Scripted, ask, client, serve, serve_at, serve_with_mode, until,
};

/// A proxy. Dropping it breaks the connections on both sides.
struct Proxy {
    address: SocketAddr,
    tasks: tokio::task::JoinSet<()>,
}

impl Proxy {
    async fn to(server: SocketAddr) -> Self {
        let listener = TcpListener::bind(LOCAL).await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(async move {
            let mut relays = tokio::task::JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                let mut far = TcpStream::connect(server).await.unwrap();
                relays.spawn(async move {
                    let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
                });
            }
        });
        Self { address, tasks }
    }
}

#[tokio::test]
async fn a_broken_connection_fails_its_requests_at_once() {
    let server = serve(ServerLimits::default());
    let mut proxy = Proxy::to(server.address).await;
    let client = client(ClientLimits::default());
    let (other, address) = (client.clone(), proxy.address);
    let held = tokio::spawn(async move { ask(&other, address, LONG, "hold").await });
    server.handler.until_started(1).await;
    let start = Instant::now();
    proxy.tasks.shutdown().await;
    let error = held.await.unwrap().unwrap_err();
    assert!(
        matches!(
            error,
            RpcError::Closed {
                delivery: Delivery::Unknown,
                ..
            }
        ),
        "{error}"
    );
    assert!(error.is_retryable() && start.elapsed() < LONG / 2);
    // The port is closed now.
    let error = ask(&client, address, LONG, "echo").await.unwrap_err();
    assert!(matches!(error, RpcError::Connect { .. }), "{error}");
    assert_eq!(error.delivery(), Delivery::NotExecuted);
    // The handler still runs.
    server.handler.gate.add_permits(1);
    until(|| server.handler.finished.load(Ordering::SeqCst) == 1).await;
}

#[tokio::test]
async fn a_restarted_server_is_found_again() {
    let first = serve(ServerLimits::default());
    let client = client(ClientLimits::default());
    ask(&client, first.address, LONG, "echo").await.unwrap();
    first.stop.cancel();
    first.task.await.unwrap();
    let second = serve_at(first.address, ServerLimits::default());
    let reply = loop {
        match ask(&client, second.address, LONG, "echo").await {
            Ok(reply) => break reply,
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
    };
    assert_eq!(reply.body, "echo");
}

#[tokio::test]
async fn concurrent_calls_share_one_connection() {
    let server = serve(ServerLimits {
        connections: 1,
        ..ServerLimits::default()
    });
    let client = client(ClientLimits::default());
    let calls: Vec<_> = (0..50)
        .map(|_| {
            let (client, address) = (client.clone(), server.address);
            tokio::spawn(async move { ask(&client, address, LONG, "echo").await })
        })
        .collect();
    for call in calls {
        call.await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn too_many_connections_are_turned_away() {
    let server = serve(ServerLimits {
        connections: 1,
        ..ServerLimits::default()
    });
    let (first, second) = (
        client(ClientLimits::default()),
        client(ClientLimits::default()),
    );
    ask(&first, server.address, LONG, "echo").await.unwrap();
    let error = ask(&second, server.address, LONG, "echo")
        .await
        .unwrap_err();
    assert!(matches!(error, RpcError::Connect { .. }), "{error}");
    // Dropping a client closes its connections.
    drop(first);
    while ask(&second, server.address, LONG, "echo").await.is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn credentials_of_another_cluster_are_refused() {
    let server = serve(ServerLimits::default());
    let other = eggs_rpc::CertifiedKey::found_cluster().unwrap();
    for name in ["client", "gc0"] {
        let credentials = other.issue(name.parse().unwrap()).unwrap().into();
        let stranger = Client::new(credentials, "stranger", ClientLimits::default());
        let error = ask(&stranger, server.address, LONG, "echo")
            .await
            .unwrap_err();
        assert!(matches!(error, RpcError::Unauthorized { .. }), "{error}");
        assert!(!error.is_retryable());
    }
    assert_eq!(server.handler.started.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn a_server_needs_the_credential_of_a_process() {
    let credentials = test_cluster::named("client");
    let handler = std::sync::Arc::new(Scripted::new(RequestMode::Spawned));
    let result = Server::bind(LOCAL, credentials, ServerLimits::default(), handler);
    assert!(result.is_err());
}

#[tokio::test]
async fn peers_with_another_protocol_are_recognized() {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut hello = [0; 32];
            stream.read_exact(&mut hello).await.unwrap();
            stream
                .write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n<html>")
                .await
                .unwrap();
        }
    });
    let error = ask(&client(ClientLimits::default()), address, LONG, "echo")
        .await
        .unwrap_err();
    assert!(error.to_string().contains("TLS failed"), "{error}");
}

#[tokio::test]
async fn a_server_that_never_answers_the_hello_costs_only_the_connect_limit() {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let client = client(ClientLimits {
        connect_ms: 50,
        ..ClientLimits::default()
    });
    let error = ask(&client, listener.local_addr().unwrap(), LONG, "echo")
        .await
        .unwrap_err();
    assert!(matches!(error, RpcError::Connect { .. }), "{error}");
}

#[tokio::test]
async fn a_server_whose_handshakes_outlast_the_connect_limit_is_reached() {
    let server = serve(ServerLimits::default());
    let client = client(ClientLimits {
        connect_ms: 200,
        ..ClientLimits::default()
    });
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let (address, real) = (listener.local_addr().unwrap(), server.address);
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            tokio::spawn(async move {
                // This delay is the fault: it exceeds the limit of the first attempt.
                tokio::time::sleep(Duration::from_millis(250)).await;
                let mut far = TcpStream::connect(real).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
            });
        }
    });
    let asking = async { while ask(&client, address, LONG, "echo").await.is_err() {} };
    let asked = tokio::time::timeout(LONG, asking).await;
    asked.expect("the client gives up each handshake");
}

#[tokio::test]
async fn a_caller_that_has_given_up_gets_no_handshake() {
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let impatient = client(ClientLimits {
        connect_ms: 1000,
        ..ClientLimits::default()
    });
    let address = listener.local_addr().unwrap();
    ask(&impatient, address, LONG, "echo").await.unwrap_err();
    let (mut first_message, mut caller) = (Vec::new(), listener.accept().await.unwrap().0);
    caller.read_to_end(&mut first_message).await.unwrap();
    assert!(!first_message.is_empty());

    // The server shares this thread, so it runs only after the connection has ended.
    let server = serve(ServerLimits::default());
    let mut late = std::net::TcpStream::connect(server.address).unwrap();
    std::io::Write::write_all(&mut late, &first_message).unwrap();
    late.shutdown(std::net::Shutdown::Write).unwrap();
    late.set_nonblocking(true).unwrap();
    let mut late = TcpStream::from_std(late).unwrap();
    let answered = late.read(&mut [0; 100]).await;
    assert_eq!(answered.unwrap_or(0), 0);
}

#[tokio::test]
async fn a_silent_connection_is_replaced() {
    let server = serve(ServerLimits::default());
    let client = client(ClientLimits {
        silence_ms: 20,
        ..ClientLimits::default()
    });
    // A proxy that forwards the handshake and then swallows everything on its first connection.
    let listener = TcpListener::bind(LOCAL).await.unwrap();
    let (address, real) = (listener.local_addr().unwrap(), server.address);
    tokio::spawn(async move {
        let mut swallowed = Vec::new();
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = TcpStream::connect(real).await.unwrap();
            if swallowed.is_empty() {
                // Hello, Challenge, Confirm, Welcome.
                for _ in 0..2 {
                    let mut buffer = [0; 4096];
                    let n = near.read(&mut buffer).await.unwrap();
                    far.write_all(&buffer[..n]).await.unwrap();
                    let n = far.read(&mut buffer).await.unwrap();
                    near.write_all(&buffer[..n]).await.unwrap();
                }
                swallowed.push((near, far));
            } else {
                tokio::spawn(async move {
                    let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
                });
            }
        }
    });
    let short = Duration::from_millis(50);
    let error = ask(&client, address, short, "echo").await.unwrap_err();
    assert!(
        matches!(
            error,
            RpcError::Deadline {
                delivery: Delivery::Unknown,
                ..
            }
        ),
        "{error}"
    );
    assert_eq!(
        ask(&client, address, LONG, "echo").await.unwrap().body,
        "echo"
    );
}

#[tokio::test]
async fn a_handler_that_panics_costs_only_its_connection() {
    panics(RequestMode::Spawned).await;
    panics(RequestMode::Inline).await;
}

async fn panics(mode: RequestMode) {
    let server = serve_with_mode(mode, ServerLimits::default());
    let client = client(ClientLimits::default());
    let error = ask(&client, server.address, LONG, "panic")
        .await
        .unwrap_err();
    assert!(
        matches!(
            error,
            RpcError::Closed {
                delivery: Delivery::Unknown,
                ..
            }
        ),
        "{error}"
    );
    while ask(&client, server.address, LONG, "echo").await.is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn shutdown_answers_requests_in_flight() {
    let server = serve(ServerLimits::default());
    let client = client(ClientLimits::default());
    let held: Vec<_> = (0..20)
        .map(|i| {
            let (client, address) = (client.clone(), server.address);
            tokio::spawn(async move { ask(&client, address, LONG, format!("hold {i}")).await })
        })
        .collect();
    server.handler.until_started(20).await;
    server.stop.cancel();
    // The server accepts no new connections.
    until(|| std::net::TcpStream::connect(server.address).is_err()).await;
    assert!(!server.task.is_finished());
    server.handler.gate.add_permits(20);
    for (i, held) in held.into_iter().enumerate() {
        assert_eq!(held.await.unwrap().unwrap().body, format!("hold {i}"));
    }
    server.task.await.unwrap();
}

#[tokio::test]
async fn stopping_is_bounded() {
    let server = serve(ServerLimits {
        stop_ms: 50,
        ..ServerLimits::default()
    });
    let (client, address) = (client(ClientLimits::default()), server.address);
    let held = tokio::spawn(async move { ask(&client, address, LONG, "hold").await });
    server.handler.until_started(1).await;
    server.stop.cancel();
    tokio::time::timeout(LONG, server.task)
        .await
        .unwrap()
        .unwrap();
    let error = held.await.unwrap().unwrap_err();
    assert_eq!(error.delivery(), Delivery::Unknown, "{error}");
}

#[tokio::test]
async fn idle_connections_are_closed_by_either_side() {
    let strict = ServerLimits {
        idle_ms: 20,
        connections: 1,
        ..ServerLimits::default()
    };
    let server = serve(strict);
    let (first, second) = (
        client(ClientLimits::default()),
        client(ClientLimits::default()),
    );
    ask(&first, server.address, LONG, "echo").await.unwrap();
    // The server frees the slot although the first client still exists.
    while ask(&second, server.address, LONG, "echo").await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let server = serve(ServerLimits {
        connections: 1,
        ..ServerLimits::default()
    });
    let strict = client(ClientLimits {
        idle_ms: 20,
        ..ClientLimits::default()
    });
    ask(&strict, server.address, LONG, "echo").await.unwrap();
    let other = client(ClientLimits::default());
    while ask(&other, server.address, LONG, "echo").await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
