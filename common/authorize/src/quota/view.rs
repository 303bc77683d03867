//! What a process knows about quotas: parents of directories, and the use of quotas.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::shard::{GetTreeTotals, ShardQuery, ShardReply};
use eggs_proto::tree::TreeTotals;
use eggs_proto::{DEPTH_MAX, InodeId, Quota, QuotaUse, Refusal};

use crate::parents::{ParentView, TimedValue, insert_bounded};

/// What a process knows about quotas. All times are measured from any fixed moment.
#[derive(Debug, Default)]
pub struct QuotaView {
    parents: ParentView,
    used: BTreeMap<InodeId, TimedValue<TreeTotals>>,
}

impl QuotaView {
    /// The quotas that limit a directory, with their use: its own one and those above it. Returns a
    /// query if the view has to know more. `quotas` are those of the cluster map. Knowledge from
    /// before `since` does not count.
    pub fn quotas_above(
        &self,
        quotas: &[Quota],
        dir: InodeId,
        since: Duration,
    ) -> Result<Vec<QuotaUse>, ShardQuery> {
        let mut found = Vec::new();
        if quotas.is_empty() {
            return Ok(found);
        }
        let mut at = dir;
        for _ in 0..DEPTH_MAX {
            if let Ok(index) = quotas.binary_search_by_key(&at, |quota| quota.dir)
                && let Some(quota) = quotas.get(index)
            {
                let known = self.used.get(&at);
                let known = known.filter(|known| known.at >= since);
                let used = known
                    .ok_or(ShardQuery::Tree(GetTreeTotals { dir: at }))?
                    .value;
                found.push(QuotaUse::new(*quota, used));
            }
            if at == InodeId::ROOT {
                break;
            }
            match self.parents.parent(at, since)? {
                Some(parent) => at = parent,
                None => break,
            }
        }
        Ok(found)
    }

    /// Notes the answer to a query of [`Self::quotas_above`].
    pub fn record_answer(
        &mut self,
        query: &ShardQuery,
        answer: &Result<ShardReply, Refusal>,
        now: Duration,
    ) {
        match (query, answer) {
            (ShardQuery::Tree(GetTreeTotals { dir }), Ok(ShardReply::Tree(totals))) => {
                insert_bounded(&mut self.used, *dir, *totals, now);
            }
            (ShardQuery::Tree(GetTreeTotals { dir }), Err(_)) => {
                insert_bounded(&mut self.used, *dir, TreeTotals::default(), now);
            }
            (_, _) => self.parents.record_answer(query, answer, now),
        }
    }
}
