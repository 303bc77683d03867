//! Recalls and leases, with the state of a real shard.

use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    ContentChange, DestroyTransient, DraftAccess, DraftEnding, EndDraft, Lease, LeaseDetail,
    LeasedFile, LeasedNames, ListDirectory, ListExtents, LockKind, LockRange, LockSpace,
    LookupName, NewContent, SetLocks, ShardChange, ShardQuery, StatInode, TestLock, UnlinkFile,
    WalkPath,
};
use eggs_proto::{DRAFT_MS, RECALL_POLL_MS};

use super::LeaderStep::{Recall, Serve, Wait};
use super::recalls::OWNERS_MAX;
use super::*;
use crate::testing::{Bench, ROOT, commit, name, place, terms};

/// The owner in [`terms`].
const OWNER: u64 = 5;
const OTHER: u64 = 6;
const MS: Duration = Duration::from_millis(1);

/// A shard with a draft of the new name `f`.
struct DraftBench {
    bench: Bench,
    leader: ShardLeader,
    draft: NewContent,
    now: Instant,
    leads_since: Instant,
    /// Whether requests accept long leases, as which owner.
    recall_owner: Option<u64>,
    detail: LeaseDetail,
}

fn view(bench: &Bench) -> ShardView<'_> {
    ShardView {
        shard: ROOT.shard(),
        store: &bench.store,
        steady: bench.now,
    }
}

impl DraftBench {
    fn new() -> Self {
        let mut bench = Bench::new();
        let draft = bench.inline_content(b"new");
        bench.save(&draft, terms(place("f"), None)).unwrap();
        Self {
            bench,
            leader: ShardLeader::new(ROOT.shard(), 1000),
            draft,
            now: Instant::now(),
            leads_since: Instant::now(),
            recall_owner: None,
            detail: LeaseDetail::Extents,
        }
    }

    fn query_as(&self, origin: PeerRole, query: &ShardQuery) -> Option<PendingRequest> {
        let (sender, reply) = (QuerySender::Peer(origin), self.bench.query(query).ok());
        PendingRequest::for_query(view(&self.bench), sender, query, reply.as_ref()).unwrap()
    }

    /// A lookup of `f` that has arrived, and its first step.
    fn lookup(&mut self) -> (PendingRequest, LeaderStep) {
        let mut pending = self.query_as(PeerRole::Client, &lookup("f")).unwrap();
        let step = self.step(&mut pending);
        (pending, step)
    }

    fn change(&mut self, client: u64, change: &ShardChange) -> (PendingRequest, LeaderStep) {
        let pending =
            PendingRequest::for_change(view(&self.bench), self.leads_since, client, change);
        let mut pending = pending.unwrap();
        let step = self.step(&mut pending);
        (pending, step)
    }

    /// Runs a change of the owner, which never waits.
    fn change_as_owner(&mut self, change: impl Into<ShardChange>) {
        let change = change.into();
        let (pending, step) = self.change(OWNER, &change);
        assert_eq!(step, Serve);
        self.bench.change(change).unwrap();
        self.leader
            .finish_request(self.now, pending, ChangeOutcome::Applied);
    }

    fn poll(&mut self, answered: Option<RecallId>) -> (PendingRequest, LeaderStep) {
        let owner = OWNER;
        let mut pending = PendingRequest::for_poll(RecallRequest { owner, answered }, RECALL);
        let step = self.step(&mut pending);
        (pending, step)
    }

    /// Polls, and expects a recall.
    fn recalled(&mut self, answered: Option<RecallId>) -> Option<RecallId> {
        match self.poll(answered).1 {
            Recall(Some(recall)) => Some(recall.id),
            other => panic!("{other:?}"),
        }
    }

    fn step(&mut self, pending: &mut PendingRequest) -> LeaderStep {
        let store = &self.bench.store;
        self.leader.step_request(self.now, store, pending).unwrap()
    }

