//! A collector receives the spans of a client and of its server as one trace.

use std::collections::HashMap;
use std::process::Command;

use eggs_proto::TraceId;
use eggs_rpc::{ClientLimits, ServerLimits};
use eggs_trace::TraceContext;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use crate::common::{LONG, ask, client, serve};

const ID: TraceId = TraceId(0x1234_5678_9abc_def0);

/// The server's tasks inherit nothing from the client: they learn the trace from the request.
#[tokio::test]
#[ignore = "runs as a child process of the other test"]
async fn child() {
    eggs_trace::install_span_layer("teapot");
    let (server, client) = (
        serve(ServerLimits::default()),
        client(ClientLimits::default()),
    );
    let asking = ask(&client, server.address, LONG, "trace");
    TraceContext::sampled(ID, "brew")
        .scope(asking)
        .await
        .unwrap();
    eggs_trace::finish_export();
}

/// Runs the child, and returns the bodies of its requests to the collector.
async fn collect_export(sampler: &str) -> Vec<u8> {
    let collector = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", collector.local_addr().unwrap());
    let mut child = Command::new(std::env::current_exe().unwrap());
    child
        .args(["otlp::child", "--exact", "--ignored"])
        .env_clear()
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)
        .env("OTEL_TRACES_SAMPLER", sampler);
    let mut child = tokio::process::Command::from(child).spawn().unwrap();
    let mut export = Vec::new();
    tokio::select! {
        status = child.wait() => assert!(status.unwrap().success()),
        () = receive_posts(collector, &mut export) => {}
    }
    export
}

async fn receive_posts(collector: TcpListener, bodies: &mut Vec<u8>) {
    loop {
        let mut stream = BufReader::new(collector.accept().await.unwrap().0);
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > 2 {}
        assert!(head.starts_with("POST /v1/traces "), "{head}");
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        let mut body = (&mut stream).take(length.unwrap().parse().unwrap());
        body.read_to_end(bodies).await.unwrap();
        let answer = b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(answer).await.unwrap();
    }
}

/// Takes a protobuf field of less than 128 bytes, if it comes next.
fn take_field<'a>(bytes: &mut &'a [u8], number: u8) -> Option<&'a [u8]> {
    let (length, rest) = bytes.strip_prefix(&[number << 3 | 2])?.split_first()?;
    let (field, rest) = rest.split_at_checked(usize::from(*length))?;
    *bytes = rest;
    Some(field)
}

#[tokio::test]
#[ignore = "needs the feature eggs-trace/otlp: make test STAGES=otlp-test"]
async fn export_joins_client_and_server_in_one_trace() {
    let export = collect_export("parentbased_always_on").await;
    assert!(String::from_utf8_lossy(&export).contains("teapot"));
    // A span begins with the fields trace_id = 1, span_id = 2, parent_span_id = 4 and name = 5.
    let read_span = |at| {
        let bytes = &mut &export[at..];
        take_field(bytes, 1).filter(|trace| *trace == u128::from(ID.0).to_be_bytes())?;
        let (id, parent) = (take_field(bytes, 2)?, take_field(bytes, 4));
        Some((id, (str::from_utf8(take_field(bytes, 5)?).ok()?, parent)))
    };
    let spans: HashMap<_, _> = (0..export.len()).filter_map(read_span).collect();
    let work = spans.values().find(|(name, _)| *name == "work");
    let ancestors = std::iter::successors(work, |(_, parent)| parent.map(|id| &spans[id]));
    let names: Vec<_> = ancestors
        .flat_map(|(name, _)| name.split(':').next())
        .collect();
    assert_eq!(names, ["work", "Probe", "127.0.0.1", "brew"], "{spans:?}");

    assert!(collect_export("always_off").await.is_empty());
}
