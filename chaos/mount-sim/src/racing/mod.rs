//! Programs on several hosts race for two names, while requests fail and hosts are lost.
//!
//! All bytes of one write have the same value, and no other write has it. So each stored byte tells
//! where it came from. `#7` is the write with the value 7.

mod oracle;
mod plan;
mod programs;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use eggs_proto::{DRAFT_MS, Policy};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::oracle::Oracle;
use self::plan::RunPlan;
use crate::cluster::SimCluster;
use crate::dice::{self, sleep_ms};
use crate::kernel::{HostKind, SimHost};

/// The names that programs use.
const NAMES: [&str; 2] = ["a", "b"];

/// What all hosts share.
struct RacingRun {
    plan: RunPlan,
    cluster: Arc<SimCluster>,
    oracle: Mutex<Oracle>,
    processes: TaskTracker,
}

#[derive(Clone)]
struct RacingHost {
    run: Arc<RacingRun>,
    kernel: Arc<SimHost>,
    crash: CancellationToken,
}

impl RacingHost {
    async fn start(run: &Arc<RacingRun>, kind: HostKind) -> Self {
        let kernel = SimHost::start(&run.cluster, kind).await;
        kernel
            .link
            .is_flaky
            .store(run.plan.failures, Ordering::Relaxed);
        let host = Self {
            run: run.clone(),
            kernel,
            crash: CancellationToken::new(),
        };
        for _ in 0..=dice::below(2) {
            host.spawn(programs::run_series(host.clone(), 2 + dice::below(5)));
        }
        host
    }

    fn spawn(&self, process: impl Future<Output = ()> + Send + 'static) {
        let until_crash = self
            .crash
            .clone()
            .run_until_cancelled_owned(Box::pin(process));
        self.run.processes.spawn(until_crash);
    }
}

pub async fn run_programs(cluster: &Arc<SimCluster>) {
    let plan = RunPlan::draw();
    tracing::info!("{plan:?}");
    cluster.set_policy(Policy::Edit(plan.policy));
    let run = Arc::new(RacingRun {
        plan,
        cluster: cluster.clone(),
        oracle: Mutex::new(Oracle::new(plan)),
        processes: TaskTracker::new(),
    });
    let observed = run.clone();
    cluster.observer.get_or_init(|| {
        Box::new(move |shard, change, reply| observed.oracle.lock().observe(shard, change, reply))
    });
    let kinds = plan.hosts.into_iter().take(plan.host_count);
    let hosts = futures::future::join_all(kinds.map(|kind| RacingHost::start(&run, kind))).await;
    if plan.election {
        pick_victim(&hosts).await;
        cluster.change_leader();
    }
    if plan.outage {
        let victim = pick_victim(&hosts).await;
        run.oracle.lock().is_disturbed = true;
        victim
            .kernel
            .link
            .cut_off(dice::pick(&[DRAFT_MS + 3000, 40_000]));
    }
    if plan.crash {
        let victim = pick_victim(&hosts).await;
        run.oracle.lock().crashed(victim.kernel.id);
        victim.kernel.lose_power();
        victim.crash.cancel();
        RacingHost::start(&run, victim.kernel.kind).await;
    }
    run.processes.close();
    run.processes.wait().await;
    sleep_ms(DRAFT_MS + 5000).await;
    run.oracle.lock().finish(&cluster.shard.lock());
}

/// Waits for the moment of a fault, mostly one with a draft.
async fn pick_victim(hosts: &[RacingHost]) -> &RacingHost {
    let victim = &hosts[dice::below(2) as usize];
    let has_draft = || {
        victim
            .run
            .cluster
            .shard
            .lock()
            .transients()
            .iter()
            .any(|it| it.draft.is_some())
    };
    sleep_ms(dice::pick(&[0, 100, 400])).await;
    let mut looks = dice::pick(&[0, 50, 50]);
    while looks > 0 && !has_draft() {
        looks -= 1;
        sleep_ms(20).await;
    }
    sleep_ms(dice::below(40)).await;
    victim
}