    fn is_woken(&mut self, step: LeaderStep) -> bool {
        matches!(step, Wait(ticket, _) if self.leader.take_woken().contains(&ticket))
    }

    fn lease(&mut self, client: u64) -> Option<Lease> {
        let (epoch, until) = ((1, 0), self.now + LEASE_MAX);
        let wanted = LeaseRequest {
            client,
            dir: ROOT,
            known: 0,
            names_max: 10,
            detail: self.detail,
            recall_owner: self.recall_owner,
        };
        let window = LeadershipWindow { epoch, until };
        match (self.leader).grant_lease(self.now, view(&self.bench), window, &wanted) {
            Ok(Ok(ShardReply::Leased(lease))) => lease,
            other => panic!("{other:?}"),
        }
    }

    fn is_granted(&mut self, client: u64) -> bool {
        self.lease(client).is_some()
    }

    /// The files that a lease of the owner covers.
    fn covered(&mut self) -> Vec<LeasedFile> {
        let LeasedNames::All(names) = self.lease(OWNER).unwrap().names else {
            panic!("the directory is small");
        };
        names.into_iter().filter_map(|name| name.file).collect()
    }

    fn end(&self) -> EndDraft {
        EndDraft {
            file: self.draft.file,
            cookie: self.draft.cookie,
            ending: DraftEnding::Show,
            new_name: Some(place("f")),
            is_unrecalled: false,
        }
    }
}

fn lookup(text: &str) -> ShardQuery {
    let (dir, name) = (ROOT, name(text));
    ShardQuery::Lookup(LookupName { dir, name })
}

#[test]
fn only_queries_of_clients_that_depend_on_a_draft_wait() {
    let mut b = DraftBench::new();
    let (dir, old) = (b.bench.create_directory("d", 9), b.bench.create_file("old"));
    let (next, below) = (b.bench.inline_content(b"1"), b.bench.inline_content(b"2"));
    b.bench.save(&next, terms(place("old"), Some(old))).unwrap();
    let name = name("g");
    let entry = eggs_proto::cdc::EntryName { dir, name };
    b.bench.save(&below, terms(entry, None)).unwrap();
    let walk = |path: &str| {
        ShardQuery::Walk(WalkPath {
            dir: ROOT,
            names: path.split('/').map(crate::testing::name).collect(),
        })
    };
    let extents = |version: Option<InodeId>| {
        ShardQuery::Extents(ListExtents {
            file: old,
            offset: 0,
            limit: 1,
            cookie: None,
            version,
        })
    };
    let (after, limit) = (None, 1);
    for (query, waits) in [
        (lookup("f"), true),
        (lookup("old"), true),
        (lookup("g"), false),
        (walk("f"), true),
        (walk("old"), true),
        (walk("d/g"), true),
        (walk("d/f"), false),
        (walk("d"), false),
        (ShardQuery::List(ListDirectory { dir, after, limit }), true),
        (ShardQuery::Stat(StatInode { inode: old }), true),
        (ShardQuery::Stat(StatInode { inode: dir }), false),
        (extents(None), true),
        (extents(Some(old)), false),
    ] {
        let pending = b.query_as(PeerRole::Client, &query);
        assert_eq!(pending.is_some(), waits, "{query:?}");
        assert!(b.query_as(PeerRole::Server, &query).is_none());
    }
}

#[test]
fn a_change_waits_for_the_drafts_of_other_clients_only() {
    let mut b = DraftBench::new();
    let (dir, name, expected) = (ROOT, name("f"), None);
    let unlink = ShardChange::from(UnlinkFile {
        dir,
        name,
        expected,
    });
    assert_eq!(b.change(OWNER, &unlink).1, Serve);
    assert!(matches!(b.change(OTHER, &unlink).1, Wait(..)));
}

