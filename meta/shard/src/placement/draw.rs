//! Draws disks so that all of them fill up at the same time, as far as their sizes permit.
//!
//! A large host of a small cluster has to take part in each extent, or its space stays unused.
//! Drawing one disk after the other would miss it now and then. So each failure domain gets its
//! share at the [fill level](fill_level), and systematic sampling (W. G. Madow, 1949) rounds the
//! shares to whole blocks. The same then happens among the disks of each domain.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::redundancy::{Occupancy, fill_level};
use eggs_proto::{ClusterMap, DiskId, DiskInfo};

use super::PlacementRequest;
use crate::random::PlacementRandom;

/// Draws `count` disks that the occupancy admits together, or as many as there are.
pub(super) fn draw_disks(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    occupancy: &Occupancy,
    count: usize,
    random: &mut PlacementRandom,
) -> Vec<DiskId> {
    let fits = |info: &&DiskInfo| demand.can_use(info) && occupancy.admits(info);
    let mut fitting = Vec::from_iter(map.disks.iter().filter(fits));
    random.shuffle(&mut fitting);
    fitting.sort_by_key(|info| info.domain);
    let mut domains = Vec::from_iter(fitting.chunk_by(|a, b| a.domain == b.domain));
    random.shuffle(&mut domains);
    let weights = |disks: &[&DiskInfo]| Vec::from_iter(disks.iter().map(|it| demand.weight_of(it)));
    let room = |disks: &[&DiskInfo]| occupancy.room_in(disks[0].domain).min(disks.len());
    let rooms = Vec::from_iter(domains.iter().map(|disks| room(disks)));
    let groups = Vec::from_iter(domains.iter().map(|disks| weights(disks)));
    let shares = share_out(&groups, &rooms, count.min(rooms.iter().sum()), random);
    let mut chosen = Vec::with_capacity(count);
    for ((disks, weights), share) in domains.iter().zip(groups).zip(shares) {
        if share > 0 {
            let singles = Vec::from_iter(weights.into_iter().map(|weight| vec![weight]));
            let taken = share_out(&singles, &vec![1; disks.len()], share, random);
            let taken = disks.iter().zip(taken).filter(|(_, taken)| *taken > 0);
            chosen.extend(taken.map(|(info, _)| info.disk_id));
        }
    }
    if let [first, .., last] = &mut chosen[..]
        && planted(Bug::DiskTakenTwice)
    {
        *last = *first;
    }
    chosen
}

/// Divides `count` blocks among groups of weighted disks. No group gets more than its room, and the
/// rooms must suffice.
fn share_out(
    groups: &[Vec<u64>],
    rooms: &[usize],
    count: usize,
    random: &mut PlacementRandom,
) -> Vec<usize> {
    if count == rooms.iter().sum() {
        return rooms.to_vec();
    }
    let level = fill_level(groups, |at| rooms[at], count);
    let shares = groups.iter().zip(rooms).map(|(disks, room)| {
        let usable: u128 = disks.iter().map(|it| u128::from(level.min(*it))).sum();
        usable.min(u128::from(level) * *room as u128)
    });
    let shares = Vec::from_iter(shares);
    // The shares lie on a line that is stretched by `count`. A block falls on it at each `step`.
    let step = shares.iter().sum::<u128>().max(1);
    let mut end = random.below(step);
    let blocks = shares.iter().map(|share| {
        let before = end / step;
        end += share * count as u128;
        (end / step - before) as usize
    });
    blocks.collect()
}
