//! Checks whether there is enough space for a restore.

use std::collections::BTreeMap;

use eggs_client::Client;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::registry::SpaceReport;
use eggs_proto::{ClusterMap, GroupId, NodeId};

use super::image::GroupImage;
use crate::error::{AdminResult, reject};
use crate::format::show_list;
use crate::replicas::placement::{node_hosts, voters_on_map};

/// A row exists twice for a while: in the log, and in the state.
const COPIES: u64 = 2;

/// Processes that share a disk. Processes on one host with equal disk sizes probably do.
#[derive(Debug, Default, PartialEq, Eq)]
struct SharedDisk {
    needed_bytes: u64,
    available_bytes: u64,
    nodes: Vec<NodeId>,
}

/// Refuses if a process has too little space for its groups.
pub(super) async fn check_free_space(client: &Client, groups: &[&GroupImage]) -> AdminResult<()> {
    let map = client.map();
    let mut space = BTreeMap::new();
    for node in needed_bytes(&map, groups).keys() {
        // Skips processes of another version, and those out of reach.
        if let Ok(Ok(MetaReply::Space(report))) = client.call_meta(*node, &MetaRequest::Space).await
            && report.capacity_bytes > 0
        {
            space.insert(*node, report);
        }
    }
    let short = find_full_disks(&map, &needed_bytes(&map, groups), &space);
    if short.is_empty() {
        return Ok(());
    }
    let shortages = Vec::from_iter(short.iter().map(|disk| {
        let (needed, available) = (disk.needed_bytes >> 20, disk.available_bytes >> 20);
        let names = show_list(&disk.nodes);
        format!("{names} need about {needed} MB and have {available} MB")
    }));
    reject!(
        "there is too little space, nothing was changed: {}; add --skip-space-check to restore anyway",
        shortages.join("; ")
    )
}

/// Needed bytes by process.
fn needed_bytes(map: &ClusterMap, groups: &[&GroupImage]) -> BTreeMap<NodeId, u64> {
    let mut need = BTreeMap::new();
    for image in groups {
        let bytes: u64 = image.pieces.iter().map(|piece| piece.bytes).sum();
        for node in voters_on_map(map, GroupId(image.group)) {
            *need.entry(node).or_default() += bytes * COPIES;
        }
    }
    need
}

/// Disks with too little space.
fn find_full_disks(
    map: &ClusterMap,
    need: &BTreeMap<NodeId, u64>,
    space: &BTreeMap<NodeId, SpaceReport>,
) -> Vec<SharedDisk> {
    let (hosts, mut disks) = (node_hosts(map), BTreeMap::new());
    for (node, report) in space {
        let key = (hosts.get(node), report.capacity_bytes);
        let disk: &mut SharedDisk = disks.entry(key).or_default();
        disk.needed_bytes += need.get(node).copied().unwrap_or_default();
        if disk.nodes.is_empty() || report.available_bytes < disk.available_bytes {
            disk.available_bytes = report.available_bytes;
        }
        disk.nodes.push(*node);
    }
    let is_short = |disk: &SharedDisk| disk.needed_bytes > disk.available_bytes;
    disks.into_values().filter(is_short).collect()
}

#[cfg(test)]
mod tests {
    use eggs_proto::{GroupInfo, NodeInfo, ProcessRole, Time};

    use super::*;

    fn node(index: u32) -> NodeId {
        NodeId::new(ProcessRole::Shard, index)
    }

    fn map(hosts: &[&str]) -> ClusterMap {
        let info = |(index, host): (u32, &&str)| NodeInfo {
            node: node(index),
            address: format!("{host}:{}", 7000 + index),
            last_seen: Time(0),
            started: Time(0),
        };
        let nodes: Vec<NodeInfo> = (0..).zip(hosts).map(info).collect();
        let replicas = nodes.iter().map(|info| info.node).collect();
        ClusterMap {
            groups: vec![GroupInfo {
                replicas,
                leader: None,
            }],
            nodes,
            ..ClusterMap::default()
        }
    }

    fn report(available_bytes: u64) -> SpaceReport {
        SpaceReport {
            available_bytes,
            capacity_bytes: 10_000,
            ..SpaceReport::default()
        }
    }

    fn check(hosts: &[&str], available: &[u64], expected: &[&[u32]]) {
        let (map, image) = (map(hosts), GroupImage::of_piece(String::new(), 100));
        let space = (0..).map(node).zip(available.iter().copied().map(report));
        let short = find_full_disks(&map, &needed_bytes(&map, &[&image]), &space.collect());
        let found: Vec<Vec<u32>> = short
            .iter()
            .map(|disk| disk.nodes.iter().map(|node| node.index()).collect())
            .collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn each_process_needs_space_for_its_groups_twice() {
        check(&["a", "b", "c"], &[200, 200, 200], &[]);
        check(&["a", "b", "c"], &[200, 199, 200], &[&[1]]);
    }

    #[test]
    fn processes_of_one_host_share_a_disk() {
        check(&["a", "a", "b"], &[400, 400, 200], &[]);
        check(&["a", "a", "b"], &[399, 400, 200], &[&[0, 1]]);
    }

    #[test]
    fn space_check_skips_processes_without_a_report() {
        check(&["a", "b", "c"], &[200], &[]);
    }
}
