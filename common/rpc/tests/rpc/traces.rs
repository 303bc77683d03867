//! The id of a trace travels with a request, and the server's steps with the answer.

use eggs_proto::TraceId;
use eggs_rpc::{ClientLimits, ServerLimits};
use eggs_trace::{StepRecorder, TraceContext};

use crate::common::{LONG, RequestMode, ask, client, serve_with_mode};

/// The names of all steps with their levels, and `server` for its address.
fn names(recorder: &StepRecorder, server: std::net::SocketAddr) -> Vec<(u8, String)> {
    let steps = recorder.steps().into_iter();
    let named = |name: String| name.replace(&server.to_string(), "server");
    steps.map(|step| (step.depth, named(step.name))).collect()
}

#[tokio::test]
async fn trace_id_reaches_the_handler_and_steps_are_returned() {
    for mode in [RequestMode::Spawned, RequestMode::Inline] {
        let server = serve_with_mode(mode, ServerLimits::default());
        let client = client(ClientLimits::default());
        let asked = || async {
            ask(&client, server.address, LONG, "trace")
                .await
                .unwrap()
                .body
        };
        let id = TraceId(7);
        eggs_trace::install_span_layer("test");
        let (context, recorder) = TraceContext::recording(id, None, 10);
        assert_eq!(context.scope(asked()).await, "Some(TraceId(7))");
        let expected = [(0, "connect to server"), (0, "server"), (1, "work")];
        let expected = expected.map(|(depth, name)| (depth, name.to_owned()));
        assert_eq!(names(&recorder, server.address), expected);
        assert_eq!(
            TraceContext::new(id).scope(asked()).await,
            "Some(TraceId(7))"
        );
        assert_eq!(asked().await, "None");
    }
}

#[tokio::test]
async fn a_request_names_its_user_or_else_that_of_the_process() {
    let server = serve_with_mode(RequestMode::Spawned, ServerLimits::default());
    let client = client(ClientLimits::default());
    let asked = || ask(&client, server.address, LONG, "uid");
    let named = TraceContext::default().for_user(1234).scope(asked()).await;
    assert_eq!(named.unwrap().body, "Some(1234)");
    let own = rustix::process::geteuid().as_raw();
    assert_eq!(asked().await.unwrap().body, format!("Some({own})"));
}

#[tokio::test]
async fn a_failed_attempt_is_a_step_with_its_cause() {
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = closed.local_addr().unwrap();
    drop(closed);
    eggs_trace::install_span_layer("test");
    let (context, recorder) = TraceContext::recording(TraceId(7), None, 10);
    let client = client(ClientLimits::default());
    let asked = context.scope(ask(&client, address, LONG, "trace")).await;
    let cause = asked.unwrap_err().to_string();
    assert_eq!(recorder.steps()[0].failure, Some(cause));
}
