//! Tasks through the mount, and their cost.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use eggs_harness::TestCluster;
use tokio::runtime::Runtime;

use super::behind::WriteBehindMount;
use super::clients::create_files;
use super::tree::SourceArchive;
use crate::outcome::{LateTables, RoundOutcome, UsageMeter};

/// Work that both mounts do, and its name on the one with `--write-behind`.
pub const WRITE_BEHIND: [(&str, &str); 2] = [
    ("tar x, files", "tar x with --write-behind, files"),
    ("rm -r, files", "rm -r with --write-behind, files"),
];

/// Tasks that are measured separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MountTask {
    /// All clients create files in one directory.
    OneDirectory,
    /// Each client creates files in a directory of its own.
    OwnDirectories,
    /// `tar x`, `find -ls` and `rm -r` of a source tree.
    Tree,
    /// `git status` in a clone of it.
    GitStatus,
    /// The first import of numpy from the mount.
    ImportNumpy,
}

/// Where a task runs.
pub struct TaskContext<'a> {
    pub cluster: &'a TestCluster,
    pub behind: Option<&'a WriteBehindMount>,
    pub archive: &'a SourceArchive,
    pub runtime: &'a Runtime,
    pub clients: usize,
    pub seconds: u64,
    pub round: usize,
}

type TaskOutcomes = Vec<(&'static str, RoundOutcome)>;

impl TaskContext<'_> {
    /// Runs a task once. Tasks that need missing software, such as numpy, return nothing.
    pub fn run(&self, task: MountTask) -> Result<TaskOutcomes> {
        match task {
            MountTask::OneDirectory => {
                let directory = self.make_directory("one")?;
                let directories = vec![directory; self.clients];
                let outcome = self.create_files(&directories)?;
                Ok(vec![("files of 100 bytes in one directory", outcome)])
            }
            MountTask::OwnDirectories => {
                let make = |client| self.make_directory(&format!("own-{client}"));
                let directories: Result<Vec<_>> = (0..self.clients).map(make).collect();
                let outcome = self.create_files(&directories?)?;
                Ok(vec![("files of 100 bytes, a directory each", outcome)])
            }
            MountTask::Tree => self.tree(),
            MountTask::GitStatus => self.git_status(),
            MountTask::ImportNumpy => self.import_numpy(),
        }
    }

    fn make_directory(&self, name: &str) -> Result<PathBuf> {
        let path = self.cluster.mount().join(format!("{name}-{}", self.round));
        fs::create_dir(&path).context("make a directory")?;
        Ok(path)
    }

    fn create_files(&self, directories: &[PathBuf]) -> Result<RoundOutcome> {
        let meter = UsageMeter::begin(self.cluster)?;
        let micros = create_files(directories, self.seconds)?;
        self.end(meter, micros.len(), micros)
    }

    fn tree(&self) -> Result<TaskOutcomes> {
        let name = format!("tree-{}", self.round);
        let tar = self.archive.tar.display();
        let files = self.archive.files;
        let unpack = format!("mkdir {name} && tar xf {tar} -C {name}");
        let remove = format!("rm -r {name}");
        let [(tar_x, tar_x_behind), (rm_r, rm_r_behind)] = WRITE_BEHIND;
        let mut outcomes = vec![
            (tar_x, self.shell(&unpack, files)?),
            (
                "find -ls, files",
                self.shell(&format!("find {name} -ls"), files)?,
            ),
            (rm_r, self.shell(&remove, files)?),
        ];
        if let Some(behind) = self.behind {
            let there = format!("cd {} &&", behind.point.display());
            // The time to store the last files counts.
            let unpack = format!("{there} {unpack} && sync .");
            outcomes.push((tar_x_behind, self.shell(&unpack, files)?));
            let remove = format!("{there} {remove}");
            outcomes.push((rm_r_behind, self.shell(&remove, files)?));
        }
        Ok(outcomes)
    }

    fn git_status(&self) -> Result<TaskOutcomes> {
        if !self.cluster.mount().join("clone").exists() {
            let source = self.archive.repository.display();
            let line = format!("git clone -q --no-local {source} clone");
            self.cluster.shell("bash", &line)?.ok()?;
        }
        let files = self.archive.files;
        let outcome = self.shell("git -c safe.directory='*' -C clone status", files)?;
        Ok(vec![("git status, files", outcome)])
    }

    /// Imports from a new copy, so the kernel has none of its pages in its cache.
    fn import_numpy(&self) -> Result<TaskOutcomes> {
        const FIND: &str =
            "import numpy, os; print(os.path.dirname(os.path.dirname(numpy.__file__)))";
        let found = self
            .cluster
            .shell("bash", &format!("/usr/bin/python3 -c '{FIND}'"))?;
        let Ok(packages) = found.ok() else {
            eprintln!("numpy is not installed: its import is left out");
            return Ok(Vec::new());
        };
        let name = format!("packages-{}", self.round);
        let copy = format!("mkdir {name} && cp -r {}/numpy* {name}", packages.trim());
        self.cluster.shell("bash", &copy)?.ok()?;
        let line = format!("PYTHONPATH={name} /usr/bin/python3 -B -c 'import numpy'");
        Ok(vec![("import numpy", self.shell(&line, 1)?)])
    }

    /// Runs a shell command in the mount. It processes `files` files.
    fn shell(&self, line: &str, files: usize) -> Result<RoundOutcome> {
        let meter = UsageMeter::begin(self.cluster)?;
        self.cluster.shell("bash", line)?.ok()?;
        self.end(meter, files, Vec::new())
    }

    fn end(&self, meter: UsageMeter<'_>, count: usize, micros: Vec<u32>) -> Result<RoundOutcome> {
        let ended = meter.end(count as u64, micros, LateTables::Left);
        self.runtime.block_on(ended)
    }
}
