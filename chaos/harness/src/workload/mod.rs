//! Workloads that clients run while a nemesis injects faults.
//!
//! A workload uses many small objects, and retires each after some operations. So the history of
//! each object stays short enough to check.

mod counters;
mod files;
mod interfaces;
mod registers;
mod rotation;
mod sets;
mod tokens;
mod trees;
mod value;
mod worker;

use anyhow::Result;
use eggs_proto::InodeId;

use crate::TestCluster;
use counters::CounterWorkload;
use files::FileWorkload;
use interfaces::InterfaceWorkload;
use registers::RegisterWorkload;
use sets::SetWorkload;
use tokens::TokenWorkload;
use trees::TreeWorkload;
pub use worker::WorkloadWorker;

/// Names for `--workload`, with descriptions.
pub const WORKLOADS: [(&str, &str); 9] = [
    (
        "registers",
        "files created, replaced, renamed over, deleted and read; each seventh worker only reads",
    ),
    (
        "sets",
        "names added to and removed from directories that are listed",
    ),
    (
        "tokens",
        "files renamed from directory to directory: never doubled, never lost",
    ),
    ("counters", "numbers taken by exclusive creation"),
    (
        "trees",
        "directories moved below each other, never in circles",
    ),
    (
        "files",
        "files of up to 6 MB in blocks, written, read in pieces, deleted",
    ),
    ("versions", "the same, and deleted files are restored"),
    (
        "interfaces",
        "registers through library, object_store, mount, S3, and Python if EGGS_PYTHON is set",
    ),
    (
        "all",
        "all of these at once, but files, versions and interfaces",
    ),
];

pub struct Workload {
    parts: Vec<WorkloadPart>,
}

enum WorkloadPart {
    Registers(RegisterWorkload),
    Sets(SetWorkload),
    Tokens(TokenWorkload),
    Counters(CounterWorkload),
    Trees(TreeWorkload),
    Files(FileWorkload),
    Versions(FileWorkload),
    Interfaces(InterfaceWorkload),
}

impl Workload {
    /// Prepares a workload. `None` if the name is unknown.
    pub async fn prepare(
        name: &str,
        cluster: &TestCluster,
        worker: &mut WorkloadWorker,
    ) -> Result<Option<Self>> {
        let names: Vec<&str> = match name {
            "all" => vec!["registers", "sets", "tokens", "counters", "trees"],
            one => vec![one],
        };
        let mut parts = Vec::new();
        for name in names {
            parts.push(match name {
                "registers" => WorkloadPart::Registers(RegisterWorkload::prepare(worker).await?),
                "sets" => WorkloadPart::Sets(SetWorkload::prepare(worker).await?),
                "tokens" => WorkloadPart::Tokens(TokenWorkload::prepare(worker).await?),
                "counters" => WorkloadPart::Counters(CounterWorkload::prepare(worker).await?),
                "trees" => WorkloadPart::Trees(TreeWorkload::prepare(worker).await?),
                "files" => WorkloadPart::Files(FileWorkload::prepare(worker).await?),
                "versions" => WorkloadPart::Versions(FileWorkload::prepare(worker).await?),
                "interfaces" => {
                    WorkloadPart::Interfaces(InterfaceWorkload::prepare(cluster, worker).await?)
                }
                _unknown => return Ok(None),
            });
        }
        Ok(Some(Self { parts }))
    }

    pub fn exists(name: &str) -> bool {
        WORKLOADS.iter().any(|(known, _)| *known == name)
    }

    /// Runs one operation of a worker.
    pub async fn step(&self, worker: &mut WorkloadWorker) {
        let at = worker.random.below(self.parts.len());
        match &self.parts[at] {
            WorkloadPart::Registers(registers) => registers.step(worker).await,
            WorkloadPart::Sets(sets) => sets.step(worker).await,
            WorkloadPart::Tokens(tokens) => tokens.step(worker).await,
            WorkloadPart::Counters(counters) => counters.step(worker).await,
            WorkloadPart::Trees(trees) => trees.step(worker).await,
            WorkloadPart::Files(files) => files.step(worker).await,
            WorkloadPart::Versions(files) => files.step_with_versions(worker).await,
            WorkloadPart::Interfaces(interfaces) => interfaces.step(worker).await,
        }
    }

    /// Reads all objects again, after recovery.
    pub async fn finish(&self, worker: &mut WorkloadWorker) {
        for part in &self.parts {
            match part {
                WorkloadPart::Registers(registers) => registers.finish(worker).await,
                WorkloadPart::Sets(sets) => sets.finish(worker).await,
                WorkloadPart::Tokens(tokens) => tokens.finish(worker).await,
                WorkloadPart::Counters(counters) => counters.finish(worker).await,
                WorkloadPart::Trees(trees) => trees.finish(worker).await,
                WorkloadPart::Files(files) | WorkloadPart::Versions(files) => {
                    files.finish(worker).await
                }
                WorkloadPart::Interfaces(interfaces) => interfaces.finish(worker).await,
            }
        }
    }

    /// Directories in current use. The nemesis `hunt` attacks the leaders of their shards.
    pub fn directories(&self) -> Vec<InodeId> {
        let lists = self.parts.iter().map(|part| match part {
            WorkloadPart::Registers(registers) => registers.directories(),
            WorkloadPart::Sets(sets) => sets.directories(),
            WorkloadPart::Tokens(tokens) => tokens.directories(),
            WorkloadPart::Counters(counters) => counters.directories(),
            WorkloadPart::Trees(trees) => trees.directories(),
            WorkloadPart::Files(files) | WorkloadPart::Versions(files) => files.directories(),
            WorkloadPart::Interfaces(interfaces) => interfaces.registers.directories(),
        });
        lists.flatten().collect()
    }
}
