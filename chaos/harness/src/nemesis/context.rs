//! Access to the cluster for all nemeses.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_client::Client;
use eggs_proto::GroupId;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::time::Instant;

use crate::chaos::WorkerPool;
use crate::history::HistoryRecorder;
use crate::interpose::Interposer;
use crate::workload::Workload;
use crate::{Random, TestCluster};

/// Longest restart of a process. The supervisor waits up to ten seconds before it tries.
const COMES_BACK: Duration = Duration::from_secs(40);
/// Longest time that a cluster may take to serve again after a fault.
const SERVES_AGAIN: Duration = Duration::from_secs(120);

/// Access to the cluster for all nemeses.
pub struct NemesisContext {
    pub cluster: Arc<TestCluster>,
    /// A client that finds leaders.
    pub client: Client,
    pub recorder: Arc<HistoryRecorder>,
    /// Injects faults of networks, clocks and disks. Without it, such faults are skipped.
    pub interposer: Option<Arc<Interposer>>,
    pub workload: Arc<Workload>,
    /// The threads of the clients.
    pub workers: Arc<WorkerPool>,
    /// Held while the membership of groups changes. Otherwise two replicas of one group could be
    /// lost at once.
    pub membership_lock: tokio::sync::Mutex<()>,
    pub seed: u64,
}

impl NemesisContext {
    pub(super) fn chance(&self, name: &str) -> Random {
        Random::of(self.seed, name)
    }

    pub(super) fn hub(&self) -> Result<&crate::namespaces::NetworkHub> {
        let hub = self.interposer.as_ref().and_then(|it| it.hub());
        hub.context("the cluster was started without namespaces")
    }

    pub(super) fn count_answers(&self) -> u64 {
        self.recorder.counts().answered.load(Ordering::Relaxed)
    }

    /// Waits until clients have got `more` answers.
    pub(super) async fn wait_for_answers(&self, more: u64) -> Result<()> {
        let (wanted, begin) = (self.count_answers() + more, Instant::now());
        while self.count_answers() < wanted {
            anyhow::ensure!(
                begin.elapsed() < SERVES_AGAIN,
                "clients got fewer than {more} answers in the {SERVES_AGAIN:?} after a fault"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// Names of server processes with one of these prefixes.
    pub(super) fn processes(&self, prefixes: &[&str]) -> Result<Vec<String>> {
        let mut names = self.cluster.process_names()?;
        names.retain(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)));
        Ok(names)
    }

    /// The failure domains that may lose blocks in this run. Their number is the parity of the
    /// default policy.
    pub(super) fn weak_domains(&self) -> Result<Vec<String>> {
        const DOMAINS: usize = 4;
        let mut random = self.chance("rotten domains");
        let mut all = self.cluster.domains()?;
        let mut chosen = Vec::new();
        while chosen.len() < DOMAINS && !all.is_empty() {
            chosen.push(all.remove(random.below(all.len())));
        }
        chosen.sort();
        Ok(chosen)
    }

    /// A random process, metadata more often than disks.
    pub(super) fn any_process(&self, random: &mut Random) -> Result<Option<String>> {
        let prefixes: &[&str] = match random.below(10) {
            0..=4 => &["shard"],
            5 | 6 => &["cdc"],
            7 => &["shuckle"],
            8 => &["blocks"],
            _ => &["gc", "blocks"],
        };
        Ok(random.pick(&self.processes(prefixes)?).cloned())
    }

    /// Sends a signal. Returns false if the process does not run.
    pub(super) fn signal(&self, name: &str, signal: Signal) -> bool {
        match self.cluster.pid(name) {
            Ok(pid) => kill_process(pid, signal).is_ok(),
            Err(_) => false,
        }
    }

    /// Tells the supervisor to `kill` or `start` a process.
    pub(super) async fn order(&self, verb: &'static str, name: &str) -> Result<()> {
        let (cluster, name) = (self.cluster.clone(), name.to_owned());
        let done = tokio::task::spawn_blocking(move || cluster.eggsrun(&[verb, &name])?.ok());
        done.await.context("wait for eggsrun")?.map(drop)
    }

    /// Waits until a process has a new pid, or has left the cluster. Another fault may replace it
    /// meanwhile.
    pub(super) async fn comes_back(&self, name: &str, before: Option<Pid>) -> Result<()> {
        let begin = Instant::now();
        let pid = || self.cluster.pid(name).ok();
        while pid().is_none_or(|pid| Some(pid) == before) && self.is_kept(name).await {
            if begin.elapsed() > COMES_BACK {
                anyhow::bail!("{name} was not started again within {COMES_BACK:?}");
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    /// Whether `eggsrun` supervises a process. True if the status is unavailable.
    async fn is_kept(&self, name: &str) -> bool {
        let cluster = self.cluster.clone();
        let asked = tokio::task::spawn_blocking(move || cluster.eggsrun(&["status", "--json"]));
        let said = asked.await.ok().and_then(Result::ok);
        let status = said.and_then(|said| serde_json::from_str::<Value>(&said.stdout).ok());
        let Some(status) = status else {
            return true;
        };
        let processes = status["processes"].as_array();
        processes.is_none_or(|all| all.iter().any(|process| process["name"] == name))
    }

    /// The leader of a group, according to the registry.
    pub(super) async fn leader(&self, group: GroupId) -> Result<Option<String>> {
        let map = match self.client.with_timeout(COMES_BACK).refresh_map().await {
            Ok(map) => map,
            Err(error) => return Err(error).context("ask the registry who leads"),
        };
        let leader = map
            .groups
            .get(usize::from(group.0))
            .and_then(|info| info.leader);
        // `eggsrun` names a process by its place, not by its current node id.
        Ok(leader.map(|node| node.place().to_string()))
    }
}
