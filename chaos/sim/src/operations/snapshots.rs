//! Recording, reading and deleting snapshots. The walk over the tree is that of `client/core`.

use std::cell::{Cell, RefCell};

use eggs_client::snapshot::{CaptureTarget, SnapshotProgress, record_tree};
use eggs_proto::shard::{
    BeginSnapshot, CaptureQuery, CaptureReply, ListDirectory, ListingPage, LookupName,
    SetAttributes, ShardChange, ShardQuery, ShardReply, SnapshotUpdate, UpdateSnapshot,
};
use eggs_proto::snapshot::{CATALOG_NAME, RECORDING_MS, SnapshotId, SnapshotOrigin};
use eggs_proto::{AttributeChange, InodeId, InodeKind, Name, ShardId};

use super::{Act, TIMEOUT_S, any_name};
use crate::client::{Client, Failure, Outcome};
use crate::pins::PinServers;
use crate::random::Random;
use crate::run::RESTRICTED;

/// With more snapshots than this, clients delete one instead of making one.
const SNAPSHOTS_MAX: usize = 6;
/// Time between two attempts to take a cut.
const CUT_US: u64 = 7_000;
/// Time between two renewals of an unfinished snapshot.
const RENEW_US: u64 = RECORDING_MS * 1000 / 3;

/// A client that records a snapshot.
struct Recorder<'a> {
    client: &'a Client,
    snapshot: SnapshotId,
    pins: PinServers,
    renewed_us: Cell<u64>,
    random: RefCell<Random>,
    /// Fraction of requests before which the client hangs for so long that its snapshot expires.
    hang_permille: u64,
}

impl Act {
    /// Takes a snapshot, mostly of the root or of a directory that has one.
    pub(super) async fn take_snapshot(&self, random: &mut Random) -> Outcome<()> {
        let (client, sim) = (&*self.client, &self.client.sim);
        let known = sim.with(|world| world.oracle.published_snapshots());
        if known.len() > SNAPSHOTS_MAX {
            return self.delete_snapshot(random).await;
        }
        let tree = match random.below(3) {
            0 => InodeId::ROOT,
            1 => random.pick(&known).map_or(InodeId::ROOT, |id| id.tree),
            _ => self.directory(random),
        };
        let begin = BeginSnapshot::new(tree, any_name(random), SnapshotOrigin::Request);
        let reply = client.change(tree.shard(), begin, self.deadline_us).await?;
        let ShardReply::Snapshot(info) = reply else {
            return Err(Failure::TooLate);
        };
        if client.node == RESTRICTED {
            sim.with(|world| world.violate(|| format!("a restricted client made {info:?}")));
        }
        let mut recorder = Recorder {
            client,
            snapshot: info.id,
            pins: PinServers::new(),
            renewed_us: Cell::new(sim.now_us()),
            hang_permille: if random.permille(200) { 100 } else { 0 },
            random: RefCell::new(random.fork()),
        };
        let recorded = recorder.record_snapshot(random).await;
        sim.with(|world| world.drop_pins(info.id));
        // Otherwise the client has died, and the snapshot expires.
        if recorded.is_err() && random.permille(500) {
            update_snapshot(client, info.id, SnapshotUpdate::Delete).await?;
        }
        recorded
    }

    pub(super) async fn delete_snapshot(&self, random: &mut Random) -> Outcome<()> {
        let known = (self.client.sim).with(|world| world.oracle.published_snapshots());
        match random.pick(&known) {
            Some(id) => update_snapshot(&self.client, id, SnapshotUpdate::Delete).await,
            None => Ok(()),
        }
    }

