//! Simulates clients and the leader of a shard with delayed and lost messages. What a client
//! answers from its cache must be what the shard would answer.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::{Duration, Instant};

use eggs_proto::shard::{Lease, LeaseDetail, LeasedFile, LeasedName, LeasedNames, Touched};
use eggs_proto::{Attributes, FileTime, InodeId, InodeKind, Name, NameHash, ShardId, Time};
use eggs_shard::leader::{ChangeOutcome, LeadershipWindow, Leases, Turn};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::directory_cache::{
    DirectoryCache, DirectoryUse, NameState, NamesOffer, QueryStamp, SentLeaseRequest, WantedLease,
};

const DIR: InodeId = InodeId::ROOT;
const CLIENTS: usize = 3;
const NAMES: u64 = 7;
/// Maximum number of names in a lease.
const TOLD_MAX: usize = 5;
/// How long a leader is certain of its role, in milliseconds.
const WINDOW_MS: u64 = 400;
const RANGES: NamesOffer = NamesOffer::Ranges;
const STEPS: usize = 3000;

type Truth = BTreeMap<Name, (InodeId, Time)>;

#[derive(Debug)]
struct Change {
    who: usize,
    client: u64,
    name: Name,
    to: Option<InodeId>,
    begun: QueryStamp,
}

/// An entry of the log. The server may have stopped waiting for it.
#[derive(Debug)]
struct LogEntry {
    change: Change,
    turn: Option<Turn>,
}

#[derive(Debug)]
enum Event {
    Act(usize),
    LeaseAsked(usize, u64, SentLeaseRequest),
    LeaseTold(usize, u64, SentLeaseRequest, Option<Lease>),
    NameAsked(usize, u64, QueryStamp, Name),
    NameTold(usize, u64, QueryStamp, (Name, NameState)),
    AttributesTold(usize, u64, QueryStamp, Attributes),
    ChangeAsked(Change),
    /// All leases of other clients have expired.
    ChangeDue(u64, Change, Turn),
    Apply,
    ChangeTold(Change, Time),
    /// The client stops waiting.
    GivenUp(usize, u64),
    NewLeader,
}

#[derive(Default)]
struct Actor {
    client: u64,
    known: DirectoryCache,
    /// True while a change is in progress.
    busy: bool,
    /// The file that it has last found in its cache.
    last_file: Option<InodeId>,
    /// Where its listing goes on.
    cursor: Option<eggs_proto::shard::DirectoryCursor>,
}

