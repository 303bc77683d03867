//! Decides how many bytes may travel in one direction, and whether a transfer is late. Pure.
//!
//! The window holds half a second of the measured rate. So the link stays busy, and no queue on the
//! way grows longer than that. The rate is sampled as in BBR
//! (<https://datatracker.ietf.org/doc/draft-cheng-iccrg-delivery-rate-estimation/>).
//!
//! A transfer is late only if the client's own link does not explain its time. So a full link
//! causes no hedges, and no server is blamed for it. A full link also drops packets, and TCP then
//! pauses single connections for seconds. So a pause counts only after the link has drained.
//!
//! **Invariant:** only bytes that moved slowly lower the rate. Idleness and slow servers do not.
//! **Invariant:** a silent transfer takes no room, so a dead server does not stop the others.

use std::time::Duration;

use tokio::time::Instant;

/// The window holds so much time of the link.
const WINDOW_TIME: Duration = Duration::from_millis(500);
/// The window until the link has shown a limit, in bytes. It holds an extent with its parity.
const INITIAL_BYTES: u64 = 64 << 20;
/// Most transfers before the first has ended. Each gets a part of the link that servers accept.
const UNMEASURED_TRANSFERS_MAX: usize = 16;
/// So many transfers may always run, so that one uses the link while another waits for its disk.
const TRANSFERS_MIN: usize = 2;
/// Smaller transfers never wait, and say nothing about the rate.
pub(super) const SMALL_BYTES: u64 = 64 << 10;
/// A transfer that moves for longer has met the limit of the link.
const LIMITED_TIME: Duration = Duration::from_millis(250);
/// A transfer is late after so many times the time that the link needs for all bytes around it.
const LATE_FACTOR: u32 = 3;
/// A transfer loses its room after this time without a byte, however full the link is.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// Hedges of transfers that still move may add one byte in so many.
const HEDGE_DIVISOR: u64 = 20;
/// Most bytes that such hedges can save up.
const HEDGE_CREDIT_MAX: i64 = 4 << 20;

/// How a transfer compares with what the link can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lateness {
    OnTime,
    /// Its bytes move, but much more slowly than the link allows.
    Slow,
    /// No byte has moved for it.
    Silent,
}

/// The transfers of one direction.
#[derive(Debug, Default)]
pub(super) struct FlowWindow {
    /// Bytes per second; `None` before the first large transfer has ended.
    rate: Option<f64>,
    /// A transfer has met the limit of the link.
    has_limit: bool,
    /// One bit for each of the last large transfers: whether it has queued on the link.
    have_queued: u16,
    /// Of the last connection that a transfer has used.
    pub(super) round_trip: Duration,
    /// The bytes of all transfers that are not silent, and the number of the large ones.
    occupied: u64,
    large: usize,
    /// All bytes that have arrived, and when the last did or the link became busy.
    delivered: u64,
    delivered_at: Option<Instant>,
    hedge_credit: i64,
}

/// One transfer in a [`FlowWindow`]. It must be passed back to `finish` or `abandon`.
#[derive(Debug)]
pub(super) struct WindowTransfer {
    bytes: u64,
    pub(super) began: Instant,
    /// The state of the window when it began.
    occupied: u64,
    delivered: u64,
    delivered_at: Instant,
    longest_pause: Duration,
    is_silent: bool,
}

impl FlowWindow {
    pub(super) fn size_bytes(&self) -> u64 {
        let measured = self.bytes_in(WINDOW_TIME);
        if self.has_limit {
            measured
        } else {
            measured.max(INITIAL_BYTES)
        }
    }

    /// How many bytes one stream should have under way: `least`, or more if its round trips need
    /// that, but never more than the window.
    pub(super) fn stream_bytes(&self, least: u64) -> u64 {
        let needed = self.bytes_in(4 * self.round_trip);
        needed.max(least).min(self.size_bytes())
    }

    fn bytes_in(&self, time: Duration) -> u64 {
        (self.rate.unwrap_or(0.0) * time.as_secs_f64()) as u64
    }

    /// Returns true if most of the last transfers have queued on the link.
    pub(super) fn is_bottleneck(&self) -> bool {
        self.has_limit && self.have_queued.count_ones() >= u16::BITS / 2
    }

    /// Returns true if another large transfer may begin.
    pub(super) fn has_room(&self) -> bool {
        if self.rate.is_none() && self.large >= UNMEASURED_TRANSFERS_MAX {
            return false;
        }
        self.large < TRANSFERS_MIN || self.occupied < self.size_bytes()
    }

