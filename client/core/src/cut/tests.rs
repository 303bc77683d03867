//! Takes cuts of a simulated cluster. Transactions move things between shards step by step, and a
//! writer numbers changes on random shards, each after the last one was acknowledged.

use std::cell::RefCell;

use super::*;

/// Things per shard at the start.
const THINGS: u64 = 3;
const SHARDS: u64 = 256;
const SERVERS: usize = 3;
const COORDINATOR: NodeId = NodeId::new(ProcessRole::Cdc, 0);

/// A thing in transit, which is on no shard.
struct Move {
    from: usize,
    to: usize,
    step: u8,
}

#[derive(Clone)]
struct ShardModel {
    things: u64,
    /// The numbers of the writer's changes.
    written: Vec<u64>,
    term: u64,
}

#[derive(Default)]
struct World {
    shards: Vec<ShardModel>,
    pinned: BTreeMap<GroupId, ShardModel>,
    moves: Vec<Move>,
    finished: u64,
    writes: u64,
    /// In milliseconds. Each event takes one.
    now: u64,
    held_until: BTreeMap<NodeId, u64>,
    random: u64,
    /// Most events during one request.
    slowness: u64,
}

fn server_of(shard: usize) -> NodeId {
    NodeId::new(ProcessRole::Shard, (shard % SERVERS) as u32)
}

fn shards_of(node: NodeId) -> impl Iterator<Item = (usize, GroupId)> {
    let all = ShardId::all().map(GroupId::of_shard).enumerate();
    all.filter(move |(at, _)| server_of(*at) == node)
}

impl World {
    fn draw(&mut self, below: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % below
    }

    fn is_holding(&self, node: NodeId) -> bool {
        (self.held_until.get(&node)).is_some_and(|until| self.now < *until)
    }

    /// Runs up to `most` events.
    fn pass_time(&mut self, most: u64) {
        for _ in 0..self.draw(most + 1) {
            self.now += 1;
            let (from, to) = (self.draw(SHARDS) as usize, self.draw(SHARDS) as usize);
            if self.draw(600) == 0 {
                self.restart_server(server_of(from));
            }
            if !self.is_holding(server_of(to)) {
                self.shards[to].written.push(self.writes);
                self.writes += 1;
            }
            if self.draw(5) == 0 && !self.is_holding(COORDINATOR) && self.moves.len() < 9 {
                self.moves.push(Move { from, to, step: 0 });
            } else if !self.moves.is_empty() {
                self.step_move(from % self.moves.len());
            }
        }
    }

    fn restart_server(&mut self, node: NodeId) {
        self.held_until.remove(&node);
        shards_of(node).for_each(|(at, _)| self.shards[at].term += 1);
    }

    fn step_move(&mut self, at: usize) {
        self.moves[at].step += 1;
        let Move { from, to, step } = self.moves[at];
        match step {
            1 if self.shards[from].things > 0 => self.shards[from].things -= 1,
            2 => self.shards[to].things += 1,
            _ => {
                self.moves.remove(at);
                self.finished += 1;
            }
        }
    }

    /// The time that a request takes on its way. A few take longer than a barrier.
    fn delay_request(&mut self) {
        let is_stalled = self.draw(12) == 0;
        self.pass_time(if is_stalled { 1_500 } else { self.slowness });
    }
}

struct Fake(RefCell<World>);

impl Fake {
    fn new(seed: u64) -> Self {
        let shard = ShardModel {
            things: THINGS,
            written: Vec::new(),
            term: 1,
        };
        let mut world = World {
            shards: vec![shard; SHARDS as usize],
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
            slowness: 2 + seed % 40,
            ..World::default()
        };
        world.pass_time(2_000);
        Self(RefCell::new(world))
    }
}

impl CutRequests for Fake {
    fn elapsed(&self) -> Duration {
        Duration::from_millis(self.0.borrow().now)
    }

    fn servers(&self) -> Vec<NodeId> {
        (0..SERVERS).map(server_of).chain([COORDINATOR]).collect()
    }

    /// Requests may get lost, and a new coordinator may not have had its request.
    async fn set_barrier(
        &self,
        servers: &[NodeId],
        order: BarrierOrder,
    ) -> Attempt<BarrierServers> {
        let (world, mut holding) = (&mut *self.0.borrow_mut(), BarrierServers::new());
        for node in servers {
            world.pass_time(world.slowness);
            let ending = world.draw(20);
            if ending == 0 {
                continue;
            }
            if *node != COORDINATOR || ending > 4 {
                let until = world.now + order.barrier.as_millis() as u64;
                world.held_until.insert(*node, until);
            }
            let terms = shards_of(*node).map(|(at, group)| (group, world.shards[at].term));
            holding.insert(*node, terms.collect());
        }
        Ok(holding)
    }

    async fn count_transactions(&self) -> Attempt<TransactionCount> {
        let mut world = self.0.borrow_mut();
        world.pass_time(10);
        let count = TransactionCount {
            running: world.moves.len(),
            finished: world.finished,
        };
        world.pass_time(10);
        Ok(count)
    }

    async fn pin_all(&self, servers: &[NodeId], _pin: u64, _timeout: Duration) -> PinnedGroups {
        let (mut world, mut pinned) = (self.0.borrow_mut(), PinnedGroups::new());
        for node in servers {
            world.delay_request();
            for (at, group) in shards_of(*node) {
                let shard = world.shards[at].clone();
                let (term, index) = (shard.term, 0);
                pinned.insert(group, (*node, PinnedGroup { group, term, index }));
                world.pinned.insert(group, shard);
            }
        }
        pinned
    }

    async fn unpin(&self, _servers: &[NodeId], _pin: u64) {
        self.0.borrow_mut().pass_time(10);
    }

    async fn pause(&self, _time: Duration) {
        self.0.borrow_mut().pass_time(50);
    }
}

#[tokio::test]
async fn cut_has_each_thing_once_and_no_write_without_the_earlier_ones() {
    let mut moves = 0;
    for seed in 1..=400 {
        let (cluster, timeout) = (Fake::new(seed), Duration::from_secs(600));
        let cut = ConsistentCut::take_of(&cluster, CutPurpose::Snapshot, 7, timeout);
        assert_eq!(cut.await.unwrap().groups.len() as u64, SHARDS);
        let world = cluster.0.borrow();
        let things: u64 = world.pinned.values().map(|shard| shard.things).sum();
        assert_eq!(things, THINGS * SHARDS, "seed {seed}");
        let written = || world.pinned.values().flat_map(|shard| &shard.written);
        let count = written().max().map_or(0, |last| last + 1);
        assert_eq!(written().count() as u64, count, "seed {seed}");
        moves += world.finished;
    }
    assert!(moves > 10_000, "only {moves} moves");
}
