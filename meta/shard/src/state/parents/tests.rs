//! Totals and quotas follow files that change their size.

use eggs_machine::{MemoryStore, RestoredRow, Store as _};
use eggs_proto::fsck::{FindingCode, ShardFix};
use eggs_proto::shard::{
    CommitContent, ContentChange, GetTreeTotals, SettleTrees, ShardQuery, ShardReply, UnlinkFile,
    WatchFiles,
};
use eggs_proto::tree::{FileWatch, TreeReport, TreeTotals};
use eggs_proto::{InodeId, InodeKind, QuotaRule, ShardId, Time};

use crate::invariants::check;
use crate::testing::{Bench, ROOT, directory_id, name};
use crate::trees::{TreeWork, pending_work};

const SHARD: ShardId = ShardId(0);

fn growth(file: InodeId, bytes: usize) -> CommitContent {
    CommitContent {
        file,
        draft: None,
        client: 1,
        change: ContentChange::Append(vec![1; bytes]),
        mtime: None,
        quota: QuotaRule::Strict,
    }
}

fn grow(bench: &mut Bench, file: InodeId, bytes: usize) {
    bench.change(growth(file, bytes)).unwrap();
}

fn totals(bench: &Bench) -> TreeTotals {
    let reply = bench.query(&ShardQuery::Tree(GetTreeTotals { dir: ROOT }));
    reply.unwrap().try_into().unwrap()
}

fn work(bench: &Bench) -> TreeWork {
    pending_work(SHARD, &bench.store, 100).unwrap()
}

fn watch(bench: &mut Bench, dir: InodeId, file: InodeId) -> TreeReport {
    let files = vec![(dir, file)];
    match bench.serve(WatchFiles { files }) {
        Ok(ShardReply::Watched(reports)) => reports[0],
        other => panic!("{other:?}"),
    }
}

fn charged(bench: &Bench, file: InodeId) -> Option<InodeId> {
    let charge = crate::quota_charge(SHARD, &bench.store, &growth(file, 1).into());
    let (dir, charge) = charge.unwrap()?;
    assert_eq!(charge.bytes + charge.old_bytes, 1);
    (charge.bytes > 0).then_some(dir)
}

#[test]
fn growth_counts_as_current_or_as_old() {
    let mut bench = Bench::new();
    let file = bench.create_file("f");
    let size = totals(&bench).current.bytes;
    grow(&mut bench, file, 10);
    assert_eq!(totals(&bench).current.bytes, size + 10);
    assert_eq!(charged(&bench, file), Some(ROOT));
    let unlink = UnlinkFile::new(ROOT, name("f"));
    bench.change(unlink).unwrap();
    grow(&mut bench, file, 5);
    let TreeTotals { current, old } = totals(&bench);
    assert_eq!((current.bytes, old.bytes), (0, size + 15));
    assert_eq!(charged(&bench, file), None);
    assert!(work(&bench).is_empty());
}

#[test]
fn a_watcher_gets_a_later_report_after_growth() {
    let mut bench = Bench::new();
    let (file, dir) = (bench.create_file("f"), directory_id(ShardId(3), 1));
    let first = watch(&mut bench, dir, file);
    assert!(work(&bench).is_empty());
    grow(&mut bench, file, 10);
    let next = work(&bench).reports[0];
    assert_eq!((next.parent, next.child), (dir, file));
    assert_eq!(next.totals.current.bytes, first.totals.current.bytes + 10);
    assert!(next.version > first.version);
    let gone = InodeId::new(InodeKind::File, SHARD, 999);
    assert_eq!(watch(&mut bench, dir, gone).totals, TreeTotals::default());
}

#[test]
fn a_late_report_does_not_stand_in_for_a_new_watch() {
    let mut bench = Bench::new();
    let file = InodeId::new(InodeKind::File, ShardId(3), 1);
    bench.give_name("f", file);
    let FileWatch { version, .. } = work(&bench).wanted[0];
    let report = TreeReport {
        parent: ROOT,
        child: file,
        version: Time(1),
        totals: TreeTotals::default(),
    };
    for (wanted, left) in [(Time(version.0 - 1), 1), (version, 0)] {
        let settle = SettleTrees {
            watched: vec![(wanted, report)],
            ..SettleTrees::default()
        };
        bench.serve(settle).unwrap();
        assert_eq!(work(&bench).wanted.len(), left);
    }
}

#[test]
fn a_restored_shard_reports_and_watches_again() {
    let mut bench = Bench::new();
    let (own, foreign) = (
        bench.create_file("f"),
        InodeId::new(InodeKind::File, ShardId(3), 1),
    );
    watch(&mut bench, directory_id(ShardId(3), 1), own);
    bench.give_name("g", foreign);
    let (now, mut restored) = (Time(1 << 45), MemoryStore::default());
    let rows = bench.store.iter();
    for (table, key, value) in rows.filter(|(table, ..)| *table != crate::keys::TREE_WANTED) {
        let mut put = |table, key: &[u8], value: &[u8]| restored.put(table, key, value);
        crate::restore::restore_row(now, RestoredRow { table, key, value }, &mut put).unwrap();
    }
    let work = pending_work(SHARD, &restored, 100).unwrap();
    assert_eq!((work.reports[0].child, work.reports[0].version), (own, now));
    assert_eq!(
        (work.wanted[0].file, work.wanted[0].version),
        (foreign, now)
    );
}

#[test]
fn fsck_finds_and_recount_restores_a_lost_holder() {
    let mut bench = Bench::new();
    let file = bench.create_file("f");
    bench.while_broken(|bench| {
        let mut state = crate::state::ShardState::new(
            SHARD,
            eggs_machine::ApplyContext::at(bench.now),
            &mut bench.store,
        )
        .unwrap();
        state
            .change_parents(file, |parents| parents.local.clear())
            .unwrap();
        let found = check(SHARD, &bench.store).unwrap();
        let codes: Vec<_> = found.iter().map(|found| found.code).collect();
        assert_eq!(codes, [FindingCode::TreeSums]);
        bench.fix(&ShardFix::Directory { dir: ROOT });
    });
    let before = totals(&bench).current.bytes;
    grow(&mut bench, file, 10);
    assert_eq!(totals(&bench).current.bytes, before + 10);
}
