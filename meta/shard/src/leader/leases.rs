//! Directory leases: they let clients answer lookups from their own cache (ADR 49).
//!
//! A client with a lease answers lookups in the directory from its cache. Before another client
//! changes the directory, the leader waits until the lease has ended.
//!
//! Leases exist only in the leader's memory. An ordinary one ends within the leader lease: the time
//! in which no other replica can become leader. A long one may outlast it, so the record of its
//! directory warns the next leader. The leader recalls a long lease instead of waiting for its end.
//! See [Gray and Cheriton, 1989](https://doi.org/10.1145/74850.74870).
//!
//! The leader tracks a limited number of holders for each directory. All others share one lease,
//! which it cannot recall. So any number of clients may hold a lease, and a change waits for at
//! most one long lease.
//!
//! A second table of this type has the path leases, which cover less and end sooner (ADR 127).
//!
//! The module does no I/O. The caller passes the time and does the waiting.
//!
//! **Invariant:** while a lease lasts, the leader proposes changes of the directory only for the
//! client that holds it.
//! **Invariant:** a client whose lease keeps its number has missed no change by another client.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::Touched;
use eggs_proto::{CallError, CallResult, InodeId};

use super::grant::{LEASE_MAX, LONG_LEASE};

/// The largest number of directories with leases in one shard. Further requests get none.
const DIRECTORIES_MAX: usize = 4096;
/// The leader tracks so many holders of a directory. Further ones share a lease.
const HOLDERS_MAX: usize = 128;
/// A directory is worth a record of long leases once clients have asked for so many leases.
const REQUESTS_PER_RECORD: u32 = 3;
/// After a change had to wait for leases of a directory, the leader grants none for this time. The
/// time doubles with each wait in a row. A row ends when leases have lasted this long again.
const QUIET_MIN: Duration = Duration::from_secs(5);
const QUIET_MAX: Duration = Duration::from_secs(600);

/// What the leases of a table cover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LeaseScope {
    #[default]
    Directory,
    Path,
}

#[derive(Debug, Default)]
pub struct Leases {
    scope: LeaseScope,
    /// The leadership in which the leases were granted. Another replica may have led since.
    epoch: (u64, u64),
    directories: BTreeMap<InodeId, LeasedDirectory>,
    /// The number of pending changes that may alter any directory.
    any: u32,
    /// The number of changes begun so far. It numbers the changes.
    begun: u64,
    /// Set while the outcome of a change is unknown. The leader knows it once a change with at
    /// least this number is applied.
    undecided: Option<u64>,
    /// Replaces [`HOLDERS_MAX`].
    holders_max: Option<usize>,
}

#[derive(Debug, Default)]
struct LeasedDirectory {
    leases: Vec<ClientLease>,
    /// The number that each new lease gets, until anyone changes the directory. So a holder that
    /// the leader has forgotten, or has never tracked, can keep its cache.
    number: Option<u64>,
    /// The end of the lease that untracked holders share.
    shared_until: Option<Instant>,
    /// The clients with a pending change of the directory.
    changing: Vec<u64>,
    /// The start of the last wait for leases, and the number of waits in a row.
    waited: Option<(Instant, u32)>,
    /// The requests that got an ordinary lease for lack of a record.
    requests: u32,
}

#[derive(Clone, Copy, Debug)]
struct ClientLease {
    client: u64,
    /// The number of the lease. It changes if another client could have changed the directory.
    id: u64,
    until: Instant,
    /// Set when another client changes the directory. The next grant then gets a new number.
    last: bool,
    /// The owner that answers its recall, if there is one.
    recall_owner: Option<u64>,
}

/// A pending change. The caller returns it to [`Leases::end_change`].
#[derive(Debug)]
#[must_use]
pub struct Turn {
    client: u64,
    touched: Touched,
    number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    Applied,
    /// The change will never be in the log.
    Dropped,
    /// The change may still be applied.
    Unknown,
}

impl ChangeOutcome {
    /// Derives from the reply whether a change went through the log.
    pub const fn from_answer<T>(answer: &CallResult<T>) -> Self {
        match answer {
            Ok(_) => Self::Applied,
            // A refused change has no effect on the directory, logged or not.
            Err(
                CallError::Refused(_)
                | CallError::NotLeader { .. }
                | CallError::NotHosted
                | CallError::Overloaded
                | CallError::Malformed
                | CallError::Forbidden,
            ) => Self::Dropped,
            Err(CallError::Deadline | CallError::Unavailable(_)) => Self::Unknown,
        }
    }
}

/// The leader lease: until when no other replica can become leader.
#[derive(Clone, Copy, Debug)]
pub struct LeadershipWindow {
    /// Differs if another replica may have led meanwhile, or if the state was replaced.
    pub epoch: (u64, u64),
    /// The end of the leader lease.
    pub until: Instant,
}

