//! `make bench WHAT=mount`: small files and directory trees through the mount.
//!
//! With a baseline, the benchmark alternates between two builds, so that other load on the machine
//! affects both.

mod clients;
mod task;
mod tree;

use std::path::PathBuf;

use anyhow::Result;
use clap::ValueEnum as _;
use eggs_harness::{ClusterOptions, TestCluster};
use tokio::runtime::Runtime;

pub use clients::ClientProcess;

use crate::outcome::RoundOutcome;
use crate::report::BenchReport;
use task::{MountTask, TaskContext};

#[derive(Clone, Debug, clap::Args)]
pub struct MountPlan {
    /// Folder with the programs to compare with
    #[arg(long, env = "BASELINE")]
    baseline: Option<PathBuf>,
    /// Processes that create files at the same time
    #[arg(long, default_value_t = 16)]
    clients: usize,
    /// Files of the archive that is unpacked
    #[arg(long, default_value_t = 5000)]
    files: usize,
    /// How often each build does everything
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Parts of it; all without
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<MountTask>,
}

/// One build with its cluster, and its results by task name.
struct MeasuredBuild {
    name: &'static str,
    cluster: TestCluster,
    outcomes: Vec<(&'static str, RoundOutcome)>,
}

impl MeasuredBuild {
    fn start(name: &'static str, programs: PathBuf) -> Result<Self> {
        let cluster = TestCluster::start_in(programs, ClusterOptions::default())?;
        cluster.wait_healthy()?;
        Ok(Self {
            name,
            cluster,
            outcomes: Vec::new(),
        })
    }

    fn outcome(&self, what: &str) -> Option<&RoundOutcome> {
        let mut outcomes = self.outcomes.iter();
        outcomes
            .find(|(name, _)| *name == what)
            .map(|(_, outcome)| outcome)
    }

    fn add(&mut self, what: &'static str, outcome: RoundOutcome) {
        match self.outcomes.iter_mut().find(|(name, _)| *name == what) {
            Some((_, sum)) => sum.add(outcome),
            None => self.outcomes.push((what, outcome)),
        }
    }
}

/// Measures this build, and the baseline if there is one.
pub fn measure(
    plan: &MountPlan,
    seconds: u64,
    runtime: &Runtime,
    report: &mut BenchReport,
) -> Result<()> {
    let tasks = match &plan.parts[..] {
        [] => MountTask::value_variants(),
        some => some,
    };
    let mut builds = vec![MeasuredBuild::start(
        "this build",
        eggs_harness::program_dir()?,
    )?];
    if let Some(programs) = &plan.baseline {
        builds.push(MeasuredBuild::start("baseline", programs.clone())?);
    }
    let archive = tree::SourceArchive::make(&builds[0].cluster, plan.files)?;
    for round in 0..plan.rounds {
        for task in tasks {
            for build in &mut builds {
                let context = TaskContext {
                    cluster: &build.cluster,
                    archive: &archive,
                    runtime,
                    clients: plan.clients,
                    seconds,
                    round,
                };
                for (what, outcome) in context.run(*task)? {
                    build.add(what, outcome);
                }
            }
        }
        builds.reverse(); // the first of a turn pays for what the other has left to do
    }
    builds.sort_by_key(|build| build.name == "baseline");
    for build in &builds {
        if builds.len() > 1 {
            report.under(build.name);
        }
        for (what, outcome) in &build.outcomes {
            outcome.tell_mount(what, report);
        }
    }
    if let [this, baseline] = &builds[..] {
        report.under("this build to baseline");
        for (what, now) in &this.outcomes {
            let Some(before) = baseline.outcome(what) else {
                continue;
            };
            report.add(
                &format!("{what}: speed"),
                now.rate() / before.rate(),
                "times",
            );
            let cpu = now.mounted_micros() / before.mounted_micros();
            report.add(&format!("{what}: CPU"), cpu, "times");
        }
    }
    Ok(())
}
