//! Certifies an extent: records which of its blocks are stored. The leader has checked the proofs
//! against the blocks that it knew. This operation compares its findings with the state.
//!
//! A new leader may lack recent log entries or keys. The client is then told to ask again.
//!
//! Blocks without a proof become `Missing`. They go to the garbage, because they may have been
//! written.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::CertifyExtent;
use eggs_proto::{
    BlockState, ExtentBlock, ExtentBody, ExtentLayout, ExtentProblem, InodeId, MacTag, Refusal,
    Statement,
};

use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader, block_facts};
use crate::{CheckedProof, ProofVerdict};

impl Operation for CertifyExtent {
    type Decision = Vec<CheckedProof>;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<Vec<CheckedProof>> {
        verify_proofs(read, context, self.file, self.offset, &self.proofs)
    }

    fn apply(self, state: &mut ShardState<'_>, proofs: Vec<CheckedProof>) -> OpResult<()> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        certify_extent(state, &mut file, self.offset, &proofs)?;
        file.close(state)?;
        Ok(())
    }
}

/// The leader's part: checks the proofs for all blocks of an extent. Returns no proofs if the
/// leader does not know the extent.
pub(crate) fn verify_proofs(
    read: StateReader<'_>,
    context: &PrepareContext<'_>,
    file: InodeId,
    offset: u64,
    proofs: &[Option<MacTag>],
) -> OpResult<Vec<CheckedProof>> {
    let Some(record) = read.extent(file, offset)? else {
        return Ok(Vec::new()); // `apply` refuses
    };
    verify_blocks(context, record.extent.body, proofs)
}

/// Checks the proofs for all blocks of an extent with this body.
pub(crate) fn verify_blocks(
    context: &PrepareContext<'_>,
    body: ExtentBody,
    proofs: &[Option<MacTag>],
) -> OpResult<Vec<CheckedProof>> {
    let ExtentBody::Blocks { layout, blocks, .. } = body else {
        return Ok(Vec::new());
    };
    if proofs.len() != blocks.len() {
        return Err(ExtentProblem::Sizes.into());
    }
    let check = |(block, proof): (&ExtentBlock, &Option<MacTag>)| {
        let facts = block_facts(&layout, block);
        let verdict = match (proof, (context.keys)(facts.disk_id)) {
            (None, _) => ProofVerdict::Absent,
            (Some(_), None) => ProofVerdict::NoKey,
            (Some(tag), Some(key)) if key.verify(Statement::Written, &facts, tag) => {
                ProofVerdict::Genuine
            }
            (Some(tag), Some(_)) => {
                let proves = |block: &ExtentBlock| {
                    let facts = block_facts(&layout, block);
                    (context.keys)(facts.disk_id)
                        .is_some_and(|key| key.verify(Statement::Written, &facts, tag))
                };
                match planted(Bug::ProofOfAnotherBlockAccepted) && blocks.iter().any(proves) {
                    false => ProofVerdict::Forged,
                    true => ProofVerdict::Genuine,
                }
            }
        };
        CheckedProof { facts, verdict }
    };
    Ok(blocks.iter().zip(proofs).map(check).collect())
}

/// Certifies one extent of an open file. A repeat with the same proofs succeeds.
pub(crate) fn certify_extent(
    state: &mut ShardState<'_>,
    file: &mut OpenTransient,
    offset: u64,
    proofs: &[CheckedProof],
) -> OpResult<()> {
    let mut record = state
        .read()
        .extent(file.id, offset)?
        .ok_or(Refusal::BadExtent(ExtentProblem::Missing))?;
    let was_certified = record.extent.is_certified();
    let ExtentBody::Blocks { layout, blocks, .. } = &mut record.extent.body else {
        return Err(ExtentProblem::State.into());
    };
    check_proofs(layout, blocks, proofs)?;
    if was_certified {
        return Ok(());
    }
    for (block, proof) in blocks.iter_mut().zip(proofs) {
        match (block.state, proof.verdict) {
            (BlockState::Pending, ProofVerdict::Genuine) => block.state = BlockState::Stored,
            (
                BlockState::Pending,
                ProofVerdict::Absent | ProofVerdict::Forged | ProofVerdict::NoKey,
            ) => {
                state.discard_block(block_facts(layout, block), record.write_expiry)?;
                block.state = BlockState::Missing;
            }
            (BlockState::Stored | BlockState::Missing | BlockState::Damaged, _) => {}
        }
    }
    let stored = blocks.iter().filter(|b| b.state == BlockState::Stored);
    if ExtentBlock::count_disks(stored) < layout.scheme.blocks_min() {
        return Err(Refusal::NotCertified.into());
    }
    file.transient.pending_extents = file.transient.pending_extents.saturating_sub(1);
    Ok(state.put_extent(file.id, &record)?)
}

