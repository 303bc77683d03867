//! Injects the faults of the plan.

use std::collections::BTreeSet;

use eggs_proto::{DiskId, GroupId, NodeId, ProcessRole};

use crate::cluster::DISKS;
use crate::disk::Disk;
use crate::network::{FAIR, Weather};
use crate::plan::Fault;
use crate::random::Random;
use crate::world::{Event, Mend, World};

/// Number of disks that may lose blocks: the parity of all schemes in the simulation.
const LOST_DISKS_MAX: usize = 2;

impl World {
    /// Injects a fault, and schedules its end.
    pub(crate) fn break_something(&mut self, fault: Fault, dice: u64, clock_ms_max: u64) {
        let mut random = Random::new(dice);
        self.coverage.hit(format!("fault: {fault:?}"));
        let long_us = random.between(100_000, 12_000_000);
        match fault {
            Fault::Crash => {
                let nodes: Vec<NodeId> = self.processes.keys().copied().collect();
                let count = 1 + usize::from(random.permille(150)) * 2;
                for _ in 0..count {
                    if let Some(node) = random.pick(&nodes) {
                        self.crash(node, long_us);
                    }
                }
            }
            Fault::CrashCoordinator => {
                if let Some(leader) = self.group(GroupId::CDC).leader {
                    self.crash(leader, long_us);
                }
            }
            Fault::Cut | Fault::CutOneWay => {
                self.cut(fault == Fault::CutOneWay, long_us, &mut random)
            }
            Fault::Storm => {
                let weather = Weather {
                    loss: random.between(20, 400),
                    twice: random.below(300),
                    late: random.below(50),
                    ..FAIR
                };
                self.bring(weather, long_us);
            }
            Fault::Delay => {
                let weather = Weather {
                    late: random.between(50, 500),
                    delay_us: random.between(5_000, 300_000),
                    ..FAIR
                };
                self.bring(weather, long_us);
            }
            Fault::ClockJump => self.jump(&mut random, clock_ms_max),
            Fault::NewLeader => self.new_leader(&mut random),
            Fault::FullDisk => {
                let disks: Vec<DiskId> = self.disks.keys().copied().collect();
                for _ in 0..random.between(1, 6) {
                    let Some(disk_id) = random.pick(&disks) else {
                        break;
                    };
                    if let Some(disk) = self.disks.get_mut(&disk_id) {
                        disk.available_bytes = 0;
                    }
                    self.after(long_us, Event::Mend(Mend::Disk(disk_id)));
                }
            }
            Fault::Stall => self.stall(long_us, &mut random),
            Fault::LoseDisk => self.lose_disk(&mut random),
            Fault::MoveDisk => self.move_disk(long_us, &mut random),
            Fault::SlowLogs => {
                self.log_delay_us = random.between(50_000, 1_500_000);
                self.after(long_us, Event::Mend(Mend::Logs));
            }
        }
    }

    /// A disk dies, or loses some blocks. The number of such disks is limited by the parity.
    fn lose_disk(&mut self, random: &mut Random) {
        let hit = self.disks.values().filter(|disk| disk.was_hit).count();
        let alive = self.disks.values_mut().filter(|disk| !disk.dead);
        let mut fit: Vec<&mut Disk> = alive
            .filter(|disk| hit < LOST_DISKS_MAX || disk.was_hit)
            .collect();
        let which = random.below(fit.len() as u64) as usize;
        let Some(disk) = fit.get_mut(which) else {
            return;
        };
        let what = match random.below(3) {
            0 => {
                disk.lose(|_| true);
                disk.dead = true;
                "a disk died"
            }
            1 => {
                disk.lose(|_| true);
                "a disk lost all blocks"
            }
            _ => {
                disk.lose(|_| random.permille(500));
                "a disk lost some blocks"
            }
        };
        self.coverage.hit(what);
    }

    /// A process does not run for a while. Its messages wait.
    fn stall(&mut self, long_us: u64, random: &mut Random) {
        let nodes: Vec<NodeId> = self.processes.keys().copied().collect();
        let registry = self.group(GroupId::REGISTRY).leader;
        let until_us = self.now_us + long_us;
        let node = registry.filter(|_| random.permille(300));
        let node = node.or_else(|| random.pick(&nodes));
        if let Some(process) = node.and_then(|node| self.processes.get_mut(&node)) {
            process.stalled_until_us = until_us;
        }
    }

    /// A disk moves to another host. Both hosts are down for a while.
    fn move_disk(&mut self, long_us: u64, random: &mut Random) {
        let hosts = (0..DISKS).map(|index| NodeId::new(ProcessRole::Blocks, index));
        let hosts: Vec<NodeId> = hosts.collect();
        let disks: Vec<DiskId> = self.disks.keys().copied().collect();
        let (Some(host), Some(disk_id)) = (random.pick(&hosts), random.pick(&disks)) else {
            return;
        };
        let Some(disk) = self
            .disks
            .get_mut(&disk_id)
            .filter(|disk| disk.node != host)
        else {
            return;
        };
        let before = std::mem::replace(&mut disk.node, host);
        // The new host may start long before the old one.
        self.crash(before, random.between(100_000, long_us.max(100_001)));
        self.crash(host, random.between(1_000, 1_000_000));
    }

    fn crash(&mut self, node: NodeId, down_us: u64) {
        self.stop(node);
        self.after(down_us, Event::Mend(Mend::Start(node)));
    }

    fn bring(&mut self, weather: Weather, long_us: u64) {
        self.network.set_weather(weather);
        self.after(long_us, Event::Mend(Mend::Weather));
    }

    /// Cuts off some processes, and perhaps clients.
    fn cut(&mut self, one_way: bool, long_us: u64, random: &mut Random) {
        let number = self.number();
        let fraction = random.between(50, 500);
        let nodes: Vec<NodeId> = self.processes.keys().copied().collect();
        let clients = (0..8).map(|index| NodeId::new(ProcessRole::Client, index));
        let nodes = nodes.into_iter().chain(clients);
        let side: BTreeSet<NodeId> = nodes.filter(|_| random.permille(fraction)).collect();
        self.network.cut(number, side, one_way);
        self.after(long_us, Event::Mend(Mend::Cut(number)));
    }

    /// Gives some groups another leader, while the old one still believes to lead.
    fn new_leader(&mut self, random: &mut Random) {
        let ids: Vec<GroupId> = self.groups.keys().copied().collect();
        for _ in 0..random.between(1, 12) {
            // The shard of the root and the coordinator have the most work.
            let id = match random.below(4) {
                0 => Some(GroupId(0)),
                1 => Some(GroupId::CDC),
                _ => random.pick(&ids),
            };
            if let Some(id) = id {
                self.elect_anew(id, random);
            }
        }
    }

    /// Gives a group one of the leaders that could win an election.
    pub(crate) fn elect_anew(&mut self, id: GroupId, random: &mut Random) {
        let members = self.group(id).members.clone();
        let able = members.iter().copied();
        let able: Vec<NodeId> = able
            .filter(|node| self.has_majority(*node, &members))
            .collect();
        if let Some(successor) = random.pick(&able) {
            self.depose(id, Some(successor));
        }
    }
}