impl LeasedDirectory {
    fn is_quiet(&self, now: Instant) -> bool {
        (self.waited).is_some_and(|(since, times)| now < quiet_until(since, times))
    }

    fn is_idle(&self, now: Instant) -> bool {
        let mut ends = self
            .leases
            .iter()
            .map(|it| it.until)
            .chain(self.shared_until);
        self.changing.is_empty() && !self.is_quiet(now) && ends.all(|until| until <= now)
    }
}

fn quiet_until(since: Instant, times: u32) -> Instant {
    let factor = 1 << times.saturating_sub(1).min(16);
    since + (QUIET_MIN * factor).min(QUIET_MAX)
}

impl Leases {
    /// A table of path leases. It grants them also after a change has had to wait.
    pub fn of_paths() -> Self {
        Self {
            scope: LeaseScope::Path,
            ..Self::default()
        }
    }

    /// Returns true if a change has lately had to wait for leases of a directory.
    pub fn is_quiet(&self, now: Instant, dir: InodeId) -> bool {
        (self.directories.get(&dir)).is_some_and(|it| it.is_quiet(now))
    }

    /// Tracks only so many holders of a directory. With a small number, a simulation of few clients
    /// meets shared leases.
    pub const fn limit_holders(&mut self, most: usize) {
        self.holders_max = Some(most);
    }

    /// Begins a change. From now on, only `client` can get a lease of the directories that the
    /// change may alter. [`Leases::recall_long`] tells when the caller may propose the change.
    pub fn begin_change(&mut self, now: Instant, client: u64, touched: Touched) -> Turn {
        self.begun += 1;
        for &dir in touched.named() {
            let directory = self.directories.entry(dir).or_default();
            directory.changing.push(client);
            end_others(directory, now, client);
        }
        if touched == Touched::Any {
            self.any += 1;
            let all = self.directories.values_mut();
            all.for_each(|directory| end_others(directory, now, client));
        }
        Turn {
            client,
            touched,
            number: self.begun,
        }
    }

    pub fn end_change(&mut self, now: Instant, pending: Turn, outcome: ChangeOutcome) {
        for &dir in pending.touched.named() {
            if let Some(directory) = self.directories.get_mut(&dir) {
                let mut changing = directory.changing.iter();
                if let Some(at) = changing.position(|client| *client == pending.client) {
                    directory.changing.swap_remove(at);
                }
                if directory.leases.is_empty() && directory.is_idle(now) {
                    self.directories.remove(&dir);
                }
            }
        }
        self.any -= u32::from(pending.touched == Touched::Any);
        match outcome {
            // The log is ordered. Each change that began earlier is applied by now, or never will
            // be.
            ChangeOutcome::Applied
                if self.undecided.is_some_and(|since| pending.number >= since) =>
            {
                self.undecided = None;
            }
            ChangeOutcome::Applied | ChangeOutcome::Dropped => {}
            ChangeOutcome::Unknown => self.undecided = Some(self.begun + 1),
        }
    }

    /// Grants or extends a lease and returns its number.
    ///
    /// The number is `id`, or the previous number if no other client could have changed the
    /// directory since. Returns `None` while another client changes the directory, and for a while
    /// after a change had to wait for leases.
    pub fn grant_lease(
        &mut self,
        now: Instant,
        leader: LeadershipWindow,
        client: u64,
        dir: InodeId,
        id: u64,
    ) -> Option<u64> {
        if leader.epoch != self.epoch {
            // Another leader may have changed any directory since.
            self.epoch = leader.epoch;
            for directory in self.directories.values_mut() {
                directory.leases.iter_mut().for_each(|it| it.last = true);
                directory.number = None;
            }
        }
        if self.any > 0 || self.undecided.is_some() || leader.until <= now {
            return None;
        }
        if self.directories.len() >= DIRECTORIES_MAX && !self.directories.contains_key(&dir) {
            self.directories
                .retain(|_, directory| !directory.is_idle(now));
            if self.directories.len() >= DIRECTORIES_MAX {
                return None;
            }
        }
        let directory = self.directories.entry(dir).or_default();
        let is_quiet = self.scope == LeaseScope::Directory && directory.is_quiet(now);
        if is_quiet || directory.changing.iter().any(|other| *other != client) {
            return None;
        }
        let (until, holders_max) = (leader.until, self.holders_max.unwrap_or(HOLDERS_MAX));
        // A lease during a change of its own holder gets a number that no other holder has.
        let is_steady = directory.changing.is_empty();
        let id = match is_steady {
            true => *directory.number.get_or_insert(id),
            false => id,
        };
        let held = directory.leases.iter_mut().find(|h| h.client == client);
        if let Some(held) = held {
            if held.last {
                (held.id, held.last) = (id, false);
            }
            held.until = held.until.max(until);
            return Some(held.id);
        }
        if directory.leases.len() >= holders_max {
            directory.leases.retain(|lease| lease.until > now);
        }
        if directory.leases.len() >= holders_max {
            is_steady.then_some(())?; // its own change would wait for the shared lease
            directory.shared_until = directory.shared_until.max(Some(until));
            return Some(id);
        }
        directory.leases.push(ClientLease {
            client,
            id,
            until,
            last: false,
            recall_owner: None,
        });
        Some(id)
    }

