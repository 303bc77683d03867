//! Mounts and unmounts the file system.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fuser::{BackgroundSession, Config, MountOption};
use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};

use crate::adapter::FuseAdapter;
use crate::{CrashTree, PowerBudget};

/// State that the mount and the test share.
#[derive(Debug)]
pub(crate) struct CrashState {
    pub tree: CrashTree,
    pub power: PowerBudget,
}

pub(crate) type SharedState = Arc<Mutex<CrashState>>;

pub(crate) fn lock(state: &SharedState) -> MutexGuard<'_, CrashState> {
    state.lock()
}

/// A mounted [`CrashTree`]. Unmounted when dropped.
#[derive(Debug)]
pub struct MountedCrashFs {
    state: SharedState,
    point: PathBuf,
    /// `None` after unmounting.
    session: Option<Box<BackgroundSession>>,
}

impl MountedCrashFs {
    /// Mounts `tree` on an empty directory. Returns `None`, with a message on standard error, if
    /// this process may not mount: that needs root and `/dev/fuse`.
    pub fn new(tree: CrashTree, power: PowerBudget, point: &Path) -> io::Result<Option<Self>> {
        if !rustix::process::geteuid().is_root() || !Path::new("/dev/fuse").exists() {
            eprintln!("skipped: mounting needs root and /dev/fuse");
            return Ok(None);
        }
        let state = Arc::new(Mutex::new(CrashState { tree, power }));
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("crashfs".to_owned()),
            MountOption::DefaultPermissions,
        ];
        let session = fuser::spawn_mount(FuseAdapter::new(state.clone()), point, &config)?;
        Ok(Some(Self {
            state,
            point: point.to_owned(),
            session: Some(Box::new(session)),
        }))
    }

    pub fn path(&self) -> &Path {
        &self.point
    }

    pub fn power(&self) -> PowerBudget {
        lock(&self.state).power
    }

    pub fn cut_power(&self) {
        lock(&self.state).power.cut();
    }

    /// Unmounts the file system, and returns its tree with all unsynced changes: see
    /// [`CrashTree::survivor`]. Returns itself if it is in use.
    pub fn unmount(mut self) -> Result<CrashTree, Self> {
        match unmount(&self.point, UnmountFlags::empty()) {
            Err(Errno::BUSY) => return Err(self),
            // The session thread ends by itself. Its result does not matter any more.
            Ok(()) | Err(_) => drop(self.session.take().map(|session| session.umount_and_join())),
        }
        Ok(lock(&self.state).tree.clone())
    }
}

impl Drop for MountedCrashFs {
    fn drop(&mut self) {
        let Some(session) = self.session.take() else {
            return;
        };
        if session.umount_and_join().is_err() {
            // A failed test may still use the mount. Then the kernel removes it after the last use.
            let _ = unmount(&self.point, UnmountFlags::DETACH);
        }
    }
}
