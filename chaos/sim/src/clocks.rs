//! Wrong clocks, and how processes find the date and the steady time of their groups.
//!
//! The decisions are those of the servers. A survey of the registry's clocks takes no time here.

use std::time::Duration;

use eggs_cluster::{CLOCK_SURVEY_PERIOD, agreed_date};
use eggs_machine::ClockReading;
use eggs_proto::block::{BlockRequest, WriteOrder};
use eggs_proto::clock::ClockSample;
use eggs_proto::{CLOCK_SKEW_MS_MAX, GroupId, NodeId, ProcessRole, Time};

use crate::random::Random;
use crate::world::{BEGIN_US, Event, World};

const DAY_MS: i64 = 86_400_000;
/// Largest error of a clock that merely drifts. Two such errors stay within the allowed difference.
pub(crate) const DRIFT_MS_MAX: u64 = 15_000;
/// The errors of clocks that are set to a wrong date, and of those that are corrected.
const JUMPS_MS: [i64; 6] = [0, 0, 2 * DAY_MS, -2 * DAY_MS, 400 * DAY_MS, -10 * DAY_MS];

impl World {
    /// Lets one clock drift. If `clock_ms_max` permits, it may instead set the clocks of one host
    /// or of all hosts to another date.
    pub(crate) fn jump(&mut self, random: &mut Random, clock_ms_max: u64) {
        let nodes: Vec<NodeId> = self.processes.keys().copied().collect();
        let (Some(victim), Some(jump_ms)) = (random.pick(&nodes), random.pick(&JUMPS_MS)) else {
            return;
        };
        let drift_max = clock_ms_max.min(DRIFT_MS_MAX);
        let drift_ms = random.below(2 * drift_max) as i64 - drift_max as i64;
        let kind = if clock_ms_max > DRIFT_MS_MAX {
            random.below(3)
        } else {
            0
        };
        if kind == 2 {
            self.coverage.hit("all clocks jumped");
            self.oracle.all_clocks_were_wrong |= jump_ms != 0;
        }
        for process in self.processes.values_mut() {
            let is_on_host = process.node.index() == victim.index();
            match kind {
                0 if process.node == victim => process.clock_offset_ms = drift_ms,
                0 => {}
                1 => process.clock_jump_ms = if is_on_host { jump_ms } else { 0 },
                _ => process.clock_jump_ms = jump_ms,
            }
        }
    }

    /// Each process asks the replicas of the registry that it reaches for their clocks.
    pub(crate) fn survey_clocks(&mut self) {
        self.after(CLOCK_SURVEY_PERIOD.as_micros() as u64, Event::ClockSurveys);
        let nodes: Vec<NodeId> = self.processes.keys().copied().collect();
        let samples = self.clock_samples();
        for node in nodes {
            self.adopt_date(node, &samples);
        }
    }

    /// The clocks of the replicas of the registry that run.
    pub(crate) fn clock_samples(&mut self) -> Vec<ClockSample> {
        let registry = self.group(GroupId::REGISTRY);
        let (recorded, voters) = (registry.clock().now, registry.members.len() as u32);
        let running = self.processes.values().filter(|process| process.up);
        running
            .filter(|process| process.node.role() == ProcessRole::Registry)
            .map(|process| ClockSample {
                node: process.node,
                wall: process.clocks(self.now_us).wall,
                recorded,
                voters,
            })
            .collect()
    }

    /// A process takes the date from those samples that it can get.
    pub(crate) fn adopt_date(&mut self, node: NodeId, samples: &[ClockSample]) {
        let mut heard = samples.to_vec();
        heard.retain(|sample| self.network.is_open_both_ways(node, sample.node));
        let process = self.processes.get_mut(&node).filter(|process| process.up);
        if let (Some(process), Some(date)) = (process, agreed_date(&heard)) {
            let monotonic = Duration::from_micros(self.now_us);
            process.memory.date.adopt_date(date, monotonic);
        }
    }

    /// The clocks of a process for a group, as `eggs_raft::Group::clock` reads them.
    pub(crate) fn clock(&mut self, node: NodeId, id: GroupId) -> ClockReading {
        let (now_us, group) = (self.now_us, self.group(id));
        let leadership = (group.leader == Some(node)).then_some((group.term, 0));
        let logged = group.clock();
        let Some(process) = self.processes.get_mut(&node) else {
            let (date, steady) = (Time(now_us / 1000), logged.steady);
            return ClockReading { date, steady };
        };
        let (clocks, memory) = (process.clocks(now_us), &mut process.memory);
        let steady_clock = memory.steady.entry(id).or_default();
        let steady = steady_clock.read(leadership, logged.steady, clocks.monotonic);
        let date = (memory.date.date(clocks)).or_else(|| logged.continued_date(steady));
        // The first command of a group has nothing but the wall clock to go by.
        self.oracle.all_clocks_were_wrong |= date.is_none() && process.clock_jump_ms != 0;
        let date = date.unwrap_or(clocks.wall);
        ClockReading { date, steady }
    }

    /// The date by which a disk executes a request.
    pub(crate) fn block_date(&self, node: NodeId, request: &BlockRequest) -> Time {
        let Some(process) = self.processes.get(&node) else {
            return Time(0);
        };
        let (kept, clocks) = (&process.memory.date, process.clocks(self.now_us));
        let BlockRequest::Write(WriteOrder { expiry, .. }) = request else {
            return kept.earliest_date(clocks);
        };
        let valid_at = kept.date_for_capability(*expiry, clocks);
        valid_at.or(kept.date(clocks)).unwrap_or(clocks.wall)
    }

    /// Checks the clocks of a group against true time.
    pub(crate) fn check_clocks(&mut self, id: GroupId) {
        let (clock, true_time) = (self.group(id).clock(), Time(self.now_us / 1000));
        let passed = Time((self.now_us - BEGIN_US).div_ceil(1000));
        if clock.steady > passed {
            self.violate(|| format!("{id}: steady time is {} after {passed}", clock.steady));
        }
        let ahead_ms = clock.log_time.ms_since(true_time);
        if ahead_ms > CLOCK_SKEW_MS_MAX && !self.oracle.all_clocks_were_wrong {
            self.violate(|| format!("{id}: one wrong clock set log time {ahead_ms} ms ahead"));
        }
    }
}