struct World {
    rng: SmallRng,
    begin: Instant,
    now: Duration,
    events: BinaryHeap<Reverse<(Duration, u64)>>,
    contents: BTreeMap<u64, Event>,
    count: u64,
    actors: Vec<Actor>,
    truth: Truth,
    changed: Time,
    log: VecDeque<LogEntry>,
    leases: Leases,
    /// Leases of another process, which led before and may lead again.
    others: Leases,
    epoch: u64,
    promised: Duration,
    /// Approximate time between elections, in milliseconds.
    leaders_ms: u64,
    /// One in this many steps of the other clients is a change.
    others_rarely: u32,
    offer: NamesOffer,
    /// Number of answers from a cache.
    told: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = Self {
            rng: SmallRng::seed_from_u64(seed),
            begin: Instant::now(),
            now: Duration::from_secs(100),
            events: BinaryHeap::new(),
            contents: BTreeMap::new(),
            count: 0,
            actors: Vec::new(),
            truth: Truth::new(),
            changed: Time(1),
            log: VecDeque::new(),
            leases: Leases::default(),
            others: Leases::default(),
            epoch: 1,
            promised: Duration::ZERO,
            leaders_ms: 0,
            others_rarely: if seed.is_multiple_of(3) { 50 } else { 1500 },
            offer: if seed.is_multiple_of(7) {
                NamesOffer::Whole
            } else {
                RANGES
            },
            told: 0,
        };
        if seed.is_multiple_of(5) {
            world.leases.limit_holders(1);
        }
        for who in 0..CLIENTS {
            let client = world.number();
            world.actors.push(Actor {
                client,
                ..Actor::default()
            });
            world.after(0, Event::Act(who));
        }
        world.leaders_ms = if seed.is_multiple_of(2) {
            1_500
        } else {
            20_000
        };
        world.after(world.leaders_ms, Event::NewLeader);
        world
    }

    fn number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Schedules an event within `ms_max` milliseconds.
    fn after(&mut self, ms_max: u64, event: Event) {
        let delay = Duration::from_micros(self.rng.random_range(0..=ms_max * 1000));
        self.at(self.now + delay, event);
    }

    fn at(&mut self, time: Duration, event: Event) {
        let number = self.number();
        self.events.push(Reverse((time, number)));
        self.contents.insert(number, event);
    }

    /// Sends a message with a random delay. Some messages are delayed much longer.
    fn send(&mut self, event: Event) {
        let ms = if self.rng.random_ratio(1, 50) { 900 } else { 2 };
        self.after(ms, event);
    }

    fn instant(&self) -> Instant {
        self.begin + self.now
    }

    fn attributes(&self) -> Attributes {
        attributes(DIR, self.truth.len() as u64, self.changed)
    }

    fn stands(&self, name: &Name) -> NameState {
        match self.truth.get(name) {
            Some((inode, created)) => NameState::Inode(*inode, *created),
            None => NameState::Free,
        }
    }

    fn listing(&self) -> Vec<Name> {
        let mut names = Vec::from_iter(self.truth.keys().cloned());
        names.sort_by_key(|name| name.hash_in(DIR));
        names
    }

    fn draw_name(&mut self) -> Name {
        Name::new(format!("n{}", self.rng.random_range(0..NAMES)).as_bytes()).unwrap()
    }

    fn step(&mut self) {
        let Reverse((time, number)) = self.events.pop().expect("clients always go on");
        self.now = time;
        match self.contents.remove(&number).expect("it was put there") {
            Event::Act(who) => self.act(who),
            Event::LeaseAsked(who, client, sent) => {
                let lease = self.lease(client, sent.wanted);
                self.send(Event::LeaseTold(who, client, sent, lease));
            }
            Event::LeaseTold(who, client, sent, lease) => {
                let (now, actor) = (self.now, &mut self.actors[who]);
                if actor.client == client {
                    actor.known.record_answer(now, sent, lease);
                }
            }
            Event::NameAsked(who, client, query_stamp, name) => {
                let (stands, attributes) = (self.stands(&name), self.attributes());
                self.send(Event::NameTold(who, client, query_stamp, (name, stands)));
                self.send(Event::AttributesTold(who, client, query_stamp, attributes));
            }
            Event::NameTold(who, client, query_stamp, (name, stands)) => {
                let (now, actor) = (self.now, &mut self.actors[who]);
                if actor.client == client {
                    actor.known.learn_name(now, DIR, &name, query_stamp, stands);
                }
            }
            Event::AttributesTold(who, client, query_stamp, attributes) => {
                let (now, actor) = (self.now, &mut self.actors[who]);
                if actor.client == client {
                    actor.known.learn_attributes(now, query_stamp, attributes);
                }
            }
            Event::ChangeAsked(change) => {
                let now = self.instant();
                let turn = self
                    .leases
                    .begin_change(now, change.client, Touched::One(DIR));
                let until = self.leases.recall_long(now, &turn, |_, _| false);
                let due = until.map_or(self.now, |until| until - self.begin);
                self.at(due, Event::ChangeDue(self.epoch, change, turn));
            }
            Event::ChangeDue(epoch, change, turn) => {
                let now = self.instant();
                if epoch != self.epoch {
                    self.leases.end_change(now, turn, ChangeOutcome::Dropped);
                } else if self.rng.random_ratio(1, 15) {
                    // The server stops waiting, but the log contains the entry.
                    self.leases.end_change(now, turn, ChangeOutcome::Unknown);
                    self.log.push_back(LogEntry { change, turn: None });
                } else {
                    let turn = Some(turn);
                    self.log.push_back(LogEntry { change, turn });
                }
                // Sometimes a quorum is slow.
                let ms = if self.rng.random_ratio(1, 20) { 600 } else { 3 };
                self.after(ms, Event::Apply);
            }
            Event::Apply => self.apply(),
            Event::ChangeTold(change, at) => {
                let actor = &mut self.actors[change.who];
                if actor.client == change.client {
                    let stands = change
                        .to
                        .map_or(NameState::Free, |to| NameState::Inode(to, at));
                    let at = change.to.map(|_| at);
                    actor
                        .known
                        .end_change(DIR, change.begun, &[(change.name, stands)], at);
                    actor.busy = false;
                }
            }
            Event::GivenUp(who, client) => self.give_up(who, client),
            Event::NewLeader => {
                // An election succeeds only after the previous leader's promise has expired.
                if self.now >= self.promised {
                    self.epoch += 1;
                    self.elect();
                }
                self.after(self.leaders_ms, Event::NewLeader);
            }
        }
    }

    /// Elects another leader. It may have the end of the log, and then applies that first.
    fn elect(&mut self) {
        let now = self.instant();
        for LogEntry { change, turn } in std::mem::take(&mut self.log) {
            if let Some(turn) = turn {
                self.leases.end_change(now, turn, ChangeOutcome::Unknown);
            }
            if self.rng.random() {
                self.log.push_back(LogEntry { change, turn: None });
            }
        }
        while !self.log.is_empty() {
            self.apply();
        }
        if self.rng.random() {
            // The old leader refuses all waiting requests.
            self.contents
                .retain(|_, event| !matches!(event, Event::ChangeDue(..)));
            let contents = &self.contents;
            self.events
                .retain(|Reverse((_, number))| contents.contains_key(number));
            std::mem::swap(&mut self.leases, &mut self.others);
        }
    }

    fn lease(&mut self, client: u64, wanted: WantedLease) -> Option<Lease> {
        let (known, names_max, detail) = wanted.to_fields(self.offer);
        let left = Duration::from_millis(self.rng.random_range(0..WINDOW_MS));
        self.promised = self.promised.max(self.now + left);
        let window = LeadershipWindow {
            epoch: (self.epoch, 0),
            until: self.instant() + left,
        };
        let (new, is_path) = (self.number(), detail == LeaseDetail::Path);
        // One table stands in for both, so a path lease has no quiet time and an id of its own.
        if is_path {
            self.leases.end_quiet_time(DIR);
        }
        let id = (self.leases).grant_lease(self.instant(), window, client, DIR, new)?;
        let id = 2 * id + u64::from(is_path);
        let name = |(name, (inode, created)): (&Name, &(InodeId, Time))| LeasedName {
            name: name.clone(),
            inode: *inode,
            created: *created,
            file: Some(leased_file(*inode)),
        };
        let names = if id == known {
            LeasedNames::AsKnown
        } else if is_path {
            LeasedNames::Subdirectories(Vec::new())
        } else if let LeaseDetail::Range { mut hashes, .. } = detail {
            let mut names = self.listing();
            names.retain(|it| hashes.contains(it.hash_in(DIR)));
            if let Some(next) = names.get(TOLD_MAX) {
                hashes.last = NameHash(next.hash_in(DIR).0 - 1);
            }
            let told = names.iter().take(TOLD_MAX);
            LeasedNames::Range(hashes, told.map(|it| name((it, &self.truth[it]))).collect())
        } else if self.truth.len() <= TOLD_MAX.min(names_max as usize) {
            LeasedNames::All(self.truth.iter().map(name).collect())
        } else {
            LeasedNames::TooMany
        };
        Some(Lease {
            id,
            ms: left.as_millis() as u32,
            attributes: self.attributes(),
            names,
            inherits_from: None,
        })
    }

    fn apply(&mut self) {
        let Some(LogEntry { change, turn }) = self.log.pop_front() else {
            return;
        };
        self.changed = Time(self.changed.0 + 1);
        match change.to {
            Some(to) => self.truth.insert(change.name.clone(), (to, self.changed)),
            None => self.truth.remove(&change.name),
        };
        if let Some(turn) = turn {
            self.leases
                .end_change(self.instant(), turn, ChangeOutcome::Applied);
        }
        self.send(Event::ChangeTold(change, self.changed));
    }

    /// Does what the client does after an unknown outcome.
    fn give_up(&mut self, who: usize, client: u64) {
        if self.actors[who].client == client && self.actors[who].busy {
            let client = self.number();
            self.actors[who] = Actor {
                client,
                ..Actor::default()
            };
        }
    }

    fn act(&mut self, who: usize) {
        let ms = if self.rng.random_ratio(1, 300) {
            8000
        } else {
            6
        };
        self.after(ms, Event::Act(who));
        let (name, now, asked) = (self.draw_name(), self.now, self.stands_now(who));
        if self.rng.random_ratio(1, 20) {
            pack_all(&mut self.actors[who].known, now);
        }
        let is_lazy = self.rng.random_ratio(1, 400);
        let (stands, truth) = (
            self.actors[who].known.name_state(now, DIR, &name),
            self.stands(&name),
        );
        if stands != NameState::Unknown {
            self.told += 1;
            assert_eq!(stands, truth, "client {who} about {name} at {now:?}");
        }
        if let Some(file) = self.actors[who].last_file {
            let is_there = self.truth.values().any(|(inode, _)| *inode == file);
            self.actors[who].known.unpack_file(file);
            let known = self.actors[who].known.attributes(now, file);
            assert!(is_there || known.is_none(), "client {who} about {file}");
        }
        if let NameState::Inode(file, _) = stands {
            self.actors[who].last_file = Some(file);
        }
        if let Some(told) = asked {
            assert_eq!(told, self.attributes(), "client {who} at {now:?}");
        }
        let after = self.actors[who].cursor.take();
        let cache = &mut self.actors[who].known;
        if let Some(page) = cache.list_page(now, DIR, after.as_ref(), 2) {
            let mut rest = self.listing();
            rest.retain(|it| after.as_ref().is_none_or(|at| it.hash_in(DIR) > at.hash));
            let listed = Vec::from_iter(page.entries.iter().map(|it| it.name.clone()));
            assert!(rest.starts_with(&listed), "client {who} at {now:?}");
            assert!(page.more || rest == listed, "client {who} at {now:?}");
            self.actors[who].cursor = page.cursor().filter(|_| page.more);
        }
        let used = match self.rng.random_ratio(1, 5) {
            true => DirectoryUse::Listing(after.as_ref()),
            false if who == 2 && self.rng.random() => DirectoryUse::Passage,
            false => DirectoryUse::Lookup(&name),
        };
        let actor = &mut self.actors[who];
        let client = actor.client;
        if let Some(wanted) = actor.known.record_use(now, DIR, used, self.offer) {
            self.send(Event::LeaseAsked(who, client, sent_at(now, wanted)));
        }
        let actor = &mut self.actors[who];
        if stands == NameState::Unknown {
            let query_stamp = actor.known.query_stamp();
            self.send(Event::NameAsked(who, client, query_stamp, name.clone()));
        }
        // One client makes many changes, the others only a few.
        let rarely = if who == 0 { 3 } else { self.others_rarely };
        if !self.actors[who].busy && self.rng.random_ratio(1, rarely) {
            let inode = InodeId::new(InodeKind::File, ShardId(0), self.number());
            let to = self.rng.random::<bool>().then_some(inode);
            let actor = &mut self.actors[who];
            actor.busy = true;
            let begun = actor.known.begin_change(DIR, std::slice::from_ref(&name));
            let change = Change {
                who,
                client,
                name,
                to,
                begun,
            };
            if !is_lazy {
                self.send(Event::ChangeAsked(change));
            }
            let timeout = self.now + Duration::from_millis(700);
            self.at(timeout, Event::GivenUp(who, client));
        }
    }

    /// Returns the true attributes, unless a change of this client is in progress.
    fn stands_now(&self, who: usize) -> Option<Attributes> {
        let actor = &self.actors[who];
        let known = actor.known.attributes(self.now, DIR);
        known.filter(|_| !actor.busy)
    }
}

