//! Overrides a policy for a directory and the tree below it.

use eggs_proto::shard::SetPolicy;
use eggs_proto::{FileTime, Policy, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SetPolicy {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        self.policy.validate().map_err(Refusal::BadPolicy)?;
        let mut record = state.read().directory(self.dir)?;
        let at = |known: &Policy| known.kind();
        match record
            .policies
            .binary_search_by_key(&self.policy.kind(), at)
        {
            Ok(index) => {
                if let Some(known) = record.policies.get_mut(index) {
                    *known = self.policy;
                }
            }
            Err(index) => record.policies.insert(index, self.policy),
        }
        record.attributes.ctime = FileTime::from(state.now);
        state.put_directory(self.dir, record)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{ClearPolicy, DescribeDirectory, SetPolicy, ShardQuery, ShardReply};
    use eggs_proto::{BadPolicy, InlinePolicy, PolicyKind, StripePolicy};

    use super::*;
    use crate::testing::{Bench, ROOT};

    fn inline(bytes: u32) -> Policy {
        Policy::Inline(InlinePolicy {
            inline_bytes_max: bytes,
        })
    }

    fn policies(bench: &Bench) -> Vec<Policy> {
        match bench.query(&ShardQuery::Directory(DescribeDirectory { dir: ROOT })) {
            Ok(ShardReply::Directory(info)) => info.policies,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn directory_keeps_one_policy_per_kind_until_cleared() {
        let mut bench = Bench::new();
        let stripe = Policy::Stripe(StripePolicy { stripe_bytes: 4096 });
        for policy in [inline(1), stripe.clone(), inline(2)] {
            bench.change(SetPolicy { dir: ROOT, policy }).unwrap();
        }
        assert_eq!(policies(&bench), [stripe.clone(), inline(2)]);
        let kind = PolicyKind::Inline;
        let clear = ClearPolicy { dir: ROOT, kind };
        assert_eq!(bench.change(clear.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.change(clear), Ok(ShardReply::Done));
        assert_eq!(policies(&bench), [stripe]);
    }

    #[test]
    fn bad_policies_are_refused() {
        let mut bench = Bench::new();
        let policy = inline(u32::MAX);
        let refused = bench.change(SetPolicy { dir: ROOT, policy });
        assert_eq!(refused, Err(Refusal::BadPolicy(BadPolicy::Size)));
    }
}
