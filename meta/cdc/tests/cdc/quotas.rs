//! Tests the verdicts on quotas in random trees on many shards, while directories move. Totals have
//! arrived, so each verdict must be exact.

use std::time::Duration;

use eggs_authorize::{QuotaCheck, QuotaDemand, QuotaVerdict, QuotaView};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    CreateFile, DescribeDirectory, GetTreeTotals, LookupName, Replace, ShardChange, ShardQuery,
    ShardReply, StatInode,
};
use eggs_proto::{InodeId, Quota, QuotaCharge, QuotaLimits, QuotaRule};

use crate::trees::Forest;
use crate::world::{ATTRIBUTES, World, rename};

const SEEDS: u64 = 30;
const STEPS: u64 = 40;

/// What a process does with the answers of shards.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Knowledge {
    /// It asks again for each check.
    Expires,
    /// It keeps them for ever. This is a bug, which the test must see.
    Stays,
}

/// Counts everything below a directory by walking through it.
fn count(world: &World, dir: InodeId) -> QuotaCharge {
    let entries = world.list(dir).into_iter();
    entries.fold(QuotaCharge::default(), |sum, (_, inode)| {
        let one = size(world, inode);
        QuotaCharge {
            bytes: sum.bytes + one.bytes,
            files: sum.files + one.files,
            old_bytes: 0,
        }
    })
}

/// What a file or a tree adds to the directory that gets it.
fn size(world: &World, inode: InodeId) -> QuotaCharge {
    if inode.is_directory() {
        let below = count(world, inode);
        return QuotaCharge {
            files: below.files + 1,
            ..below
        };
    }
    let query = ShardQuery::Stat(StatInode { inode });
    let bytes = match world.query(inode.shard(), &query) {
        Ok(ShardReply::Attributes(found)) => found.size.into(),
        other => panic!("{other:?}"),
    };
    QuotaCharge {
        bytes,
        files: 1,
        old_bytes: 0,
    }
}

/// Whether a directory is another one or below it, found from above.
fn contains(world: &World, above: InodeId, dir: InodeId) -> bool {
    let mut below = world.list(above).into_iter();
    above == dir || below.any(|(_, inode)| inode.is_directory() && contains(world, inode, dir))
}

/// The verdict by definition.
fn exact(world: &World, quotas: &[Quota], demand: &QuotaDemand) -> QuotaVerdict {
    let charge_of = |name| {
        world
            .lookup(name)
            .map_or(QuotaCharge::default(), |inode| size(world, inode))
    };
    let (dir, from, charge) = match demand {
        QuotaDemand::Links { source, dir } => (*dir, None, charge_of(source)),
        QuotaDemand::Adds { dir, charge, .. } => (*dir, None, *charge),
        QuotaDemand::Moves { source, target, .. } => {
            (target.dir, Some(source.dir), charge_of(source))
        }
    };
    let counts = |quota: &&Quota| {
        contains(world, quota.dir, dir)
            && !from.is_some_and(|from| contains(world, quota.dir, from))
    };
    let fits = |quota: &Quota| {
        let used = count(world, quota.dir);
        let under = |used: u128, more: u128, limit: Option<u64>| {
            more == 0 || used + more <= limit.unwrap().into()
        };
        under(used.bytes, charge.bytes, quota.limits.bytes_max)
            && under(
                used.files.into(),
                charge.files.into(),
                quota.limits.files_max,
            )
    };
    if quotas.iter().filter(counts).all(fits) {
        QuotaVerdict::Fits
    } else {
        QuotaVerdict::Exceeds
    }
}

/// Quotas of some directories, slightly above their use.
fn some_quotas(forest: &mut Forest) -> Vec<Quota> {
    let mut quotas = Vec::new();
    for dir in forest.dirs.clone() {
        if forest.random.below(3) == 0 && contains(&forest.world, InodeId::ROOT, dir) {
            let used = count(&forest.world, dir);
            let more = forest.random.below(400) as u64;
            let limits = QuotaLimits {
                bytes_max: Some(used.bytes as u64 + more),
                files_max: Some(used.files + more % 4),
                counts_old: false,
            };
            quotas.push(Quota { dir, limits });
        }
    }
    quotas.sort_by_key(|quota| quota.dir);
    quotas
}

