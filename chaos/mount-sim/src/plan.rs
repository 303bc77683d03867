//! What a seed decides before the run starts.

use eggs_proto::EditPolicy;
use eggs_proto::shard::LockSpace;

use crate::dice::Dice;

/// A mistake that the simulated shell makes on purpose. Production code knows none of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    /// The core does not hear of a `close`.
    FlushDropped,
    /// The mount answers a recall without reading the kernel's queue.
    RecallAnsweredEarly,
    /// The core does not hear that a writer was killed.
    KillOverlooked,
    /// An edit puts a new inode under the name.
    EditMakesInode,
    /// Each handle may overwrite stored bytes.
    PolicyIgnored,
    /// An edit is committed whatever content the file has by now.
    BaseOmitted,
    /// The mount unlocks before it shows its changes.
    UnlockBeforeShowing,
    /// The core does not hear of the policy `edit on`.
    EditOnHides,
    /// An `fsync` only saves a draft.
    SyncHides,
}

/// What the programs of a run do. The narrower it is, the more the oracle can demand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// They append.
    Logs,
    /// They write at offsets that no other write uses.
    Slots,
    /// They replace files.
    Replacements,
    /// They write only while they hold an exclusive lock.
    Counters,
    /// They do all of that to the same files, and truncate them.
    Mixed,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct RunPlan {
    pub workload: Workload,
    pub policy: EditPolicy,
    pub lock_space: LockSpace,
    /// The number of names that programs open.
    pub names: u64,
    /// Whether programs of the mixed workload empty files, and create them exclusively.
    pub empties: bool,
    /// Whether programs rename and unlink.
    pub moves: bool,
    /// Whether the second mount runs in a container, where it cannot see processes.
    pub contained: bool,
    /// Whether the first mount is an NFS gateway.
    pub gateway: bool,
    /// Whether requests time out, before or after the shard has applied them.
    pub failures: bool,
    /// Whether a mount stands still until its drafts have ended.
    pub pause: bool,
    pub crash: bool,
    pub bug: Option<PlantedBug>,
}

impl RunPlan {
    pub fn draw(dice: &Dice, bug: Option<PlantedBug>) -> Self {
        use {EditPolicy as P, Workload as W};
        let narrow = dice.pick(&[W::Logs, W::Slots, W::Replacements, W::Counters]);
        let workload = dice.pick(&[narrow, narrow, W::Mixed]);
        let mut plan = Self {
            workload,
            policy: match workload {
                W::Logs => P::Append,
                W::Slots | W::Counters => P::On,
                W::Replacements => dice.pick(&[P::Off, P::Append]),
                W::Mixed => dice.pick(&[P::Off, P::Append, P::On, P::On]),
            },
            lock_space: dice.pick(&[LockSpace::Flock, LockSpace::Record]),
            names: 1 + dice.below(2),
            empties: dice.percent(70),
            moves: workload != W::Counters && dice.percent(40),
            contained: dice.percent(25),
            failures: dice.percent(20),
            pause: dice.percent(25),
            crash: dice.percent(15),
            gateway: false,
            bug,
        };
        plan.gateway = plan.policy == P::On && dice.percent(30);
        plan
    }

    pub fn plants(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }
}
