//! Keeps the registry's count of damaged files current (ADR 74).
//!
//! The count derives from the metadata and the cluster map. The collector stores nothing, so
//! another one can take over its shards at any time. An operator cannot pause this work.

use std::time::Duration;

use eggs_client::maintenance::DamageCensus;
use eggs_client::{Client, ClientError};
use eggs_proto::damage::{DataEvent, ShardDamage};
use eggs_proto::{DiskId, DiskState, ShardId};
use eggs_rpc::next_tick;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::Args;
use crate::planning::is_shard_of;
use crate::quiet::QuietAnswers;
use crate::worker::run_worker;

/// Timeout of a request. A shard that does not answer keeps its last count.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two rounds while files are damaged, so that the alarm ends soon after its cause.
const ALARM_PAUSE: Duration = Duration::from_secs(2);
/// How often the collector looks for changes in its cached cluster map.
const POLL: Duration = Duration::from_millis(500);
/// The pause grows with the examined files, so that counting takes little from repair.
const REST_PER_FILE: Duration = Duration::from_millis(2);
const REST_MAX: Duration = Duration::from_secs(60);

/// Ends the pauses of loops when other loops have work for them.
#[derive(Default)]
pub(crate) struct Wakeups {
    /// Blocks were found damaged.
    pub census: Notify,
    /// The damaged files or the disks have changed, so waiting repairs may succeed now.
    pub repair: Notify,
}

/// The shards that have no file on any of the suspect disks.
#[derive(Default)]
struct IntactShards {
    suspects: Vec<DiskId>,
    counts: QuietAnswers<ShardDamage>,
}

impl IntactShards {
    /// Reports the counts of all these shards. Returns those that it had to count again.
    async fn count_others(
        &mut self,
        client: &Client,
        shards: impl Iterator<Item = ShardId>,
    ) -> Result<DamageCensus, ClientError> {
        let facts = client.maintenance().disk_facts().await?;
        if facts.suspects() != self.suspects {
            (self.suspects, self.counts) = (facts.suspects().to_vec(), QuietAnswers::default());
        }
        self.counts.begin_round(client.quiet_shards().await);
        let (mut kept, mut others) = (Vec::new(), Vec::new());
        for shard in shards {
            match self.counts.kept_answer(shard) {
                Some((count, _)) if count.lost_disks == facts.lost_disks() => {
                    kept.push((shard, count.clone()))
                }
                Some(_) | None => others.push(shard),
            }
        }
        // The registry may have lost them.
        client
            .maintenance()
            .report_data(DataEvent::Counted(kept))
            .await?;
        let census = client.maintenance().report_damage(&others).await?;
        for (shard, count) in census.shards.iter().filter(|_| census.examined == 0) {
            self.counts.keep_answer(*shard, count.clone());
        }
        Ok(census)
    }
}

pub(crate) async fn census_loop(client: &Client, args: &Args, wakeups: &Wakeups) {
    let client = &client.with_timeout(TIMEOUT);
    let interval = args.repair_every;
    let (mut before, mut intact) = (None, IntactShards::default());
    run_worker("count damage", async || {
        let (map, states) = (client.map(), disk_states(client));
        let mine = ShardId::all().filter(|shard| is_shard_of(&map, args.node(), *shard));
        let census = intact.count_others(client, mine).await;
        let census = census.unwrap_or_else(|error| DamageCensus {
            failure: Some(error),
            ..DamageCensus::default()
        });

        let mut counts = census.shards.iter().map(|(_, damage)| damage);
        let is_alarmed = counts.any(|damage| damage.unreadable > 0 || damage.endangered > 0);
        let pause = if is_alarmed || census.failure.is_some() {
            interval.min(ALARM_PAUSE)
        } else {
            interval
        };
        let until = Instant::now() + pause;
        let examined = u32::try_from(census.examined).unwrap_or(u32::MAX);
        let now = Some((census.shards, states.clone()));
        // Even without an alarm, health may show a cause for waiting that has just ended.
        if now != before {
            wakeups.repair.notify_one();
        }
        before = now;
        (census.failure, async move {
            sleep(REST_PER_FILE.saturating_mul(examined).min(REST_MAX)).await;
            while Instant::now() < until && disk_states(client) == states {
                tokio::select! {
                    () = next_tick(POLL.min(pause)) => {}
                    () = wakeups.census.notified() => break,
                }
            }
        })
    })
    .await;
}

fn disk_states(client: &Client) -> Vec<(DiskId, DiskState)> {
    let map = client.map();
    let states = map.disks.iter().map(|info| (info.disk_id, info.state));
    states.collect()
}
