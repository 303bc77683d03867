//! The steps that restore blocks of one extent. Pure: [`ExtentHealing`] decides, its caller sends
//! the requests and writes the blocks.

use eggs_proto::shard::{
    BeginHeal, FinishHeal, HealTarget, PlacedBlock, ScrapTransient, ShardChange, ShardReply,
    StartedFile,
};
use eggs_proto::{BlockServiceId, Cookie, Extent, ExtentBody, InodeId, MacTag};

/// What healing an extent restored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Healed {
    /// Number of blocks.
    pub blocks: u64,
    /// Size of these blocks, in bytes.
    pub bytes: u64,
}

/// What to do next for an extent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // executed at once
pub enum HealAction {
    /// Send a change to the shard of the file: [`HealEvent::Changed`]. Healing ends if it fails.
    Change(ShardChange),
    /// Rebuild and write these blocks: [`HealEvent::Written`].
    Write(Vec<PlacedBlock>),
    /// No block was written. Try once to send this change, which removes the transient file.
    Discard(ShardChange),
    /// The extent has these new blocks.
    End(Healed),
    /// The reply does not fit the request.
    Unexpected,
}

/// The result of the last action.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // handled at once
pub enum HealEvent {
    /// Healing begins.
    Begun,
    /// The reply of the shard.
    Changed(ShardReply),
    /// The proof of each block, in the order of the request. `None` if it was not written.
    Written(Vec<Option<MacTag>>),
}

/// Restores blocks of one extent of a linked file on other block services.
///
/// **Invariant:** the file does not change before the last request. So healing may stop anywhere.
#[derive(Debug)]
pub struct ExtentHealing {
    target: HealTarget,
    exclude: Vec<BlockServiceId>,
    step: HealStep,
}

#[derive(Debug)]
enum HealStep {
    Begin,
    Write(Scratch),
    Finish(Healed),
}

/// The transient file of the new blocks.
#[derive(Clone, Debug)]
struct Scratch {
    file: InodeId,
    cookie: Cookie,
    placed: Vec<PlacedBlock>,
}

impl ExtentHealing {
    /// Starts to heal the blocks at `indexes`, on services outside of `exclude`. Returns `None` if
    /// the extent has no blocks. The first event is [`HealEvent::Begun`].
    pub fn new(
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
        exclude: Vec<BlockServiceId>,
    ) -> Option<Self> {
        let ExtentBody::Blocks { blocks, .. } = &extent.body else {
            return None;
        };
        let target = HealTarget {
            file,
            offset: extent.offset,
            indexes: indexes.to_vec(),
            seen: blocks.iter().map(|block| block.block).collect(),
        };
        Some(Self {
            target,
            exclude,
            step: HealStep::Begin,
        })
    }

    /// Decides what to do after an event.
    pub fn next_action(&mut self, event: HealEvent) -> HealAction {
        match (&self.step, event) {
            (HealStep::Begin, HealEvent::Begun) => {
                let begin = BeginHeal {
                    target: self.target.clone(),
                    exclude: std::mem::take(&mut self.exclude),
                };
                HealAction::Change(begin.into())
            }
            (HealStep::Begin, HealEvent::Changed(reply)) => {
                let ShardReply::Started(StartedFile {
                    file,
                    cookie,
                    blocks,
                }) = reply
                else {
                    return HealAction::Unexpected;
                };
                self.target.indexes = blocks.iter().map(|place| place.index).collect();
                let placed = blocks.clone();
                self.step = HealStep::Write(Scratch {
                    file,
                    cookie,
                    placed,
                });
                HealAction::Write(blocks)
            }
            (HealStep::Write(scratch), HealEvent::Written(proofs)) => {
                let scratch = scratch.clone();
                self.finish(scratch, proofs)
            }
            (HealStep::Finish(healed), HealEvent::Changed(ShardReply::Done)) => {
                HealAction::End(*healed)
            }
            (HealStep::Begin | HealStep::Write(_) | HealStep::Finish(_), _) => {
                HealAction::Unexpected
            }
        }
    }

    fn finish(&mut self, scratch: Scratch, proofs: Vec<Option<MacTag>>) -> HealAction {
        let placed = scratch.placed.iter().zip(&proofs);
        let written = placed.filter(|(_, proof)| proof.is_some());
        let healed = written.fold(Healed::default(), |sum, (place, _)| Healed {
            blocks: sum.blocks + 1,
            bytes: sum.bytes + place.facts.size,
        });
        if healed.blocks == 0 {
            let scrap = ScrapTransient {
                file: scratch.file,
                cookie: scratch.cookie,
            };
            return HealAction::Discard(scrap.into());
        }
        self.step = HealStep::Finish(healed);
        let finish = FinishHeal {
            scratch: scratch.file,
            cookie: scratch.cookie,
            target: self.target.clone(),
            proofs,
        };
        HealAction::Change(finish.into())
    }
}
