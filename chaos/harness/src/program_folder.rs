//! A folder of programs that a test replaces one by one while a cluster runs from it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tempfile::TempDir;

use crate::cleanup_guard::CleanupGuard;
use crate::program_dir;

/// Programs that are the same for the whole test.
const KEPT: [&str; 2] = ["eggscli", "eggsfuse"];

/// The programs of a cluster, as links.
#[derive(Debug)]
pub struct ProgramFolder {
    _cleanup: CleanupGuard,
    home: TempDir,
}

impl ProgramFolder {
    /// Creates a folder without servers. The other programs are those of this build.
    pub fn new() -> Result<Self> {
        let home = tempfile::Builder::new()
            .prefix("eggs-programs-")
            .tempdir()
            .context("make a directory")?;
        let folder = Self {
            _cleanup: CleanupGuard::of_directory(home.path())?,
            home,
        };
        let ours = program_dir()?;
        // A copy, because `eggsrun` looks for servers in the directory of its own file.
        fs::copy(ours.join("eggsrun"), folder.path().join("eggsrun")).context("copy eggsrun")?;
        for program in KEPT {
            folder.replace(program, &ours)?;
        }
        Ok(folder)
    }

    pub fn path(&self) -> PathBuf {
        self.home.path().to_path_buf()
    }

    /// Uses the program of the folder `from` for all later starts.
    pub fn replace(&self, program: &str, from: &Path) -> Result<()> {
        let (link, next) = (self.path().join(program), self.path().join("next"));
        symlink(from.join(program), &next).with_context(|| format!("link {program}"))?;
        fs::rename(&next, &link).with_context(|| format!("replace {program}"))
    }
}