    /// Turns a lease that was just granted into a long one. Returns false if it stays as it is.
    pub fn make_long(&mut self, now: Instant, client: u64, dir: InodeId, owner: u64) -> bool {
        // A change under way may end the record of long leases sooner than this lease.
        let directory = self.directories.get_mut(&dir);
        let Some(directory) = directory.filter(|it| it.changing.is_empty()) else {
            return false;
        };
        let until = now + LONG_LEASE;
        match directory.leases.iter_mut().find(|it| it.client == client) {
            Some(held) => (held.until, held.recall_owner) = (until, Some(owner)),
            None => directory.shared_until = Some(until),
        }
        true
    }

    /// Lets a change recall a lease that was just granted, unless its holder is untracked.
    pub fn make_recallable(&mut self, client: u64, dir: InodeId, owner: u64) {
        let leases = self.directories.get_mut(&dir).map(|it| &mut it.leases);
        if let Some(held) = leases.into_iter().flatten().find(|it| it.client == client) {
            held.recall_owner = Some(owner);
        }
    }

    /// Counts a request that a long lease could have saved. Returns true if the directory is worth
    /// the commit of a record now.
    pub fn count_request(&mut self, dir: InodeId) -> bool {
        self.directories.get_mut(&dir).is_some_and(|directory| {
            directory.requests = (directory.requests + 1) % REQUESTS_PER_RECORD;
            directory.requests == 0
        })
    }

    /// Recalls the long leases that a change waits for. Returns the end of its wait.
    ///
    /// `recall` returns true if an owner has answered since the change began. Its kernel may still
    /// have answers, so its lease then ends like an ordinary one. A path lease ends at once.
    pub fn recall_long(
        &mut self,
        now: Instant,
        turn: &Turn,
        mut recall: impl FnMut(u64, InodeId) -> bool,
    ) -> Option<Instant> {
        let mut until = None;
        let ends = match self.scope {
            LeaseScope::Directory => now + LEASE_MAX,
            LeaseScope::Path => now,
        };
        let mut visit = |dir: InodeId, directory: &mut LeasedDirectory| {
            let leases = directory.leases.iter_mut();
            for lease in leases.filter(|it| it.client != turn.client && it.until > now) {
                if lease.recall_owner.is_some_and(|owner| recall(owner, dir)) {
                    (lease.until, lease.recall_owner) = (lease.until.min(ends), None);
                }
                until = until.max(Some(lease.until));
            }
            let is_awaited = |end: &Instant| *end > now && !planted(Bug::SharedLeaseNotAwaited);
            until = until.max(directory.shared_until.filter(is_awaited));
        };
        if turn.touched == Touched::Any {
            self.directories
                .iter_mut()
                .for_each(|(dir, it)| visit(*dir, it));
        }
        for dir in turn.touched.named() {
            if let Some(directory) = self.directories.get_mut(dir) {
                visit(*dir, directory);
            }
        }
        until
    }

    /// Grants leases of a directory again, although a change has had to wait for some.
    pub fn end_quiet_time(&mut self, dir: InodeId) {
        if let Some(directory) = self.directories.get_mut(&dir) {
            directory.waited = None;
        }
    }
}

