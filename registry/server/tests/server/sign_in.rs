//! Three replicas with HTTPS: what visitors, sessions and tokens for metrics get from each.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_cluster::{ClusterClient, GroupError};
use eggs_proto::registry::{
    IssueMetricsToken, IssueSignInCode, RegistryReply, RevokeMetricsToken, TypedRequest,
};
use eggs_proto::sign_in::DashboardRole::{self, Operator, User};
use eggs_proto::sign_in::{CodeExchange, TokenHash, TokenKind};
use eggs_proto::{MessageKind, decode, encode};
use eggs_registry_server::DashboardMode;
use eggs_registry_state::RegistryOutcome;

use crate::support::{Replicas, TIMEOUT, http};

const SESSION: &str = "/api/v1/dashboard/session";
const JOBS: &str = "/api/v1/dashboard/jobs";
const MAP: &str = "/api/v1/map";
const STATUS_PATHS: [&str; 12] = [
    MAP,
    "/api/v1/status",
    "/api/v1/targets",
    "/api/v1/overview",
    "/api/v1/hosts",
    "/api/v1/hosts/127.0.0.1",
    "/api/v1/disks",
    "/api/v1/groups",
    "/api/v1/events",
    "/api/v1/samples",
    "/metrics",
    "/health/cluster",
];

fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

fn client_of(replicas: &Replicas, role: DashboardRole) -> ClusterClient {
    match role {
        User => replicas.client_as(eggs_rpc::test_cluster::named("client")),
        Operator => replicas.client(),
    }
}

async fn ask<R: TypedRequest>(client: &ClusterClient, request: R) -> Result<R::Reply, GroupError> {
    client.call_registry(request, TIMEOUT).await
}

async fn issue_code(client: &ClusterClient, expected: DashboardRole) -> String {
    let code = format!("code{}", next_number());
    let reply = ask(client, IssueSignInCode(TokenHash::of_token(&code))).await;
    let grant = reply.unwrap();
    assert_eq!(grant.kind, TokenKind::Code(expected));
    code
}

/// Starts a session at the leader, and returns the value of its cookie.
pub async fn start_session(replicas: &Replicas, role: DashboardRole) -> String {
    let code = issue_code(&client_of(replicas, role), role).await;
    let cookie = format!("session-of-{code}");
    let (code, session) = (TokenHash::of_token(&code), TokenHash::of_token(&cookie));
    let request = CodeExchange { code, session };
    ask(&replicas.client(), request).await.unwrap();
    cookie
}

/// Returns the status and the whole answer. `curl` trusts only the certificate of this replica.
async fn curl(replicas: &Replicas, id: u32, path: &str, options: &[&str]) -> (u16, String) {
    let output = tokio::process::Command::new("curl")
        .args(["-isS", "-m", "60", "--noproxy", "*", "--cacert"])
        .arg(replicas.config(id).dir.join("dashboard.crt"))
        .args(["-H", "Content-Type: application/json"])
        .args(options)
        .arg(format!("https://{}{path}", replicas.http(id)))
        .output();
    let output = output.await.unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    (text.split(' ').nth(1).unwrap().parse().unwrap(), text)
}

