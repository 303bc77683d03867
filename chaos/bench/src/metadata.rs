//! Measures creates, stats, listings and directories through the client library.

use std::time::Duration;

use anyhow::Result;
use eggs_client::Client;
use eggs_harness::TestCluster;

use crate::outcome::LateTables;
use crate::report::BenchReport;
use crate::round::BenchRound;
use crate::workloads::{BenchDataset, BenchOperation};

/// Parts of the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MetaPart {
    /// The limits of the machine.
    Limits,
    /// The cost of an idle cluster.
    Idle,
    /// Creating files, in many directories and in one.
    Creates,
    /// Reading attributes and names.
    Reads,
    /// Making directories in one directory.
    Directories,
    /// Renaming files between two directories.
    Renames,
    /// Listing a directory with attributes.
    Listing,
    /// Reading one directory from its leader, and from any replica.
    Replicas,
}

impl MetaPart {
    /// The operations of this part that many clients repeat.
    pub const fn operations(self) -> &'static [BenchOperation] {
        match self {
            Self::Limits | Self::Idle | Self::Replicas => &[],
            Self::Creates => &[BenchOperation::CreateSpread, BenchOperation::CreateInOne],
            Self::Reads => &[BenchOperation::Stat, BenchOperation::Lookup],
            Self::Directories => &[BenchOperation::MakeDirectory],
            Self::Renames => &[BenchOperation::Rename],
            Self::Listing => &[BenchOperation::List],
        }
    }

    /// Further operations for a cluster with very many files.
    pub const fn operations_with_many_files(self) -> &'static [BenchOperation] {
        match self {
            Self::Reads => &[BenchOperation::LookupDrawn],
            _ => &[],
        }
    }

    /// Whether the part is measured once for each number of clients.
    const fn is_for_each_number(self) -> bool {
        matches!(self, Self::Creates | Self::Reads)
    }
}

#[derive(Clone, Copy)]
pub struct MetadataPlan<'a> {
    pub cluster: &'a TestCluster,
    /// Client libraries with separate connections.
    pub machines: &'a [Client],
    /// Duration of each figure.
    pub bound: Duration,
    /// Operations in flight, one round for each number.
    pub clients: &'a [usize],
    /// Directories that the work is spread over.
    pub directories: usize,
    pub parts: &'a [MetaPart],
}

impl<'a> MetadataPlan<'a> {
    pub fn operations(&self) -> Vec<BenchOperation> {
        let operations = self.parts.iter().flat_map(|part| part.operations());
        operations.copied().collect()
    }

    /// All operations for a cluster with very many files.
    pub fn operations_with_many_files(&self) -> Vec<BenchOperation> {
        let operations = |part: &MetaPart| {
            part.operations()
                .iter()
                .chain(part.operations_with_many_files())
        };
        self.parts.iter().flat_map(operations).copied().collect()
    }

    /// Makes the directories and files for the measurement.
    pub async fn dataset(&self) -> Result<BenchDataset> {
        BenchDataset::make(&self.machines[0], "", self.directories, &self.operations()).await
    }

    /// Measures all parts. The files stay.
    pub async fn measure(&self, dataset: &BenchDataset, report: &mut BenchReport) -> Result<()> {
        for part in self.parts {
            let for_all = [self.clients_at_most()];
            let numbers = if part.is_for_each_number() {
                self.clients
            } else {
                &for_all[..]
            };
            for clients in numbers {
                for work in part.operations() {
                    let what =
                        format!("{}, {}", work.name(dataset.directories()), plural(*clients));
                    let done = dataset.run(*work, self.round(*clients)).await?;
                    done.tell(&what, work.unit(), report);
                }
            }
        }
        Ok(())
    }

    /// The highest number of clients, for operations that are measured only once.
    pub fn clients_at_most(&self) -> usize {
        self.clients.iter().max().map_or(1, |most| *most.min(&64))
    }

    pub const fn round(&self, clients: usize) -> BenchRound<'a> {
        BenchRound {
            cluster: self.cluster,
            machines: self.machines,
            bound: self.bound,
            clients,
            late_tables: LateTables::Left,
        }
    }
}

fn plural(clients: usize) -> String {
    match clients {
        1 => "1 client".into(),
        many => format!("{many} clients"),
    }
}
