//! A restricted client keeps to its allowance of the limits of its identity (ADR 60).
//!
//! The client waits before it sends a request. So it never takes a limit for a slow server, and the
//! wait counts against no time-out. While it is active, it asks for its allowance every second.

use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_proto::registry::GetRateAllowance;
use eggs_proto::settings::RateLimits;
use eggs_rpc::TokenBucket;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::ClientState;
use crate::{ClusterClient, Deadline};

const ASK_EVERY: Duration = Duration::from_secs(1);
/// An idle client asks only in one of so many rounds.
const IDLE_ROUNDS: u64 = 5;
/// After a wait, late operations get as much time again, but at most this.
const GRACE_MAX: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(3);
const NO_DEMAND: RateLimits = RateLimits {
    requests: Some(0),
    bytes: Some(0),
};

#[derive(Default)]
pub(crate) struct ClientPace {
    requests: TokenBucket,
    bytes: TokenBucket,
    /// No request fails for its deadline before this one.
    grace: Mutex<Option<Deadline>>,
    /// The epoch in which the identity had no limits. A new limit begins another epoch.
    unlimited_in: Mutex<Option<eggs_proto::Epoch>>,
}

impl ClusterClient {
    /// Makes this client keep to its allowance from now on; for restricted clients only.
    pub async fn keep_to_limits(&self) {
        self.state.pace.get_or_init(ClientPace::default);
        self.ask_for_allowance(NO_DEMAND).await;
        self.state
            .runtime
            .spawn(follow_allowance(Arc::downgrade(&self.state)));
    }

    /// Waits until the client may read or write so many bytes of content.
    pub async fn pace_bytes(&self, bytes: u64) {
        if let Some(pace) = self.state.pace.get() {
            Box::pin(pace.bytes.take(bytes)).await;
            // Otherwise a short command would end with its debt unpaid.
            Box::pin(pace.bytes.take(0)).await;
        }
    }

    /// Waits until the client may send a request. Returns the deadline, later by that wait.
    pub(crate) async fn pace_request(&self, deadline: Deadline) -> Deadline {
        let Some(pace) = self.state.pace.get() else {
            return deadline;
        };
        let Some(left) = self.with_grace(deadline).remaining() else {
            return deadline;
        };
        let began = Instant::now();
        Box::pin(pace.requests.take(1)).await;
        let grace = Deadline::after(began.elapsed().min(GRACE_MAX));
        let mut latest = pace.grace.lock();
        *latest = latest.max(Some(grace));
        Deadline::after(left).max(grace)
    }

    /// Extends the deadline of an operation whose earlier requests may have waited for the limit.
    pub fn with_grace(&self, deadline: Deadline) -> Deadline {
        let grace = self.state.pace.get().and_then(|pace| *pace.grace.lock());
        grace.map_or(deadline, |grace| grace.max(deadline))
    }

    async fn ask_for_allowance(&self, demand: RateLimits) {
        let epoch = self.map().epoch;
        let request = GetRateAllowance {
            client: self.state.client,
            demand,
        };
        let allowance = Box::pin(self.call_registry(request, TIMEOUT)).await;
        // Without an answer, the last allowance stays in use.
        if let (Ok(allowance), Some(pace)) = (allowance, self.state.pace.get()) {
            let is_unlimited = allowance.requests.is_none() && allowance.bytes.is_none();
            *pace.unlimited_in.lock() = is_unlimited.then_some(epoch);
            pace.requests.set_rate(allowance.requests);
            pace.bytes.set_rate(allowance.bytes);
        }
    }
}

/// Ends with the client.
async fn follow_allowance(client: Weak<ClientState>) {
    let (mut requests, mut bytes, mut since) = (0, 0, Instant::now());
    for round in 1_u64.. {
        tokio::time::sleep(ASK_EVERY).await;
        let Some(state) = client.upgrade() else {
            return;
        };
        let seconds = std::mem::replace(&mut since, Instant::now())
            .elapsed()
            .as_secs_f64();
        let demand_of = |bucket: &TokenBucket, before: &mut u64| {
            let taken = bucket.taken();
            let rate = (taken - std::mem::replace(before, taken)) as f64 / seconds;
            (!bucket.is_in_debt()).then_some(rate.ceil() as u64)
        };
        let demand = state.pace.get().map_or(NO_DEMAND, |pace| RateLimits {
            requests: demand_of(&pace.requests, &mut requests),
            bytes: demand_of(&pace.bytes, &mut bytes),
        });
        let unlimited_in = state.pace.get().and_then(|pace| *pace.unlimited_in.lock());
        let cluster = ClusterClient { state };
        let may_have_limits = unlimited_in != Some(cluster.map().epoch);
        if may_have_limits && (demand != NO_DEMAND || round % IDLE_ROUNDS == 0) {
            cluster.ask_for_allowance(demand).await;
        }
    }
}