    pub(super) fn begin(&mut self, bytes: u64, now: Instant) -> WindowTransfer {
        if self.occupied == 0 {
            self.delivered_at = Some(now);
        }
        self.occupy(bytes);
        WindowTransfer {
            bytes,
            began: now,
            occupied: self.occupied,
            delivered: self.delivered,
            delivered_at: self.delivered_at.unwrap_or(now),
            longest_pause: Duration::ZERO,
            is_silent: false,
        }
    }

    /// Judges a transfer whose last byte has `moved` then. It is on time for at least `least`.
    pub(super) fn observe(
        &mut self,
        transfer: &mut WindowTransfer,
        moved: Instant,
        least: Duration,
        now: Instant,
    ) -> Lateness {
        let pause = now.saturating_duration_since(moved);
        transfer.longest_pause = transfer.longest_pause.max(pause);
        let others = self.occupied
            - if transfer.is_silent {
                0
            } else {
                transfer.bytes
            };
        let allowed = |bytes: u64| {
            let seconds = bytes as f64 / self.rate?;
            Duration::try_from_secs_f64(seconds * f64::from(LATE_FACTOR)).ok()
        };
        // Before the first sample, only a pause among no others proves anything.
        let unmeasured = if others > transfer.bytes.max(SMALL_BYTES) {
            LIMITED_TIME
        } else {
            least
        };
        let pause_max =
            allowed(transfer.occupied.max(others + transfer.bytes)).unwrap_or(unmeasured);
        // Connections share a full link unevenly.
        let is_full = self.is_bottleneck() && others >= self.size_bytes() / 4;
        let around = (others + transfer.occupied) * (1 + u64::from(is_full));
        let time_max = allowed(around).unwrap_or(Duration::MAX);
        let is_silent = pause >= pause_max.min(SILENCE_MAX).max(least);
        match (
            std::mem::replace(&mut transfer.is_silent, is_silent),
            is_silent,
        ) {
            (false, true) => self.vacate(transfer.bytes),
            (true, false) => self.occupy(transfer.bytes),
            (false, false) | (true, true) => {}
        }
        if is_silent && !is_full {
            Lateness::Silent
        } else if now - transfer.began >= time_max.max(least).max(2 * pause) {
            Lateness::Slow
        } else {
            Lateness::OnTime
        }
    }

    /// Returns true if a slow transfer of so many bytes may be repeated elsewhere.
    pub(super) fn take_hedge(&mut self, bytes: u64) -> bool {
        let is_allowed = self.hedge_credit >= 0;
        if is_allowed {
            self.hedge_credit -= bytes as i64;
        }
        is_allowed
    }

    /// Ends a transfer whose bytes have all arrived.
    pub(super) fn finish(&mut self, transfer: WindowTransfer, now: Instant) {
        let took = now - transfer.began;
        self.delivered += transfer.bytes;
        self.delivered_at = Some(now);
        let earned = (transfer.bytes / HEDGE_DIVISOR) as i64;
        self.hedge_credit = (self.hedge_credit + earned).min(HEDGE_CREDIT_MAX);
        let interval = now - transfer.delivered_at;
        if transfer.bytes > SMALL_BYTES && !interval.is_zero() {
            let sample = (self.delivered - transfer.delivered) as f64 / interval.as_secs_f64();
            let known = self.rate.unwrap_or(sample);
            self.have_queued = self.have_queued << 1 | u16::from(took >= LIMITED_TIME / 2);
            self.rate = Some(if took < LIMITED_TIME {
                known.max(sample)
            } else if transfer.longest_pause > took / 2 {
                // It mostly waited for its server, so the link can do more.
                let moving = interval
                    .saturating_sub(transfer.longest_pause)
                    .max(interval / 8);
                known.max((sample * interval.div_duration_f64(moving)).min(1.25 * known))
            } else {
                // The first of several transfers that end together sees only its own bytes.
                self.has_limit = true;
                sample.max(known / 2.0)
            });
        }
        self.abandon(transfer);
    }

    /// Ends a transfer that has failed, or that nothing waits for.
    pub(super) fn abandon(&mut self, transfer: WindowTransfer) {
        if !transfer.is_silent {
            self.vacate(transfer.bytes);
        }
    }

    fn occupy(&mut self, bytes: u64) {
        self.occupied += bytes;
        self.large += usize::from(bytes > SMALL_BYTES);
    }

    fn vacate(&mut self, bytes: u64) {
        self.occupied -= bytes;
        self.large -= usize::from(bytes > SMALL_BYTES);
    }
}
