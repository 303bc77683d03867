//! A synthetic source tree.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use eggs_harness::{Random, SeededContent, TestCluster};

const FILES_IN_DIRECTORY: usize = 16;

/// A tar file on a local disk, and a git repository with the same files.
pub struct SourceArchive {
    pub tar: PathBuf,
    pub repository: PathBuf,
    pub files: usize,
}

impl SourceArchive {
    /// Makes the archive. Half of the files are smaller than 3 KiB, and a few have a hundred KiB.
    pub fn make(cluster: &TestCluster, files: usize) -> Result<Self> {
        let scratch = cluster.scratch()?;
        let repository = scratch.join("sources");
        let mut random = Random::of(1, "sources");
        for number in 0..files {
            let directory = repository.join(format!("module-{}", number / FILES_IN_DIRECTORY));
            fs::create_dir_all(&directory).context("make a directory of sources")?;
            let most = 300 << random.below(9);
            let content = SeededContent {
                seed: number as u64,
                bytes: 100 + random.below(most),
            };
            let path = directory.join(format!("source-{number}.rs"));
            fs::write(path, content.make()).context("write a source file")?;
        }
        let archive = Self {
            tar: scratch.join("sources.tar"),
            repository,
            files,
        };
        let line = format!(
            "tar cf {} -C {} . && cd {1} && git init -q && git add -A && \
             git -c user.name=n -c user.email=e commit -qm sources",
            archive.tar.display(),
            archive.repository.display()
        );
        cluster.shell("bash", &line)?.ok()?;
        Ok(archive)
    }
}
