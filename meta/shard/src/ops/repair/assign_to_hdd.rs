//! Gives an extent the class HDD, so that repair moves its blocks there (ADR 61). A repeat changes
//! nothing.
//!
//! **Invariant:** hard disks could take all blocks at that moment.

use eggs_proto::shard::AssignToHdd;
use eggs_proto::{ExtentBody, Refusal, StorageClass};

use crate::operation::{Growth, Operation, PeerRole};
use crate::placement::relocation::{BlockRelocation, OldBlock};
use crate::placement::too_few_domains;
use crate::prepare::PrepareContext;
use crate::records::FileLifecycle;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};

impl Operation for AssignToHdd {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(&self, read: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<()> {
        let record = read
            .extent(self.file, self.offset)?
            .ok_or(Refusal::Changed)?;
        let ExtentBody::Blocks { layout, blocks, .. } = &record.extent.body else {
            return Err(Refusal::Changed.into());
        };
        let all = BlockRelocation {
            class: StorageClass::Hdd,
            layout: *layout,
            old: OldBlock::Leaves,
            blocks,
            indexes: &(0..).take(blocks.len()).collect::<Vec<u8>>(),
            exclude: Vec::new(),
        };
        let places = all.choose_disks(context, &[]).iter().flatten().count();
        if places < blocks.len() {
            return Err(too_few_domains(places, blocks.len()).into());
        }
        Ok(())
    }

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if let FileLifecycle::Transient(_) = state.read().file(self.file)?.lifecycle {
            return Err(Refusal::Changed.into());
        }
        let mut record = state
            .read()
            .extent(self.file, self.offset)?
            .ok_or(Refusal::Changed)?;
        let ExtentBody::Blocks { class, .. } = &mut record.extent.body else {
            return Err(Refusal::Changed.into());
        };
        *class = StorageClass::Hdd;
        Ok(state.put_repaired_extent(self.file, &record)?)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::ShardReply;

    use super::*;
    use crate::testing::Bench;

    #[test]
    fn only_the_class_changes_and_only_with_a_hard_disk_for_each_block() {
        let mut bench = Bench::new();
        let all = bench.map.disks.clone();
        let hard_disks = |bench: &mut Bench, count: u64| {
            bench.map.disks.clone_from(&all);
            bench
                .map
                .disks
                .retain(|info| info.class == StorageClass::Flash || info.disk_id.0 <= count);
        };
        hard_disks(&mut bench, 0);
        let file = bench.create_big_file("a");
        let (assign, mut expected) = (AssignToHdd { file, offset: 0 }, bench.extents(file));
        hard_disks(&mut bench, 5);
        assert_eq!(bench.serve(assign.clone()), Err(too_few_domains(5, 6)));
        assert_eq!(bench.extents(file), expected);

        hard_disks(&mut bench, 6);
        assert_eq!(bench.change(assign.clone()), Err(Refusal::Forbidden));
        assert_eq!(bench.serve(assign), Ok(ShardReply::Done));
        let ExtentBody::Blocks { class, .. } = &mut expected[0].body else {
            panic!("no blocks");
        };
        assert_eq!(
            std::mem::replace(class, StorageClass::Hdd),
            StorageClass::Flash
        );
        assert_eq!(bench.extents(file), expected);
    }
}
