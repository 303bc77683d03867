//! Gives an extent that is being written another encoding. A writer does that if a failure domain
//! fails under it, and the remaining blocks would not survive a further one.
//!
//! The old blocks go to the garbage, because most of them have been written.

use eggs_proto::shard::{PlacedBlock, RestartExtent};
use eggs_proto::{CAPABILITY_MS, Extent, ExtentProblem};

use super::add_extent::{check_placement, name_blocks};
use crate::ChosenDisks;
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::{PrepareContext, choose_disks};
use crate::records::ExtentRecord;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader};

impl Operation for RestartExtent {
    type Decision = ChosenDisks;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(&self, _: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<ChosenDisks> {
        let (class, disks) = choose_disks(context, &self.extent, &[])?;
        Ok(ChosenDisks {
            class,
            disks,
            certified: None,
        })
    }

    fn apply(self, state: &mut ShardState<'_>, chosen: ChosenDisks) -> OpResult<Vec<PlacedBlock>> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        check_placement(&self.extent, &chosen)?;
        let old = state.read().extent(self.file, self.offset)?;
        let old = old.ok_or(ExtentProblem::Missing)?;
        if old.extent.is_certified() {
            return Err(ExtentProblem::State.into());
        }
        if old.extent.size != self.extent.size {
            return Err(ExtentProblem::Sizes.into());
        }
        state.discard_extent(&old)?;
        let write_expiry = state.date.plus_ms(CAPABILITY_MS);
        let (body, placed) = name_blocks(state, &self.extent, &chosen, write_expiry);
        let extent = Extent::whole(self.offset, self.extent.size, body);
        file.physical_bytes = (file.physical_bytes)
            .saturating_sub(old.extent.physical_bytes())
            .saturating_add(extent.physical_bytes());
        let record = ExtentRecord {
            extent,
            write_expiry,
            group: None,
        };
        state.put_extent(self.file, &record)?;
        file.close(state)?;
        Ok(placed)
    }
}