/// Waits until each running replica answers with this status.
async fn all_answer(replicas: &Replicas, path: &str, options: &[&str], status: u16) {
    let began = Instant::now();
    for id in replicas.running.keys() {
        while curl(replicas, *id, path, options).await.0 != status {
            assert!(began.elapsed() < TIMEOUT, "{id} {path}: not {status}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn codes_sessions_and_tokens_hold_in_the_whole_cluster() {
    let mut replicas = Replicas::with(3, 8000, DashboardMode::SelfSigned).await;
    all_answer(&replicas, "/health/ready", &[], 200).await;
    a_visitor_gets_no_status(&replicas).await;
    for id in 0..3 {
        a_follower_lends_no_role(&replicas, id).await;
        a_link_works_once_and_sign_out_ends_the_session(&replicas, id).await;
    }
    a_token_reads_status_until_it_is_revoked(&replicas).await;

    // A session sees the status without a leader.
    let cookie = format!("eggs-session={}", start_session(&replicas, Operator).await);
    all_answer(&replicas, MAP, &["-b", &cookie], 200).await;
    replicas.stop_one(0).await;
    replicas.stop_one(1).await;
    for path in [SESSION, "/api/v1/overview", "/api/v1/dashboard/events"] {
        assert_eq!(curl(&replicas, 2, path, &["-b", &cookie]).await.0, 200);
    }
    replicas.stop().await;
}

async fn a_visitor_gets_no_status(replicas: &Replicas) {
    let address = replicas.http(0);
    for path in STATUS_PATHS {
        assert_eq!(curl(replicas, 0, path, &[]).await.0, 401, "{path}");
        assert_eq!(http::get(address, path).await.status, 403, "{path}");
    }
    assert_eq!(curl(replicas, 0, "/", &[]).await.0, 200);
    assert_eq!(
        http::get(address, "/").await.headers["location"],
        "https://test/"
    );
    assert_eq!(http::ask(address, "POST", SESSION).await.status, 403);
    assert_eq!(http::get(address, "/health/live").await.status, 200);
}

async fn a_follower_lends_no_role(replicas: &Replicas, id: u32) {
    let code = TokenHash::of_token(&format!("direct{id}"));
    let body = encode(&IssueSignInCode(code).into_call(None)).into();
    let (rpc, address) = (client_of(replicas, User).rpc().clone(), replicas.peers[&id]);
    let reply = rpc.call(address, MessageKind::Registry, TIMEOUT, body, Bytes::new());
    let outcome: RegistryOutcome = decode(&reply.await.unwrap().body).unwrap();
    if let Ok(RegistryReply::TokenRecord(grant)) = outcome {
        assert_eq!(grant.kind, TokenKind::Code(User));
    }
}

async fn a_link_works_once_and_sign_out_ends_the_session(replicas: &Replicas, id: u32) {
    let code = issue_code(&client_of(replicas, User), User).await;
    for header in ["Cookie: eggs-session=", "Authorization: Bearer "] {
        let misused = format!("{header}{code}");
        assert_eq!(curl(replicas, id, MAP, &["-H", &misused]).await.0, 401);
    }
    let (body, other) = (format!(r#"{{"code":"{code}"}}"#), (id + 1) % 3);
    let (status, answer) = curl(replicas, id, SESSION, &["-d", &body]).await;
    assert_eq!(status, 200, "{answer}");
    let cookie = answer
        .split([' ', ';'])
        .find(|word| word.starts_with("eggs-session="));
    let cookie = ["-b", cookie.unwrap()];
    assert_eq!(curl(replicas, id, JOBS, &cookie).await.0, 200);
    assert_eq!(curl(replicas, other, SESSION, &["-d", &body]).await.0, 401);
    all_answer(replicas, MAP, &cookie, 200).await;

    let sign_out = [cookie, ["-X", "DELETE"]].concat();
    assert_eq!(curl(replicas, other, SESSION, &sign_out).await.0, 204);
    assert_eq!(curl(replicas, id, JOBS, &cookie).await.0, 401, "at once");
    all_answer(replicas, MAP, &cookie, 401).await;
}

async fn a_token_reads_status_until_it_is_revoked(replicas: &Replicas) {
    let issue = IssueMetricsToken {
        name: "prometheus".into(),
        token: TokenHash::of_token("token"),
    };
    assert!(
        ask(&client_of(replicas, User), issue.clone())
            .await
            .is_err()
    );
    ask(&replicas.client(), issue).await.unwrap();
    let bearer = ["-H", "Authorization: Bearer token"];
    all_answer(replicas, "/metrics", &bearer, 200).await;
    for options in [bearer, ["-b", "eggs-session=token"]] {
        assert_eq!(curl(replicas, 0, JOBS, &options).await.0, 401);
    }
    let revoke = RevokeMetricsToken("prometheus".into());
    ask(&replicas.client(), revoke).await.unwrap();
    all_answer(replicas, "/metrics", &bearer, 401).await;
}
