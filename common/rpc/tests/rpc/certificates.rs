//! Both ends verify name and role, and follow revocations and new authorities.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use eggs_proto::hello::PeerRole;
use eggs_proto::{AdmissionVerdict, MessageKind, Time};
use eggs_rpc::test_cluster::{AUTHORITY, named};
use eggs_rpc::{CertifiedKey, Client, Credentials, ExistingFile, RpcError, Target};

use crate::common::{LONG, Running, ask, client_as, made, serve_as};

fn issue(authority: &CertifiedKey, name: &str) -> CertifiedKey {
    authority.issue(name.parse().unwrap()).unwrap()
}

fn hear_revocation(credentials: &Credentials, name: &str) {
    let mut trust = credentials.current().trust().clone();
    trust.revoked.insert(name.into(), Time(u64::MAX));
    credentials.learn_trust(&trust).unwrap();
}

async fn echo(client: &Client, server: &Running) -> Result<(), RpcError> {
    ask(client, server.address, LONG, "echo").await.map(drop)
}

/// Repeats a request until the server has closed the open connection and refused a new one.
async fn await_refusal(client: &Client, server: &Running) -> RpcError {
    let refused = async {
        loop {
            match echo(client, server).await {
                Err(error) if !error.is_retryable() => return error,
                Ok(()) | Err(_) => tokio::time::sleep(LONG / 300).await,
            }
        }
    };
    tokio::time::timeout(LONG, refused).await.unwrap()
}

#[tokio::test]
async fn a_block_server_gets_no_request_for_another_name_or_role() {
    let (server, client) = (serve_as(named("blocks3")), client_as(named("client")));
    let send = |process: Option<&str>, kind| {
        let target = Target {
            address: server.address,
            process: process.map(|name| name.parse().unwrap()),
        };
        client.call(target, kind, LONG, "echo".into(), made(0))
    };
    send(Some("blocks3"), MessageKind::Block).await.unwrap();
    let error = send(Some("blocks4"), MessageKind::Block).await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("blocks3 listens there, not blocks4")
    );
    use MessageKind::{Authority, Cdc, Meta, Raft, Registry, Shard};
    for kind in [Shard, Cdc, Registry, Authority, Meta, Raft] {
        assert!(send(None, kind).await.is_err(), "{kind:?}");
    }
}

#[tokio::test]
async fn a_block_server_connects_only_to_the_registry() {
    for name in ["shard0", "cdc0", "blocks4"] {
        let refused = echo(&client_as(named("blocks3")), &serve_as(named(name))).await;
        assert!(
            matches!(refused, Err(RpcError::NotAdmitted { .. })),
            "{name}"
        );
    }
}

#[tokio::test]
async fn revocation_and_expiry_end_connections_in_both_directions() {
    let own = named("blocks0");
    let server = serve_as(own.clone());
    let (revoked, other) = (client_as(named("client-a")), client_as(named("client-b")));
    echo(&revoked, &server).await.unwrap();
    hear_revocation(&own, "client-a");
    let error = await_refusal(&revoked, &server).await;
    assert!(matches!(
        error,
        RpcError::NotAdmitted {
            verdict: AdmissionVerdict::Revoked,
            ..
        }
    ));
    echo(&other, &server).await.unwrap();
    hear_revocation(other.credentials(), "blocks0");
    assert!(
        echo(&other, &server)
            .await
            .unwrap_err()
            .to_string()
            .contains("revoked")
    );

    let later = client_as(named("client"));
    later.credentials().learn_date(Time(u64::MAX));
    own.learn_date(Time(u64::MAX));
    for client in [later, client_as(named("gc0"))] {
        assert!(
            echo(&client, &server)
                .await
                .unwrap_err()
                .to_string()
                .contains("expired")
        );
    }
}