#[test]
fn request_waits_for_the_answer_to_a_later_recall() {
    let mut b = DraftBench::new();
    let (mut early, waits) = b.lookup();
    let first = b.recalled(None); // the owner begins to poll only now
    let (mut late, _) = b.lookup();
    b.leader.take_woken();
    let second = b.recalled(first);
    assert!(b.is_woken(waits));
    assert_eq!(b.step(&mut early), Serve);
    assert!(matches!(b.step(&mut late), Wait(..)));
    assert!(matches!(b.poll(second).1, Wait(..)));
    assert_eq!(b.step(&mut late), Serve);
}

#[test]
fn a_poll_ends_with_a_recall_or_after_its_time() {
    let mut b = DraftBench::new();
    let (mut poll, _) = b.poll(None);
    b.now += Duration::from_millis(RECALL_POLL_MS);
    assert_eq!(b.step(&mut poll), Recall(None));
    let (mut poll, waits) = b.poll(None);
    let _reader = b.lookup();
    assert!(b.is_woken(waits));
    assert!(matches!(b.step(&mut poll), Recall(Some(_))));
}

#[test]
fn a_recall_of_another_leader_is_no_answer() {
    let mut b = DraftBench::new();
    let (mut reader, _) = b.lookup();
    for foreign in [1, 1 << 40, u64::MAX] {
        b.recalled(Some(RecallId(foreign)));
        assert!(matches!(b.step(&mut reader), Wait(..)));
    }
}

#[test]
fn the_end_of_a_draft_wakes_its_readers() {
    let mut b = DraftBench::new();
    let (mut reader, waits) = b.lookup();
    b.change_as_owner(b.end());
    assert!(b.is_woken(waits));
    assert_eq!(b.step(&mut reader), Serve);
}

#[test]
fn silent_owner_causes_no_wait_until_its_next_poll_or_save() {
    let mut b = DraftBench::new();
    let silent_at = b.now + RECALL;
    let (cancelled, _) = b.lookup();
    b.now += RECALL / 2;
    b.leader
        .finish_request(b.now, cancelled, ChangeOutcome::Dropped);
    let (mut again, step) = b.lookup();
    assert!(matches!(step, Wait(_, until) if until == silent_at));
    b.now = silent_at;
    assert_eq!(b.step(&mut again), Serve);
    assert_eq!(b.lookup().1, Serve);
    b.recalled(None);
    assert!(matches!(b.lookup().1, Wait(..)));
    b.now += RECALL;
    assert_eq!(b.lookup().1, Serve);
    let mut save = commit(b.draft.file, ContentChange::Append(b"more".to_vec()));
    save.draft = Some(DraftAccess {
        cookie: b.draft.cookie,
        at_deadline: DraftEnding::Show,
    });
    b.change_as_owner(save);
    assert!(matches!(b.lookup().1, Wait(..)));
}

#[test]
fn a_draft_prevents_the_leases_of_other_clients() {
    let mut b = DraftBench::new();
    assert!(!b.is_granted(OTHER));
    assert!(b.is_granted(OWNER));
    b.change_as_owner(b.end());
    assert!(b.is_granted(OTHER));
}

#[test]
fn the_deadline_of_a_draft_waits_for_the_lease_of_its_owner() {
    let mut b = DraftBench::new();
    b.bench.wait_ms(DRAFT_MS);
    assert!(b.is_granted(OWNER));
    let file = b.draft.file;
    let (mut collector, _) = b.change(OTHER, &DestroyTransient { file }.into());
    b.now += LEASE_MAX - MS;
    assert!(matches!(b.step(&mut collector), Wait(..)));
    b.now += MS;
    assert_eq!(b.step(&mut collector), Serve);
}

#[test]
fn a_change_of_a_file_waits_for_the_lease_of_its_directory() {
    let mut b = DraftBench::new();
    b.change_as_owner(b.end());
    let [
        LeasedFile {
            attributes,
            extents: Some(extents),
        },
    ] = &b.covered()[..]
    else {
        panic!("the lease covers the file");
    };
    assert_eq!((attributes.size, extents.len()), (3, 1));
    let append = commit(attributes.inode, ContentChange::Append(b"more".to_vec()));
    let (mut pending, step) = b.change(OTHER, &append.into());
    assert!(matches!(step, Wait(..)));
    b.now += LEASE_MAX;
    assert_eq!(b.step(&mut pending), Serve);
}

