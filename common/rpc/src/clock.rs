//! The clocks of this process. Servers take the date from here, and never from the host (ADR 69).
//!
//! The state is global, like the wall clock that it corrects. `eggs_cluster::announce` keeps it up
//! to date. A process that does not announce itself uses its wall clock.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use eggs_proto::Time;
use eggs_proto::clock::{ClockSkew, HostClocks, KeptDate};
use parking_lot::RwLock;

/// The longest time until a process learns a date that another process knows.
const LEARNING_TIME: Duration = Duration::from_secs(3);
/// Pause between two looks at the date while a request waits for it.
const PAUSE: Duration = Duration::from_millis(50);

static START: LazyLock<Instant> = LazyLock::new(Instant::now);
static KEPT: RwLock<KeptDate> = RwLock::new(KeptDate::UNKNOWN);

/// The wall clock of the host, which may be wrong.
pub fn wall() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    Time(u64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(u64::MAX))
}

/// The monotonic clock for steady time. NTP neither steps nor slews it, and it stands still while
/// the host sleeps.
pub fn raw_monotonic() -> Duration {
    read_clock(libc::CLOCK_MONOTONIC_RAW)
}

/// The time since the boot. This clock also runs while the host sleeps, because leases expire then.
pub fn boot_time() -> Duration {
    read_clock(libc::CLOCK_BOOTTIME)
}

/// The CPU time that the calling thread has used.
pub fn thread_time() -> Duration {
    read_clock(libc::CLOCK_THREAD_CPUTIME_ID)
}

#[allow(unsafe_code)]
fn read_clock(clock: libc::clockid_t) -> Duration {
    let mut time = std::mem::MaybeUninit::<libc::timespec>::zeroed();
    // SAFETY: the pointer is valid for one `timespec`. All zeros are a valid `timespec`, too, so
    // the value is initialized even if the call fails.
    let time = unsafe {
        libc::clock_gettime(clock, time.as_mut_ptr());
        time.assume_init()
    };
    let seconds = Duration::from_secs(u64::try_from(time.tv_sec).unwrap_or(0));
    seconds + Duration::from_nanos(u64::try_from(time.tv_nsec).unwrap_or(0))
}

fn read_clocks() -> HostClocks {
    HostClocks {
        wall: wall(),
        monotonic: START.elapsed(),
    }
}

/// The date of the cluster. `None` until this process has heard a majority of the registry.
pub fn agreed_date() -> Option<Time> {
    KEPT.read().date(read_clocks())
}

/// The date of the cluster, or the wall clock until that is known.
pub fn date() -> Time {
    agreed_date().unwrap_or_else(wall)
}

/// See [`KeptDate::earliest_date`].
pub fn earliest_date() -> Time {
    KEPT.read().earliest_date(read_clocks())
}

/// The error of the wall clock, if it has one.
pub fn skew() -> Option<ClockSkew> {
    KEPT.read().skew(read_clocks())
}

/// Takes the date that a majority shows now. Returns the step if the date has jumped.
pub fn adopt_date(date: Time) -> Option<ClockSkew> {
    KEPT.write().adopt_date(date, START.elapsed())
}

/// Waits for the date of the cluster, but only in the first seconds of the process.
pub async fn wait_for_date() {
    while START.elapsed() < LEARNING_TIME && agreed_date().is_none() {
        tokio::time::sleep(PAUSE).await;
    }
}

/// The date by which to check a capability that ends at `expiry`. Waits briefly if the capability
/// is not valid, because its shard may have learned a new date before this process.
pub async fn date_for_capability(expiry: Time, deadline: tokio::time::Instant) -> Time {
    let began = tokio::time::Instant::now();
    let timeout = LEARNING_TIME.min(deadline.saturating_duration_since(began) / 2);
    loop {
        let valid_at = KEPT.read().date_for_capability(expiry, read_clocks());
        match valid_at {
            Some(date) => return date,
            None if began.elapsed() >= timeout => return date(),
            None => tokio::time::sleep(PAUSE).await,
        }
    }
}