#[tokio::test]
async fn two_authorities_work_together_until_the_replacement_is_finished() {
    let next = AUTHORITY.replace_authority().unwrap();
    let own = Credentials::from(issue(&next, "blocks0"));
    let (old_server, new_server) = (serve_as(named("blocks0")), serve_as(own.clone()));
    let (old, new) = (
        client_as(named("client")),
        client_as(issue(&next, "client").into()),
    );
    for server in [&old_server, &new_server] {
        echo(&old, server).await.unwrap();
        echo(&new, server).await.unwrap();
    }
    let mut finished = next.trust().clone();
    finished.previous = None;
    own.learn_trust(&finished).unwrap();
    // Neither an outdated replica nor an outdated file brings the old authority back.
    own.learn_trust(next.trust()).unwrap();
    own.adopt_key(&issue(&AUTHORITY, "blocks0")).unwrap();
    assert!(matches!(
        await_refusal(&old, &new_server).await,
        RpcError::Unauthorized { .. }
    ));
    new.credentials().learn_trust(&finished).unwrap();
    echo(&new, &new_server).await.unwrap();
    assert!(matches!(
        echo(&new, &old_server).await,
        Err(RpcError::Unauthorized { .. })
    ));
}

#[tokio::test]
async fn a_refused_client_goes_on_with_the_newer_credential_in_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    let put = |authority, name| {
        let written = issue(authority, name).write_file(&path, ExistingFile::Replace);
        written.unwrap();
    };
    put(&AUTHORITY, "client");
    let client = client_as(Credentials::from_file(&path, PeerRole::Client).unwrap());

    let next = AUTHORITY.replace_authority().unwrap();
    let mut finished = next.trust().clone();
    finished.previous = None;
    let own = Credentials::from(issue(&next, "blocks0"));
    own.learn_trust(&finished).unwrap();
    let server = serve_as(own);

    // Neither the same credential nor that of another subject helps.
    for (authority, name) in [(&*AUTHORITY, "client"), (&next, "client-other")] {
        put(authority, name);
        assert!(matches!(
            await_refusal(&client, &server).await,
            RpcError::Unauthorized { .. }
        ));
    }
    put(&next, "client");
    echo(&client, &server).await.unwrap();
}

#[test]
fn only_the_operator_and_the_registry_can_sign() {
    for name in ["shuckle0", "shard0", "cdc0", "gc0", "blocks0", "client"] {
        let issued = issue(&AUTHORITY, name).issue("client".parse().unwrap());
        assert_eq!(issued.is_ok(), name == "shuckle0", "{name}");
    }
}

#[test]
fn updates_reach_the_file_but_overwrite_no_other_credential() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    let put = |name, existing| issue(&AUTHORITY, name).write_file(&path, existing);
    put("client", ExistingFile::Refuse).unwrap();
    assert!(put("client", ExistingFile::Refuse).is_err());
    let [one, two] = [(); 2].map(|()| Credentials::from_file(&path, PeerRole::Client).unwrap());
    for (credentials, name) in [(&one, "gc1"), (&two, "gc2")] {
        hear_revocation(credentials, name);
        credentials.sync_file().unwrap();
    }
    assert_eq!(
        CertifiedKey::read_file(&path)
            .unwrap()
            .trust()
            .revoked
            .len(),
        2
    );
    assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
    put("client-other", ExistingFile::Replace).unwrap();
    hear_revocation(&one, "gc3");
    assert!(one.sync_file().is_err());
    let kept = CertifiedKey::read_file(&path).unwrap();
    assert_eq!(kept.claims().subject.to_string(), "client-other");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn unfit_secret_files_are_refused_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    let check = |expected| {
        let error = Credentials::of_process(&path, "gc0".parse().unwrap()).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    };
    check("No such file");
    issue(&AUTHORITY, "gc1")
        .write_file(&path, ExistingFile::Refuse)
        .unwrap();
    check("the credential of gc1, but that of gc0 is needed");
    let text = fs::read(&path).unwrap();
    fs::write(&path, &text[..text.len() - 50]).unwrap();
    check("damaged");
    fs::write(&path, "ab".repeat(32)).unwrap();
    check("no credential of EggsFS");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
    check("run `chmod 600 ");
}
