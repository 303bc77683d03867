//! The other processes of a cluster, as the registry sees them.

use eggs_cluster::{ClusterClient, Condition, Member, announce_process};
use eggs_proto::registry::{ClaimName, DiskFigures, DiskRegistration};
use eggs_proto::{DiskId, DiskKey, FailureDomainId, GroupId, NodeId, ProcessRole, StorageClass};
use tokio_util::sync::CancellationToken;

use crate::support::TIMEOUT;

const GB: u64 = 1_000_000_000;

pub fn disk(domain: u32, class: StorageClass) -> DiskId {
    let place = match class {
        StorageClass::Hdd => 0,
        StorageClass::Flash => 1,
    };
    DiskId(0xd15c_0000_0000_0000 + u64::from(domain) * 2 + place)
}

pub fn registration(domain: u32, class: StorageClass) -> DiskRegistration {
    DiskRegistration {
        disk_id: disk(domain, class),
        key: DiskKey::new([domain as u8; 32]),
        domain: FailureDomainId(domain),
        class,
    }
}

pub fn report(domain: u32, class: StorageClass) -> DiskFigures {
    let capacity_bytes = match class {
        StorageClass::Hdd => 8000 * GB,
        StorageClass::Flash => 1000 * GB,
    };
    let used_bytes = capacity_bytes / 100 * u64::from(domain * 5 + 7).min(97);
    DiskFigures {
        disk_id: disk(domain, class),
        capacity_bytes,
        available_bytes: capacity_bytes - used_bytes,
        used_bytes,
        blocks: used_bytes / 2_000_000,
        io_errors: 0,
        fenced: domain == 12,
    }
}

pub fn blocks(domain: u32) -> (Member, Condition) {
    let classes = [StorageClass::Hdd, StorageClass::Flash];
    let member = Member {
        location: Default::default(),
        node: NodeId::new(ProcessRole::Blocks, domain),
        address: format!("127.0.0.1:{}", 12_000 + domain),
        groups: vec![],
        disks: classes.map(|class| registration(domain, class)).into(),
        devices: Vec::new(),
        http: Some(([127, 0, 0, 1], 13_000 + domain as u16).into()),
    };
    let condition = Condition {
        leads: vec![],
        disks: classes.map(|class| report(domain, class)).into(),
        ..Condition::default()
    };
    (member, condition)
}

/// A process with a replica of each group. It leads every `of`th group.
pub fn replica(role: ProcessRole, index: u32, groups: &[GroupId]) -> (Member, Condition) {
    let members: Vec<NodeId> = (0..3).map(|index| NodeId::new(role, index)).collect();
    let member = Member {
        location: Default::default(),
        node: NodeId::new(role, index),
        address: format!("127.0.0.1:{}", 11_000 + index + 10 * role as u32),
        groups: groups
            .iter()
            .map(|group| (*group, members.clone()))
            .collect(),
        disks: vec![],
        devices: Vec::new(),
        http: None,
    };
    let led = groups
        .iter()
        .filter(|group| u32::from(group.0) % 3 == index);
    let condition = Condition {
        leads: led.copied().collect(),
        disks: vec![],
        ..Condition::default()
    };
    (member, condition)
}

/// A cluster of sixteen failure domains and three replicas of each group, without `left_out`.
pub fn whole(left_out: &[&str]) -> Vec<(Member, Condition)> {
    let shards: Vec<GroupId> = (0..256).map(GroupId).collect();
    let mut all = Vec::new();
    for index in 0..3 {
        all.push(replica(ProcessRole::Shard, index, &shards));
        all.push(replica(ProcessRole::Cdc, index, &[GroupId::CDC]));
    }
    all.extend((0..16).map(blocks));
    let mut collector = replica(ProcessRole::Gc, 0, &[]);
    collector.0.groups.clear();
    all.push(collector);
    all.retain(|(member, _)| !left_out.contains(&member.node.to_string().as_str()));
    all
}

/// Binds a metadata process to a directory, as it does before it registers.
pub async fn bind(registry: &ClusterClient, node: NodeId) {
    match node.role() {
        ProcessRole::Shard | ProcessRole::Cdc => {
            registry
                .call_registry(
                    ClaimName {
                        node,
                        incarnation: 1,
                    },
                    TIMEOUT,
                )
                .await
                .unwrap();
        }
        ProcessRole::Registry | ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => {}
    }
}

/// Announces processes until `stop`.
pub fn announce_all(
    registry: &ClusterClient,
    members: Vec<(Member, Condition)>,
    stop: &CancellationToken,
) {
    for (member, condition) in members {
        let (registry, stop) = (registry.clone(), stop.clone());
        tokio::spawn(async move {
            bind(&registry, member.node).await;
            announce_process(registry, member, move |_| condition.clone(), stop).await;
        });
    }
}
