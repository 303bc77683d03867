//! Tasks through the mount, and their cost.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use eggs_harness::TestCluster;
use tokio::runtime::Runtime;

use super::clients::create_files;
use super::tree::SourceArchive;
use crate::outcome::{LateTables, RoundOutcome, UsageMeter};

/// Lines that are appended to a log, and steps of a counter.
const STEPS: usize = 500;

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
    /// `echo >>` adds lines to a log.
    Append,
    /// A shell counts in a file under `flock`.
    LockedCounter,
}

/// Where a task runs.
pub struct TaskContext<'a> {
    pub cluster: &'a TestCluster,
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
            MountTask::Append => self.append(),
            MountTask::LockedCounter => self.locked_counter(),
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
        let find = format!("find {name} -ls");
        Ok(vec![
            ("tar x, files", self.shell(&unpack, files)?),
            ("find -ls, files", self.shell(&find, files)?),
            ("rm -r, files", self.shell(&remove, files)?),
        ])
    }

    fn append(&self) -> Result<TaskOutcomes> {
        let log = format!("log-{}", self.round);
        let line = format!(
            "for n in $(seq {STEPS}); do printf '%99d\\n' $n >>{log}; done; \
             test $(wc -l <{log}) = {STEPS}"
        );
        Ok(vec![("appends of 100 bytes", self.shell(&line, STEPS)?)])
    }

    fn locked_counter(&self) -> Result<TaskOutcomes> {
        let line = format!(
            "echo 0 >counter; for _ in $(seq {STEPS}); do \
             {{ flock 9; read -r n <counter; echo $((n + 1)) >counter; }} 9>>counter.lock; done; \
             test $(cat counter) = {STEPS}"
        );
        Ok(vec![(
            "steps of a locked counter",
            self.shell(&line, STEPS)?,
        )])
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
