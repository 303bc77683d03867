//! The steps that restore blocks of one extent. Pure: [`ExtentRepair`] decides, its caller sends
//! the requests and writes the blocks.

use eggs_proto::shard::{
    AbortTransient, BeginRepair, FinishRepair, PlacedBlock, RepairTarget, ShardChange, ShardReply,
    StartedFile,
};
use eggs_proto::{Cookie, DiskId, Extent, ExtentBody, InodeId, MacTag};

/// What the repair of an extent has restored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// Number of blocks.
    pub blocks: u64,
    /// Size of these blocks, in bytes.
    pub bytes: u64,
}

/// What to do next for an extent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // executed at once
pub enum RepairAction {
    /// Send a change to the shard of the file: [`RepairEvent::Changed`]. Repair ends if it fails.
    Change(ShardChange),
    /// Rebuild and write these blocks: [`RepairEvent::Written`].
    Write(Vec<PlacedBlock>),
    /// No block was written. Try once to send this change, which removes the transient file.
    Discard(ShardChange),
    /// The extent has these new blocks.
    End(Repaired),
    /// The reply does not fit the request.
    Unexpected,
}

/// The result of the last action.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // handled at once
pub enum RepairEvent {
    /// Repair begins.
    Begun,
    /// The reply of the shard.
    Changed(ShardReply),
    /// The proof of each block, in the order of the request. `None` if it was not written.
    Written(Vec<Option<MacTag>>),
}

/// Restores blocks of one extent of a published file on other disks.
///
/// **Invariant:** the file does not change before the last request. So repair may stop anywhere.
#[derive(Debug)]
pub struct ExtentRepair {
    target: RepairTarget,
    exclude: Vec<DiskId>,
    step: RepairStep,
}

#[derive(Debug)]
enum RepairStep {
    Begin,
    Write(Scratch),
    Finish(Repaired),
}

/// The transient file of the new blocks.
#[derive(Clone, Debug)]
struct Scratch {
    file: InodeId,
    cookie: Cookie,
    placed: Vec<PlacedBlock>,
}

impl ExtentRepair {
    /// Starts to repair the blocks at `indexes`, on disks outside of `exclude`. Returns `None`
    /// if the extent has no blocks. The first event is [`RepairEvent::Begun`].
    pub fn new(
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
        exclude: Vec<DiskId>,
    ) -> Option<Self> {
        let ExtentBody::Blocks { blocks, .. } = &extent.body else {
            return None;
        };
        let target = RepairTarget {
            file,
            offset: extent.offset,
            indexes: indexes.to_vec(),
            seen: blocks.iter().map(|block| block.block).collect(),
        };
        Some(Self {
            target,
            exclude,
            step: RepairStep::Begin,
        })
    }

    /// Decides what to do after an event.
    pub fn next_action(&mut self, event: RepairEvent) -> RepairAction {
        match (&self.step, event) {
            (RepairStep::Begin, RepairEvent::Begun) => {
                let begin = BeginRepair {
                    target: self.target.clone(),
                    exclude: std::mem::take(&mut self.exclude),
                };
                RepairAction::Change(begin.into())
            }
            (RepairStep::Begin, RepairEvent::Changed(reply)) => {
                let ShardReply::Started(StartedFile {
                    file,
                    cookie,
                    blocks,
                }) = reply
                else {
                    return RepairAction::Unexpected;
                };
                self.target.indexes = blocks.iter().map(|place| place.index).collect();
                let placed = blocks.clone();
                self.step = RepairStep::Write(Scratch {
                    file,
                    cookie,
                    placed,
                });
                RepairAction::Write(blocks)
            }
            (RepairStep::Write(scratch), RepairEvent::Written(proofs)) => {
                let scratch = scratch.clone();
                self.finish(scratch, proofs)
            }
            (RepairStep::Finish(repaired), RepairEvent::Changed(ShardReply::Done)) => {
                RepairAction::End(*repaired)
            }
            (RepairStep::Begin | RepairStep::Write(_) | RepairStep::Finish(_), _) => {
                RepairAction::Unexpected
            }
        }
    }

    fn finish(&mut self, scratch: Scratch, proofs: Vec<Option<MacTag>>) -> RepairAction {
        let placed = scratch.placed.iter().zip(&proofs);
        let written = placed.filter(|(_, proof)| proof.is_some());
        let repaired = written.fold(Repaired::default(), |sum, (place, _)| Repaired {
            blocks: sum.blocks + 1,
            bytes: sum.bytes + place.facts.size,
        });
        if repaired.blocks == 0 {
            let abort = AbortTransient {
                file: scratch.file,
                cookie: scratch.cookie,
            };
            return RepairAction::Discard(abort.into());
        }
        self.step = RepairStep::Finish(repaired);
        let finish = FinishRepair {
            scratch: scratch.file,
            cookie: scratch.cookie,
            target: self.target.clone(),
            proofs,
        };
        RepairAction::Change(finish.into())
    }
}
