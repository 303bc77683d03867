//! A node without kubelet. The test has a mount namespace of its own, which stands for the host.
//! Each process of the driver gets another one below it, as in a pod.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use eggs_csi::spec::node_client::NodeClient;
use eggs_csi::spec::volume_capability::access_mode::Mode;
use eggs_csi::spec::{
    NodeGetVolumeStatsRequest, NodeGetVolumeStatsResponse, NodePublishVolumeRequest,
    NodeStageVolumeRequest, NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest,
};
use rustix::mount::{MountPropagationFlags, UnmountFlags, mount_bind, mount_change, unmount};
use rustix::process::Pid;
use rustix::thread::UnshareFlags;
use tonic::Status;
use tonic::transport::Channel;

use crate::fixture::{
    DriverProcess, MIB, TestController, capability, connect_socket, until, volume_request,
};

/// No outgoing connection takes a port of this address.
const POD_IP: &str = "127.0.97.1";

/// A process of the driver on a node, with its port for /health and /metrics.
pub struct DriverPod {
    pub process: DriverProcess,
    port: u16,
}

impl DriverPod {
    pub fn fetch_page(&self, path: &str) -> Option<String> {
        let mut stream = TcpStream::connect((POD_IP, self.port)).ok()?;
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").ok()?;
        let mut page = String::new();
        stream.read_to_string(&mut page).ok()?;
        page.lines().next()?.contains(" 200 ").then_some(page)
    }
}

/// What all pods of the driver on the node have in common.
pub struct PodTemplate {
    pub kubelet: PathBuf,
    program: PathBuf,
    registry: String,
    secret: PathBuf,
    /// Further options of new pods.
    pub options: Vec<&'static str>,
}

impl PodTemplate {
    /// Starts a pod, and waits until it is ready.
    pub async fn start_pod(&self, role: &str) -> DriverPod {
        let free = TcpListener::bind((POD_IP, 0)).unwrap().local_addr();
        let port = free.unwrap().port();
        let mut command = Command::new("unshare");
        command.args(["--mount", "--propagation", "unchanged"]);
        command.arg(&self.program).arg(role);
        command.arg("--kubelet-dir").arg(&self.kubelet);
        command.arg(format!("--http={POD_IP}:{port}"));
        command.args((role == "node").then_some("--node-id=n1"));
        command.env("EGGS_REGISTRY", &self.registry);
        command.env("EGGS_SECRET_FILE", &self.secret);
        let process = DriverProcess::start(command.args(&self.options));
        let pod = DriverPod { process, port };
        until("a pod is ready", async || pod.fetch_page("/health/ready")).await;
        pod
    }
}

pub struct TestNode {
    pub template: PodTemplate,
    pub node: DriverPod,
    pub mounts: DriverPod,
}

impl TestNode {
    pub async fn start(driver: &TestController<'_>) -> Self {
        let home = driver.cluster.scratch().unwrap();
        let (kubelet, secret) = (home.join("k"), home.join("node.secret"));
        let root = "--root=/kubernetes/credentials:ro";
        driver.run_cli(&[
            "access",
            "identity",
            "issue",
            "nodes",
            root,
            secret.to_str().unwrap(),
        ]);
        enter_own_namespace(&kubelet);
        let template = PodTemplate {
            kubelet,
            program: eggs_harness::program_dir().unwrap().join("eggscsi"),
            registry: driver.cluster.registry().to_string(),
            secret,
            options: Vec::new(),
        };
        Self {
            node: template.start_pod("node").await,
            mounts: template.start_pod("mounts").await,
            template,
        }
    }

    pub fn state_path(&self, name: &str) -> PathBuf {
        self.template.kubelet.join("plugins/eggsfs.csi").join(name)
    }

    /// kubelet also connects anew for each call.
    pub async fn calls(&self) -> NodeClient<Channel> {
        NodeClient::new(connect_socket(&self.state_path("csi.sock")).await)
    }

    pub fn staging_path(&self, id: &str) -> String {
        format!("{}/staging/{id}", self.template.kubelet.display())
    }

    pub fn target_path(&self, pod: &str) -> String {
        format!("{}/pods/{pod}", self.template.kubelet.display())
    }

    pub fn stage_request(&self, id: &str, mode: Mode) -> NodeStageVolumeRequest {
        fs::create_dir_all(self.staging_path(id)).ok(); // it fails on a dead mount
        let added = (
            "storage.kubernetes.io/csiProvisionerIdentity".into(),
            "1".into(),
        );
        NodeStageVolumeRequest {
            volume_id: id.into(),
            staging_target_path: self.staging_path(id),
            volume_capability: Some(capability(mode)),
            volume_context: [added].into(),
            ..Default::default()
        }
    }

