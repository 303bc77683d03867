//! Reports the totals of directory trees, as [`eggs_shard::trees`] decides, like `eggsshard`.

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_proto::shard::{ShardChange, ShardReply};
use eggs_proto::tree::FileWatch;
use eggs_proto::{GroupId, ShardId};
use eggs_shard::trees::{
    GATHER, ReportRound, ReportSchedule, RoundAction, RoundEvent, RoundResult, TreeWork,
    pending_work,
};

use crate::client::Client;
use crate::tasks::Slot;
use crate::world::{Event, World};

/// How long a request may take, in seconds.
const TIMEOUT_S: u64 = 5;
/// Directories of a shard in one round: few, so that there are several rounds.
const DIRECTORIES_MAX: usize = 16;

/// Of a thousand reports so many are sent again much later, by a process that was stalled before it
/// sent them.
const LATE_PERMILLE: u64 = 50;
const LATE_US_MAX: u64 = 20_000_000;

/// Fraction of requests that fail although the network works, because a server is overloaded.
const FAILS_PERMILLE: u64 = 100;

/// Reports that are sent again: when, to which shard, and what.
type LateReports = Vec<(u64, ShardId, ShardChange)>;

/// Works for the shards that a process believes to lead, until it dies.
pub(crate) async fn keep_totals(client: Client) {
    let mut late = LateReports::new();
    let mut schedule = ReportSchedule::default();
    let now = || Duration::from_micros(client.sim.now_us());
    loop {
        wait_for_change(&client, schedule.max_wait(now())).await;
        client.sim.sleep_us(GATHER.as_micros() as u64).await;
        let now_us = client.sim.now_us();
        for (_, target, change) in late.extract_if(.., |(at_us, _, _)| *at_us <= now_us) {
            let deadline_us = client.deadline(TIMEOUT_S);
            let _ = client.change(target, change, deadline_us).await; // old by now
        }
        let (changed, led) = client.sim.with(|world| world.changed_and_led(&client));
        for shard in schedule.due_shards(changed, led, now()) {
            let result = match client.sim.with(|world| world.owed(&client, shard)) {
                Some(work) => {
                    let wanted = work.wanted.clone();
                    let result = round(&client, shard, work, &mut late).await;
                    if result == RoundResult::Done {
                        let sim = &client.sim;
                        sim.with(|world| world.check_complete(&client, shard, &wanted));
                    }
                    result
                }
                None => RoundResult::Done,
            };
            schedule.end_round(shard, result, now());
        }
    }
}

/// Waits until a shard of the process has changed, at most for `longest`.
async fn wait_for_change(client: &Client, longest: Duration) {
    let slot = Slot::new();
    client.sim.with(|world| {
        world.after(longest.as_micros() as u64, Event::Timer(slot.clone()));
        if let Some(process) = world.processes.get_mut(&client.node) {
            if process.memory.changed.is_empty() {
                process.memory.awaits_change = Some(slot.clone());
            } else {
                slot.fill(());
            }
        }
    });
    slot.await;
}

async fn round(
    client: &Client,
    shard: ShardId,
    work: TreeWork,
    late: &mut LateReports,
) -> RoundResult {
    let mut round = ReportRound::new(shard, work);
    let mut event = RoundEvent::Begun;
    loop {
        event = match round.next_action(event) {
            RoundAction::Change(target, change) => {
                let is_report = matches!(change, ShardChange::ReportTrees(_));
                let is_watch = matches!(change, ShardChange::WatchFiles(_));
                if is_report || is_watch || matches!(change, ShardChange::SettleTrees(_)) {
                    client.sim.with(|world| {
                        if world.random.permille(LATE_PERMILLE) {
                            let at_us = world.now_us + world.random.below(LATE_US_MAX);
                            late.push((at_us, target, change.clone()));
                        }
                    });
                }
                let deadline_us = client.deadline(TIMEOUT_S);
                let reply = if (is_report || is_watch) && fails(client) {
                    None
                } else {
                    client.change(target, change, deadline_us).await.ok()
                };
                if is_report {
                    client.sim.with(|world| world.note_reports(reply.as_ref()));
                }
                RoundEvent::Changed(reply)
            }
            RoundAction::End(result) => return result,
        };
    }
}

fn fails(client: &Client) -> bool {
    let sim = &client.sim;
    sim.with(|world| world.random.permille(FAILS_PERMILLE))
}

impl World {
    pub(crate) fn note_change(&mut self, node: eggs_proto::NodeId, shard: ShardId) {
        if let Some(process) = self.processes.get_mut(&node) {
            process.memory.changed.insert(shard);
            if let Some(waits) = process.memory.awaits_change.take() {
                waits.fill(());
            }
        }
    }

    /// The shards of a process that have changed since the last call, and those that it believes to
    /// lead.
    fn changed_and_led(&mut self, client: &Client) -> (BTreeSet<ShardId>, BTreeSet<ShardId>) {
        let now_us = self.now_us;
        let Some(process) = self.processes.get_mut(&client.node) else {
            return Default::default();
        };
        let changed = std::mem::take(&mut process.memory.changed);
        let groups = process.memory.leads.keys();
        let led = groups.filter(|group| process.leads(**group, now_us));
        (changed, led.filter_map(|group| group.shard()).collect())
    }

    /// The pending work of a shard in the state that this process has. A deposed leader may have
    /// old state.
    fn owed(&mut self, client: &Client, shard: ShardId) -> Option<TreeWork> {
        let group = GroupId::of_shard(shard);
        let state = self.group(group).known_to(client.node);
        match pending_work(shard, state, DIRECTORIES_MAX) {
            Ok(work) => Some(work),
            Err(fault) => {
                self.violate(|| format!("{group}: what it owes is a fault: {fault}"));
                None
            }
        }
    }

    /// Checks that a complete round has left no file without a size. Otherwise only the next change
    /// of the shard would correct the totals.
    fn check_complete(&mut self, client: &Client, shard: ShardId, wanted: &[FileWatch]) {
        let is_leader = self.group(GroupId::of_shard(shard)).leader == Some(client.node);
        let process = self.processes.get(&client.node);
        let is_next = process.is_some_and(|process| process.memory.changed.contains(&shard));
        if !is_leader || is_next {
            return;
        }
        let left = self.owed(client, shard).unwrap_or_default().wanted;
        if let Some(FileWatch { dir, file, .. }) = left.iter().find(|pair| wanted.contains(pair)) {
            self.violate(|| format!("the size of {file} in {dir} is not fetched again"));
        }
    }

    fn note_reports(&mut self, reply: Option<&ShardReply>) {
        match reply {
            Some(ShardReply::TreesTaken(taken)) if taken.contains(&false) => {
                self.coverage.hit("a report of totals was not taken");
            }
            Some(_) => {}
            None => self.coverage.hit("a report of totals was lost"),
        }
    }
}
