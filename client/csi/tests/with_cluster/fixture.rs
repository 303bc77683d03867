//! Processes of the driver, the controller, and requests.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use eggs_client::{
    AttributeChange, Client, ClientConfig, Credentials, FollowLast, InodeId, Name,
    OptionalResult as _, PeerRole, Replace, own_attributes,
};
use eggs_csi::spec::controller_client::ControllerClient;
use eggs_csi::spec::volume_capability::access_mode::Mode;
use eggs_csi::spec::volume_capability::{AccessMode, AccessType, MountVolume};
use eggs_csi::spec::{
    CapacityRange, CreateSnapshotRequest, CreateVolumeRequest, DeleteSnapshotRequest,
    DeleteVolumeRequest, Snapshot, Volume, VolumeCapability,
};
use eggs_harness::TestCluster;
use rustix::process::{Pid, Signal, kill_process};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

pub const MIB: i64 = 1 << 20;
const WAIT_MAX: Duration = Duration::from_secs(90);

/// Polls until the condition returns a value.
pub async fn until<T>(what: &str, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = condition().await {
            return value;
        }
        assert!(start.elapsed() < WAIT_MAX, "waited in vain until {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub async fn connect_socket(path: &Path) -> Channel {
    let endpoint = Endpoint::from_shared(format!("unix://{}", path.display())).unwrap();
    until("a socket listens", async || endpoint.connect().await.ok()).await
}

#[track_caller]
pub fn code_of<T: Debug>(result: Result<T, Status>) -> Code {
    result.unwrap_err().code()
}

/// A process that is killed with this value.
pub struct DriverProcess(pub Child);

impl DriverProcess {
    pub fn start(command: &mut Command) -> Self {
        Self(command.stdin(Stdio::null()).spawn().unwrap())
    }

    pub fn send_signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    pub fn kill_now(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }

    pub async fn await_success(&mut self) {
        let status = until("a process ends", async || self.0.try_wait().unwrap()).await;
        assert!(status.success(), "{status}");
    }
}

impl Drop for DriverProcess {
    fn drop(&mut self) {
        self.kill_now();
    }
}

pub fn capability(mode: Mode) -> VolumeCapability {
    VolumeCapability {
        access_type: Some(AccessType::Mount(MountVolume::default())),
        access_mode: Some(AccessMode { mode: mode.into() }),
    }
}

pub fn at_least(required_bytes: i64) -> Option<CapacityRange> {
    Some(CapacityRange {
        required_bytes,
        limit_bytes: 0,
    })
}

pub fn volume_request(name: &str, bytes: i64) -> CreateVolumeRequest {
    CreateVolumeRequest {
        name: name.into(),
        capacity_range: at_least(bytes),
        volume_capabilities: vec![capability(Mode::MultiNodeMultiWriter)],
        ..CreateVolumeRequest::default()
    }
}

/// The controller, and an operator's view of the cluster.
pub struct TestController<'a> {
    pub cluster: &'a TestCluster,
    pub client: Client,
    process: DriverProcess,
    channel: Channel,
}

impl<'a> TestController<'a> {
    pub async fn start(cluster: &'a TestCluster) -> Self {
        let key = Credentials::from_file(&cluster_secret(cluster), PeerRole::Server).unwrap();
        let config = ClientConfig::new(vec![cluster.registry()], key, "test");
        let (process, channel) = start_controller(cluster).await;
        Self {
            cluster,
            client: Client::connect(config).await.unwrap(),
            process,
            channel,
        }
    }

    pub async fn kill_and_restart(&mut self) {
        self.process.kill_now();
        (self.process, self.channel) = start_controller(self.cluster).await;
    }

    pub fn calls(&self) -> ControllerClient<Channel> {
        ControllerClient::new(self.channel.clone())
    }

    pub async fn create_volume(&self, request: CreateVolumeRequest) -> Result<Volume, Status> {
        let reply = self.calls().create_volume(request).await?;
        Ok(reply.into_inner().volume.unwrap())
    }

    /// Repeats after `ABORTED`, as sidecars do: the upkeep of a new controller may be at work.
    pub async fn delete_volume(&self, id: &str) {
        let request = DeleteVolumeRequest {
            volume_id: id.into(),
        };
        let attempt = async || match self.calls().delete_volume(request.clone()).await {
            Err(status) if status.code() == Code::Aborted => None,
            other => Some(other),
        };
        until("no call is under way", attempt).await.unwrap();
    }

    pub async fn create_snapshot(&self, volume: &str, name: &str) -> Result<Snapshot, Status> {
        let request = CreateSnapshotRequest {
            source_volume_id: volume.into(),
            name: name.into(),
            ..CreateSnapshotRequest::default()
        };
        let reply = self.calls().create_snapshot(request).await?;
        Ok(reply.into_inner().snapshot.unwrap())
    }

    pub async fn delete_snapshot(&self, id: &str) {
        let snapshot_id = id.into();
        let request = DeleteSnapshotRequest { snapshot_id };
        self.calls().delete_snapshot(request).await.unwrap();
    }

    /// Runs `eggscli` with the cluster secret.
    pub fn run_cli(&self, arguments: &[&str]) {
        let mut command = self.cluster.program("eggscli");
        command.env("EGGS_CLUSTER_SECRET_FILE", cluster_secret(self.cluster));
        let output = command.args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Paths begin in the driver's directory.
    pub async fn find_inode(&self, path: &str) -> Option<InodeId> {
        let found = (self.client).resolve(format!("/kubernetes/{path}"), FollowLast::No);
        found.await.if_found().unwrap().map(|found| found.inode)
    }

    pub async fn list_names(&self, path: &str) -> Vec<String> {
        let Some(dir) = self.find_inode(path).await else {
            return Vec::new();
        };
        let page = self.client.list(dir, None, 4096).await.if_found().unwrap();
        let entries = page.into_iter().flat_map(|page| page.entries);
        let mut names: Vec<_> = entries.map(|entry| entry.name.to_string()).collect();
        names.sort();
        names
    }

    pub async fn read_file(&self, path: &str) -> Option<String> {
        let reader = self.client.open(self.find_inode(path).await?).await;
        let content = reader.unwrap().read_at(0, 1 << 20).await.unwrap();
        Some(String::from_utf8(content.into()).unwrap())
    }

    pub async fn write_file(&self, dir: &str, name: &str, content: &str) {
        let dir = self.find_inode(dir).await.unwrap();
        let mut writer = self.client.create(dir, own_attributes(0o644), "test");
        writer.write(content.as_bytes()).await.unwrap();
        let name = Name::new(name).unwrap();
        let published = writer.publish_as(&name, Replace::Files, AttributeChange::default());
        published.await.unwrap();
    }
}

pub fn cluster_secret(cluster: &TestCluster) -> PathBuf {
    cluster.dir().join("secret/cluster")
}

async fn start_controller(cluster: &TestCluster) -> (DriverProcess, Channel) {
    let socket = cluster.scratch().unwrap().join("controller.sock");
    let mut command = cluster.program("eggscsi");
    command.arg("controller").arg("--endpoint").arg(&socket);
    // A name that does not resolve stands for a pod that is down.
    let registry = format!("down.invalid:7000,{}", cluster.registry());
    command.env("EGGS_REGISTRY", registry);
    command.env("EGGS_CLUSTER_SECRET_FILE", cluster_secret(cluster));
    let process = DriverProcess::start(&mut command);
    (process, connect_socket(&socket).await)
}
