//! What a seed decides before the run starts.

use eggs_proto::EditPolicy;
use eggs_proto::shard::LockSpace;

use crate::dice;
use crate::kernel::HostKind;

/// What the programs of a run do. The narrower it is, the more the oracle can demand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    Logs,
    /// They write at offsets that no other write uses.
    Slots,
    Replacements,
    /// They write only while they hold an exclusive lock.
    Counters,
    /// They do all of that to the same files, and truncate them.
    Mixed,
}

#[derive(Clone, Copy, Debug)]
pub struct RunPlan {
    pub workload: Workload,
    pub policy: EditPolicy,
    pub lock_space: LockSpace,
    /// The number of names that programs open.
    pub names: u64,
    /// Whether programs of the mixed workload empty files, and create them exclusively.
    pub empties: bool,
    /// Whether programs rename and unlink.
    pub moves: bool,
    pub hosts: [HostKind; 3],
    pub host_count: usize,
    /// Most calls of one program. Short programs close their files at about the same time.
    pub calls_max: u64,
    /// Whether requests fail, before or after the shard has applied them.
    pub failures: bool,
    /// Whether a host is cut off until its drafts have ended.
    pub outage: bool,
    pub crash: bool,
    pub election: bool,
}

impl RunPlan {
    pub fn draw() -> Self {
        use EditPolicy as P;
        use Workload as W;
        let narrow = dice::pick(&[W::Logs, W::Slots, W::Replacements, W::Counters]);
        let workload = dice::pick(&[narrow, narrow, W::Mixed]);
        let mut plan = Self {
            workload,
            policy: match workload {
                W::Logs => P::Append,
                W::Slots | W::Counters => P::On,
                W::Replacements => dice::pick(&[P::Off, P::Append]),
                W::Mixed => dice::pick(&[P::Off, P::Append, P::On, P::On]),
            },
            lock_space: dice::pick(&[LockSpace::Flock, LockSpace::Record]),
            names: 1 + dice::below(2),
            empties: dice::percent(70),
            moves: workload != W::Counters && dice::percent(40),
            hosts: [HostKind::Ordinary; 3],
            host_count: dice::pick(&[2, 2, 3]),
            calls_max: dice::pick(&[2, 8, 8]),
            failures: dice::percent(20),
            outage: dice::percent(25),
            crash: dice::percent(15),
            election: dice::percent(15),
        };
        if plan.policy == P::On && dice::percent(30) {
            plan.hosts[0] = HostKind::Gateway;
        }
        if dice::percent(25) {
            plan.hosts[1] = HostKind::Contained;
        }
        plan
    }
}