#[test]
fn a_lease_leaves_out_files_with_a_draft_or_a_change_under_way() {
    let mut b = DraftBench::new();
    let file = b.bench.create_file("old");
    let append = commit(file, ContentChange::Append(b"more".to_vec()));
    let (pending, _) = b.change(OWNER, &append.into());
    assert_eq!(b.covered(), []);
    b.leader
        .finish_request(b.now, pending, ChangeOutcome::Dropped);
    assert_eq!(b.covered().len(), 1);
    let next = b.bench.inline_content(b"1");
    b.bench
        .save(&next, terms(place("old"), Some(file)))
        .unwrap();
    assert_eq!(b.covered(), []);
}

#[test]
fn the_table_of_owners_has_a_limit_and_empties_itself() {
    let (mut table, now, ticket) = (RecallTable::default(), Instant::now(), RequestTicket(1));
    for owner in 0..OWNERS_MAX as u64 {
        assert!(table.recall_owner(now, owner, ticket, &[]).is_some());
    }
    assert_eq!(table.recall_owner(now, u64::MAX, ticket, &[]), None);
    let later = now + Duration::from_millis(2 * DRAFT_MS);
    assert!(table.recall_owner(later, u64::MAX, ticket, &[]).is_some());
}

impl DraftBench {
    /// A directory with the file `f`, which the owner has asked for until it got a long lease.
    fn with_long_lease() -> Self {
        let mut b = Self::new();
        b.change_as_owner(b.end());
        b.recall_owner = Some(OWNER);
        assert_eq!([(); 3].map(|()| b.lease_and_record()), [(false, false); 3]);
        b.bench.wait_ms(UNCHANGED_MS + 1000);
        b.now = b.leads_since + LONG_LEASE;
        let steps = [(); 4].map(|()| b.lease_and_record());
        assert_eq!(
            steps,
            [(false, false), (false, false), (false, true), (true, false)]
        );
        b
    }

    /// Returns whether the owner gets a long lease, and whether the leader then makes a record.
    fn lease_and_record(&mut self) -> (bool, bool) {
        let is_long = u128::from(self.lease(OWNER).unwrap().ms) > LEASE_MAX.as_millis();
        let record = (self.leader).wanted_record(view(&self.bench), self.bench.now, ROOT);
        let made = record.unwrap().map(|it| self.bench.serve(it).unwrap());
        (is_long, made.is_some())
    }

    fn unlink(&mut self, client: u64) -> (PendingRequest, LeaderStep) {
        self.change(client, &unlink_f())
    }

    fn elect(&mut self) {
        (self.leader, self.leads_since) = (ShardLeader::new(ROOT.shard(), 5000), self.now);
    }
}

fn unlink_f() -> ShardChange {
    let (dir, name, expected) = (ROOT, name("f"), None);
    UnlinkFile {
        dir,
        name,
        expected,
    }
    .into()
}

#[test]
fn a_change_recalls_a_long_lease_and_then_waits_only_for_the_kernel() {
    let mut b = DraftBench::with_long_lease();
    let (mut change, waits) = b.unlink(OTHER);
    assert!(matches!(waits, Wait(_, until) if until == b.now + LONG_LEASE));
    let recall = b.recalled(None);
    assert!(matches!(b.step(&mut change), Wait(_, until) if until == b.now + LONG_LEASE));
    assert!(matches!(b.poll(recall).1, Wait(..)));
    assert!(b.is_woken(waits));
    assert!(matches!(b.step(&mut change), Wait(_, until) if until == b.now + LEASE_MAX));
    b.now += LEASE_MAX;
    assert_eq!(b.step(&mut change), Serve);
}

