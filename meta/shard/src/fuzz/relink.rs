//! Changes that reconcile a shard with the disks. The shard trusts a server that the blocks belong
//! to no other file, so these name no new ones.

use eggs_proto::shard::{DiscardUnnamed, FoundContent, RelinkExtent, RepairTarget, ShardChange};
use eggs_proto::{BlockState, ExtentBody};

use super::generator::ChangeGenerator;
use crate::testing::Bench;

pub(super) fn draw(dice: &mut ChangeGenerator, bench: &Bench, target: RepairTarget) -> ShardChange {
    let (relinks, blocks) = (dice.number() % 2, Vec::new());
    let first = (!target.seen.is_empty()).then(|| bench.extents(target.file).remove(0).body);
    let Some(ExtentBody::Blocks {
        class,
        layout,
        mut blocks,
    }) = first.filter(|_| relinks > 0)
    else {
        return DiscardUnnamed { relinks, blocks }.into();
    };
    if blocks[0].state == BlockState::Stored {
        blocks[0].state = BlockState::Damaged;
    }
    let content = FoundContent::Blocks {
        class,
        layout,
        blocks,
        owners: (0..dice.number() % 2).map(|_| dice.inode()).collect(),
    };
    let relink = RelinkExtent {
        file: target.file,
        offset: target.offset,
        seen: target.seen,
        content,
    };
    relink.into()
}
