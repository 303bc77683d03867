//! Restores a shard from a backup. No number is used twice, and each directory reports its totals
//! again.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

use eggs_machine::golden::load;
use eggs_machine::{
    ApplyContext, MemoryStore, Outcome, RestoredRow, StateMachine, Store, StoreRead,
};
use eggs_proto::shard::{CreateFile, ListDirectory, NewDentry, Replace, ShardQuery, ShardReply};
use eggs_proto::{InodeId, Name, NewAttributes, Refusal, ShardId, Time, decode, encode};
use eggs_shard::trees::pending_work;
use eggs_shard::{QueryContext, ShardCommand, ShardMachine, answer_query, keys};

const SHARD: ShardId = ShardId(0);
const MACHINE: ShardMachine = ShardMachine { shard: SHARD };
/// A time after all times in the golden state.
const NOW: Time = Time(1 << 45);

fn golden() -> MemoryStore {
    load(include_str!("../../../golden/form-1/shard.txt"))
}

/// Copies a shard into a restored one.
fn restored(from: &MemoryStore) -> MemoryStore {
    let mut filled = MemoryStore::default();
    for (table, key, value) in from.iter() {
        let row = RestoredRow { table, key, value };
        let mut put = |table, key: &[u8], value: &[u8]| filled.put(table, key, value);
        MACHINE.restore_row(NOW, row, &mut put).unwrap();
    }
    filled
}

/// Creates a file and returns its inode.
fn next_file(store: &mut MemoryStore) -> InodeId {
    let change = CreateFile {
        dir: InodeId::ROOT,
        name: Name::new("the next one").unwrap(),
        replace: Replace::Never,
        attributes: NewAttributes::new(0o644, 0, 0),
        content: Vec::new(),
    };
    let map = eggs_proto::ClusterMap::default();
    let context = eggs_shard::PrepareContext {
        cut_epoch: 0,
        map: &map,
        keys: &|_| None,
        topology: &eggs_proto::redundancy::Topology::from_map(&map),
        weights: &eggs_shard::DiskWeights::ALL_FULL,
        entropy: [7; 32],
        origin: eggs_proto::hello::PeerRole::Client,
        now: NOW,
    };
    let command: ShardCommand = eggs_shard::prepare_command(SHARD, store, &context, change.into())
        .unwrap()
        .unwrap();
    let context = ApplyContext::at(NOW);
    let outcome = MACHINE.apply(store, context, &encode(&command)).unwrap();
    let Outcome::Accepted(reply) = outcome else {
        panic!("{outcome:?}")
    };
    match decode::<Result<ShardReply, Refusal>>(&reply)
        .unwrap()
        .unwrap()
    {
        ShardReply::Published(NewDentry { inode, .. }) => inode,
        other => panic!("{other:?}"),
    }
}

#[test]
fn no_number_is_given_twice_after_restores_of_one_backup() {
    for backup in [golden(), MemoryStore::default()] {
        let after_restore = |date| {
            let mut store = restored(&backup);
            MACHINE.skip_ids(&mut store, Time(date)).unwrap();
            next_file(&mut store).counter()
        };
        let before = next_file(&mut backup.clone()).counter();
        assert_eq!(after_restore(0) - before, 1 << 32, "with a wrong clock");
        let today = 1_800_000_000_000;
        assert!(after_restore(today + 1000) > after_restore(today) + 1000);
    }
}

#[test]
fn restored_directories_report_again_with_later_versions() {
    let mut filled = restored(&golden());
    let inodes = golden();
    let directories = inodes.iter().filter(|(table, key, _)| {
        let inode = |key: &[u8]| InodeId::try_from(u64::from_be_bytes(key.try_into().unwrap()));
        *table == keys::INODES && inode(key).is_ok_and(|i| i.is_directory() && i != InodeId::ROOT)
    });
    let work = pending_work(SHARD, &filled, 1000).unwrap();
    let count = directories.count();
    assert!(count > 0, "the golden state has directories");
    assert_eq!(work.local.len(), count);

    // Without these rows, the parents seem to be on other shards.
    for (table, key, _) in inodes.iter().filter(|row| row.0 == keys::TREE_CHILDREN) {
        filled.delete(table, key);
    }
    let work = pending_work(SHARD, &filled, 1000).unwrap();
    assert_eq!(work.reports.len(), count);
    assert!(work.reports.iter().all(|report| report.version == NOW));
    assert!(work.gone.iter().all(|(_, version)| *version == NOW));
}

#[test]
fn emptiness_is_detected_and_a_restored_shard_lists_the_same() {
    assert!(MACHINE.is_empty(&MemoryStore::default()).unwrap());
    assert!(!MACHINE.is_empty(&golden()).unwrap());
    let ask = |store: &dyn StoreRead| {
        let context = QueryContext {
            keys: &|_| None,
            origin: eggs_proto::hello::PeerRole::Client,
            now: NOW,
        };
        let (after, limit) = (None, 100);
        let dir = InodeId::ROOT;
        answer_query(
            SHARD,
            store,
            &context,
            &ShardQuery::List(ListDirectory { dir, after, limit }),
        )
        .unwrap()
    };
    assert_eq!(ask(&restored(&golden())), ask(&golden()));
}
