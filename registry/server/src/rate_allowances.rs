//! Divides the limits of an identity among its active clients, by
//! [max-min fairness](https://en.wikipedia.org/wiki/Max-min_fairness): modest clients get what they
//! use, and the others divide the rest equally. Only the leader has the demands, in memory.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::registry::GetRateAllowance;
use eggs_proto::settings::RateLimits;
use parking_lot::Mutex;

/// Active clients ask every second.
const ACTIVE: Duration = Duration::from_millis(2500);
/// Most clients of one identity that count.
const CLIENTS_MAX: usize = 4096;

type ClientDemands = BTreeMap<u64, (Instant, RateLimits)>;

/// The demands of clients, by the names of identities with limits.
#[derive(Default)]
pub(crate) struct RateAllowances(Mutex<BTreeMap<String, ClientDemands>>);

impl RateAllowances {
    /// Notes the demand of a client, and returns how much it may use.
    pub(crate) fn grant_allowance(
        &self,
        identity: &str,
        limits: RateLimits,
        GetRateAllowance { client, demand }: GetRateAllowance,
        now: Instant,
    ) -> RateLimits {
        let mut all = self.0.lock();
        if limits == RateLimits::default() {
            all.remove(identity);
            return limits;
        }
        let others = all.entry(identity.into()).or_default();
        others.retain(|other, (at, _)| *other != client && now.duration_since(*at) < ACTIVE);
        let divide = |rate: fn(&RateLimits) -> Option<u64>| {
            let demands = others
                .values()
                .map(|(_, other)| rate(other).unwrap_or(u64::MAX));
            Some(fair_allowance(rate(&limits)?, demands.collect()))
        };
        let allowance = RateLimits {
            requests: divide(|of| of.requests),
            bytes: divide(|of| of.bytes),
        };
        if others.len() < CLIENTS_MAX {
            others.insert(client, (now, demand));
        }
        allowance
    }
}

/// What remains for a client that wants all it can get.
fn fair_allowance(limit: u64, mut others: Vec<u64>) -> u64 {
    others.sort_unstable();
    let sharers = (2..=others.len() as u64 + 1).rev();
    let rest = |left: u64, (demand, sharers): (u64, u64)| left - demand.min(left / sharers);
    others.into_iter().zip(sharers).fold(limit, rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greedy_clients_split_the_unused_allowance() {
        let (allowances, now) = (RateAllowances::default(), Instant::now());
        let requests = |requests| RateLimits {
            requests,
            bytes: None,
        };
        let ask = |identity, client, demand, now| {
            allowances.grant_allowance(
                identity,
                requests(Some(1000)),
                GetRateAllowance {
                    client,
                    demand: requests(demand),
                },
                now,
            )
        };
        assert_eq!(ask("a", 1, Some(100), now), requests(Some(1000)));
        assert_eq!(ask("a", 2, None, now), requests(Some(900)));
        assert_eq!(ask("a", 3, None, now), requests(Some(450)));
        assert_eq!(ask("a", 2, None, now), requests(Some(450)));
        assert_eq!(ask("b", 4, None, now), requests(Some(1000)));
        assert_eq!(ask("a", 2, None, now + ACTIVE), requests(Some(1000)));
    }
}
