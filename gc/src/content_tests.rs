//! Tests of the collector with drafts, and with files whose content changes.

use std::time::Duration;

use eggs_proto::block::DamagedBlock;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CommitContent, CommittedFile, ContentChange, DraftEnding, DraftTerms, KeepOld, LastContent,
    NewContent, NewTransient, RenewDraft, SaveDraft,
};
use eggs_proto::{DRAFT_MS, DiskId, DiskState, InodeId, QuotaRule, SHARD_COUNT};

use crate::drafts::DraftWatch;
use crate::pass::{self, PassMemory};
use crate::planning::RecentAttempts;
use crate::repair::{self, repair_blocks};
use crate::reported;
use crate::shard_reader::extent_at;
use crate::stats::{RepairStats, ScrubStats};
use crate::testing::{NEW, ROOT, TestCluster, at};

fn run<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().build().unwrap().block_on(future)
}

fn content(NewTransient { file, cookie }: NewTransient) -> NewContent {
    let last = LastContent::Proofs(Vec::new());
    NewContent { file, cookie, last }
}

fn terms(place: EntryName, replaces: Option<InodeId>, at_deadline: DraftEnding) -> DraftTerms {
    DraftTerms {
        owner: 7,
        place,
        replaces,
        at_deadline,
    }
}

/// Saves a draft of three blocks on the shard of root.
fn save(cluster: &TestCluster, terms: DraftTerms) -> NewTransient {
    let NewTransient { file, cookie } = cluster.store(ROOT);
    let save = SaveDraft {
        file,
        cookie,
        content: content(NewTransient { file, cookie }),
        attributes: NEW,
        ctime: None,
        terms,
        quota: QuotaRule::Strict,
    };
    cluster.must(file.shard(), save);
    NewTransient { file, cookie }
}

/// Gives a file on the shard of root new content.
fn replace(cluster: &TestCluster, file: InodeId, place: EntryName) -> CommittedFile {
    let change = ContentChange::Replace {
        base: None,
        content: content(cluster.store(ROOT)),
        place,
        keep: KeepOld::Always,
    };
    let commit = CommitContent {
        file,
        draft: None,
        client: 7,
        change,
        mtime: None,
        quota: QuotaRule::Strict,
    };
    cluster.must(file.shard(), commit).try_into().unwrap()
}

/// A file on the shard of root with the name `f` in a directory of another shard.
fn moved_file(cluster: &TestCluster) -> (InodeId, InodeId) {
    let (dir, file) = (cluster.mkdir(ROOT, "d", 9), cluster.write(ROOT, "f"));
    cluster.begin_move(ROOT, dir, "f");
    cluster.end_transaction();
    (dir, file)
}

#[test]
fn a_pass_ends_drafts_as_their_terms_say() {
    let cluster = TestCluster::new();
    let (dir, file) = moved_file(&cluster);
    let NewTransient {
        file: published, ..
    } = save(&cluster, terms(at(ROOT, "new"), None, DraftEnding::Show));
    let NewTransient { file: local, .. } = save(
        &cluster,
        terms(at(ROOT, "half"), None, DraftEnding::SetAside),
    );
    let foreign = terms(at(dir, "f"), Some(file), DraftEnding::SetAside);
    let NewTransient { file: foreign, .. } = save(&cluster, foreign);
    let mut memory = PassMemory::default();
    assert_eq!(run(pass::run_pass(&cluster, &mut memory)).stats.drafts, 0);
    cluster.wait_ms(DRAFT_MS);
    let stats = run(pass::run_pass(&cluster, &mut memory)).stats;
    assert_eq!((stats.drafts, stats.files, stats.failure), (3, 0, None));
    assert_eq!(cluster.lookup(ROOT, "new"), Some(published));
    assert_eq!(cluster.only_version(ROOT).inode, local);
    assert_eq!(cluster.only_version(dir).inode, foreign);
    assert_eq!(cluster.lookup(dir, "f"), Some(file));
    assert_eq!((cluster.usage().transients, cluster.violations()), (0, 0));
}