fn attributes(inode: InodeId, size: u64, changed: Time) -> Attributes {
    Attributes {
        inode,
        version: inode,
        size,
        physical_bytes: if inode == DIR { 0 } else { size },
        links: 1,
        mode: 0o755,
        uid: 0,
        gid: 0,
        mtime: changed.into(),
        ctime: changed.into(),
        atime: FileTime(0),
        created: FileTime(0),
        generation: 0,
    }
}

fn pack_all(cache: &mut DirectoryCache, now: Duration) {
    cache.pack_inodes(now, &cache.list_packable(now));
    cache.shrink_tables();
}

const fn sent_at(asked: Duration, wanted: WantedLease) -> SentLeaseRequest {
    let dir = DIR;
    SentLeaseRequest { dir, wanted, asked }
}

fn leased_file(inode: InodeId) -> LeasedFile {
    LeasedFile {
        attributes: attributes(inode, 1, Time(1)),
        extents: Some(Vec::new()),
    }
}

#[test]
fn cached_answers_are_correct() {
    let mut told = 0;
    for seed in 0..3000 {
        let mut world = World::new(seed);
        for _ in 0..STEPS {
            world.step();
        }
        told += world.told;
    }
    assert!(told > 50_000, "only {told} answers without asking");
}

/// Other clients may have changed the name between this client's change and its lease.
#[test]
fn change_answered_after_a_lease_is_not_cached() {
    let (mut known, now) = (DirectoryCache::default(), Duration::from_secs(1));
    let name = Name::new(b"n").unwrap();
    let file = |counter| InodeId::new(InodeKind::File, ShardId(0), counter);
    let begun = known.begin_change(DIR, std::slice::from_ref(&name));
    let wanted =
        std::iter::repeat_with(|| known.record_use(now, DIR, DirectoryUse::Attributes, RANGES));
    let wanted = wanted.take(10).flatten().next().unwrap();
    let leased = LeasedName {
        name: name.clone(),
        inode: file(2),
        created: Time(2),
        file: Some(leased_file(file(2))),
    };
    let lease = Lease {
        id: 1,
        ms: 400,
        attributes: World::new(0).attributes(),
        names: LeasedNames::All(vec![leased]),
        inherits_from: None,
    };
    known.record_answer(now, sent_at(now, wanted), Some(lease));
    assert_eq!(
        known.name_state(now, DIR, &name),
        NameState::Unknown,
        "under way"
    );
    let mine = NameState::Inode(file(1), Time(1));
    known.end_change(DIR, begun, &[(name.clone(), mine)], Some(Time(1)));
    assert_eq!(known.name_state(now, DIR, &name), NameState::Unknown);
    assert_eq!(known.attributes(now, DIR), None);
    assert_eq!(known.attributes(now, file(2)), None);
    let query_stamp = known.query_stamp();
    let other = NameState::Inode(file(2), Time(2));
    known.learn_name(now, DIR, &name, query_stamp, other);
    assert_eq!(known.name_state(now, DIR, &name), other);
}

