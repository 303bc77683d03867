//! Checks quotas when a program writes, so that storing its bytes cannot fail later (ADR 102).
//!
//! The totals of the cluster lack what open files have not stored, and follow a store only after
//! some seconds. So each open file *claims* its growth, and a claim that ends is remembered that
//! long. Open claims can refuse a write. Recent ones only delay it, because the totals may have
//! them already. A write also waits for room that the mount has just freed.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{InodeId, QuotaCharge, QuotaUse};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::bugs::{MountBug, planted};
use crate::files::OpenFiles;
use crate::kernel::errno::{Errno, FsResult};

/// The totals of a quota follow a change within this time.
const TOTALS_LAG: Duration = Duration::from_secs(5);
/// The time between two checks of a delayed write. Claims that end within it share an entry.
const CHECK_PAUSE: Duration = Duration::from_millis(100);
/// How long the mount waits for the newest totals before it refuses a write.
const TOTALS_TIMEOUT: Duration = Duration::from_secs(1);

/// The claims of a mount, by the directories with the quotas.
#[derive(Clone, Default)]
pub(crate) struct QuotaClaims(Arc<Mutex<HashMap<InodeId, ClaimSums>>>);

#[derive(Default)]
struct ClaimSums {
    open: QuotaCharge,
    /// The part of that which is being stored. The totals may have it already.
    storing: QuotaCharge,
    ended: RecentCharges,
    freed: RecentCharges,
}

/// Charges that the totals may or may not have yet, with their times, the oldest first.
#[derive(Default)]
struct RecentCharges(VecDeque<(Instant, QuotaCharge)>);

impl RecentCharges {
    fn add_charge(&mut self, mut charge: QuotaCharge) {
        charge.old_bytes = 0; // few edits leave an old version
        self.0.retain(|(at, _)| at.elapsed() < TOTALS_LAG);
        match self.0.back_mut() {
            _ if charge.is_empty() => {}
            Some((at, sum)) if at.elapsed() < CHECK_PAUSE => *sum = sum.plus(charge),
            Some(_) | None => self.0.push_back((Instant::now(), charge)),
        }
    }

    fn sum(&self) -> QuotaCharge {
        let since = Instant::now().checked_sub(TOTALS_LAG);
        let recent = self.0.iter().filter(|(at, _)| since < Some(*at));
        recent.fold(QuotaCharge::default(), |sum, (_, more)| sum.plus(*more))
    }
}

/// What one file adds to its quotas, beyond what the cluster counts. It ends when it is dropped.
#[derive(Default)]
pub(crate) struct QuotaClaim {
    claims: Option<QuotaClaims>,
    /// The quotas may change while the file is open, so each has its own sum.
    charges: BTreeMap<InodeId, QuotaCharge>,
}

impl OpenFiles {
    /// Raises the claim of a file in `dir`. Fails with `EDQUOT` if a quota has no room for it.
    pub(crate) async fn raise_claim(
        &self,
        dir: InodeId,
        claim: &mut QuotaClaim,
        wanted: QuotaCharge,
    ) -> FsResult<()> {
        let (began, mut has_refreshed) = (Instant::now(), false);
        while !wanted.is_empty() && !planted(MountBug::QuotaIgnored) {
            let quotas = self.mount.client.recent_quotas(dir).await;
            // Other writers must not delay this one for ever.
            let may_wait = began.elapsed() < TOTALS_LAG + CHECK_PAUSE;
            match self.claims.try_claim(&quotas, claim, wanted, may_wait) {
                Ok(true) => break,
                Ok(false) => sleep(CHECK_PAUSE).await,
                // An operator may just have raised the limit.
                Err(_) if !std::mem::replace(&mut has_refreshed, true) => {
                    let _is_cached = self
                        .mount
                        .client
                        .with_timeout(TOTALS_TIMEOUT)
                        .quotas(dir)
                        .await;
                }
                Err(errno) => return Err(errno),
            }
        }
        Ok(())
    }

    /// A program has removed at most this much from a directory.
    pub(crate) async fn note_freed(&self, dir: InodeId, freed: QuotaCharge) {
        for QuotaUse { quota, .. } in self.mount.client.recent_quotas(dir).await {
            let mut all = self.claims.0.lock();
            all.entry(quota.dir).or_default().freed.add_charge(freed);
        }
    }
}

impl QuotaClaims {
    /// Returns false if the caller has to wait for the totals.
    fn try_claim(
        &self,
        quotas: &[QuotaUse],
        claim: &mut QuotaClaim,
        wanted: QuotaCharge,
        may_wait: bool,
    ) -> FsResult<bool> {
        let (mut all, mut is_certain) = (self.0.lock(), true);
        for quota in quotas {
            let own = claim.charges.get(&quota.quota.dir).copied();
            let more = wanted.minus(own.unwrap_or_default());
            let sums = all.entry(quota.quota.dir).or_default();
            let used = quota.with_charge(sums.open);
            let mut lowest = used;
            if may_wait {
                let freed = sums.freed.sum().plus(sums.storing);
                lowest.used.bytes = used.used.bytes.saturating_sub(freed.bytes);
                lowest.used.files = used.used.files.saturating_sub(freed.files);
            }
            if !lowest.has_room(more) {
                return Err(Errno::DQUOT);
            }
            is_certain &= used.with_charge(sums.ended.sum()).has_room(more);
        }
        if may_wait && !is_certain {
            return Ok(false);
        }
        for dir in quotas.iter().map(|quota| quota.quota.dir) {
            let own = claim.charges.entry(dir).or_default();
            let (more, sums) = (wanted.minus(*own), all.entry(dir).or_default());
            (*own, sums.open) = (own.plus(more), sums.open.plus(more));
            claim.claims.get_or_insert_with(|| self.clone());
        }
        Ok(true)
    }

    pub(crate) fn add_open_files(&self, quotas: &mut [QuotaUse]) {
        for quota in quotas {
            let open = self.0.lock().get(&quota.quota.dir).map(|sums| sums.open);
            *quota = quota.with_charge(open.unwrap_or_default());
        }
    }
}

impl QuotaClaim {
    /// Until the result is dropped, the claim delays other writes instead of refusing them.
    pub(crate) fn begin_store(&self) -> Option<StoringClaim> {
        let storing = StoringClaim(self.claims.clone()?, self.charges.clone());
        storing.change_sums(QuotaCharge::plus);
        Some(storing)
    }

    /// Gives up all of the claim beyond this charge.
    pub(crate) fn lower_to(&mut self, left: QuotaCharge) {
        let Some(claims) = &self.claims else {
            return;
        };
        let mut all = claims.0.lock();
        for (dir, charge) in &mut self.charges {
            let (ended, sums) = (charge.minus(left), all.entry(*dir).or_default());
            (*charge, sums.open) = (charge.minus(ended), sums.open.minus(ended));
            sums.ended.add_charge(ended);
        }
    }
}

impl Drop for QuotaClaim {
    fn drop(&mut self) {
        self.lower_to(QuotaCharge::default());
    }
}

/// A claim whose file is being stored.
pub(crate) struct StoringClaim(QuotaClaims, BTreeMap<InodeId, QuotaCharge>);

impl StoringClaim {
    fn change_sums(&self, change: fn(QuotaCharge, QuotaCharge) -> QuotaCharge) {
        for (dir, charge) in &self.1 {
            (self.0.0.lock().entry(*dir)).and_modify(|it| it.storing = change(it.storing, *charge));
        }
    }
}

impl Drop for StoringClaim {
    fn drop(&mut self) {
        self.change_sums(QuotaCharge::minus);
    }
}
