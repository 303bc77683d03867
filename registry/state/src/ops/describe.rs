//! A process says where it runs, and which drives hold its disks.

use eggs_proto::activity::{DiskDevice, to_label};
use eggs_proto::registry::{DescribeNode, Severity};
use eggs_proto::{InvalidArgument, Refusal};

use crate::DISKS_PER_NODE_MAX;
use crate::events::{self, ClusterEvent, EventKind};
use crate::inventory::{DeviceRecord, HostRecord};
use crate::record::DiskRecord;
use crate::tables::{self, DEVICES, DISKS, HOSTS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Records the description, and logs a restart. Refuses it until the process has registered all
/// the disks that it names.
impl ApplyRequest for DescribeNode {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { node, description } = self;
        if description.disks.len() > DISKS_PER_NODE_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        tx.require_node(node)?;
        for (disk_id, device) in description.disks {
            let known: Option<DiskRecord> = tables::get(tx.store, DISKS, disk_id)?;
            if known.is_none_or(|known| known.node != node) {
                return Err(Refusal::NotFound.into());
            }
            let device = DiskDevice {
                directory: to_label(&device.directory),
                device: to_label(&device.device),
                model: to_label(&device.model),
                serial: to_label(&device.serial),
            };
            tables::put(tx.store, DEVICES, disk_id, &DeviceRecord(device));
        }
        match tables::get::<_, HostRecord>(tx.store, HOSTS, node)? {
            Some(known) if known.run == description.run => return Ok(()),
            Some(_) => {
                let event = ClusterEvent {
                    kind: EventKind::Process,
                    severity: Severity::Ok,
                    node: Some(node),
                    text: format!("{node} has restarted"),
                    detail: String::new(),
                };
                events::append_event(tx, event)?;
            }
            None => {}
        }
        let record = HostRecord {
            host: to_label(&description.host),
            run: description.run,
            since: tx.now,
        };
        tables::put(tx.store, HOSTS, node, &record);
        Ok(())
    }
}