/// The reply may have been made before such a change.
#[test]
fn lease_does_not_cache_files_that_the_client_changes_meanwhile() {
    let (mut known, now) = (DirectoryCache::default(), Duration::from_secs(1));
    let files = [1, 2, 3, 4].map(|counter| InodeId::new(InodeKind::File, ShardId(0), counter));
    let [changed, changing, first, second] = files;
    let wanted = known
        .record_use(now, DIR, DirectoryUse::Listing(None), RANGES)
        .unwrap();
    known.begin_file(changed);
    known.end_file(changed, None);
    known.begin_file(changing);
    let leased = |inode: InodeId| LeasedName {
        name: Name::new(inode.to_string()).unwrap(),
        inode,
        created: Time(1),
        file: Some(leased_file(inode)),
    };
    let lease = Lease {
        id: 1,
        ms: 100,
        attributes: attributes(DIR, 4, Time(1)),
        names: LeasedNames::All(files.map(leased).to_vec()),
        inherits_from: None,
    };
    known.record_answer(now, sent_at(now, wanted), Some(lease));
    let cached = |known: &DirectoryCache, now| files.map(|it| known.content(now, it).is_some());
    assert_eq!(cached(&known, now), [false, false, true, true]);
    assert_eq!(
        known
            .list_page(now, DIR, None, 9)
            .map(|all| all.entries.len()),
        Some(4)
    );
    assert_eq!(known.following_files(first, 4)[0].attributes.inode, second);
    assert_eq!(cached(&known, now + Duration::from_millis(100)), [false; 4]);
    known.begin_file(first);
    known.begin_change(DIR, &[leased(second).name]);
    assert_eq!(cached(&known, now), [false; 4]);
    assert!(known.list_page(now, DIR, None, 9).is_none());
}

