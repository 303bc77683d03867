//! Allows one supervisor per directory.

use std::fs::{self, File, OpenOptions};
use std::io::Write;

use anyhow::{Context, Result, bail};
use rustix::fs::{FlockOperation, flock};
use rustix::process::Pid;

use crate::layout::ClusterLayout;

/// The lock. Dropping it releases it.
pub struct ClusterLock {
    _file: File,
}

/// Takes the lock. Fails if another supervisor has it.
pub fn try_acquire(layout: &ClusterLayout) -> Result<ClusterLock> {
    let path = layout.lock_file();
    let mut file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .read(true)
        .write(true)
        .open(&path)
        .with_context(|| format!("open {}", path.display()))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(rustix::io::Errno::WOULDBLOCK) => bail!(
            "the cluster in {dir} is running already: 'eggsrun --dir {dir} status' shows it",
            dir = layout.dir().display()
        ),
        Err(error) => return Err(error).with_context(|| format!("lock {}", path.display())),
    }
    file.set_len(0).context("write the pid of the supervisor")?;
    writeln!(file, "{}", std::process::id()).context("write the pid of the supervisor")?;
    Ok(ClusterLock { _file: file })
}

/// The supervisor of the directory, if there is one.
pub fn holder(layout: &ClusterLayout) -> Result<Option<Pid>> {
    let path = layout.lock_file();
    if !path.exists() {
        return Ok(None);
    }
    let file = File::open(&path).with_context(|| format!("open {}", path.display()))?;
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(None),
        Err(rustix::io::Errno::WOULDBLOCK) => {
            let text = fs::read_to_string(&path).context("read the pid of the supervisor")?;
            Ok(text.trim().parse().ok().and_then(Pid::from_raw))
        }
        Err(error) => Err(error).with_context(|| format!("lock {}", path.display())),
    }
}