/// Runs the loop for drafts for some seconds. Returns the second in which it has ended a draft.
fn watch(
    cluster: &TestCluster,
    watch: &mut DraftWatch,
    seconds: std::ops::Range<u64>,
) -> Option<u64> {
    seconds.into_iter().find(|second| {
        cluster.wait_ms(1000);
        let stats = run(watch.visit_due_shards(cluster, Duration::from_secs(*second)));
        assert_eq!(stats.failure, None);
        stats.drafts > 0
    })
}

#[test]
fn the_loop_ends_a_draft_soon_after_its_deadline() {
    for saved in [1, 4, 5, 6, 19] {
        let (cluster, mut drafts) = (TestCluster::new(), DraftWatch::default());
        assert_eq!(watch(&cluster, &mut drafts, 0..saved), None);
        assert_eq!(cluster.queries.get(), SHARD_COUNT as u64, "one look");
        let NewTransient { file, .. } =
            save(&cluster, terms(at(ROOT, "f"), None, DraftEnding::Show));
        let ended = watch(&cluster, &mut drafts, saved..60).unwrap();
        assert!((15..=20).contains(&(ended + 1 - saved)), "{saved} {ended}");
        assert_eq!(cluster.lookup(ROOT, "f"), Some(file));
    }
}

#[test]
fn the_loop_leaves_renewed_drafts_and_other_transient_files() {
    let (cluster, mut drafts) = (TestCluster::new(), DraftWatch::default());
    cluster.begin(ROOT);
    cluster.wait_ms(eggs_proto::TRANSIENT_MS);
    let terms = terms(at(ROOT, "f"), None, DraftEnding::Show);
    let NewTransient { file, cookie } = save(&cluster, terms.clone());
    for second in (0..60).step_by(10) {
        let terms = terms.clone();
        cluster.must(
            file.shard(),
            RenewDraft {
                file,
                cookie,
                terms,
            },
        );
        assert_eq!(watch(&cluster, &mut drafts, second..second + 10), None);
    }
    assert_eq!(cluster.usage().transients, 2);
    assert!(watch(&cluster, &mut drafts, 60..70).is_some());
    assert_eq!(cluster.usage().transients, 1);
}

#[test]
fn the_loop_sets_aside_an_old_version_that_the_client_has_left() {
    let (cluster, mut drafts) = (TestCluster::new(), DraftWatch::default());
    let (dir, file) = moved_file(&cluster);
    let away = replace(&cluster, file, at(dir, "f")).away;
    assert!(watch(&cluster, &mut drafts, 0..30).is_some());
    assert_eq!(Some(cluster.only_version(dir).inode), away);
    assert_eq!(cluster.violations(), 0);
}

fn repair(cluster: &TestCluster) -> RepairStats {
    let timeout = Duration::from_secs(600);
    run(repair::run_pass(
        cluster,
        timeout,
        &mut Default::default(),
        &|_| {},
    ))
}

fn is_on(cluster: &TestCluster, file: InodeId, disk_id: DiskId) -> bool {
    let blocks = cluster.blocks(file);
    blocks.iter().any(|block| block.disk_id == disk_id)
}

#[test]
fn blocks_of_a_draft_are_repaired_and_drained() {
    let cluster = TestCluster::new();
    let NewTransient { file, .. } = save(&cluster, terms(at(ROOT, "f"), None, DraftEnding::Show));
    let blocks = cluster.blocks(file);
    cluster.lose(blocks[0].disk_id);
    assert_eq!(repair(&cluster).blocks, 1);
    cluster.set_state(blocks[1].disk_id, DiskState::Decommissioned);
    assert_eq!(repair(&cluster).blocks, 1);
    assert!(!is_on(&cluster, file, blocks[0].disk_id));
    assert!(!is_on(&cluster, file, blocks[1].disk_id));
    assert_eq!(cluster.violations(), 0);
}

