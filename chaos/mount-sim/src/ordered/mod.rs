//! Programs on two hosts take turns, one system call at a time, and keep several files open. Each
//! answer is compared with a local file system: see [`model`].
//!
//! A host changes a file only when the other one has synced its changes, so that the result is
//! certain. Programs also write through mappings, look for holes, and make hard links.
//! The mounts go on working between the calls. A run draws a quota, snapshots, a retention
//! of zero and new leaders, and ends with a power cut.

mod calls;
mod model;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use eggs_proto::cdc::EntryName;
use eggs_proto::{DRAFT_MS, EditPolicy, InodeId, Policy, Quota, QuotaLimits};
use tracing::info;

use self::calls::OpenDescriptor;
use self::model::{ModelFile, describe_bytes};
use crate::cluster::SimCluster;
use crate::dice::{self, sleep_ms};
use crate::kernel::{HostKind, SimHost};
use crate::shard::{DIR, place};
use crate::verdict::{MountPromise, count_judged, demand, fail};

/// The paths that programs use. Under a quota they use the first three, because the model cluster
/// sums up no trees.
const NAMES: [&str; 4] = ["a", "b", "c", "d/e"];
const CALLS: u32 = 80;

/// For each name, the contents that it may have.
type DurableState = [Vec<Option<Vec<u8>>>; NAMES.len()];

struct OrderedRun {
    policy: EditPolicy,
    quota_bytes: Option<usize>,
    /// Most offsets and sizes are below this many bytes.
    scale: u64,
    hosts: [Arc<SimHost>; 2],
    /// When each host last did something that the totals of the quota have to follow.
    last_change: [Instant; 2],
    files: Vec<ModelFile>,
    names: BTreeMap<&'static str, usize>,
    descriptors: Vec<OpenDescriptor>,
    writes: u8,
}

pub async fn run_programs(cluster: &Arc<SimCluster>) {
    let mut run = OrderedRun::start(cluster).await;
    demand("mkdir", run.hosts[0].ensure_directory("d", 0o755).await);
    let mut snapshots = Vec::new();
    for _ in 0..CALLS {
        match dice::below(100) {
            0 => {
                cluster.change_leader();
                sleep_ms(1000).await;
            }
            1..3 => {
                info!("snapshot {}", snapshots.len());
                demand(
                    "a snapshot",
                    cluster.take_snapshot(&snapshots.len().to_string()).await,
                );
                snapshots.push(run.durable_state());
            }
            // After seven minutes, the blocks of collected files are erased.
            3 if dice::percent(10) => sleep_ms(420_000).await,
            3..12 => sleep_ms(dice::pick(&[300, 1000, 2000, 2000, 7000])).await,
            _ => Box::pin(run.make_call()).await,
        }
    }
    run.hosts.iter().for_each(|host| host.lose_power());
    sleep_ms(DRAFT_MS + 2000).await;
    let host = SimHost::start(cluster, HostKind::Ordinary).await;
    check_directory(&host, DIR, run.durable_state()).await;
    for (number, state) in snapshots.into_iter().enumerate() {
        info!("checking snapshot {number}");
        let entry = EntryName {
            dir: DIR.to_catalog(),
            ..place(&number.to_string())
        };
        let found = demand("lookup", host.lookup(entry).await);
        check_directory(
            &host,
            found.expect("it was published").attributes.inode,
            state,
        )
        .await;
    }
}

async fn check_directory(host: &Arc<SimHost>, dir: InodeId, state: DurableState) {
    for (name, allowed) in NAMES.into_iter().zip(state) {
        let entry = demand("lookup", host.resolve_below(dir, name).await);
        let found = demand("read", host.read_file(entry).await);
        count_judged();
        if !allowed.contains(&found) {
            let describe = |bytes: &Option<Vec<u8>>| bytes.as_deref().map(describe_bytes);
            let allowed = Vec::from_iter(allowed.iter().map(describe));
            fail(
                MountPromise::PowerCut,
                format!("{name} has {:?}, not one of {allowed:?}", describe(&found)),
            );
        }
    }
}

impl OrderedRun {
    async fn start(cluster: &Arc<SimCluster>) -> Self {
        let policy = dice::pick(&[EditPolicy::On, EditPolicy::On, EditPolicy::Append]);
        // Beyond 1 MiB, the mount streams or spools what a program writes.
        let scale = if dice::percent(3) {
            1_500_000
        } else {
            dice::pick(&[100, 12_000, 60_000])
        };
        let bytes_max = dice::percent(35).then(|| scale / 2 + dice::below(scale));
        info!("ordered calls under {policy:?}, with the quota {bytes_max:?}");
        cluster.set_policy(Policy::Edit(policy));
        if dice::percent(40) {
            cluster.keep_no_versions();
        }
        let limits = QuotaLimits {
            bytes_max,
            ..QuotaLimits::default()
        };
        (cluster.shard.lock().map.quotas).extend(bytes_max.map(|_| Quota { dir: DIR, limits }));
        let first = if policy == EditPolicy::On && dice::percent(25) {
            HostKind::Gateway
        } else {
            HostKind::Ordinary
        };
        Self {
            policy,
            quota_bytes: bytes_max.map(|bytes| bytes as usize),
            scale,
            hosts: [
                SimHost::start(cluster, first).await,
                SimHost::start(cluster, HostKind::Ordinary).await,
            ],
            last_change: [Instant::now(); 2],
            files: Vec::new(),
            names: BTreeMap::new(),
            descriptors: Vec::new(),
            writes: 0,
        }
    }

    fn durable_state(&self) -> DurableState {
        NAMES.map(|name| match self.names.get(name) {
            Some(file) => self.files[*file].durable_contents(),
            None => vec![None],
        })
    }
}
