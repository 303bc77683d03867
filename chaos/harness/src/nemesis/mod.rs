//! Injects faults while clients work, and undoes them.
//!
//! **Invariant:** a nemesis undoes all its faults before it ends, except flipped bits on disks.
//! After Ctrl-C, the end of the cluster removes the rest.

mod behind;
mod clients;
mod context;
mod copies;
mod cut;
mod domains;
mod drain;
mod filled;
mod grey;
mod hunt;
mod kill;
mod lost;
mod members;
mod packets;
mod pause;
mod power;
mod reset;
mod restore;
mod roll;
mod rot;
mod ruin;
mod survivor;
mod system;

use std::time::Duration;

use anyhow::Result;
use tokio::time::Instant;

pub use behind::outrun_log;
pub use context::NemesisContext;

/// A run goes on until clients have more answers than this, because a short history proves little.
const ANSWERS_MIN: u64 = 100;
/// The answers that clients get between two faults, when a run has outlasted its time.
const ANSWERS_BETWEEN_FAULTS: u64 = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NemesisKind {
    Kill,
    Pause,
    Hunt,
    Roll,
    Rot,
    Partition,
    Depose,
    Flaky,
    Clock,
    Full,
    Slow,
    Failing,
    Replace,
    Members,
    Domains,
    Drain,
    Still,
    Filled,
    Clients,
    Power,
    Lost,
    Behind,
    Reset,
    Packets,
    Restore,
    Ruin,
    Copies,
    Survivor,
    SlowLink,
    OneWay,
    WrongMtu,
    Freeze,
}

/// Faults that can happen together. `Domains` is not among them: with bit rot it would exceed the
/// parity. `Packets` needs root.
const ALL: [NemesisKind; 17] = [
    NemesisKind::Kill,
    NemesisKind::Pause,
    NemesisKind::Hunt,
    NemesisKind::Roll,
    NemesisKind::Rot,
    NemesisKind::Partition,
    NemesisKind::Flaky,
    NemesisKind::Clock,
    NemesisKind::Full,
    NemesisKind::Slow,
    NemesisKind::Failing,
    NemesisKind::Clients,
    NemesisKind::Power,
    NemesisKind::Replace,
    NemesisKind::Members,
    NemesisKind::Lost,
    NemesisKind::Still,
];

/// Names for `--nemesis`, with descriptions.
pub const NEMESES: [(&str, &str); 34] = [
    ("none", "nothing is broken"),
    ("kill", "processes are killed, alone and several at once"),
    ("pause", "processes are stopped and go on later"),
    ("hunt", "the leader of a group in use is killed or paused"),
    (
        "roll",
        "every process is stopped cleanly, one after the other",
    ),
    (
        "rot",
        "bits turn in data, parity and checksums on four failure domains",
    ),
    (
        "partition",
        "nothing passes between some processes and others, both ways or one",
    ),
    (
        "depose",
        "the leader of a shard in use loses all servers, but keeps its clients; use --workers 7 or more",
    ),
    ("flaky", "connections get slow or break"),
    (
        "clock",
        "the clock of one process or of all jumps, by up to a month",
    ),
    ("full", "no write of a process finds space"),
    ("slow", "writes and fsyncs of a process take longer"),
    ("fsync", "fsyncs of a process fail"),
    (
        "clients",
        "clients are paused, also for longer than their requests may take",
    ),
    (
        "replace",
        "the directory of a metadata process is destroyed, the process replaced",
    ),
    (
        "members",
        "groups move between processes, are balanced and handed over",
    ),
    (
        "domains",
        "up to four failure domains at once are down, paused, full or rotten",
    ),
    (
        "drain",
        "one host is drained and another one is lost and rebuilt, while the collector is killed",
    ),
    ("still", "one process of disks is paused"),
    (
        "filled",
        "no disk of blocks has space, until all have it again",
    ),
    (
        "power",
        "processes are killed, and what they did not sync is gone",
    ),
    (
        "lost",
        "a metadata process loses its directory or finds it damaged, and is rebuilt by itself",
    ),
    (
        "copies",
        "processes are cloned; disks are swapped, reset to snapshots and unmounted",
    ),
    (
        "survivor",
        "two of three replicas of all groups are lost, recovered from, refused and replaced",
    ),
    (
        "restore",
        "all content moves after a backup; then the metadata is lost and restored",
    ),
    (
        "behind",
        "a metadata process misses more than the log keeps, and returns to a busy shard",
    ),
    (
        "reset",
        "a metadata process is reset to a snapshot, and meets only a stale peer",
    ),
    (
        "packets",
        "packets between processes get lost or arrive twice; needs root",
    ),
    (
        "slowlink",
        "a block server gets a slow link, and health must name it; needs root",
    ),
    (
        "oneway",
        "no packet reaches a process, or none of a client, and health must name the path; needs root",
    ),
    (
        "mtu",
        "only small packets reach a process, and health must say so; needs root",
    ),
    (
        "freeze",
        "the disks of a process hang or are slow, and health must name them",
    ),
    (
        "ruin",
        "files lose all their blocks, and health must say so",
    ),
    (
        "all",
        "all but depose, behind, reset, restore, ruin, copies, domains, drain, filled, survivor, freeze and those that need root, two at a time",
    ),
];

/// Kinds of faults, and how many may happen at once.
#[derive(Debug)]
pub struct Nemesis {
    kinds: Vec<NemesisKind>,
    at_a_time: u64,
}

