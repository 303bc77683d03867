//! Checks before a start.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::layout::ClusterLayout;
use crate::mounts;

pub fn create_directories(layout: &ClusterLayout) -> Result<()> {
    for dir in [
        layout.dir().to_path_buf(),
        layout.run_dir(),
        layout.log_dir(),
        layout.dir().join("data"),
    ] {
        fs::create_dir_all(&dir).with_context(|| {
            format!(
                "create {}: check its permissions or give another --dir",
                dir.display()
            )
        })?;
    }
    Ok(())
}

/// The directories of the variable `PATH`.
pub fn search_path() -> Vec<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect()
}

/// The directory of our programs, unless `PATH` has it.
pub fn programs_outside_path() -> Option<PathBuf> {
    let programs = std::env::current_exe().ok()?.parent()?.to_owned();
    (!search_path().contains(&programs)).then_some(programs)
}

/// Checks whether mounting can work, and makes the mount point.
pub fn prepare_mount_point(path: &Path) -> Result<PathBuf> {
    fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/fuse")
        .context(
            "open /dev/fuse: load the fuse module ('modprobe fuse'), run as a user who may use it, \
         or start with --no-mount",
        )?;
    let has_helper = |dir: &PathBuf| {
        ["fusermount3", "fusermount"]
            .iter()
            .any(|it| dir.join(it).exists())
    };
    if !rustix::process::geteuid().is_root() && !search_path().iter().any(has_helper) {
        bail!("fusermount3 is missing: install the package fuse3, or start with --no-mount");
    }
    mounts::detach(path); // left by a daemon that was killed
    fs::create_dir_all(path)
        .with_context(|| format!("create the mount point {}", path.display()))?;
    let mut entries =
        fs::read_dir(path).with_context(|| format!("read the mount point {}", path.display()))?;
    if entries.next().is_some() {
        bail!(
            "the mount point {} is not empty: empty it or give another --mount",
            path.display()
        );
    }
    path.canonicalize()
        .with_context(|| format!("resolve the mount point {}", path.display()))
}

/// The equal fraction of the file system for each disk directory.
pub fn disk_capacity(layout: &ClusterLayout, disks: u32) -> Result<u64> {
    let stat = rustix::fs::statvfs(layout.dir())
        .with_context(|| format!("ask for the free space of {}", layout.dir().display()))?;
    Ok(stat.f_blocks.saturating_mul(stat.f_frsize) / u64::from(disks.max(1)))
}
