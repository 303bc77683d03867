//! Monitors the own disk, and transfers leadership away from it when it is full. Peers tell their
//! space levels in the answers to probes.

use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_proto::registry::{SpaceLevel, SpaceReport};
use eggs_rpc::next_tick;
use tokio::time::Instant;

use super::disk;
use super::space_level::{DiskSpace, ReserveAction, SpaceThresholds};
use crate::node::{NodeInner, maintenance};
use crate::storage::blocking::spawn_blocking;

/// Interval of the checks.
const ROUND: Duration = Duration::from_millis(500);
/// Minimum interval between compactions of the log store while space is low.
const COMPACT_EVERY: Duration = Duration::from_secs(30);
/// Leadership transfers per check.
const TRANSFERS_PER_ROUND: usize = 32;

/// Runs until the node is dropped.
pub(crate) async fn watch_space(node: Weak<NodeInner>) {
    let mut period = Duration::ZERO;
    let mut compacted: Option<Instant> = None;
    loop {
        next_tick(std::mem::replace(&mut period, ROUND)).await;
        let Some(node) = node.upgrade() else {
            return;
        };
        check_space(&node).await;
        let level = node.space.own_report().level;
        if level == SpaceLevel::Ample {
            continue;
        }
        hand_over(&node).await;
        if level == SpaceLevel::Low && compacted.is_none_or(|at| at.elapsed() > COMPACT_EVERY) {
            compacted = Some(Instant::now());
            let log = Arc::clone(&node.log);
            spawn_blocking(move || log.compact());
        }
    }
}

/// Reads the own disk's space and adjusts the reserve.
async fn check_space(node: &Arc<NodeInner>) {
    let (dir, reserve) = (node.dir.clone(), node.limits.reserve_bytes);
    let looked = spawn_blocking(move || {
        let disk = disk::measure_space(&dir)?;
        let thresholds = SpaceThresholds::for_capacity(disk.capacity_bytes, reserve);
        let decided = thresholds.reserve_action(&disk);
        disk::adjust_reserve(&dir, decided)?;
        Ok::<_, std::io::Error>((disk, thresholds, decided))
    });
    match looked.await {
        Ok(Ok((disk, thresholds, decided))) => record_level(node, &disk, &thresholds, decided),
        // If the disk cannot be read, writes to it fail as well. The stores report that.
        Ok(Err(error)) => tracing::debug!(%error, "cannot read the free disk space"),
        Err(error) => tracing::debug!(%error, "the check of the disk space failed"),
    }
}

fn record_level(
    node: &NodeInner,
    disk: &DiskSpace,
    thresholds: &SpaceThresholds,
    decided: ReserveAction,
) {
    let before = node.space.own_report().level;
    let level = thresholds.next_level(before, disk);
    let (available_bytes, capacity_bytes) = (disk.room_bytes(), disk.capacity_bytes);
    node.space.set_own(SpaceReport {
        level,
        available_bytes,
        capacity_bytes,
    });
    let dir = node.dir.display();
    match decided {
        ReserveAction::Keep => {}
        ReserveAction::Make(bytes) => tracing::info!(%dir, bytes, "reserved disk space"),
        ReserveAction::GiveBack => {
            tracing::warn!(%dir, "the metadata disk is full, so the server released the reserved disk space")
        }
    }
    if level > before {
        tracing::warn!(%dir, available_bytes, ?level, "little space is left for metadata");
    } else if level < before {
        tracing::info!(%dir, available_bytes, ?level, "there is space for metadata again");
    }
}

/// Transfers leadership to voters with ample space.
async fn hand_over(node: &NodeInner) {
    let (now, mut handed) = (Instant::now(), 0);
    for group in node.groups.iter().filter(|group| group.is_leader()) {
        if handed == TRANSFERS_PER_ROUND {
            return;
        }
        let voters = group.members().target;
        let successor = voters.into_iter().find(|voter| {
            node.space.is_ample(*voter, now) && maintenance::is_up_to_date(group, *voter)
        });
        if let Some(successor) = successor {
            group.transfer_leader(successor).await;
            handed += 1;
        }
    }
}
