//! Putting the file system into the directory tree and taking it out again.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use fuser::{Config, MountOption, Session, SessionACL};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;
use xxhash_rust::xxh64::xxh64;

use crate::adapter::{FuseAdapter, KernelHandshake};
use crate::device::{DEVICE, FuseDevice, open_device};
use crate::file_system::FileSystem;
use crate::kernel_link::KernelLink;
use crate::mount_point::{mounted_at, prepare_mount_point, raise_read_ahead, remove_mount};
use crate::takeover::{
    DescriptorStore, KernelOffer, LedgerRecord, LockWaiter, MountHeader, StateFile, serve_device,
};

/// Where and how to mount.
pub struct MountPlan {
    /// An absolute path without a trailing slash.
    pub point: PathBuf,
    /// Which users may use the mount.
    pub access: Access,
    /// The options that decide what is mounted. All daemons of one mount need the same.
    pub options: String,
}

impl MountPlan {
    pub(crate) fn terms(&self) -> u64 {
        let point = self.point.as_os_str().as_bytes();
        xxh64(&[point, b"\0", self.options.as_bytes()].concat(), 0)
    }
}

/// Which users may use the mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Only the user that mounted it.
    Owner,
    /// All users, as permissions allow.
    All,
}

/// Why there is no mount. Each is a sentence for the operator.
#[derive(Debug, thiserror::Error)]
pub enum MountError {
    /// No FUSE.
    #[error(
        "{DEVICE} cannot be opened ({0}): load the kernel module with `modprobe fuse`, or pass the device to the container"
    )]
    Device(#[source] io::Error),
    /// No such directory.
    #[error("the mount point {} cannot be used: {source}", point.display())]
    Unusable {
        /// The mount point.
        point: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The mount point contains files.
    #[error("the mount point {} is not an empty directory", .0.display())]
    NotEmpty(PathBuf),
    /// It is mounted.
    #[error("an EggsFS is mounted at {} already: unmount it with `umount {}`", .0.display(), .0.display())]
    AlreadyMounted(PathBuf),
    /// The mounted file system does not answer.
    #[error("the file system mounted at {} does not respond: remove it with `umount -l {}`", .0.display(), .0.display())]
    Hung(PathBuf),
    /// The kernel refused.
    #[error("cannot mount at {}: {source}", point.display())]
    Refused {
        /// The mount point.
        point: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The supervisor's descriptor store does not work.
    #[error("cannot use the descriptor store at $NOTIFY_SOCKET: {0}")]
    Store(#[source] io::Error),
    /// The earlier daemon has mounted something else.
    #[error(
        "cannot take over a mount with another --mount, --root, --subdirectory, --read-only or --gateway: use the same options, or unmount first"
    )]
    OtherTerms,
    /// The mount still has no daemon.
    #[error("cannot take over the mount: {0}")]
    Takeover(#[source] io::Error),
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

/// Mounts. A dead mount of an earlier process at the same place is removed first.
pub async fn mount(fs: Arc<FileSystem>, plan: &MountPlan) -> Result<Mount, MountError> {
    open_device().map_err(MountError::Device)?;
    prepare_mount_point(&plan.point)?;
    let refused = |source| MountError::Refused {
        point: plan.point.clone(),
        source,
    };
    let handshake = KernelHandshake::new(&fs);
    // Until it is forgotten, dropping this session unmounts.
    let session = Session::new(
        handshake.clone(),
        &plan.point,
        &mount_config(&fs, plan.access),
    );
    let session = session.map_err(refused)?;
    let device = FuseDevice(session.as_fd().try_clone_to_owned().map_err(refused)?);
    let offer = handshake.0.get().copied().unwrap_or_default();
    fs.set_kernel(KernelLink::new(&device, &plan.point).map_err(refused)?);
    let mount = Mount::serve(fs.clone(), plan, &device, offer, &[]).map_err(refused)?;
    mount.probe_stat().await.map_err(refused)?;
    let number = mounted_at(&plan.point).map_or_else(String::new, |found| found.device);
    raise_read_ahead(&number);
    let header = MountHeader {
        offer,
        generation: 0,
        lock_client: fs.locks.client,
        root: fs.cluster.root,
        terms: plan.terms(),
        device: number.clone(),
    };
    fs.ledger.put(|| LedgerRecord::Header(header));
    let state_file = (fs.ledger.header()).map(|_| StateFile::create(&fs.settings.spool_dir));
    let state_file = state_file.transpose().map_err(refused)?;
    let mut store = DescriptorStore::default();
    let kept = store.keep_mount(&device, &fs.ledger, state_file.as_ref());
    kept.map_err(MountError::Store)?;
    std::mem::forget(session);
    Ok(mount.kept_in(store, state_file, number))
}

fn mount_config(fs: &FileSystem, access: Access) -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName("eggsfs".to_owned()),
        MountOption::CUSTOM("subtype=eggsfs".to_owned()),
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
    ];
    if fs.cluster.is_read_only() {
        config.mount_options.push(MountOption::RO);
    }
    config.acl = match access {
        Access::Owner => SessionACL::Owner,
        Access::All => SessionACL::All,
    };
    config.n_threads = Some(1); // the publish barrier needs requests in the kernel's order
    config
}

impl Mount {
    /// Begins to answer the requests of a device.
    pub(crate) fn serve(
        fs: Arc<FileSystem>,
        plan: &MountPlan,
        device: &FuseDevice,
        offer: KernelOffer,
        waiters: &[LockWaiter],
    ) -> io::Result<Self> {
        let tasks = TaskTracker::new();
        let adapter = FuseAdapter::new(fs.clone(), Handle::current(), tasks.clone());
        let config = mount_config(&fs, plan.access);
        Ok(Self {
            ended: serve_device(adapter, config, device, offer, waiters)?,
            fs,
            point: plan.point.clone(),
            device: String::new(),
            tasks,
            store: DescriptorStore::default(),
            state_file: None,
        })
    }

    pub(crate) fn kept_in(
        self,
        store: DescriptorStore,
        state_file: Option<StateFile>,
        device: String,
    ) -> Self {
        Self {
            device,
            store,
            state_file,
            ..self
        }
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
            handed = self.fs.hand_over(&self.tasks, state_file) => handed,
            Ok(Ok(())) = &mut self.ended => return false,
        };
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
        match (&mut self.ended).await {
            Ok(result) => result,
            Err(_) => Err(io::Error::other("the thread that reads requests panicked")),
        }
    }

    /// Sends one `stat` through the mount and waits for the answer.
    async fn probe_stat(&self) -> io::Result<()> {
        let point = self.point.clone();
        let asked = tokio::task::spawn_blocking(move || std::fs::metadata(point).map(drop));
        match asked.await {
            Ok(result) => result,
            Err(_) => Err(io::Error::other("the check of the mount was cancelled")),
        }
    }

    /// Waits for requests, stores open files and ends locks; each at most for `timeout`. Then makes
    /// the supervisor close the connection.
    pub async fn finish(mut self, timeout: Duration) {
        self.tasks.close();
        let _ = tokio::time::timeout(timeout, self.tasks.wait()).await;
        let stored = tokio::time::timeout(timeout, self.fs.store_open_files()).await;
        if stored.is_err() {
            tracing::warn!("the cluster does not answer: unsynced writes to open files are lost");
        }
        self.store.remove(|_| true);
        let _ = tokio::time::timeout(timeout, self.fs.unlock_all()).await;
    }

    /// Unmounts, lazily if it is in use, and waits at most `timeout` for requests under way.
    pub async fn unmount(mut self, timeout: Duration) {
        // Files that were closed before are being shown after this.
        let _ = tokio::time::timeout(Duration::from_secs(1), self.fs.read_kernel_queue()).await;
        self.tasks.close();
        let _ = tokio::time::timeout(timeout, self.tasks.wait()).await;
        let is_other = |found: String| !self.device.is_empty() && found != self.device;
        let is_there = !mounted_at(&self.point).is_some_and(|found| is_other(found.device));
        if is_there && remove_mount(&self.point) {
            let _ = tokio::time::timeout(Duration::from_secs(1), self.wait_unmounted()).await;
        }
        self.finish(timeout).await;
    }
}