/// Marks the leases of all other clients as their last ones.
fn end_others(directory: &mut LeasedDirectory, now: Instant, client: u64) {
    directory
        .leases
        .retain(|lease| lease.client == client || lease.until > now);
    let others = directory.leases.iter_mut();
    let others = others.filter(|lease| lease.client != client);
    let is_shared = directory.shared_until.is_some_and(|until| until > now);
    let mut is_first = directory.number.take().is_some() && is_shared;
    for lease in others {
        is_first |= !lease.last;
        lease.last = true;
    }
    if is_first {
        let is_in_a_row = |(since, times): &(_, _)| now < quiet_until(*since, *times) + QUIET_MIN;
        let times = (directory.waited.filter(is_in_a_row)).map_or(0, |(_, times)| times);
        directory.waited = Some((now, times.saturating_add(1)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIR: InodeId = InodeId::ROOT;
    const ONE: Touched = Touched::One(DIR);

    struct Table {
        leases: Leases,
        now: Instant,
    }

    impl Table {
        fn new() -> Self {
            Self {
                leases: Leases::default(),
                now: Instant::now(),
            }
        }

        fn begin(&mut self, client: u64) -> (Turn, Option<Instant>) {
            let turn = self.leases.begin_change(self.now, client, ONE);
            let until = self.leases.recall_long(self.now, &turn, |_, _| false);
            (turn, until)
        }

        fn grant(&mut self, client: u64, dir: InodeId) -> Option<u64> {
            let leader = LeadershipWindow {
                epoch: (1, 0),
                until: self.now + Duration::from_millis(400),
            };
            let id = client * 1000;
            self.leases.grant_lease(self.now, leader, client, dir, id)
        }
    }

    /// `client/core/src/leases/tests.rs` tests how lease and client cache work together.
    #[test]
    fn a_change_whose_outcome_is_unknown_is_decided_by_one_that_was_begun_later() {
        let mut table = Table::new();
        let (lost, _) = table.begin(1);
        let (beside, _) = table.begin(2);
        table
            .leases
            .end_change(table.now, lost, ChangeOutcome::Unknown);
        table
            .leases
            .end_change(table.now, beside, ChangeOutcome::Applied);
        assert_eq!(table.grant(3, DIR), None, "the lost one may come after it");
        let (refused, _) = table.begin(1);
        table
            .leases
            .end_change(table.now, refused, ChangeOutcome::Dropped);
        assert_eq!(table.grant(3, DIR), None, "that one never was in the log");
        let (later, _) = table.begin(1);
        table
            .leases
            .end_change(table.now, later, ChangeOutcome::Applied);
        assert!(table.grant(3, DIR).is_some());
    }

    #[test]
    fn contended_lease_is_withheld_with_growing_backoff() {
        let mut table = Table::new();
        let mut pause = QUIET_MIN;
        for _ in 0..10 {
            assert!(table.grant(1, DIR).is_some());
            let (pending, until) = table.begin(2);
            assert!(until.is_some_and(|until| until > table.now));
            table
                .leases
                .end_change(table.now, pending, ChangeOutcome::Applied);
            table.now += pause - Duration::from_millis(1);
            assert_eq!(table.grant(1, DIR), None);
            table.now += Duration::from_millis(1);
            pause = (pause * 2).min(QUIET_MAX);
        }
    }

    #[test]
    fn fix_waits_for_all_leases_and_prevents_new_ones() {
        let mut table = Table::new();
        assert!(table.grant(1, DIR).is_some());
        let pending = table.leases.begin_change(table.now, 2, Touched::Any);
        let until = table.leases.recall_long(table.now, &pending, |_, _| false);
        assert!(until.is_some());
        let other = InodeId::new(eggs_proto::InodeKind::Directory, eggs_proto::ShardId(0), 9);
        assert_eq!(table.grant(1, other), None);
        table
            .leases
            .end_change(table.now, pending, ChangeOutcome::Applied);
        assert!(table.grant(1, other).is_some());
    }

    #[test]
    fn the_table_has_a_limit_and_empties_itself() {
        let mut table = Table::new();
        let dir = |counter| {
            let kind = eggs_proto::InodeKind::Directory;
            InodeId::new(kind, eggs_proto::ShardId(0), counter)
        };
        for counter in 0..DIRECTORIES_MAX as u64 {
            assert!(table.grant(1, dir(counter)).is_some());
        }
        assert_eq!(table.grant(1, dir(1 << 20)), None);
        table.now += Duration::from_millis(400);
        assert!(table.grant(1, dir(1 << 20)).is_some());
        assert_eq!(table.leases.directories.len(), 1);
    }

    #[test]
    fn a_thousand_holders_keep_their_number_and_delay_a_change_by_one_long_lease() {
        let mut table = Table::new();
        let number = table.grant(1, DIR);
        for _ in 0..3 {
            table.now += LONG_LEASE;
            for client in (1..=1000).rev() {
                assert_eq!(table.grant(client, DIR), number);
                assert!(table.leases.make_long(table.now, client, DIR, client));
            }
        }
        assert_eq!(table.leases.directories[&DIR].leases.len(), HOLDERS_MAX);
        let (turn, _) = table.begin(2000);
        let until = table.leases.recall_long(table.now, &turn, |_, _| true);
        assert_eq!(until, Some(table.now + LONG_LEASE), "all have answered");
        assert_eq!(table.grant(1, DIR), None);
        table.now += LONG_LEASE;
        (table.leases).end_change(table.now, turn, ChangeOutcome::Applied);
        assert_ne!(table.grant(2, DIR).unwrap(), number.unwrap());
    }

    #[test]
    fn rare_changes_do_not_lengthen_the_time_without_leases() {
        let mut table = Table::new();
        for _ in 0..10 {
            assert!(table.grant(1, DIR).is_some());
            let (turn, _) = table.begin(2);
            (table.leases).end_change(table.now, turn, ChangeOutcome::Applied);
            table.now += 2 * QUIET_MIN;
        }
    }
}
