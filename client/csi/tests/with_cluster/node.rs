//! The calls of kubelet.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use eggs_csi::spec::volume_capability::access_mode::Mode;
use eggs_csi::spec::{ControllerExpandVolumeRequest, NodePublishVolumeRequest};
use eggs_rpc::CertifiedKey;
use futures::future::join_all;
use tonic::Code;

use crate::fixture::{
    MIB, TestController, at_least, cluster_secret, code_of, until, volume_request,
};
use crate::fixture_node::TestNode;

const WRITER: Mode = Mode::MultiNodeMultiWriter;
const READER: Mode = Mode::MultiNodeReaderOnly;

fn write_synced(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(content)?;
    file.sync_all()
}

#[track_caller]
fn check_read_only(dir: &Path) {
    let error = fs::write(dir.join("new"), "x").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ReadOnlyFilesystem);
}

pub async fn pods_share_a_volume(driver: &TestController<'_>, node: &TestNode) {
    driver
        .create_volume(volume_request("v", MIB))
        .await
        .unwrap();
    let early = node.publish(node.publish_request("v", "a", WRITER)).await;
    assert_eq!(code_of(early), Code::FailedPrecondition);
    let stages = (0..4).map(|_| node.stage(node.stage_request("v", WRITER)));
    for reply in join_all(stages).await {
        assert!(
            reply
                .as_ref()
                .err()
                .is_none_or(|it| it.code() == Code::Aborted),
            "{reply:?}"
        );
    }
    node.stage(node.stage_request("v", WRITER)).await.unwrap();
    let other = node.stage(node.stage_request("v", READER)).await;
    assert_eq!(code_of(other), Code::AlreadyExists);

    let requests = [
        node.publish_request("v", "a", WRITER),
        // kubelet sends ReadOnlyMany with `readonly: false`.
        node.publish_request("v", "b", READER),
        NodePublishVolumeRequest {
            readonly: true,
            ..node.publish_request("v", "c", WRITER)
        },
    ];
    for request in requests.iter().chain(&requests) {
        node.publish(request.clone()).await.unwrap();
    }
    assert_eq!(
        (node.mount_points().len(), node.daemon_pids().len()),
        (4, 1)
    );
    let other = node.publish(node.publish_request("v", "a", READER)).await;
    assert_eq!(code_of(other), Code::AlreadyExists);
    let [a, b, c] = requests.each_ref().map(|it| Path::new(&it.target_path));
    // Any user of a pod may write, so no `fsGroup` is needed.
    assert_eq!(fs::metadata(a).unwrap().mode() & 0o7777, 0o777);
    write_synced(&a.join("f"), b"shared").unwrap();
    for reader in [b, c] {
        assert_eq!(fs::read(reader.join("f")).unwrap(), b"shared");
        check_read_only(reader);
    }
    let dir = fs::read_dir(node.state_path("volumes")).unwrap().next();
    let key = CertifiedKey::read_file(&dir.unwrap().unwrap().path().join("credential"));
    assert!(
        key.unwrap()
            .claims()
            .subject
            .to_string()
            .starts_with("identity:v.")
    );

    let await_capacity = async |bytes| {
        let has_capacity = async || {
            let stats = node.measure("v", "a").await.unwrap();
            assert!(!stats.volume_condition.unwrap().abnormal);
            (stats.usage[0].total == bytes).then_some(())
        };
        until("df shows the quota", has_capacity).await;
    };
    await_capacity(MIB).await;
    let write_large = || write_synced(&a.join("large"), &[1; 2 << 20]).map_err(|it| it.kind());
    assert_eq!(write_large(), Err(ErrorKind::QuotaExceeded));
    let request = ControllerExpandVolumeRequest {
        volume_id: "v".into(),
        capacity_range: at_least(64 * MIB),
        volume_capability: None,
    };
    driver
        .calls()
        .controller_expand_volume(request)
        .await
        .unwrap();
    await_capacity(64 * MIB).await;
    until("the volume has room", async || write_large().ok()).await;
    assert_eq!(code_of(node.measure("w", "a").await), Code::NotFound);
    assert_eq!(code_of(node.measure("v", "z").await), Code::NotFound);

    assert_eq!(code_of(node.unstage("v").await), Code::FailedPrecondition);
    node.remove_volume("v", &["a", "b", "c"]).await;
}

