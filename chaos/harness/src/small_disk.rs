//! Small disks that tests can fill: a `tmpfs`, and files that use its space.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

/// Time between two checks for free space.
const TOP_UP: Duration = Duration::from_millis(50);
/// Time within which a disk must have been filled.
const FILL_MAX: Duration = Duration::from_secs(10);

/// A mounted `tmpfs`. Dropping this value unmounts it.
#[derive(Debug)]
pub(crate) struct SmallDisk(PathBuf);

impl SmallDisk {
    pub(crate) fn mount(path: PathBuf, mib: u32) -> Result<Self> {
        fs::create_dir_all(&path).context("make a directory")?;
        let size = std::ffi::CString::new(format!("size={mib}m")).context("name a size")?;
        let no_flags = MountFlags::empty();
        mount("none", &path, "tmpfs", no_flags, Some(size.as_c_str()))
            .with_context(|| format!("mount a small disk at {}", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        unmount(&self.0, UnmountFlags::DETACH).ok(); // the test has failed already, if this does
    }
}

/// A file that fills the disk of a metadata process. It grows when space becomes free, until this
/// value is dropped.
#[derive(Debug)]
pub struct DiskBallast {
    file: PathBuf,
    stop: Arc<AtomicBool>,
    filling: Option<JoinHandle<()>>,
}

impl DiskBallast {
    /// Leaves `bytes` of free space, including the reserve of the process.
    pub fn leave(dir: &Path, bytes: u64) -> Result<Self> {
        let file = dir.join("ballast");
        let open = File::create(&file).context("make a ballast")?;
        let reserve = dir.join("raft/reserve");
        // The server may take space between the look at the disk and the allocation.
        crate::eventually(FILL_MAX, || fill(&open, dir, &reserve, bytes))?;
        let stop = Arc::new(AtomicBool::new(false));
        let (stopped, dir) = (stop.clone(), dir.to_path_buf());
        let filling = std::thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                fill(&open, &dir, &reserve, bytes).ok(); // somebody else was faster
                std::thread::sleep(TOP_UP);
            }
        });
        Ok(Self {
            file,
            stop,
            filling: Some(filling),
        })
    }
}

fn fill(ballast: &File, dir: &Path, reserve: &Path, leave: u64) -> Result<()> {
    let disk = statvfs(dir).context("look at a disk")?;
    let reserved = fs::metadata(reserve).map_or(0, |reserve| reserve.len());
    let left = disk.f_bavail * disk.f_frsize + reserved;
    let taken = left.saturating_sub(leave);
    if taken > 0 {
        let end = ballast.metadata().context("look at a ballast")?.len();
        fallocate(ballast, FallocateFlags::empty(), end, taken).context("fill a disk")?;
    }
    Ok(())
}

impl Drop for DiskBallast {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(filling) = self.filling.take() {
            filling.join().ok(); // it cannot panic
        }
        fs::remove_file(&self.file).ok(); // gone with its disk
    }
}
