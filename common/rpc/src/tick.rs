//! One timer for all periodic work of a process (`docs/design/performance.md`).
//!
//! A wake-up costs an idle process more than the work that follows it. So each loop wakes at the
//! multiples of its period on the monotonic clock, and loops wake together. All processes of a host
//! share that clock. Hosts have booted at different times, so their requests still spread.
//!
//! The timer is a `timerfd`, because tokio's timer wheel wakes twice for most sleeps above 64 ms.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio_util::sync::CancellationToken;

static TIMER: OnceLock<TickTimer> = OnceLock::new();

/// Starts the timer on the current runtime, which must last as long as the process.
pub fn start_ticks() -> io::Result<()> {
    let timer = TickTimer::new()?;
    tokio::spawn(TIMER.get_or_init(|| timer).wake_sleepers());
    Ok(())
}

/// Waits for the next multiple of `period` after this call, which may come at once. Without
/// [`start_ticks`], as in a library or a simulation, it waits for the whole period.
pub fn next_tick(period: Duration) -> impl Future<Output = ()> + use<> {
    let tick = TIMER.get().and_then(|timer| timer.add_sleeper(period));
    let end = tokio::time::Instant::now() + period;
    async move {
        match tick {
            Some(tick) => tick.cancelled().await,
            None => tokio::time::sleep_until(end).await,
        }
    }
}

/// How long [`next_tick`] would wait now.
pub fn until_tick(period: Duration) -> Duration {
    let now = monotonic_time();
    let tick = TIMER.get().and_then(|_| tick_after(now, period));
    tick.map_or(period, |tick| tick - now)
}

fn tick_after(now: Duration, period: Duration) -> Option<Duration> {
    let passed = now.as_nanos().checked_rem(period.as_nanos())?;
    Some(now + period - Duration::from_nanos(passed as u64))
}

struct TickTimer {
    descriptor: AsyncFd<OwnedFd>,
    /// The ticks that tasks wait for. The descriptor is set to the first one.
    ticks: Mutex<BTreeMap<Duration, CancellationToken>>,
}

impl TickTimer {
    fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let descriptor = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        // SAFETY: an `OwnedFd` keeps one open descriptor, and nothing replaces it.
        #[allow(unsafe_code)]
        let descriptor =
            unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE) }?;
        Ok(Self {
            descriptor,
            ticks: Mutex::default(),
        })
    }

    /// Returns a token that the tick cancels, or `None` for a period of zero.
    fn add_sleeper(&self, period: Duration) -> Option<CancellationToken> {
        let tick = tick_after(monotonic_time(), period)?;
        let mut ticks = self.ticks.lock();
        if ticks.keys().next().is_none_or(|first| tick < *first) {
            self.expire_at(tick);
        }
        Some(ticks.entry(tick).or_default().clone())
    }

    fn expire_at(&self, tick: Duration) {
        let setting = Itimerspec {
            it_interval: Timespec::default(),
            it_value: tick.try_into().expect("an `Instant` could hold this time"),
        };
        timerfd_settime(&self.descriptor, TimerfdTimerFlags::ABSTIME, &setting)
            .expect("the descriptor and the time are valid");
    }

    /// Runs until the runtime ends. Setting the descriptor resets it, so it needs no `read`.
    async fn wake_sleepers(&self) {
        while let Ok(mut expiry) = self.descriptor.readable().await {
            expiry.clear_ready();
            let mut ticks = self.ticks.lock();
            let later = ticks.split_off(&monotonic_time());
            std::mem::replace(&mut *ticks, later)
                .values()
                .for_each(CancellationToken::cancel);
            if let Some(next) = ticks.keys().next() {
                self.expire_at(*next);
            }
        }
    }
}

fn monotonic_time() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    now.try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sleepers_share_ticks_and_a_short_period_overtakes_a_long_one() {
        let timer = TickTimer::new().unwrap();
        let century = Duration::from_secs(100 * 365 * 86_400);
        let late = [(); 2].map(|()| timer.add_sleeper(century).unwrap());
        assert!(timer.ticks.lock().keys().eq([&century]));
        assert!(timer.add_sleeper(Duration::ZERO).is_none());
        let sleeping = async {
            for _ in 0..10 {
                let before = monotonic_time().as_millis() / 3;
                let tick = timer.add_sleeper(Duration::from_millis(3));
                tick.unwrap().cancelled().await;
                assert!(monotonic_time().as_millis() / 3 > before);
            }
        };
        tokio::select! {
            () = timer.wake_sleepers() => unreachable!(),
            () = sleeping => assert!(!late[0].is_cancelled()),
        }
    }
}
