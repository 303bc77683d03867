//! The repairer of the simulation. `eggs_gc` decides the passes, and `eggs_client` the steps for
//! each extent, as in `eggsgc`.

use std::sync::Arc;
use std::time::Duration;

use eggs_client::ClientError;
use eggs_client::maintenance::{ExtentRepair, RepairAction, RepairEvent, Repaired};
use eggs_gc::planning::ShardAssignment;
use eggs_gc::{RepairCluster, RepairStats, ShardReader};
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::registry::{GetMap, RegistryReply, TypedRequest as _};
use eggs_proto::shard::{PlacedBlock, ShardQuery, ShardReply};
use eggs_proto::{ClusterMap, Extent, ExtentBody, InodeId, MacTag, ShardId};

use crate::client::{Client, Failure, Outcome};
use crate::collector::{TIMEOUT_S, error, query};
use crate::random::Random;
use crate::world::World;

/// The longest silence of a disk before its blocks are restored elsewhere.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// Time between passes while blocks can be repaired.
const INTERVAL: Duration = Duration::from_secs(15);

/// Fraction of blocks whose write fails, and of repairers that die before they finish.
const FAILS_PERMILLE: u64 = 50;

/// Repairs blocks until the process dies.
pub(crate) async fn repair_for_ever(client: Client) {
    let cluster = SimulatedRepairer(client);
    let mut memory = eggs_gc::RepairMemory::default();
    let mut pause = INTERVAL;
    loop {
        let stats = eggs_gc::repair_pass(&cluster, SILENCE_MAX, &mut memory, &|_| {}).await;
        let sim = &cluster.0.sim;
        sim.with(|world| world.note_repair(&stats));
        pause = stats.next_pause(INTERVAL, pause);
        sim.sleep_us(pause.as_micros() as u64).await;
    }
}

/// The simulated cluster as the repairer sees it.
struct SimulatedRepairer(Client);

impl ShardReader for SimulatedRepairer {
    async fn send_query(
        &self,
        shard: ShardId,
        asked: ShardQuery,
    ) -> Result<ShardReply, ClientError> {
        query(&self.0, shard, asked).await
    }
}

impl RepairCluster for SimulatedRepairer {
    fn map(&self) -> Arc<ClusterMap> {
        let client = &self.0;
        let map = client.sim.with(|world| {
            let process = world.processes.get(&client.node);
            process.map(|process| process.memory.map.clone())
        });
        map.unwrap_or_default()
    }

    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        if planted(Bug::SilenceInOldMap) {
            return Ok(self.map());
        }
        let deadline_us = self.0.deadline(TIMEOUT_S);
        let request = GetMap {
            known: None,
            known_fills: None,
            is_poll: false,
        };
        match self.0.registry(request.into_call(None), deadline_us).await {
            Ok(RegistryReply::Map(map)) => Ok(Arc::new(map)),
            Ok(_) => Err(error(Failure::TooLate)),
            Err(failure) => Err(error(failure)),
        }
    }

    fn shard_assignment(&self) -> ShardAssignment {
        ShardAssignment::ALL
    }

    async fn repair_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        let mut random = Random::new(self.0.sim.with(|world| world.random.word()));
        let deadline_us = self.0.deadline(TIMEOUT_S);
        let repaired = repair_extent(&self.0, file, extent, indexes, deadline_us, &mut random);
        repaired.await.map_err(error)
    }
}

/// Restores blocks of an extent. Some writes fail, and some repairers die before the end.
pub(crate) async fn repair_extent(
    client: &Client,
    file: InodeId,
    extent: &Extent,
    indexes: &[u8],
    deadline_us: u64,
    random: &mut Random,
) -> Outcome<Repaired> {
    let exclude = client.sim.with(|world| {
        let gone = world.disks.values().filter(|disk| disk.dead);
        gone.map(|disk| disk.disk_id).collect()
    });
    let Some(mut repair) = ExtentRepair::new(file, extent, indexes, exclude) else {
        return Ok(Repaired::default());
    };
    let mut event = RepairEvent::Begun;
    loop {
        event = match repair.next_action(event) {
            RepairAction::Change(change) => {
                RepairEvent::Changed(client.change(file.shard(), change, deadline_us).await?)
            }
            RepairAction::Write(placed) => {
                let mut proofs = Vec::new();
                for block in &placed {
                    proofs.push(write(client, extent, block, random).await);
                }
                if random.permille(FAILS_PERMILLE) {
                    return Err(Failure::TooLate); // the repairer died, and its blocks expire
                }
                RepairEvent::Written(proofs)
            }
            RepairAction::Discard(change) => {
                client.change(file.shard(), change, deadline_us).await?;
                return Err(Failure::TooLate);
            }
            RepairAction::End(repaired) => return Ok(repaired),
            RepairAction::Unexpected => return Err(Failure::TooLate),
        };
    }
}

/// Writes a block if it can be rebuilt from others.
async fn write(
    client: &Client,
    extent: &Extent,
    block: &PlacedBlock,
    random: &mut Random,
) -> Option<MacTag> {
    let readable = client.sim.with(|world| world.is_readable(extent));
    if !readable || random.permille(FAILS_PERMILLE) {
        return None;
    }
    client.write_block(block).await.ok()
}

impl World {
    /// Whether disks hold enough blocks of an extent.
    pub(crate) fn is_readable(&self, extent: &Extent) -> bool {
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return true;
        };
        let held = blocks.iter().filter(|block| {
            let disk = self.disks.get(&block.disk_id);
            disk.is_some_and(|disk| disk.blocks.contains_key(&block.block))
        });
        held.count() >= usize::from(layout.scheme.data)
    }

    fn note_repair(&mut self, stats: &RepairStats) {
        for (count, what) in [
            (stats.blocks, "a pass that repairs"),
            (stats.waiting, "lost blocks that wait"),
            (stats.failures, "a pass that fails to repair"),
        ] {
            if count > 0 {
                self.coverage.hit(what);
            }
        }
    }
}