pub(crate) fn check_proofs(
    layout: &ExtentLayout,
    blocks: &[ExtentBlock],
    proofs: &[CheckedProof],
) -> OpResult<()> {
    let current = blocks.iter().map(|block| block_facts(layout, block));
    if !current.eq(proofs.iter().map(|proof| proof.facts)) {
        return Err(Refusal::Locked.into());
    }
    for (index, (block, proof)) in (0u8..).zip(blocks.iter().zip(proofs)) {
        match (proof.verdict, block.state) {
            (ProofVerdict::Absent, _) => {}
            (
                ProofVerdict::Genuine | ProofVerdict::Forged | ProofVerdict::NoKey,
                BlockState::Missing,
            ) => {
                return Err(ExtentProblem::State.into()); // the block is already in the garbage
            }
            (
                ProofVerdict::Genuine,
                BlockState::Pending | BlockState::Stored | BlockState::Damaged,
            ) => {}
            (
                ProofVerdict::Forged,
                BlockState::Pending | BlockState::Stored | BlockState::Damaged,
            ) => {
                return Err(Refusal::BadProof { index }.into());
            }
            (
                ProofVerdict::NoKey,
                BlockState::Pending | BlockState::Stored | BlockState::Damaged,
            ) => {
                return Err(Refusal::Locked.into());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eggs_proto::MacTag;
    use eggs_proto::hello::PeerRole;
    use eggs_proto::shard::{CertifyExtent, ShardChange, ShardReply};

    use super::*;
    use crate::testing::{Bench, EXTENT_SIZE, proofs};

    #[test]
    fn unproved_blocks_are_missing_and_garbage() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let placed = bench.add_extent(file, 0).unwrap();
        let few = bench.certify(file, 0, proofs(&placed, 4));
        assert_eq!(few, Err(Refusal::NotCertified));
        assert_eq!(bench.garbage(), []);
        let enough = bench.certify(file, 0, proofs(&placed, 5));
        assert_eq!(enough, Ok(ShardReply::Done));
        let garbage = bench.garbage();
        assert_eq!(garbage.len(), 1);
        assert_eq!(garbage[0].facts, placed[5].facts);
        assert_eq!(garbage[0].write_expiry, placed[5].expiry);
        assert_eq!(bench.stat(file.file).unwrap().physical_bytes, 6 * 28672);
    }

    #[test]
    fn repeat_succeeds_only_with_the_same_proofs() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let placed = bench.add_extent(file, 0).unwrap();
        bench.certify(file, 0, proofs(&placed, 5)).unwrap();
        let again = bench.certify(file, 0, proofs(&placed, 5));
        assert_eq!(again, Ok(ShardReply::Done));
        let more = bench.certify(file, 0, proofs(&placed, 6));
        assert_eq!(more, Err(Refusal::BadExtent(ExtentProblem::State)));
        bench.publish_over(file, "a").unwrap();
    }

    /// Prepares the change like a leader without any keys.
    fn no_keys(bench: &Bench, change: &ShardChange) -> crate::ShardCommand {
        let mut command = bench.prepare(PeerRole::Client, change.clone()).unwrap();
        if let crate::LeaderDecision::AtLevel(_, decision) = &mut command.decision
            && let crate::LeaderDecision::Proved(proofs) = &mut **decision
        {
            for proof in proofs {
                proof.verdict = ProofVerdict::NoKey;
            }
        }
        command
    }

    #[test]
    fn lagging_leader_asks_for_a_retry() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let before = bench.store.clone();
        let placed = bench.add_extent(file, 0).unwrap();
        let change = ShardChange::CertifyExtent(CertifyExtent {
            file: file.file,
            cookie: file.cookie,
            offset: 0,
            proofs: proofs(&placed, 6),
        });
        let now = std::mem::replace(&mut bench.store, before);
        let command = bench.prepare(PeerRole::Client, change.clone()).unwrap();
        bench.store = now;
        assert_eq!(bench.apply(&command, 900), Err(Refusal::Locked));
        assert_eq!(
            bench.apply(&no_keys(&bench, &change), 901),
            Err(Refusal::Locked)
        );
        assert_eq!(bench.change(change), Ok(ShardReply::Done));
    }

    #[test]
    fn forged_and_misplaced_proofs_are_refused() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let placed = bench.add_extent(file, 0).unwrap();
        let mut forged = proofs(&placed, 6);
        forged[2] = Some(MacTag([0; 16]));
        let refused = bench.certify(file, 0, forged);
        assert_eq!(refused, Err(Refusal::BadProof { index: 2 }));
        let mut swapped = proofs(&placed, 6);
        swapped.swap(0, 1);
        let refused = bench.certify(file, 0, swapped);
        assert_eq!(refused, Err(Refusal::BadProof { index: 0 }));
        let short = bench.certify(file, 0, vec![None; 5]);
        assert_eq!(short, Err(Refusal::BadExtent(ExtentProblem::Sizes)));
        let nowhere = bench.certify(file, EXTENT_SIZE, proofs(&placed, 6));
        assert_eq!(nowhere, Err(Refusal::BadExtent(ExtentProblem::Missing)));
        // A capability is no proof.
        let capabilities = placed.iter().map(|block| Some(block.capability)).collect();
        let refused = bench.certify(file, 0, capabilities);
        assert_eq!(refused, Err(Refusal::BadProof { index: 0 }));
    }
}
