//! Slows down identities whose clients ignore their limits (ADR 60).
//!
//! Correct clients pace themselves and never wait here. For others, the server stops reading from
//! their connections, so their requests take neither memory nor processor time.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_proto::settings::RateLimits;
use eggs_proto::{Header, IDENTITIES_MAX, MessageKind, PAGE_BYTES};
use parking_lot::Mutex;

use crate::TokenBucket;

/// One server gives an identity so many times its limits. Retries and padding need the margin.
const TOLERANCE: u64 = 2;
const BURST_REQUESTS: u64 = 256;
/// Correct clients read ahead and upload whole extents.
const BURST_BYTES: u64 = 64 << 20;

/// What all connections of one identity share.
pub(super) struct IdentityBuckets {
    requests: TokenBucket,
    pub(super) bytes: TokenBucket,
}

impl IdentityBuckets {
    pub(super) fn set_limits(&self, limits: RateLimits) {
        let tolerated = |rate: u64| rate.saturating_mul(TOLERANCE);
        self.requests.set_rate(limits.requests.map(tolerated));
        self.bytes.set_rate(limits.bytes.map(tolerated));
    }

    /// Waits until the server may read a request.
    pub(super) async fn admit_request(&self, header: &Header) {
        if header.kind == MessageKind::Block {
            // Even a request without content costs the disk an operation.
            let least = PAGE_BYTES as u64 / 4;
            self.bytes
                .take(least + u64::from(header.payload_bytes))
                .await;
        } else {
            self.requests.take(1).await;
        }
    }
}

/// The buckets of all identities. They outlive connections, so that reconnecting gains nothing.
#[derive(Default)]
pub(super) struct PolicedIdentities(Mutex<HashMap<String, Arc<IdentityBuckets>>>);

impl PolicedIdentities {
    pub(super) fn buckets_of(&self, name: &str) -> Arc<IdentityBuckets> {
        let mut all = self.0.lock();
        if all.len() > IDENTITIES_MAX {
            all.retain(|_, buckets| Arc::strong_count(buckets) > 1);
        }
        let new = || IdentityBuckets {
            requests: TokenBucket::with_burst(BURST_REQUESTS),
            bytes: TokenBucket::with_burst(BURST_BYTES),
        };
        all.entry(name.into())
            .or_insert_with(|| new().into())
            .clone()
    }
}
