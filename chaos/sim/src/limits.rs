//! Quotas and the rights of a restricted client, with the checks of `common/authorize`.
//!
//! Other shards answer the queries of a check at once, and no answer is remembered. The tests of
//! `common/authorize` cover knowledge that is out of date.

use std::time::Duration;

use eggs_authorize::access::{AccessCheck, AccessStop, AccessView, needs};
use eggs_authorize::{QuotaCheck, QuotaDemand, QuotaVerdict, QuotaView};
use eggs_proto::shard::{
    DescribeDirectory, GetTreeTotals, ShardChange, ShardQuery, ShardReply, ShardRequest,
};
use eggs_proto::{CallError, CallResult, GroupId, NodeId, QuotaRule, Refusal, ShardId, encode};

use crate::coverage::label;
use crate::process::ArrivedRequest;
use crate::world::World;

impl World {
    /// Refuses a request for which a restricted client has no right.
    pub(crate) fn check_rights(&mut self, arrived: &ArrivedRequest) -> CallResult<()> {
        let Some(identity) = self.identities.get(&arrived.caller.node).cloned() else {
            return Ok(());
        };
        let (shard, request) = (arrived.call.shard, &arrived.call.request);
        self.require_majority(arrived.to, shard)?;
        let mut check = AccessCheck::new(&identity, needs::of_shard(request), None, Duration::ZERO);
        let state = &self.group(GroupId::of_shard(shard)).state;
        let find = |(inode, cookie)| eggs_shard::inode_owner(shard, state, inode, cookie);
        let held = check.inode().map(find).transpose();
        let held = held.map_err(|fault| CallError::Unavailable(fault.to_string()))?;
        let mut view = AccessView::default();
        loop {
            match check.evaluate(&mut view, held.clone()) {
                Ok(()) => {
                    self.watch_permitted(&identity, request);
                    return Ok(());
                }
                Err(AccessStop::Ask(query)) => {
                    let answer = self.ask_at_once(&query);
                    check.record_answer(&mut view, query, answer, Duration::ZERO);
                }
                Err(AccessStop::Refuse(refusal)) => {
                    let (kind, why) = (request.kind(), label(&refusal));
                    self.coverage.hit(format!("refused {kind}: {why}"));
                    if let ShardRequest::Change { id, .. } = request {
                        self.oracle
                            .refused_by_rights
                            .insert((*id, encode(&refusal)));
                    }
                    return Err(refusal.into());
                }
            }
        }
    }

    /// The refusal of a quota that has no room for a change.
    pub(crate) fn check_quotas(
        &mut self,
        to: NodeId,
        shard: ShardId,
        change: &ShardChange,
    ) -> Option<Refusal> {
        let map = &self.processes.get(&to)?.memory.map;
        let map = (!map.quotas.is_empty()).then(|| map.clone())?;
        let state = self.group(GroupId::of_shard(shard)).known_to(to);
        let (dir, charge) = eggs_shard::quota_charge(shard, state, change).ok()??;
        let mut check = QuotaCheck::new(QuotaDemand::Adds {
            dir,
            charge,
            rule: QuotaRule::Strict,
        });
        let mut view = QuotaView::default();
        let verdict = loop {
            match check.evaluate(&view, &map.quotas, Duration::ZERO) {
                Ok(verdict) => break verdict,
                Err(query) => {
                    let answer = self.ask_at_once(&query);
                    check.record_answer(&mut view, query, answer, Duration::ZERO);
                }
            }
        };
        self.watch_quotas(&map.quotas, change, dir, verdict);
        (verdict == QuotaVerdict::Exceeds).then_some(Refusal::QuotaExceeded)
    }

    /// The checks of the simulation only ask about directories.
    fn ask_at_once(&mut self, query: &ShardQuery) -> Result<ShardReply, Refusal> {
        let (ShardQuery::Directory(DescribeDirectory { dir })
        | ShardQuery::Tree(GetTreeTotals { dir })) = query
        else {
            return Err(Refusal::Unsupported);
        };
        self.peek(dir.shard(), query)
    }
}