fn some_demand(forest: &mut Forest) -> QuotaDemand {
    let (entry, other): (EntryName, EntryName) = (forest.entry(), forest.entry());
    let operation: CdcOperation = rename(entry.clone(), other, Replace::Files);
    match QuotaDemand::of_transaction(&operation) {
        Some(moves) if forest.random.below(2) == 0 => moves,
        _ => QuotaDemand::Adds {
            dir: entry.dir,
            charge: QuotaCharge {
                bytes: forest.random.below(300) as u128,
                files: 1,
                old_bytes: 0,
            },
            rule: QuotaRule::Strict,
        },
    }
}

/// Returns how many verdicts were wrong, and how many refused.
fn run(seed: u64, knowledge: Knowledge) -> (usize, usize) {
    let (mut forest, mut view) = (Forest::new(seed), QuotaView::default());
    let (mut wrong, mut refused) = (0, 0);
    for step in 1..=STEPS {
        forest.act();
        forest.report_until_idle();
        let quotas = some_quotas(&mut forest);
        let demand = some_demand(&mut forest);
        let dirs = match &demand {
            QuotaDemand::Adds { dir, .. } => [*dir, *dir],
            QuotaDemand::Links { source, dir } => [source.dir, *dir],
            QuotaDemand::Moves { source, target, .. } => [source.dir, target.dir],
        };
        let is_there = |dir| contains(&forest.world, InodeId::ROOT, dir);
        if !dirs.into_iter().all(is_there) {
            continue; // the shard refuses changes of removed directories
        }
        let now = Duration::from_secs(step);
        let since = match knowledge {
            Knowledge::Expires => now,
            Knowledge::Stays => Duration::ZERO,
        };
        let mut check = QuotaCheck::new(demand.clone());
        let verdict = loop {
            let query = match check.evaluate(&view, &quotas, since) {
                Ok(verdict) => break verdict,
                Err(query) => query,
            };
            let (ShardQuery::Directory(DescribeDirectory { dir: inode })
            | ShardQuery::Tree(GetTreeTotals { dir: inode })
            | ShardQuery::Lookup(LookupName { dir: inode, .. })
            | ShardQuery::Stat(StatInode { inode })) = &query
            else {
                panic!("{query:?}")
            };
            let answer = forest.world.query(inode.shard(), &query);
            check.record_answer(&mut view, query, answer, now);
        };
        wrong += usize::from(verdict != exact(&forest.world, &quotas, &demand));
        refused += usize::from(verdict == QuotaVerdict::Exceeds);
    }
    (wrong, refused)
}

#[test]
fn verdicts_are_exact_and_a_stale_cache_is_caught() {
    let sum = |knowledge| {
        let runs = (0..SEEDS).map(|seed| run(seed, knowledge));
        runs.fold((0, 0), |sum, run| (sum.0 + run.0, sum.1 + run.1))
    };
    let (wrong, refused) = sum(Knowledge::Expires);
    assert_eq!(wrong, 0);
    assert!(refused > 100, "only {refused} verdicts refused something");
    let (wrong, _) = sum(Knowledge::Stays);
    assert!(wrong > 0, "the planted bug is not seen");
}

#[test]
fn charge_equals_the_growth_of_the_change() {
    for seed in 0..SEEDS {
        let mut forest = Forest::new(seed);
        for _ in 0..STEPS {
            forest.act();
            forest.report_until_idle();
            let entry = forest.entry();
            let shard = entry.dir.shard();
            let change = ShardChange::from(CreateFile {
                dir: entry.dir,
                name: entry.name,
                replace: Replace::Files,
                attributes: ATTRIBUTES,
                content: vec![1; forest.random.below(300)],
            });
            let store = forest.world.shards.entry(shard).or_default();
            let charge = eggs_shard::quota_charge(shard, store, &change).unwrap();
            let charge = charge.map_or(QuotaCharge::default(), |(_, charge)| charge);
            let before = count(&forest.world, InodeId::ROOT);
            let is_seen = contains(&forest.world, InodeId::ROOT, entry.dir);
            if forest.world.change(shard, change).is_err() || !is_seen {
                continue;
            }
            let after = count(&forest.world, InodeId::ROOT);
            assert_eq!(after.files, before.files + charge.files);
            assert_eq!(after.bytes.saturating_sub(before.bytes), charge.bytes);
        }
    }
}
