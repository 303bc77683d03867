//! Putting the file system into the directory tree and taking it out again.

pub mod cache_metrics;
mod descriptor_store;
pub(crate) mod earlier_mount;
mod packing;
mod point;
mod replay;
mod request_limit;

use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use fuser::{Config, MountOption, Session, SessionACL};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;
use xxhash_rust::xxh64::xxh64;

use self::descriptor_store::DescriptorStore;
use self::replay::{UnansweredRequests, serve_device};
use self::request_limit::RaisedRequestLimit;
use crate::adapter::{FuseAdapter, KernelHandshake};
use crate::file_system::FileSystem;
use crate::kernel::device::{DEVICE, FuseDevice, open_device};
use crate::kernel::link::KernelLink;
use crate::ledger::{KernelOffer, LedgerRecord, MountHeader};
use crate::mount::point::{mounted_at, prepare_mount_point, raise_read_ahead, remove_mount};
use crate::takeover::StateFile;

pub struct MountPlan {
    /// An absolute path without a trailing slash.
    pub point: PathBuf,
    /// Which users may use the mount.
    pub access: SessionACL,
    /// The options that decide what is mounted. All daemons of one mount need the same.
    pub options: String,
}

impl MountPlan {
    fn terms(&self) -> u64 {
        let point = self.point.as_os_str().as_bytes();
        xxh64(&[point, b"\0", self.options.as_bytes()].concat(), 0)
    }
}

/// A mounted file system.
pub struct Mount {
    fs: Arc<FileSystem>,
    point: PathBuf,
    /// `major:minor`, which tells it from a later mount at the same place.
    device: String,
    ended: oneshot::Receiver<io::Result<()>>,
    tasks: TaskTracker,
    store: DescriptorStore,
    /// `None` if no daemon can take over.
    state_file: Option<StateFile>,
}

/// Returns true if a supervisor can keep a mount for the next daemon.
pub fn has_supervisor() -> bool {
    DescriptorStore::exists()
}

/// Mounts. A dead mount of an earlier process at the same place is removed first.
pub async fn mount(fs: Arc<FileSystem>, plan: &MountPlan) -> anyhow::Result<Mount> {
    fs.check_exportable().await?;
    open_device().map_err(|error| {
        anyhow::anyhow!(
            "{DEVICE} cannot be opened ({error}): load the kernel module with `modprobe fuse`, \
             or pass the device to the container"
        )
    })?;
    prepare_mount_point(&plan.point)?;
    let mounted = start_session(fs, plan).await;
    mounted.with_context(|| format!("cannot mount at {}", plan.point.display()))
}

async fn start_session(fs: Arc<FileSystem>, plan: &MountPlan) -> anyhow::Result<Mount> {
    let (offer, point) = (Arc::default(), plan.point.clone());
    let handshake = KernelHandshake {
        fs: fs.clone(),
        offer: Arc::clone(&offer),
    };
    let limit = RaisedRequestLimit::try_raise();
    // Until it is forgotten, dropping this session unmounts.
    let session = Session::new(handshake, &point, &mount_config(&fs, plan))?;
    drop(limit);
    let device = FuseDevice(session.as_fd().try_clone_to_owned()?);
    let offer = offer.get().copied().unwrap_or_default();
    fs.set_kernel(KernelLink::new(&device, &point)?);
    let mut mount = Mount::serve(fs.clone(), plan, &device, offer, UnansweredRequests::NONE)?;
    tokio::fs::metadata(&point).await?; // the mount answers
    mount.device = mounted_at(&point).unwrap_or_default();
    raise_read_ahead(&mount.device);
    let header = MountHeader {
        offer,
        generation: 0,
        lock_client: fs.files.lock_client(),
        root: fs.root,
        terms: plan.terms(),
        device: mount.device.clone(),
    };
    fs.mount.ledger.put(|| LedgerRecord::Header(header));
    let state_file =
        (fs.mount.ledger.header()).map(|_| StateFile::create(&fs.mount.settings.spool_dir));
    mount.state_file = state_file.transpose()?;
    let state_file = mount.state_file.as_ref();
    let kept = mount
        .store
        .keep_mount(&device, &fs.mount.ledger, state_file);
    kept.context(DescriptorStore::UNUSABLE)?;
    std::mem::forget(session);
    Ok(mount)
}