#[test]
fn a_silent_holder_delays_a_change_until_its_long_lease_ends() {
    let mut b = DraftBench::with_long_lease();
    let (mut change, _) = b.unlink(OTHER);
    b.now += LONG_LEASE - MS;
    assert!(matches!(b.step(&mut change), Wait(..)));
    b.now += MS;
    assert_eq!(b.step(&mut change), Serve);
}

#[test]
fn a_new_leader_waits_only_where_long_leases_may_exist() {
    let mut b = DraftBench::with_long_lease();
    b.change_as_owner(unlink_f());
    assert!(!b.lease_and_record().0, "the directory has changed");
    b.elect();
    let (_, waits) = b.unlink(OTHER);
    assert!(matches!(waits, Wait(_, until) if until == b.now + LONG_LEASE));
    b.bench.wait_ms(LONG_LEASE_MS + 1000);
    b.elect();
    assert_eq!(b.unlink(OTHER).1, Serve);
}

#[test]
fn a_client_gets_no_long_lease_during_its_own_change() {
    let mut b = DraftBench::with_long_lease();
    let (_change, step) = b.unlink(OWNER);
    assert_eq!(step, Serve);
    assert!(!b.lease_and_record().0);
}

#[test]
fn a_new_leader_publishes_a_closed_file_without_waiting_for_long_leases() {
    let mut b = DraftBench::with_long_lease();
    b.draft = b.bench.inline_content(b"new");
    b.bench.change(unlink_f()).unwrap();
    b.bench.save(&b.draft, terms(place("f"), None)).unwrap();
    b.elect();
    b.change_as_owner(b.end());
    assert!(matches!(b.unlink(OWNER).1, Wait(..)));
}

#[test]
fn a_path_lease_ends_with_the_answer_to_its_recall_and_has_no_quiet_time() {
    let mut it = DraftBench::new();
    it.detail = LeaseDetail::Path;
    assert!(it.is_granted(OTHER), "a draft does not prevent it");
    it.now += PASSAGE;
    it.change_as_owner(it.end());
    it.recall_owner = Some(OWNER);
    let mut answered = None;
    for _ in 0..3 {
        assert!(it.is_granted(OWNER));
        let (mut change, step) = it.unlink(OTHER);
        assert!(matches!(step, Wait(..)) && !it.is_granted(OWNER));
        answered = it.recalled(answered);
        drop(it.poll(answered));
        assert_eq!(it.step(&mut change), Serve);
        (it.leader).finish_request(it.now, change, ChangeOutcome::Applied);
    }
    it.recall_owner = None;
    assert!(!it.is_granted(OWNER), "it could not be recalled");
}

#[test]
fn a_request_that_meets_a_lock_waits_only_for_a_holder_that_answers_recalls() {
    let mut it = DraftBench::new();
    let file = InodeId::new(eggs_proto::InodeKind::File, ROOT.shard(), 77);
    let wanted = LockRange::whole(LockSpace::Flock, LockKind::Exclusive);
    let set = |client, locks: &[LockRange]| {
        ShardChange::SetLocks(SetLocks {
            file,
            client,
            continues: false,
            locks: locks.to_vec(),
        })
    };
    let (client, recallable) = (OTHER, [wanted, LockRange::RECALLABLE]);
    let test = ShardQuery::TestLock(TestLock {
        file,
        client,
        wanted,
    });
    it.change_as_owner(set(OWNER, &[wanted]));
    assert!(it.query_as(PeerRole::Client, &test).is_none());

    it.change_as_owner(set(OWNER, &recallable));
    assert!(it.query_as(PeerRole::Client, &test).is_some());
    assert_eq!(it.change(OTHER, &set(OTHER, &recallable)).1, Serve);
    let (mut change, step) = it.change(OTHER, &set(OTHER, &[wanted]));
    it.change_as_owner(set(OWNER, &[]));
    assert!(it.is_woken(step));
    assert_eq!(it.step(&mut change), Serve);
}