    pub fn publish_request(&self, id: &str, pod: &str, mode: Mode) -> NodePublishVolumeRequest {
        NodePublishVolumeRequest {
            volume_id: id.into(),
            staging_target_path: self.staging_path(id),
            target_path: self.target_path(pod),
            volume_capability: Some(capability(mode)),
            readonly: false,
        }
    }

    pub async fn stage(&self, request: NodeStageVolumeRequest) -> Result<(), Status> {
        self.calls()
            .await
            .node_stage_volume(request)
            .await
            .map(drop)
    }

    pub async fn publish(&self, request: NodePublishVolumeRequest) -> Result<PathBuf, Status> {
        let target = PathBuf::from(&request.target_path);
        self.calls().await.node_publish_volume(request).await?;
        Ok(target)
    }

    pub async fn unpublish(&self, id: &str, target: &str) -> Result<(), Status> {
        let request = NodeUnpublishVolumeRequest {
            volume_id: id.into(),
            target_path: target.into(),
        };
        self.calls()
            .await
            .node_unpublish_volume(request)
            .await
            .map(drop)
    }

    pub async fn unstage(&self, id: &str) -> Result<(), Status> {
        let request = NodeUnstageVolumeRequest {
            volume_id: id.into(),
            staging_target_path: self.staging_path(id),
        };
        self.calls()
            .await
            .node_unstage_volume(request)
            .await
            .map(drop)
    }

    pub async fn measure(&self, id: &str, pod: &str) -> Result<NodeGetVolumeStatsResponse, Status> {
        let request = NodeGetVolumeStatsRequest {
            volume_id: id.into(),
            volume_path: self.target_path(pod),
        };
        let reply = self.calls().await.node_get_volume_stats(request).await;
        reply.map(tonic::Response::into_inner)
    }

    /// Creates a volume, and publishes it to a pod of the same name.
    pub async fn provide_volume(&self, driver: &TestController<'_>, id: &str) -> PathBuf {
        let (request, mode) = (volume_request(id, 256 * MIB), Mode::MultiNodeMultiWriter);
        driver.create_volume(request).await.unwrap();
        self.stage(self.stage_request(id, mode)).await.unwrap();
        let request = self.publish_request(id, id, mode);
        self.publish(request).await.unwrap()
    }

    /// Removes the last volume twice, and checks that it leaves no trace.
    pub async fn remove_volume(&self, id: &str, pods: &[&str]) {
        for _ in 0..2 {
            for pod in pods {
                self.unpublish(id, &self.target_path(pod)).await.unwrap();
            }
            self.unstage(id).await.unwrap();
        }
        self.check_no_volume();
    }

    pub fn check_no_volume(&self) {
        assert_eq!(self.mount_points(), [""; 0]);
        assert_eq!(self.daemon_pids(), []);
        for dir in [self.state_path("volumes"), self.target_path("").into()] {
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 0, "{dir:?}");
        }
        for pod in [&self.node, &self.mounts] {
            let open = fs::read_dir(format!("/proc/{}/fd", pod.process.0.id())).unwrap();
            let mut files = open.filter_map(|fd| fs::read_link(fd.ok()?.path()).ok());
            assert!(!files.any(|file| file == Path::new("/dev/fuse")));
        }
    }

    pub fn mount_points(&self) -> Vec<String> {
        let mut points = fuse_mount_points();
        points.retain(|point| Path::new(point).starts_with(&self.template.kubelet));
        points
    }

    pub fn daemon_pids(&self) -> Vec<Pid> {
        let wanted = format!("--mount\0{}", self.staging_path(""));
        let processes = fs::read_dir("/proc").unwrap().filter_map(|entry| {
            let entry = entry.ok()?;
            let line = fs::read_to_string(entry.path().join("cmdline")).ok()?;
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
            pid.filter(|_| line.contains(&wanted))
        });
        processes.collect()
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        self.mounts.process.kill_now();
        self.node.process.kill_now();
        unmount(&self.template.kubelet, UnmountFlags::DETACH).ok();
    }
}

fn fuse_mount_points() -> Vec<String> {
    let table = fs::read_to_string("/proc/thread-self/mountinfo").unwrap();
    let rows = table.lines().filter(|row| row.contains(" - fuse"));
    rows.map(|row| row.split(' ').nth(4).unwrap().into())
        .collect()
}

/// Affects this thread, and the threads and processes that it starts.
#[allow(unsafe_code)]
fn enter_own_namespace(kubelet: &Path) {
    // SAFETY: only `FILES` would make descriptors of other threads unusable.
    unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWNS) }.unwrap();
    mount_change(
        "/",
        MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
    )
    .unwrap();
    for foreign in fuse_mount_points() {
        unmount(foreign, UnmountFlags::DETACH).ok(); // a copy would keep another test's mount alive
    }
    fs::create_dir_all(kubelet.join("pods")).unwrap();
    mount_bind(kubelet, kubelet).unwrap();
    mount_change(kubelet, MountPropagationFlags::SHARED).unwrap();
}