    /// Follows a random path through `.snapshots`. The oracle checks each answer.
    pub(super) async fn read_snapshot(&self, random: &mut Random) -> Outcome<()> {
        let known = (self.client.sim).with(|world| world.oracle.published_snapshots());
        let dir = random.pick(&known).map_or(InodeId::ROOT, |id| id.tree);
        let name = Name::new(CATALOG_NAME).expect("this is a good name");
        let reply = self
            .query(dir, ShardQuery::Lookup(LookupName { dir, name }))
            .await?;
        let ShardReply::Dentry(catalog) = reply else {
            return Err(Failure::TooLate);
        };
        let mut inode = catalog.inode;
        while inode.is_directory() {
            let (dir, after, limit) = (inode, None, random.between(1, 10) as u32);
            let reply = self.query(dir, ShardQuery::List(ListDirectory { dir, after, limit }));
            let ShardReply::Listing(ListingPage { entries, .. }) = reply.await? else {
                return Err(Failure::TooLate);
            };
            let Some(entry) = random.pick(&entries) else {
                break;
            };
            inode = entry.dentry.inode;
        }
        if inode.kind() == InodeKind::File {
            self.read_file(inode).await?;
            (self.client.sim).with(|world| world.coverage.hit("a client read a frozen file"));
        }
        let change = AttributeChange {
            mode: Some(0),
            ..AttributeChange::default()
        };
        self.refused(inode, SetAttributes { inode, change }).await;
        Ok(())
    }
}

pub(crate) async fn delete_all_snapshots(client: &Client) {
    let published = || client.sim.with(|world| world.oracle.published_snapshots());
    while let Some(id) = published().pop() {
        let _repeated = update_snapshot(client, id, SnapshotUpdate::Delete).await;
    }
}

async fn update_snapshot(
    client: &Client,
    snapshot: SnapshotId,
    update: SnapshotUpdate,
) -> Outcome<()> {
    let change = UpdateSnapshot { snapshot, update };
    let deadline_us = client.deadline(TIMEOUT_S);
    let reply = client.change(snapshot.tree.shard(), change, deadline_us);
    reply.await.map(drop)
}

impl Recorder<'_> {
    async fn record_snapshot(&mut self, random: &mut Random) -> Outcome<()> {
        let (sim, snapshot) = (&self.client.sim, self.snapshot);
        let deadline_us = self.client.deadline(TIMEOUT_S);
        self.pins = loop {
            if let Some(pins) = sim.with(|world| world.take_cut(snapshot)) {
                break pins;
            }
            if sim.now_us() > deadline_us {
                return Err(Failure::TooLate);
            }
            sim.sleep_us(CUT_US).await;
            self.renew_snapshot().await?;
        };
        // In a large tree, the collector may reach a file before the walk does.
        if random.permille(200) {
            for _ in 0..random.below(10) {
                sim.sleep_us(RENEW_US).await;
                self.renew_snapshot().await?;
            }
        }
        let sums = record_tree(&*self, snapshot, &SnapshotProgress::default()).await?;
        update_snapshot(self.client, snapshot, SnapshotUpdate::Publish(sums)).await
    }

    async fn renew_snapshot(&self) -> Outcome<()> {
        let now_us = self.client.sim.now_us();
        if now_us < self.renewed_us.get().saturating_add(RENEW_US) {
            return Ok(());
        }
        self.renewed_us.set(now_us);
        update_snapshot(self.client, self.snapshot, SnapshotUpdate::Renew).await
    }

    /// Renews the snapshot, or hangs. After that, the client goes on without any renewal, so that
    /// it does not learn that others have taken it for dead.
    async fn prepare_request(&self) -> Outcome<()> {
        let has_hung = self.renewed_us.get() == u64::MAX;
        if !has_hung && self.random.borrow_mut().permille(self.hang_permille) {
            self.renewed_us.set(u64::MAX);
            let long_us = self.random.borrow_mut().between(3 * RENEW_US, 9 * RENEW_US);
            self.client.sim.sleep_us(long_us).await;
        }
        self.renew_snapshot().await
    }
}

impl CaptureTarget for Recorder<'_> {
    type Error = Failure;

    fn tracking_shards(&self) -> Vec<ShardId> {
        self.pins.keys().copied().collect()
    }

    async fn read_pinned(&self, shard: ShardId, query: CaptureQuery) -> Outcome<CaptureReply> {
        self.prepare_request().await?;
        let Some(node) = self.pins.get(&shard) else {
            let wrong = format!("{query:?} goes to shard {shard}, which does not exist");
            self.client.sim.with(|world| world.violate(|| wrong));
            return Err(Failure::TooLate);
        };
        let client = self.client;
        client.read_pinned(*node, self.snapshot, shard, query).await
    }

    async fn apply_change(&self, shard: ShardId, change: ShardChange) -> Outcome<ShardReply> {
        self.prepare_request().await?;
        let deadline_us = self.client.deadline(TIMEOUT_S);
        self.client.change(shard, change, deadline_us).await
    }
}