fn mount_config(fs: &FileSystem, plan: &MountPlan) -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName("eggsfs".to_owned()),
        MountOption::Subtype("eggsfs".to_owned()),
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
    ];
    if fs.is_read_only() {
        config.mount_options.push(MountOption::RO);
    }
    config.acl = plan.access;
    config.n_threads = Some(1); // the publish barrier needs requests in the kernel's order
    config
}

impl Mount {
    /// Begins to answer the requests of a device.
    fn serve(
        fs: Arc<FileSystem>,
        plan: &MountPlan,
        device: &FuseDevice,
        offer: KernelOffer,
        unanswered: UnansweredRequests,
    ) -> io::Result<Self> {
        tokio::spawn(packing::pack_periodically(Arc::downgrade(&fs)));
        let tasks = TaskTracker::new();
        let adapter = FuseAdapter::new(fs.clone(), Handle::current(), tasks.clone());
        let config = mount_config(&fs, plan);
        Ok(Self {
            ended: serve_device(adapter, config, device, offer, unanswered)?,
            fs,
            point: plan.point.clone(),
            device: String::new(),
            tasks,
            store: DescriptorStore::default(),
            state_file: None,
        })
    }

    /// Returns true if a supervisor keeps the mount for the next daemon.
    pub const fn can_hand_over(&self) -> bool {
        self.state_file.is_some()
    }

    /// Stops serving, and leaves the mount to the next daemon. The process has to exit next.
    /// Returns false if the mount has ended first.
    pub async fn hand_over(&mut self) -> bool {
        let Some(state_file) = &mut self.state_file else {
            return false;
        };
        // The thread that reads requests can end only before any file is handed over.
        let handed = tokio::select! {
            handed = self.fs.takeover.hand_over(&self.tasks, state_file) => handed,
            Ok(Ok(())) = &mut self.ended => return false,
        };
        self.fs.mount.client.flush_reads().await;
        if let Err(reason) = handed {
            tracing::warn!(
                reason,
                "cannot hand over, so writers of unsaved content get errors"
            );
        }
        true
    }

    /// Resolves when the directory is unmounted from outside.
    pub async fn wait_unmounted(&mut self) -> io::Result<()> {
        let panicked = |_| io::Error::other("the thread that reads requests panicked");
        (&mut self.ended).await.map_err(panicked)?
    }

    /// Waits for requests, stores open files and ends locks; each at most for `timeout`. Then makes
    /// the supervisor close the connection.
    pub async fn finish(mut self, timeout: Duration) {
        self.tasks.close();
        let _ = tokio::time::timeout(timeout, self.tasks.wait()).await;
        let client = &self.fs.mount.client;
        let stored = client.timeout_unless_uploading(timeout, self.fs.files.store_all());
        if stored.await.is_none() {
            tracing::warn!("the cluster does not answer: unsynced writes to open files are lost");
        }
        let _is_logged = tokio::time::timeout(timeout, self.fs.files.wait_until_kept()).await;
        client.flush_reads().await;
        self.store.remove(|_| true);
        let _ = tokio::time::timeout(timeout, self.fs.locks.unlock_all()).await;
    }

    /// Unmounts, lazily if it is in use, and waits at most `timeout` for requests under way.
    pub async fn unmount(mut self, timeout: Duration) {
        // Files that were closed before are being published after this.
        let _ =
            tokio::time::timeout(Duration::from_secs(1), self.fs.mount.kernel.read_queue()).await;
        self.tasks.close();
        let _ = tokio::time::timeout(timeout, self.tasks.wait()).await;
        let is_other = |found: String| !self.device.is_empty() && found != self.device;
        let is_there = !mounted_at(&self.point).is_some_and(is_other);
        if is_there && remove_mount(&self.point) {
            let _ = tokio::time::timeout(Duration::from_secs(1), self.wait_unmounted()).await;
        }
        self.finish(timeout).await;
    }
}
