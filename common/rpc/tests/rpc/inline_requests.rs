//! Inline requests.

use std::sync::atomic::Ordering;

use eggs_rpc::{ClientLimits, ServerLimits};

use crate::common::{LONG, RequestMode, ask, client, serve_with_mode, until};

/// Returns the ids of the tasks that handled three requests of one connection.
async fn tasks(mode: RequestMode) -> Vec<bytes::Bytes> {
    let server = serve_with_mode(mode, ServerLimits::default());
    let client = client(ClientLimits::default());
    let mut tasks = Vec::new();
    for _ in 0..3 {
        tasks.push(
            ask(&client, server.address, LONG, "task")
                .await
                .unwrap()
                .body,
        );
    }
    tasks.dedup();
    tasks
}

#[tokio::test]
async fn brief_requests_have_no_tasks_of_their_own() {
    // On a busy machine, an inline request may run too long. Then the server spawns the next ones.
    let mut tries = 0;
    while tasks(RequestMode::Inline).await.len() > 1 {
        tries += 1;
        assert!(tries < 100, "each has a task");
    }
    assert_eq!(tasks(RequestMode::Spawned).await.len(), 3);
}

#[tokio::test]
async fn blocked_inline_requests_delay_no_others() {
    let server = serve_with_mode(RequestMode::Inline, ServerLimits::default());
    let (client, address) = (client(ClientLimits::default()), server.address);
    let held: Vec<_> = (0..20)
        .map(|i| {
            let client = client.clone();
            tokio::spawn(async move { ask(&client, address, LONG, format!("hold {i}")).await })
        })
        .collect();
    server.handler.until_started(20).await;
    let reply = ask(&client, address, LONG, "echo").await.unwrap();
    assert_eq!(reply.body, "echo");
    server.handler.gate.add_permits(20);
    for (i, held) in held.into_iter().enumerate() {
        assert_eq!(held.await.unwrap().unwrap().body, format!("hold {i}"));
    }
}

#[tokio::test]
async fn slow_inline_request_moves_later_ones_to_tasks() {
    let server = serve_with_mode(RequestMode::Inline, ServerLimits::default());
    let (client, address) = (client(ClientLimits::default()), server.address);
    let ask = async |what: &str| ask(&client, address, LONG, what).await.unwrap().body;
    let reader = ask("task").await;
    ask("busy").await;
    let (first, second) = (ask("task").await, ask("task").await);
    assert!(first != reader && second != reader && first != second);
}

/// A blocked inline request continues after the server stops and its client disconnects.
#[tokio::test]
async fn waiting_inline_request_is_never_cancelled() {
    let server = serve_with_mode(RequestMode::Inline, ServerLimits::default());
    let (client, address) = (client(ClientLimits::default()), server.address);
    let held = tokio::spawn(async move { ask(&client, address, LONG, "hold").await });
    server.handler.until_started(1).await;
    server.stop.cancel();
    held.abort();
    server.handler.gate.add_permits(1);
    until(|| server.handler.finished.load(Ordering::SeqCst) == 1).await;
    server.task.await.unwrap();
}