pub async fn hostile_paths_are_refused(driver: &TestController<'_>, node: &TestNode) {
    let volume = node.provide_volume(driver, "h").await;
    let (kubelet, outside) = (
        &node.template.kubelet,
        driver.cluster.scratch().unwrap().join("outside"),
    );
    fs::create_dir_all(outside.join("dir")).unwrap();
    fs::create_dir(volume.join("dir")).unwrap();
    symlink(&outside, kubelet.join("link")).unwrap();
    for path in [
        "".into(),
        "pods/relative".into(),
        kubelet.clone(),
        outside.join("dir"),
        kubelet.join("../outside/dir"),
        kubelet.join("link"),
        kubelet.join("link/dir"),
        kubelet.join("a\0b"),
        volume.join("dir"),
        node.state_path("keepers"),
    ] {
        let path = path.to_str().unwrap();
        let mut stage = node.stage_request("h", WRITER);
        let mut publish = node.publish_request("h", "x", WRITER);
        (stage.staging_target_path, publish.target_path) = (path.into(), path.into());
        let codes = [
            code_of(node.stage(stage).await),
            code_of(node.publish(publish).await),
            code_of(node.unpublish("h", path).await),
        ];
        assert_eq!(codes, [Code::InvalidArgument; 3], "{path:?}");
    }
    let staging = node.unpublish("h", &node.staging_path("h")).await;
    assert_eq!(code_of(staging), Code::InvalidArgument);
    let foreign = node.unpublish("v", &node.target_path("h")).await;
    assert_eq!(code_of(foreign), Code::FailedPrecondition);
    let mut foreign = node.publish_request("h", "x", WRITER);
    foreign.volume_id = "v".into();
    assert_eq!(
        code_of(node.publish(foreign).await),
        Code::FailedPrecondition
    );
    let covering = node.publish(node.publish_request("h", "", WRITER)).await;
    assert_eq!(code_of(covering), Code::FailedPrecondition);
    for id in ["absent", "../records/h", "../credentials/h"] {
        let mut request = node.stage_request("x", WRITER);
        request.volume_id = id.into();
        assert_eq!(code_of(node.stage(request).await), Code::NotFound, "{id}");
    }
    assert!(outside.join("dir").exists() && volume.join("dir").exists());
    node.remove_volume("h", &["h"]).await;
}

pub async fn static_volumes_use_their_secret(driver: &TestController<'_>, node: &TestNode) {
    driver.run_cli(&["mkdir", "-p", "/kubernetes/data/train"]);
    driver.write_file("data/train", "f", "monday").await;
    driver.run_cli(&["snapshot", "create", "--no-digest", "/kubernetes/data", "s"]);
    driver.write_file("data/train", "f", "tuesday").await;
    let file = driver.cluster.scratch().unwrap().join("data.secret");
    let root = "--root=/kubernetes/data";
    driver.run_cli(&[
        "access",
        "identity",
        "issue",
        "data",
        root,
        file.to_str().unwrap(),
    ]);
    let request = |secret: &Path, subdirectory: &str, mode| {
        let mut request = node.stage_request("Static volume", mode);
        request.secrets = [("credential".into(), fs::read_to_string(secret).unwrap())].into();
        request.volume_context = [("subdirectory".into(), subdirectory.into())].into();
        request
    };
    for (secret, subdirectory, code) in [
        (
            &cluster_secret(driver.cluster),
            "train",
            Code::InvalidArgument,
        ),
        (&file, "../volumes", Code::InvalidArgument),
        (&file, "--absent", Code::Internal),
    ] {
        let error = node.stage(request(secret, subdirectory, READER)).await;
        let error = error.unwrap_err();
        assert_eq!(error.code(), code, "{error}");
        assert!(
            code != Code::Internal || error.message().contains("--absent"),
            "{error}"
        );
        node.check_no_volume();
    }
    for (subdirectory, mode, content) in [
        ("train", READER, "tuesday"),
        (".snapshots/s/train", WRITER, "monday"),
    ] {
        node.stage(request(&file, subdirectory, mode))
            .await
            .unwrap();
        let request = node.publish_request("Static volume", "s", mode);
        node.publish(request.clone()).await.unwrap();
        let target = node.publish(request).await.unwrap();
        assert_eq!(fs::read_to_string(target.join("f")).unwrap(), content);
        check_read_only(&target);
        check_read_only(Path::new(&node.staging_path("Static volume")));
        node.remove_volume("Static volume", &["s"]).await;
    }
}
