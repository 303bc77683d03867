//! Registers simulated processes and sends their heartbeats, as [`Announcer`] decides, like
//! servers.
//!
//! Heartbeats are messages like all others: lost, late, doubled. What the registry makes of them is
//! its own business; the oracle knows what it may make of those that were committed.

use eggs_cluster::{
    ANNOUNCE_TIMEOUT, AnnounceAction, AnnounceEvent, Announcer, HeartbeatExtra, HeartbeatSender,
};
use eggs_proto::registry::{
    DiskFigures, DiskRegistration, ProcessReport, RegisterNode, RegistryCall, TypedRequest as _,
};
use eggs_proto::{GroupId, NodeId, ProcessRole, Refusal, StorageClass};

use crate::client::{Client, Failure};
use crate::disk::{CAPACITY_BYTES, Disk};
use crate::world::World;

/// Registers a process and says how it is, until it dies.
pub(crate) async fn announce(client: Client) {
    let node = client.node;
    let mut announcer = Announcer::default();
    let mut event = AnnounceEvent::Resumed;
    let mut registrations = 0;
    let mut sender = HeartbeatSender::new(client.sim.with(|world| world.now_us));
    loop {
        event = match announcer.next_action(event) {
            AnnounceAction::Register => {
                let id = client.next_id();
                let request = client.sim.with(|world| world.registration(node));
                let event = tell(&client, request.into_call(Some(id))).await;
                registrations += u32::from(event == AnnounceEvent::Accepted);
                if registrations > 1 {
                    let again = "a process registered again";
                    client.sim.with(|world| world.coverage.hit(again));
                }
                event
            }
            // Simulated disks have no latency to report.
            AnnounceAction::Heartbeat(HeartbeatExtra::None | HeartbeatExtra::Statistics) => {
                let report = client.sim.with(|world| world.heartbeat(node));
                let mut send = || {
                    let deadline_us = client.deadline(ANNOUNCE_TIMEOUT.as_secs());
                    client.registry(sender.next_heartbeat(&report).into_call(None), deadline_us)
                };
                let sent = match send().await {
                    Err(Failure::Refused(Refusal::Changed)) => send().await,
                    sent => sent,
                };
                if sent.is_ok() {
                    sender.record_accepted(report);
                }
                sent.map_or(AnnounceEvent::Failed, |_| AnnounceEvent::Accepted)
            }
            AnnounceAction::Pause(pause) => {
                client.sim.sleep_us(pause.as_micros() as u64).await;
                AnnounceEvent::Resumed
            }
        };
    }
}

async fn tell(client: &Client, request: RegistryCall) -> AnnounceEvent {
    let deadline_us = client.deadline(ANNOUNCE_TIMEOUT.as_secs());
    match client.registry(request, deadline_us).await {
        Ok(_) => AnnounceEvent::Accepted,
        Err(_) => AnnounceEvent::Failed,
    }
}

impl World {
    /// What a process says of itself when it starts.
    fn registration(&self, node: NodeId) -> RegisterNode {
        let hosted = |group: &GroupId| {
            let members = crate::group::members(*group);
            members.contains(&node).then_some((*group, members))
        };
        let disks = self.disks_of(node);
        RegisterNode {
            node,
            address: format!("127.0.0.1:{}", 20_000 + node.get() % 40_000),
            groups: self.groups.keys().filter_map(hosted).collect(),
            disks: disks.map(registration_of).collect(),
        }
    }

    fn heartbeat(&self, node: NodeId) -> ProcessReport {
        let leads = |group: &GroupId| {
            let process = self.processes.get(&node);
            process.is_some_and(|process| process.leads(*group, self.now_us))
        };
        let groups = match node.role() {
            ProcessRole::Shard | ProcessRole::Cdc | ProcessRole::Registry => {
                let known = self.groups.keys().copied();
                known.filter(leads).collect()
            }
            ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => Vec::new(),
        };
        ProcessReport {
            node,
            leads: groups,
            disks: self.disks_of(node).map(report_of).collect(),
        }
    }

    fn disks_of(&self, node: NodeId) -> impl Iterator<Item = &Disk> {
        let serves = move |disk: &&Disk| disk.node == node && !disk.dead;
        self.disks.values().filter(serves)
    }
}

fn report_of(disk: &Disk) -> DiskFigures {
    DiskFigures {
        disk_id: disk.disk_id,
        capacity_bytes: CAPACITY_BYTES,
        available_bytes: disk.available_bytes,
        used_bytes: disk.blocks.values().map(|facts| facts.size).sum(),
        blocks: disk.blocks.len() as u64,
        io_errors: 0,
        fenced: false,
    }
}

fn registration_of(disk: &Disk) -> DiskRegistration {
    DiskRegistration {
        disk_id: disk.disk_id,
        key: disk.key.clone(),
        domain: disk.domain,
        class: StorageClass::Flash,
    }
}
