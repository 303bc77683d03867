//! Finds disks that share a file system with each other, with the system or with the metadata.
//!
//! The usual cause is a drive that is not mounted. Its empty mount point would become a disk on the
//! system's drive, and the cluster would count that space once more, and as a drive of its own.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use parking_lot::{Condvar, Mutex};

use crate::Args;
use crate::devices::find_device;

/// How long a disk waits to learn the file systems of the others. One of them may hang.
const OTHERS_WAIT: Duration = Duration::from_secs(1);

/// The file system that has a path, or would have it.
#[derive(Clone, Debug)]
struct FileSystem {
    number: u64,
    /// The subvolumes of Btrfs have different numbers, but the same device.
    device: String,
    /// Whether it keeps its files in memory. Only a test puts disks there.
    is_volatile: bool,
}

impl FileSystem {
    fn of_path(path: &Path) -> Option<Self> {
        let path = std::path::absolute(path).ok()?;
        let existing = path.ancestors().find(|above| above.exists())?;
        let kind = rustix::fs::statfs(existing).map(|found| found.f_type);
        Some(Self {
            number: existing.metadata().ok()?.dev(),
            device: find_device(existing).device,
            is_volatile: kind.is_ok_and(|kind| kind == libc::TMPFS_MAGIC),
        })
    }

    fn is_same(&self, other: &Self) -> bool {
        self.number == other.number || (!self.device.is_empty() && self.device == other.device)
    }

    fn holds(&self, path: &Path) -> bool {
        Self::of_path(path).is_some_and(|other| self.is_same(&other))
    }
}

/// Whether the operator has given each disk a part of its file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sharing {
    Intended,
    Unintended,
}

/// The directories of a block server. Each disk is examined by the thread that opens it.
#[derive(Debug)]
pub(crate) struct ServerDirectories {
    state: PathBuf,
    sharing: Sharing,
    disk_count: usize,
    examined: Mutex<Vec<(PathBuf, Option<FileSystem>)>>,
    has_grown: Condvar,
}

impl ServerDirectories {
    pub(crate) fn new(args: &Args) -> Self {
        Self {
            state: args.dir.clone(),
            sharing: (args.disk_capacity).map_or(Sharing::Unintended, |_| Sharing::Intended),
            disk_count: args.disks.len(),
            examined: Mutex::default(),
            has_grown: Condvar::new(),
        }
    }

    /// Notes the file system of a disk. Returns the other disks on it.
    fn find_sharers(&self, path: &Path, own: Option<&FileSystem>) -> Vec<PathBuf> {
        let mut all = self.examined.lock();
        all.push((path.to_owned(), own.cloned()));
        self.has_grown.notify_all();
        (self.has_grown).wait_while_for(&mut all, |all| all.len() < self.disk_count, OTHERS_WAIT);
        let is_shared =
            |other: Option<&FileSystem>| own.zip(other).is_some_and(|(a, b)| a.is_same(b));
        let others = all
            .iter()
            .filter(|(at, it)| at != path && is_shared(it.as_ref()));
        others.map(|(at, _)| at.clone()).collect()
    }

    /// Returns the number of disks on the file system of this one. Warns if it shares that.
    ///
    /// # Errors
    /// The disk does not exist yet, and would share its file system with another one by mistake.
    pub(crate) fn check_disk(&self, path: &Path) -> anyhow::Result<u64> {
        let own = FileSystem::of_path(path);
        let (others, disk) = (self.find_sharers(path, own.as_ref()), path.display());
        let Some(own) = own else {
            return Ok(1); // opening the disk reports the cause
        };
        if self.sharing == Sharing::Intended {
            return Ok(1 + others.len() as u64);
        }
        if let Some(other) = others.first().map(|it| it.display()) {
            if !own.is_volatile && !path.join("label").exists() {
                bail!(
                    "the new disk {disk} is on the same file system as {other}, so they would fail \
                     and fill up together; mount its drive, or give --disk-capacity to share the \
                     file system on purpose"
                );
            }
            tracing::warn!(%disk, %other, "two disks share a file system; its space counts once, \
                but files do not survive its loss as they would survive that of one disk");
        }
        if own.holds(Path::new("/")) {
            tracing::warn!(%disk, "a disk is on the file system of the system, which its blocks \
                can fill up; check that its drive is mounted");
        } else if own.holds(&self.state) {
            tracing::warn!(%disk, state = %self.state.display(), "a disk is on the file system of \
                the state directory; if the metadata is there too, its blocks can fill that up");
        }
        Ok(1 + others.len() as u64)
    }
}
