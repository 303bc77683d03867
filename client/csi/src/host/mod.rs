//! What the roles `node` and `mounts` share on a host: a directory, and the table of mounts.
//!
//! | in `KUBELET/plugins/DRIVER` | content |
//! |---|---|
//! | `csi.sock`, `mounts.sock` | gRPC of the two roles |
//! | `node.lock`, `mounts.lock` | locked by the active process of the role |
//! | `keepers/*` | a socket of each process that holds [descriptors](crate::descriptors) |
//! | `volumes/KEY` | the [`StagedVolume`], its credential, and the socket and lock of its daemon |

mod staged;

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tonic::Status;

pub(crate) use self::staged::{CredentialSource, StageKey, StagedVolume};
use crate::calls::{CallResult, quote_input};
use crate::cluster::StatusContext as _;
pub(crate) use eggs_obs::mount_table::{MountRow, MountTable};

/// Time between two looks at a lock, or for another process.
pub(crate) const POLL_PAUSE: Duration = Duration::from_millis(50);
const PATH_BYTES_MAX: usize = 4095;

#[derive(Clone, Debug)]
pub(crate) struct HostDirectory {
    /// As kubelet names it.
    pub(crate) kubelet: PathBuf,
    /// Without symlinks, as the table of mounts names it.
    real_kubelet: PathBuf,
    state: PathBuf,
}

impl HostDirectory {
    pub(crate) fn create_below(kubelet: &Path, driver_name: &str) -> Result<Self> {
        let real = fs::canonicalize(kubelet);
        let real_kubelet = real.with_context(|| format!("--kubelet-dir {}", kubelet.display()))?;
        let kubelet = std::path::absolute(kubelet)?;
        let state = kubelet.join("plugins").join(driver_name);
        for dir in ["keepers", "volumes"].map(|name| state.join(name)) {
            create_private(&dir).with_context(|| format!("create {}", dir.display()))?;
        }
        Ok(Self {
            kubelet,
            real_kubelet,
            state,
        })
    }

    pub(crate) fn state_path(&self, name: &str) -> PathBuf {
        self.state.join(name)
    }

    pub(crate) fn mounts_socket(&self) -> PathBuf {
        self.state.join("mounts.sock")
    }

    /// Returns true if kubelet manages this mount. The same one may also be visible elsewhere.
    pub(crate) fn is_below_kubelet(&self, mount: &MountRow) -> bool {
        mount.point.starts_with(&self.real_kubelet)
    }

    /// Checks a path of a request, and returns it as the table of mounts names it. It must lie
    /// below kubelet's directory, and lead through no symlink and no volume.
    pub(crate) fn check_path(
        &self,
        field: &str,
        text: &str,
        mounts: &MountTable,
    ) -> CallResult<PathBuf> {
        let refuse = |problem: &str| {
            Status::invalid_argument(format!("{field} {} {problem}", quote_input(text)))
        };
        let is_name = |part| matches!(part, Component::Normal(name) if name.len() <= 255);
        let below = Path::new(text).strip_prefix(&self.kubelet).ok();
        let below = below
            .filter(|below| !below.as_os_str().is_empty() && below.components().all(is_name))
            .filter(|_| text.len() <= PATH_BYTES_MAX && !text.contains('\0'))
            .filter(|_| !Path::new(text).starts_with(&self.state))
            .ok_or_else(|| refuse("is not a plain path below --kubelet-dir"))?;
        let mut path = self.real_kubelet.clone();
        for name in below {
            if mounts.find_volume(&path).is_some() {
                return Err(refuse("lies within a volume"));
            }
            path.push(name);
            // The `stat` of a volume would wait for its daemon.
            if mounts.find_top(&path).is_none() && path.is_symlink() {
                return Err(refuse("leads through a symlink"));
            }
        }
        Ok(path)
    }
}

fn create_private(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Waits until no other process has locked this file, and locks it.
pub(crate) async fn await_lock(path: &Path) -> Result<File> {
    let failed = || format!("lock {}", path.display());
    let file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .open(path);
    let file = file.with_context(failed)?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(POLL_PAUSE).await,
            Err(TryLockError::Error(error)) => return Err(error).with_context(failed),
        }
    }
}

/// Refuses to hide files or another file system behind a mount.
pub(crate) fn check_mount_point(path: &Path, mounts: &MountTable) -> CallResult<()> {
    let shown = path.display();
    if mounts.find_top(path).is_some() {
        let text = format!("another file system is mounted at {shown}; unmount it");
        return Err(Status::already_exists(text));
    }
    if !fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()) {
        let text = format!("{shown} is not an empty directory");
        return Err(Status::failed_precondition(text));
    }
    Ok(())
}

pub(crate) fn read_mounts() -> CallResult<MountTable> {
    MountTable::read_own().or_status("read the table of mounts")
}