impl Nemesis {
    pub fn of(name: &str) -> Option<Self> {
        let (kinds, at_a_time) = match name {
            "none" => (vec![], 0),
            "kill" => (vec![NemesisKind::Kill], 1),
            "pause" => (vec![NemesisKind::Pause], 1),
            "hunt" => (vec![NemesisKind::Hunt], 1),
            "roll" => (vec![NemesisKind::Roll], 1),
            "rot" => (vec![NemesisKind::Rot], 1),
            "partition" => (vec![NemesisKind::Partition], 1),
            "depose" => (vec![NemesisKind::Depose], 1),
            "flaky" => (vec![NemesisKind::Flaky], 1),
            "clock" => (vec![NemesisKind::Clock], 1),
            "full" => (vec![NemesisKind::Full], 1),
            "slow" => (vec![NemesisKind::Slow], 1),
            "fsync" => (vec![NemesisKind::Failing], 1),
            "replace" => (vec![NemesisKind::Replace], 1),
            "members" => (vec![NemesisKind::Members], 1),
            "domains" => (vec![NemesisKind::Domains], 1),
            "drain" => (vec![NemesisKind::Drain], 1),
            "still" => (vec![NemesisKind::Still], 1),
            "filled" => (vec![NemesisKind::Filled], 1),
            "clients" => (vec![NemesisKind::Clients], 1),
            "power" => (vec![NemesisKind::Power], 1),
            "lost" => (vec![NemesisKind::Lost], 1),
            "copies" => (vec![NemesisKind::Copies], 1),
            "survivor" => (vec![NemesisKind::Survivor], 1),
            "restore" => (vec![NemesisKind::Restore], 1),
            "behind" => (vec![NemesisKind::Behind], 1),
            "reset" => (vec![NemesisKind::Reset], 1),
            "packets" => (vec![NemesisKind::Packets], 1),
            "slowlink" => (vec![NemesisKind::SlowLink], 1),
            "oneway" => (vec![NemesisKind::OneWay], 1),
            "mtu" => (vec![NemesisKind::WrongMtu], 1),
            "freeze" => (vec![NemesisKind::Freeze], 1),
            "ruin" => (vec![NemesisKind::Ruin], 1),
            "all" => (ALL.to_vec(), 2),
            _unknown => return None,
        };
        Some(Self { kinds, at_a_time })
    }

    /// Injects faults until `end`. The last one may take a little longer.
    ///
    /// On a slow machine, each fault may begin before the cluster has recovered from the last one.
    /// If clients got few answers by `end`, the faults go on, with pauses for more answers.
    pub async fn run(&self, context: &NemesisContext, end: Instant) -> Result<()> {
        let strands = (0..self.at_a_time).map(|strand| self.strand(context, strand, end));
        futures::future::try_join_all(strands).await?;
        tokio::time::sleep_until(end).await;
        Ok(())
    }

    /// Injects one fault after the other.
    async fn strand(&self, context: &NemesisContext, strand: u64, end: Instant) -> Result<()> {
        let mut random = context.chance(&format!("nemesis {strand}"));
        loop {
            let quiet = Duration::from_millis(random.between(300, 2500));
            tokio::time::sleep_until(end.min(Instant::now() + quiet)).await;
            let Some(kind) = random.pick(&self.kinds).copied() else {
                return Ok(());
            };
            if Instant::now() >= end {
                if context.count_answers() <= ANSWERS_MIN {
                    context.wait_for_answers(ANSWERS_BETWEEN_FAULTS).await?;
                }
                if context.count_answers() > ANSWERS_MIN {
                    return Ok(());
                }
            }
            match kind {
                NemesisKind::Kill => kill::run(context, &mut random).await?,
                NemesisKind::Pause => pause::run(context, &mut random).await?,
                NemesisKind::Hunt => hunt::run(context, &mut random).await?,
                NemesisKind::Roll => roll::run(context, &mut random, end).await?,
                NemesisKind::Rot => rot::run(context, &mut random)?,
                NemesisKind::Partition => cut::partition(context, &mut random).await?,
                NemesisKind::Depose => cut::depose(context, &mut random).await?,
                NemesisKind::Flaky => cut::flaky(context, &mut random).await?,
                NemesisKind::Clock => system::clock(context, &mut random).await?,
                NemesisKind::Full => system::full(context, &mut random).await?,
                NemesisKind::Slow => system::slow(context, &mut random).await?,
                NemesisKind::Failing => system::failing(context, &mut random).await?,
                NemesisKind::Replace => members::replace(context, &mut random).await?,
                NemesisKind::Members => members::change(context, &mut random).await?,
                NemesisKind::Domains => domains::run(context, &mut random).await?,
                NemesisKind::Drain => drain::run(context, &mut random).await?,
                NemesisKind::Still => domains::still(context, &mut random).await?,
                NemesisKind::Filled => filled::run(context, &mut random).await?,
                NemesisKind::Clients => clients::run(context, &mut random).await?,
                NemesisKind::Power => power::run(context, &mut random).await?,
                NemesisKind::Lost => lost::run(context, &mut random).await?,
                NemesisKind::Copies => copies::run(context, &mut random).await?,
                NemesisKind::Ruin => ruin::run(context, &mut random).await?,
                NemesisKind::Survivor => survivor::run(context, &mut random).await?,
                NemesisKind::Restore => restore::run(context, &mut random).await?,
                NemesisKind::Behind => behind::run(context, &mut random).await?,
                NemesisKind::Reset => reset::run(context, &mut random).await?,
                NemesisKind::SlowLink => grey::slow_link(context, &mut random).await?,
                NemesisKind::OneWay => grey::one_way(context, &mut random).await?,
                NemesisKind::WrongMtu => grey::wrong_mtu(context, &mut random).await?,
                NemesisKind::Freeze => grey::freeze_disk(context, &mut random).await?,
                NemesisKind::Packets => packets::run(context, &mut random).await?,
            }
        }
    }
}