/// The file gets new content before each request of the pass in turn.
#[test]
fn repair_follows_blocks_into_an_old_version() {
    let lose_a_block = || {
        let cluster = TestCluster::new();
        let file = cluster.write(ROOT, "f");
        let lost = cluster.blocks(file)[0].disk_id;
        cluster.lose(lost);
        (cluster, file, lost)
    };
    let (cluster, ..) = lose_a_block();
    repair(&cluster);
    let requests = cluster.queries.get() + cluster.changes.get();
    // The other requests go to the 255 other shards.
    for before in (requests - 266..requests - 252).chain(requests - 6..requests) {
        let (cluster, file, lost) = lose_a_block();
        let deed = move |cluster: &TestCluster| _ = replace(cluster, file, at(ROOT, "f"));
        cluster.meanwhile.replace(vec![(before, Box::new(deed))]);
        for _ in 0..2 {
            let stats = repair(&cluster);
            assert_eq!((stats.failure, stats.beyond), (None, 0), "{before}");
        }
        assert!(!is_on(&cluster, cluster.only_version(ROOT).inode, lost));
    }
}

/// Replaces a file before the collector's next request but `after`, and erases its old blocks.
fn replace_and_erase(cluster: &TestCluster, file: InodeId, after: u64) {
    let old = cluster.blocks(file).into_iter().map(|block| block.block);
    cluster.rotten.borrow_mut().extend(old);
    let next = cluster.queries.get() + cluster.changes.get();
    let deed = move |cluster: &TestCluster| _ = replace(cluster, file, at(ROOT, "f"));
    cluster
        .meanwhile
        .replace(vec![(next + after, Box::new(deed))]);
}

#[test]
fn erased_blocks_of_replaced_content_are_no_damage() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let extent = run(extent_at(&cluster, file, 0)).unwrap().unwrap();
    replace_and_erase(&cluster, file, 0);
    let mut stats = RepairStats::default();
    run(repair_blocks(&cluster, file, &extent, &[0], &mut stats));
    assert_eq!(stats, RepairStats::default());

    let block = cluster.blocks(file)[0];
    cluster.reported.borrow_mut().push(DamagedBlock {
        disk_id: block.disk_id,
        block: block.block,
        file,
        offset: 0,
    });
    replace_and_erase(&cluster, file, 1);
    let mut attempts = RecentAttempts::default();
    let stats = run(reported::run_round(
        &cluster,
        &cluster.servers_with_damage(),
        &mut attempts,
        Duration::ZERO,
    ));
    assert_eq!(cluster.checked.borrow().len(), 1);
    assert_eq!(stats, ScrubStats::default());
}

#[test]
fn merged_blocks_are_erased_only_after_their_forward_is_stored() {
    let cluster = TestCluster::new();
    let file = cluster.write(ROOT, "f");
    let size = run(extent_at(&cluster, file, 0)).unwrap().unwrap().size;
    let change = ContentChange::Extend {
        base: eggs_proto::ContentStamp {
            version: file,
            size,
        },
        start: 0,
        content: content(cluster.store(ROOT)),
    };
    let commit = CommitContent {
        file,
        draft: None,
        client: 7,
        change,
        mtime: None,
        quota: QuotaRule::Strict,
    };
    cluster.must(file.shard(), commit);
    let collect = || run(pass::run_pass(&cluster, &mut PassMemory::default())).stats;
    cluster.forwards.replace(None);
    assert_eq!((collect().failures, cluster.erased.borrow().len()), (1, 0));
    cluster.forwards.replace(Some(Vec::new()));
    assert_eq!(collect().blocks, 3);
    // The shard has forgotten the forward, so further garbage does not bring it again.
    cluster.begin(ROOT);
    cluster.wait_ms(2 * eggs_proto::TRANSIENT_MS);
    assert_eq!(collect().blocks, 3);
    assert_eq!(cluster.forwards.take().map(|stored| stored.len()), Some(1));
}
