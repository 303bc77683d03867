//! The calls of the sidecars.

use eggs_client::{Policy, QuotaLimits};
use eggs_csi::spec::volume_capability::access_mode::Mode;
use eggs_csi::spec::volume_capability::{AccessType, BlockVolume};
use eggs_csi::spec::volume_content_source::{SnapshotSource, Type, VolumeSource};
use eggs_csi::spec::{
    CapacityRange, ControllerExpandVolumeRequest, CreateVolumeRequest, ListSnapshotsRequest,
    ListVolumesRequest, ValidateVolumeCapabilitiesRequest, VolumeContentSource,
};
use eggs_proto::EditPolicy;
use eggs_proto::registry::ListIdentities;
use eggs_rpc::CertifiedKey;
use futures::future::join_all;
use tonic::Code;

use crate::fixture::{MIB, TestController, at_least, capability, code_of, until, volume_request};

fn with_source(request: CreateVolumeRequest, source: Type) -> CreateVolumeRequest {
    let r#type = Some(source);
    CreateVolumeRequest {
        volume_content_source: Some(VolumeContentSource { r#type }),
        ..request
    }
}

fn from_snapshot(name: &str, bytes: i64, id: &str) -> CreateVolumeRequest {
    let snapshot_id = id.into();
    let source = Type::Snapshot(SnapshotSource { snapshot_id });
    with_source(volume_request(name, bytes), source)
}

fn from_volume(name: &str, bytes: i64, id: &str) -> CreateVolumeRequest {
    let volume_id = id.into();
    let source = Type::Volume(VolumeSource { volume_id });
    with_source(volume_request(name, bytes), source)
}

async fn quota_of(driver: &TestController<'_>, id: &str) -> QuotaLimits {
    let dir = driver.find_inode(&format!("volumes/{id}")).await.unwrap();
    let map = driver.client.reload_map().await.unwrap();
    let quota = map.quotas.iter().find(|quota| quota.dir == dir);
    quota.unwrap().limits
}

async fn valid_identities(driver: &TestController<'_>) -> Vec<String> {
    let all = driver.client.call_registry(ListIdentities).await.unwrap();
    let valid = all.into_iter().filter(|issued| !issued.is_revoked());
    valid.map(|issued| issued.identity.name).collect()
}

async fn snapshot_ids(driver: &TestController<'_>, request: ListSnapshotsRequest) -> Vec<String> {
    let reply = driver.calls().list_snapshots(request).await.unwrap();
    let entries = reply.into_inner().entries.into_iter();
    entries.map(|it| it.snapshot.unwrap().snapshot_id).collect()
}

pub async fn check_that_all_is_gone(driver: &TestController<'_>) {
    for dir in ["volumes", "records", "credentials", "snapshots"] {
        assert_eq!(driver.list_names(dir).await, [""; 0], "{dir}");
    }
    assert_eq!(driver.client.reload_map().await.unwrap().quotas.len(), 0);
    assert_eq!(valid_identities(driver).await, [""; 0]);
}

pub async fn bad_requests_get_their_codes(driver: &TestController<'_>) {
    let invalid: [fn(&mut CreateVolumeRequest); 9] = [
        |it| it.name.clear(),
        |it| it.name = "a".repeat(129),
        |it| it.volume_capabilities.clear(),
        |it| it.volume_capabilities[0].access_type = Some(AccessType::Block(BlockVolume {})),
        |it| it.volume_capabilities[0].access_mode = None,
        // kubelet passes only the first mode, so this volume could never be written.
        |it| (it.volume_capabilities).insert(0, capability(Mode::MultiNodeReaderOnly)),
        |it| it.capacity_range = at_least(-1),
        |it| it.parameters = [("colour".into(), "red".into())].into(),
        |it| it.parameters = [("mode".into(), "999".into())].into(),
    ];
    for (number, spoil) in invalid.into_iter().enumerate() {
        let mut request = volume_request("bad", MIB);
        spoil(&mut request);
        let code = code_of(driver.create_volume(request).await);
        assert_eq!(code, Code::InvalidArgument, "case {number}");
    }
    driver.run_cli(&["mkdir", "/kubernetes/volumes/foreign"]);
    let adopted = driver.create_volume(volume_request("foreign", MIB)).await;
    assert_eq!(code_of(adopted), Code::AlreadyExists);
    for id in [
        "absent",
        "foreign",
        "..",
        "../volumes",
        "/",
        "absent/s",
        "ä",
    ] {
        for request in [from_snapshot("bad", MIB, id), from_volume("bad", MIB, id)] {
            let code = code_of(driver.create_volume(request).await);
            assert_eq!(code, Code::NotFound, "{id}");
        }
        let code = code_of(driver.create_snapshot(id, "s").await);
        assert_eq!(code, Code::NotFound, "{id}");
        driver.delete_volume(id).await;
        driver.delete_snapshot(id).await;
    }
    assert_eq!(driver.list_names("volumes").await, ["foreign"]);
    driver.run_cli(&["rm", "-r", "/kubernetes/volumes/foreign"]);

    let hostile = driver.create_volume(volume_request("../../x", MIB)).await;
    let id = hostile.unwrap().volume_id;
    assert_eq!(driver.list_names("volumes").await, [id.as_str()]);
    driver.delete_volume(&id).await;
    check_that_all_is_gone(driver).await;
}

pub async fn concurrent_requests_make_one_volume(driver: &TestController<'_>) {
    let mut request = volume_request("one", 10 * MIB);
    let parameters = [
        ("mode", "2770"),
        ("gid", "44"),
        ("files", "2K"),
        ("edit", "off"),
    ];
    request.parameters = parameters.map(|(key, it)| (key.into(), it.into())).into();
    let replies = join_all((0..8).map(|_| driver.create_volume(request.clone()))).await;
    let volume = driver.create_volume(request.clone()).await.unwrap();
    assert_eq!(
        (&*volume.volume_id, volume.capacity_bytes),
        ("one", 10 * MIB)
    );
    assert!(replies.iter().any(Result::is_ok));
    for reply in replies {
        match reply {
            Ok(same) => assert_eq!(same, volume),
            Err(status) => assert_eq!(status.code(), Code::Aborted, "{status}"),
        }
    }
    assert_eq!(valid_identities(driver).await.len(), 1);
    assert_eq!(quota_of(driver, "one").await.files_max, Some(2000));
    let dir = driver.find_inode("volumes/one").await.unwrap();
    let attributes = driver.client.stat(dir).await.unwrap();
    assert_eq!((attributes.mode & 0o7777, attributes.gid), (0o2770, 44));
    let own = driver.client.directory_info(dir).await.unwrap().policies;
    assert_eq!(own, [Policy::Edit(EditPolicy::Off)]);

    request.capacity_range = at_least(20 * MIB);
    for other in [request, volume_request("one", 10 * MIB)] {
        assert_eq!(
            code_of(driver.create_volume(other).await),
            Code::AlreadyExists
        );
    }
    for (mode, is_confirmed) in [(Mode::MultiNodeReaderOnly, true), (Mode::Unknown, false)] {
        let request = ValidateVolumeCapabilitiesRequest {
            volume_id: "one".into(),
            volume_capabilities: vec![capability(mode)],
            ..Default::default()
        };
        let reply = driver.calls().validate_volume_capabilities(request).await;
        assert_eq!(reply.unwrap().get_ref().confirmed.is_some(), is_confirmed);
    }
}

pub async fn expansion_only_grows(driver: &TestController<'_>) {
    let expand = async |id: &str, capacity_range| {
        let request = ControllerExpandVolumeRequest {
            volume_id: id.into(),
            capacity_range,
            volume_capability: None,
        };
        let reply = driver.calls().controller_expand_volume(request).await;
        reply.map(|reply| reply.get_ref().capacity_bytes)
    };
    for bytes in [30 * MIB, 30 * MIB, 20 * MIB] {
        assert_eq!(expand("one", at_least(bytes)).await.unwrap(), 30 * MIB);
    }
    let quota = quota_of(driver, "one").await;
    assert_eq!(
        (quota.bytes_max, quota.files_max),
        (Some(30 << 20), Some(2000))
    );
    let smaller = Some(CapacityRange {
        required_bytes: 0,
        limit_bytes: MIB,
    });
    assert_eq!(code_of(expand("one", smaller).await), Code::OutOfRange);
    assert_eq!(code_of(expand("one", None).await), Code::InvalidArgument);
    assert_eq!(code_of(expand("two", at_least(MIB)).await), Code::NotFound);
}

pub async fn snapshots_outlive_their_volume(driver: &TestController<'_>) {
    driver.write_file("volumes/one", "f", "monday").await;
    let snapshot = driver.create_snapshot("one", "s").await.unwrap();
    let id = &snapshot.snapshot_id;
    assert!(
        snapshot.ready_to_use && snapshot.size_bytes == 30 * MIB,
        "{snapshot:?}"
    );
    driver.write_file("volumes/one", "f", "tuesday").await;
    assert_eq!(driver.create_snapshot("one", "s").await.unwrap(), snapshot);

    let small = driver.create_volume(from_volume("two", 3, "one")).await;
    assert_eq!(code_of(small), Code::OutOfRange);
    let request = from_volume("two", MIB, "one");
    let clone = driver.create_volume(request.clone()).await.unwrap();
    assert_eq!(clone.content_source, request.volume_content_source);
    assert_eq!(driver.read_file("volumes/two/f").await.unwrap(), "tuesday");
    assert_eq!(driver.list_names("volumes/one/.snapshots").await, ["s"]);
    let same_name = driver.create_snapshot("two", "s").await;
    assert_eq!(code_of(same_name), Code::AlreadyExists);

    let list = async |token: &str| {
        let request = ListVolumesRequest {
            max_entries: 1,
            starting_token: token.into(),
        };
        let page = driver.calls().list_volumes(request).await?.into_inner();
        let ids = page
            .entries
            .into_iter()
            .map(|it| it.volume.unwrap().volume_id);
        Ok::<_, tonic::Status>((ids.collect::<String>(), page.next_token))
    };
    let (first, token) = list("").await.unwrap();
    assert_eq!(first, "one");
    assert_eq!(list(&token).await.unwrap(), ("two".into(), String::new()));
    assert_eq!(code_of(list("invalid").await), Code::Aborted);

    for _ in 0..2 {
        driver.delete_volume("one").await;
    }
    assert_eq!(driver.list_names("volumes/one").await, [""; 0]);
    assert_eq!(list("").await.unwrap(), ("two".into(), String::new()));
    assert_eq!(valid_identities(driver).await.len(), 1);
    assert_eq!(driver.create_volume(request).await.unwrap(), clone);
    let again = driver.create_volume(volume_request("one", MIB)).await;
    assert_eq!(code_of(again), Code::AlreadyExists);
    for (source, wanted, count) in [("", "", 1), ("one", "", 1), ("", &**id, 1), ("two", id, 0)] {
        let request = ListSnapshotsRequest {
            source_volume_id: source.into(),
            snapshot_id: wanted.into(),
            ..Default::default()
        };
        assert_eq!(snapshot_ids(driver, request).await, vec![id.clone(); count]);
    }
    let restored = driver.create_volume(from_snapshot("three", MIB, id)).await;
    restored.unwrap();
    for _ in 0..2 {
        driver.delete_snapshot(id).await;
    }
    assert_eq!(driver.list_names("volumes").await, ["three", "two"]);
    assert_eq!(driver.read_file("volumes/three/f").await.unwrap(), "monday");
    driver.delete_volume("three").await;
}

/// Starts a clone of `two`, and kills the controller once the clone has its first entry.
async fn interrupt_clone(driver: &mut TestController<'_>, name: &str) {
    let (mut calls, request) = (driver.calls(), from_volume(name, MIB, "two"));
    let call = tokio::spawn(async move { calls.create_volume(request).await });
    let path = format!("volumes/{name}");
    until("the clone begins", async || {
        driver.list_names(&path).await.pop()
    })
    .await;
    driver.kill_and_restart().await;
    assert!(call.await.unwrap().is_err(), "the clone was too fast");
}

pub async fn killed_calls_continue(driver: &mut TestController<'_>) {
    // Each level of a tree waits for the one above, so a deep tree takes long.
    let deep = ["d"; 25].join("/");
    driver.run_cli(&["mkdir", "-p", &format!("/kubernetes/volumes/two/{deep}")]);
    let bottom = format!("volumes/two/{deep}");
    driver.write_file(&bottom, "f", "deep").await;

    interrupt_clone(driver, "four").await;
    assert_eq!(driver.list_names("credentials").await, ["two"]);
    let request = from_volume("four", MIB, "two");
    driver.create_volume(request).await.unwrap();
    let copy = driver.read_file(&format!("volumes/four/{deep}/f")).await;
    assert_eq!(copy.unwrap(), "deep");

    // The temporary snapshot of an abandoned clone keeps neither it nor its source.
    interrupt_clone(driver, "five").await;
    assert_eq!(snapshot_ids(driver, Default::default()).await, [""; 0]);
    driver.delete_volume("two").await;
    driver.delete_volume("five").await;
    assert_eq!(driver.list_names("volumes").await, ["four"]);

    let (mut calls, volume_id) = (driver.calls(), "four".into());
    let request = eggs_csi::spec::DeleteVolumeRequest { volume_id };
    let call = tokio::spawn(async move { calls.delete_volume(request).await });
    let begun = async || {
        driver
            .list_names("credentials")
            .await
            .is_empty()
            .then_some(())
    };
    until("the deletion begins", begun).await;
    driver.kill_and_restart().await;
    drop(call.await);
    driver.delete_volume("four").await;
}

pub async fn credentials_follow_the_operator(driver: &mut TestController<'_>) {
    for name in ["kept", "revoked", "reissued"] {
        let request = volume_request(name, MIB);
        driver.create_volume(request).await.unwrap();
    }
    for name in valid_identities(driver).await {
        if !name.starts_with("kept.") {
            driver.run_cli(&["access", "identity", "revoke", &name]);
        }
    }
    driver.run_cli(&["rm", "/kubernetes/credentials/reissued"]);
    let old = driver.read_file("credentials/kept").await.unwrap();
    let old = CertifiedKey::from_text(&old).unwrap().claims().authority;
    driver.run_cli(&["access", "authority", "replace"]);
    driver.kill_and_restart().await;
    for name in ["kept", "reissued"] {
        let is_new = async || {
            let text = driver.read_file(&format!("credentials/{name}")).await?;
            (CertifiedKey::from_text(&text).unwrap().claims().authority != old).then_some(())
        };
        until("the credential is renewed", is_new).await;
    }
    let emptied = async || (driver.read_file("credentials/revoked").await).filter(String::is_empty);
    until("the credential is emptied", emptied).await;
    let valid = valid_identities(driver).await;
    assert!(
        valid.len() == 2 && !valid.concat().contains("revoked"),
        "{valid:?}"
    );
}