/// Answers the next request for a lease with these names, at the time `now`.
fn grant_lease(cache: &mut DirectoryCache, now: Duration, wanted: WantedLease, names: LeasedNames) {
    let lease = Lease {
        id: 1,
        ms: 100,
        attributes: attributes(DIR, 8, Time(1)),
        names,
        inherits_from: None,
    };
    cache.record_answer(now, sent_at(now, wanted), Some(lease));
}

#[test]
fn packed_directory_needs_only_a_renewal() {
    let (mut cache, [first, later]) = (DirectoryCache::default(), [1, 60].map(Duration::from_secs));
    let leased = Vec::from_iter((0..8).map(|number| {
        let inode = InodeId::new(InodeKind::File, ShardId(0), number);
        LeasedName {
            name: Name::new(format!("sample-{number:09}.json")).unwrap(),
            inode,
            created: Time(1),
            file: Some(leased_file(inode)),
        }
    }));
    let wanted = cache.record_use(first, DIR, DirectoryUse::Listing(None), RANGES);
    grant_lease(
        &mut cache,
        first,
        wanted.unwrap(),
        LeasedNames::All(leased.clone()),
    );
    pack_all(&mut cache, first);
    assert_eq!(cache.unpacked_count(), 10, "a leased directory stays");
    pack_all(&mut cache, later);
    assert_eq!(cache.unpacked_count(), 0);
    assert!(cache.packed_bytes() < 800, "{}", cache.packed_bytes());

    // This client changes a file while it is packed.
    cache.begin_file(leased[7].inode);
    cache.end_file(leased[7].inode, None);
    let wanted = cache.record_use(later, DIR, DirectoryUse::Lookup(&leased[0].name), RANGES);
    assert!(wanted.unwrap().is_renewal());
    grant_lease(&mut cache, later, wanted.unwrap(), LeasedNames::AsKnown);
    for LeasedName { name, inode, .. } in &leased[..7] {
        assert!((cache.record_use(later, DIR, DirectoryUse::Lookup(name), RANGES)).is_none());
        let content = cache.content(later, *inode).unwrap();
        assert_eq!(content.attributes, leased_file(*inode).attributes);
    }
    cache.unpack_file(leased[7].inode);
    assert_eq!(cache.attributes(later, leased[7].inode), None);
}

#[test]
fn changes_without_a_lease_leave_no_names() {
    let mut cache = DirectoryCache::default();
    for number in 0..100 {
        let name = Name::new(number.to_string()).unwrap();
        let begun = cache.begin_change(DIR, std::slice::from_ref(&name));
        cache.end_change(DIR, begun, &[(name, NameState::Free)], Some(Time(1)));
    }
    assert_eq!(cache.unpacked_count(), 1);
}
