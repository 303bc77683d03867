//! Removes blocks with a proved erasure from the garbage, and forwards that are on disks. A repeat
//! succeeds.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{ErasedBlock, GarbageErased};
use eggs_proto::{BlockFacts, InvalidArgument, LIST_ENTRIES_MAX, Refusal, Statement};

use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};

impl Operation for GarbageErased {
    type Decision = Vec<BlockFacts>;
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    /// Checks the proofs. Skips unknown blocks: an earlier report has removed them.
    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<Vec<BlockFacts>> {
        if self.erased.len() > LIST_ENTRIES_MAX as usize {
            return Err(InvalidArgument::List.into());
        }
        let mut proved = Vec::with_capacity(self.erased.len());
        for (at, ErasedBlock { block, proof }) in self.erased.iter().enumerate() {
            let Some(record) = read.garbage(*block)? else {
                continue;
            };
            let key = (context.keys)(record.facts.disk_id);
            if !key.is_some_and(|key| key.verify(Statement::Erased, &record.facts, proof)) {
                let index = u8::try_from(at).unwrap_or(u8::MAX);
                return Err(Refusal::BadProof { index }.into());
            }
            proved.push(record.facts);
        }
        Ok(proved)
    }

    fn apply(self, state: &mut ShardState<'_>, proved: Vec<BlockFacts>) -> OpResult<()> {
        if let Some(last) = self.forwarded {
            state.forget_forwards(last)?;
        }
        for facts in &proved {
            if !planted(Bug::GarbageErasedForgotten) {
                state.forget_erased(facts)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        AbortTransient, ErasedBlock, GarbageBlock, GarbageErased, NewTransient, ShardQuery,
        ShardReply, VisitGarbage,
    };
    use eggs_proto::{Refusal, Statement};

    use crate::testing::{Answer, Bench, key_of};

    fn erased(bench: &mut Bench, blocks: &[GarbageBlock], statement: Statement) -> Answer {
        let proved = |block: &GarbageBlock| ErasedBlock {
            block: block.facts.block,
            proof: key_of(block.facts.disk_id)
                .unwrap()
                .sign(statement, &block.facts),
        };
        let erased = blocks.iter().map(proved).collect();
        bench.serve(GarbageErased {
            erased,
            forwarded: None,
        })
    }

    #[test]
    fn garbage_is_forgotten_when_its_erasure_is_proved() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        bench.add_extent(NewTransient { file, cookie }, 0).unwrap();
        bench.change(AbortTransient { file, cookie }).unwrap();
        bench.destroy(file).unwrap();
        let blocks = bench.garbage();
        for block in &blocks {
            let key = key_of(block.facts.disk_id).unwrap();
            let may_erase = Statement::MayErase(block.write_expiry);
            assert!(key.verify(may_erase, &block.facts, &block.capability.unwrap()));
        }
        let forged = erased(&mut bench, &blocks, Statement::Written);
        assert_eq!(forged, Err(Refusal::BadProof { index: 0 }));
        let done = Ok(ShardReply::Done);
        assert_eq!(erased(&mut bench, &blocks[..2], Statement::Erased), done);
        assert_eq!(bench.garbage(), blocks[2..]);
        assert_eq!(erased(&mut bench, &blocks, Statement::Erased), done);
        assert_eq!(bench.usage().garbage_blocks, 0);
    }

    #[test]
    fn only_servers_list_or_report_garbage() {
        let mut bench = Bench::new();
        let query = ShardQuery::VisitGarbage(VisitGarbage {
            after: None,
            limit: 1,
        });
        assert_eq!(bench.query(&query), Err(Refusal::Forbidden));
        let erased = Vec::new();
        let refused = bench.change(GarbageErased {
            erased,
            forwarded: None,
        });
        assert_eq!(refused, Err(Refusal::Forbidden));
    }
}
