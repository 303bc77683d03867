//! Compares the state of the registry with the heartbeats that were committed.

use eggs_proto::registry::SetDiskState;
use eggs_proto::{DiskState, decode};
use eggs_registry_state::{ClusterView, RegistryChange, RegistryCommand, RegistryOutcome};

use super::heartbeats::Heard;
use crate::cluster::ClusterShape;
use crate::coverage::label;
use crate::world::World;

impl World {
    /// A command of the registry was applied.
    pub(super) fn watch_registry(&mut self, command: &RegistryCommand, reply: &[u8]) {
        let Ok(answer) = decode::<RegistryOutcome>(reply) else {
            return self.violate(|| "the registry replied nonsense".into());
        };
        let kind = if let RegistryCommand::Change(change) = command {
            label(change)
        } else {
            label(command)
        };
        if let Err(error) = answer {
            return self.violate(|| format!("the registry answered {error} to {kind}"));
        }
        self.coverage.hit(format!("registry: {kind}"));
        let heard = &mut self.oracle.heard;
        match command {
            RegistryCommand::Change(RegistryChange::RegisterNode(registration)) => {
                heard.register(registration)
            }
            RegistryCommand::Change(RegistryChange::SetDiskState(SetDiskState {
                disk_id,
                state,
            })) => {
                if let Some(disk) = heard.disks.get_mut(disk_id) {
                    disk.by_hand = *state;
                }
            }
            // All processes see the quotas and the level in the map.
            RegistryCommand::Change(
                RegistryChange::SetQuota(_) | RegistryChange::ReportProgram(_),
            ) => {}
            RegistryCommand::Change(_)
            | RegistryCommand::NoteMembers(_)
            | RegistryCommand::ChangeTokens(_)
            | RegistryCommand::NoteActivity(_)
            | RegistryCommand::NoteEvents(_)
            | RegistryCommand::RaiseLevel { .. }
            | RegistryCommand::NoteLatencies { .. } => {
                self.violate(|| "nobody changes members, lacks space or is timed here".into());
            }
            RegistryCommand::Observe(observation) => {
                if heard.observe(observation, self.shape == ClusterShape::FirstLevel) > 0 {
                    let late = "registry: a heartbeat from where a disk was before";
                    self.coverage.hit(late);
                }
                let stale_ms = observation.stale_ms;
                self.compare_view(stale_ms);
            }
        }
    }

    fn compare_view(&mut self, stale_ms: u64) {
        let state = &self.group(eggs_proto::GroupId::REGISTRY).state;
        let view = match ClusterView::read(state) {
            Ok(view) => view,
            Err(fault) => return self.violate(|| format!("the registry is damaged: {fault}")),
        };
        let mut wrong = None;
        for info in &view.map.disks {
            let known = self.oracle.heard.disks.get(&info.disk_id);
            let expected = known.map(|disk| (Heard::state(disk), disk.home));
            self.coverage
                .hit(format!("registry: {:?} disks", info.state));
            if expected != Some((info.state, info.node)) {
                wrong = Some(format!(
                    "{} on {} is {:?}, and what was heard is {known:?}",
                    info.disk_id, info.node, info.state
                ));
            }
        }
        for (info, condition) in view.map.nodes.iter().zip(&view.nodes) {
            let silent_ms = self.oracle.heard.processes.get(&info.node).copied();
            if condition.down {
                let role = info.node.role().prefix();
                self.coverage.hit(format!("registry: {role} is down"));
            }
            if silent_ms.is_none_or(|silent_ms| condition.down != (silent_ms > stale_ms)) {
                wrong = Some(format!(
                    "{} is {condition:?} after {silent_ms:?} ms",
                    info.node
                ));
            }
        }
        if let Some(wrong) = wrong {
            self.violate(|| wrong);
        }
    }

    /// Whether the registry knows of all processes and disks how they are.
    pub(crate) fn is_all_heard(&mut self) -> bool {
        let state = &self.group(eggs_proto::GroupId::REGISTRY).state;
        let Ok(view) = ClusterView::read(state) else {
            return false;
        };
        let disks = view.map.disks.iter().filter(|info| {
            let disk = self.disks.get(&info.disk_id);
            disk.is_some_and(|disk| {
                let stale = info.state == DiskState::Stale;
                disk.dead == stale && (disk.dead || disk.node == info.node)
            })
        });
        let down = view.nodes.iter().any(|condition| condition.down);
        !down && disks.count() == self.disks.len()
    }
}
