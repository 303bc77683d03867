//! After a recovery, each shard and the coordinator stem from another moment of the same history.
//! The fixes of `fsck` must make them agree, and must destroy no file.

use std::collections::BTreeMap;

use eggs_cdc::{CdcAnswer, CdcCommand, CdcMachine};
use eggs_machine::{MemoryStore, Overlay, StateMachine};
use eggs_proto::fsck::{FixStep, ShardFix};
use eggs_proto::shard::{
    DirectoryOutcome, ReleaseAction, ReleaseDentry, ReviveDirectory, SettleDirectory, ShardChange,
};
use eggs_proto::{InodeId, Name, ShardId, TransactionId};
use eggs_shard::ShardMachine;

use super::{Chaos, NAMES, OVERLAP};
use crate::world::{World, at, mkdir};

/// Steps before the first group stops, and until the last one does.
const STEPS: (usize, usize) = (300, 500);
/// As many rounds as `eggscli meta recover` allows.
const ROUNDS_MAX: usize = 12;

/// Runs a history, and keeps the state of each group as of a random moment.
fn survivors(seed: u64) -> World {
    let mut chaos = Chaos::new(seed);
    let mut moment = || STEPS.0 + chaos.random.below(STEPS.1);
    let (stops, cdc_stops): (Vec<_>, _) = (ShardId::all().map(|_| moment()).collect(), moment());
    let (mut shards, mut cdc) = (BTreeMap::new(), MemoryStore::default());
    for step in 0..STEPS.0 + STEPS.1 {
        match chaos.random.below(100) {
            0..25 if chaos.open.len() < OVERLAP => chaos.begin(),
            25..45 => chaos.local(),
            45..47 => chaos.undelete_file(),
            47..50 => chaos.collect(),
            _ => chaos.drive(),
        }
        for (shard, store) in &chaos.world.shards {
            if stops[usize::from(shard.0)] == step {
                shards.insert(*shard, store.clone());
            }
        }
        if cdc_stops == step {
            cdc = chaos.world.cdc.clone();
        }
    }
    let mut world = chaos.world;
    (world.shards, world.cdc) = (shards, cdc);
    // After a short outage the shards still remember their replies to the coordinator.
    world.tick([1000, 3_600_000][usize::from(seed.is_multiple_of(2))]);
    let now = world.now;
    let skip = |machine: &dyn StateMachine, store: &mut MemoryStore| {
        let mut changed = Overlay::new(&*store);
        machine.skip_ids(&mut changed, now).unwrap();
        let changes = changed.into_changes();
        store.commit(&changes);
    };
    skip(&CdcMachine, &mut world.cdc);
    for (shard, store) in &mut world.shards {
        skip(&ShardMachine { shard: *shard }, store);
    }
    world
}

fn set_parent(
    world: &mut World,
    dir: InodeId,
    known: Option<InodeId>,
    parent: Option<InodeId>,
) -> bool {
    let answer = world.command(&CdcCommand::FixParent { dir, known, parent });
    answer == CdcAnswer::Fixed(Ok(()))
}

/// Takes a step as `eggs_admin::fsck::fix_finding` does. Returns false if it is refused.
fn take(world: &mut World, step: FixStep) -> bool {
    let (shard, change): (_, ShardChange) = match step {
        FixStep::Shard(fix) => (fix.shard(), ShardChange::Fix(fix)),
        FixStep::Parent { dir, known, parent } => {
            return set_parent(world, dir, known, parent);
        }
        FixStep::Adopt {
            inode,
            parent,
            known,
        } => {
            let entry = at(InodeId::ROOT, "lost+found");
            drop(world.run(mkdir(entry.clone()))); // it may exist
            let dir = world.lookup(&entry).unwrap();
            if let Some(stored) = parent {
                let fix = ShardFix::Parent {
                    dir: inode,
                    known: stored,
                    parent: dir,
                };
                if !set_parent(world, inode, known, Some(dir)) || !take(world, FixStep::Shard(fix))
                {
                    return false;
                }
            }
            let name = Name::new(inode.to_string()).unwrap();
            let adopt = ShardFix::Adopt { dir, name, inode };
            (dir.shard(), ShardChange::Fix(adopt))
        }
        FixStep::Unlock { name, transaction } => {
            let release = ReleaseDentry {
                dir: name.dir,
                name: name.name,
                action: ReleaseAction::Keep,
                transaction,
            };
            (name.dir.shard(), release.into())
        }
        FixStep::Unbar { dir, transaction } => {
            let settle = SettleDirectory {
                dir,
                outcome: DirectoryOutcome::Attached,
                transaction,
            };
            (dir.shard(), settle.into())
        }
        FixStep::Revive { dir } => {
            let transaction = TransactionId(0);
            (dir.shard(), ReviveDirectory { dir, transaction }.into())
        }
    };
    world.change(shard, change).is_ok()
}

/// Returns the number of findings that were fixed.
fn reconcile(seed: u64) -> usize {
    let mut world = survivors(seed);
    let files = world.published_files();
    world.drain();
    let mut fixed = 0;
    for _ in 0..ROUNDS_MAX {
        let before = fixed;
        for finding in world.suspects() {
            let mut steps = finding.fix.into_iter().peekable();
            world.tick(1);
            fixed += usize::from(steps.peek().is_some() && steps.all(|s| take(&mut world, s)));
        }
        if fixed == before {
            break;
        }
    }
    world.check_consistent(&NAMES.map(|name| at(InodeId::ROOT, name)));
    assert!(
        world.published_files().is_superset(&files),
        "a file is gone"
    );
    fixed
}

#[test]
fn fixes_reconcile_groups_restored_from_different_times() {
    let seeds = eggs_seeds::SeededTest::Transactions.list_seeds(1..301);
    let results: Vec<_> = seeds
        .into_iter()
        .map(|seed| (seed, std::panic::catch_unwind(|| reconcile(seed)).ok()))
        .collect();
    let failed = results.iter().filter(|(_, fixed)| fixed.is_none());
    let failed: Vec<u64> = failed.map(|(seed, _)| *seed).collect();
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    assert!(results.iter().any(|(_, fixed)| *fixed > Some(0)));
}
