//! `make bench WHAT=failover`: how long groups have no leader after a failure, and the cost of fast
//! failover.
//!
//! The benchmark kills or stops the process that leads the most groups. It measures the time until
//! a later change has succeeded in each of these groups. The client library sends one change per
//! group at a time. Half of the kills hit busy groups, the other half quiesced ones. At the end,
//! all acknowledged files must exist.

mod files;
mod groups;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use eggs_client::{Client, ClientConfig};
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_proto::NodeId;
use eggs_proto::hello::PeerRole;
use eggs_rpc::Credentials;
use rustix::process::{Signal, kill_process};

use self::files::ProbeFiles;
use self::groups::RaftGroups;
use crate::cpu;
use crate::report::BenchReport;

/// Number of faults of each kind.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct FailoverPlan {
    /// How often the process with the most leaders is killed.
    #[arg(long, default_value_t = 100)]
    pub kills: usize,
    /// How often it is stopped in a planned way.
    #[arg(long, default_value_t = 10)]
    pub stops: usize,
    /// Number of single leadership transfers.
    #[arg(long, default_value_t = 30)]
    pub transfers: u16,
}

/// After this time, unused groups are quiesced. Four seconds after a failover, they may not be.
const FALL_ASLEEP: Duration = Duration::from_secs(12);

/// Starts a cluster and measures it.
pub fn run(
    plan: FailoverPlan,
    runtime: &tokio::runtime::Runtime,
    report: &mut BenchReport,
) -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    cluster.wait_healthy()?;
    runtime.block_on(async {
        let client = cluster
            .client()
            .await?
            .with_timeout(Duration::from_secs(60));
        let secret = cluster.dir().join("secret/cluster");
        let secret =
            Credentials::from_file(&secret, PeerRole::Server).context("read the secret")?;
        let config = ClientConfig::new(vec![cluster.registry()], secret, "eggsbench");
        let operator = Client::connect(config).await.context("connect")?;
        let run = FailoverRun {
            files: ProbeFiles::prepare(&client).await?,
            groups: RaftGroups::new(operator, &cluster)?,
            cluster: &cluster,
        };
        run.groups.restore_leaders().await?;
        run.idle(report).await?;
        run.hand_over(plan.transfers, report).await?;
        run.end(ProcessEnd::Stop, plan.stops, report).await?;
        run.end(ProcessEnd::Kill, plan.kills, report).await?;
        run.files.verify(report).await
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProcessEnd {
    Kill,
    Stop,
}

struct FailoverRun<'a> {
    cluster: &'a TestCluster,
    files: ProbeFiles,
    groups: RaftGroups,
}

impl FailoverRun<'_> {
    async fn idle(&self, report: &mut BenchReport) -> Result<()> {
        const WINDOW: Duration = Duration::from_secs(20);
        tokio::time::sleep(FALL_ASLEEP).await;
        let before = cpu::seconds_by_name(self.cluster)?;
        tokio::time::sleep(WINDOW).await;
        let used = cpu::difference(&before, &cpu::seconds_by_name(self.cluster)?);
        for (name, seconds) in used.iter().filter(|(name, _)| name.starts_with("shard")) {
            let share = seconds / WINDOW.as_secs_f64() * 100.0;
            report.add(&format!("idle: {name}"), share, "% of a core");
        }
        Ok(())
    }

    /// Transfers groups one by one. A change follows each transfer at once.
    async fn hand_over(&self, count: u16, report: &mut BenchReport) -> Result<()> {
        let mut took = Vec::new();
        for group in 0..count {
            let begin = Instant::now();
            self.groups.hand_on(group).await?;
            self.files.create(usize::from(group)).await?;
            took.push(begin.elapsed());
        }
        summarize(
            "planned hand-over of a group until the next change",
            took,
            report,
        );
        self.groups.restore_leaders().await
    }

    /// Ends the process that leads the most groups, several times.
    async fn end(&self, how: ProcessEnd, times: usize, report: &mut BenchReport) -> Result<()> {
        let (mut resting, mut busy, mut restarts) = (Vec::new(), Vec::new(), Vec::new());
        for round in 0..times {
            let (victim, led) = self.groups.leads_most().await?;
            if round % 2 == 0 {
                tokio::time::sleep(FALL_ASLEEP).await;
            } else {
                self.files.create_in(&led).await?;
            }
            let (took, restart) = self.once(how, victim, &led).await?;
            eprintln!(
                "round {round}: {how:?} of {victim}, {} groups: {took:?}",
                led.len()
            );
            if round % 2 == 0 {
                &mut resting
            } else {
                &mut busy
            }
            .push(took);
            restarts.push(restart);
            self.groups.restore_leaders().await?;
        }
        let what = match how {
            ProcessEnd::Kill => "kill -9",
            ProcessEnd::Stop => "planned stop",
        };
        let all = resting.iter().chain(&busy).copied().collect();
        summarize(&format!("{what}: first change in every group"), all, report);
        summarize(&format!("{what}, groups rested"), resting, report);
        summarize(&format!("{what}, groups were busy"), busy, report);
        summarize(
            &format!("{what}: from its start until the process has all groups"),
            restarts,
            report,
        );
        Ok(())
    }

    async fn once(
        &self,
        how: ProcessEnd,
        victim: NodeId,
        led: &[usize],
    ) -> Result<(Duration, Duration)> {
        let signal = match how {
            ProcessEnd::Kill => Signal::KILL,
            ProcessEnd::Stop => Signal::TERM,
        };
        let pid = self.cluster.pid(&format!("shard{}", victim.index()))?;
        if led.is_empty() {
            bail!("{victim} leads nothing");
        }
        let begin = Instant::now();
        kill_process(pid, signal).context("end a process")?;
        let changes = async {
            self.files.create_in(led).await?;
            Ok(begin.elapsed())
        };
        tokio::try_join!(changes, self.groups.comes_back(victim, self.cluster, pid))
    }
}

fn summarize(what: &str, mut took: Vec<Duration>, report: &mut BenchReport) {
    took.sort_unstable();
    let Some(max) = took.last() else {
        return;
    };
    let at = |percent: usize| took.get((took.len() * percent / 100).min(took.len() - 1));
    let ms = |d: &Duration| d.as_secs_f64() * 1000.0;
    report.add(&format!("{what}: how often"), took.len() as f64, "");
    for (name, percent) in [("p50", 50), ("p99", 99)] {
        report.add(
            &format!("{what}: {name}"),
            at(percent).map_or(0.0, ms),
            "ms",
        );
    }
    report.add(&format!("{what}: max"), ms(max), "ms");
}
