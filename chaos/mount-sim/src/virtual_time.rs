//! Makes unchanged async code repeatable. This program defines three functions of the C library
//! itself, so that the standard library, `rand` and tokio get their time and chance from a seed.
//!
//! **Invariant:** one thread runs at a time. Work of `spawn_blocking` runs while the simulation is
//! idle, and takes no simulated time.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::sync::Barrier;
use std::time::Duration;

use libc::{c_int, c_uint, c_void, clockid_t, epoll_event, timespec};

use crate::dice;

/// What all clocks show when a run starts.
const START: Duration = Duration::from_secs(1_800_000_000);

/// The simulation and the thread for blocking work meet here, before and after that work.
static HANDOFF: Barrier = Barrier::new(2);

thread_local! {
    /// `None` outside of the simulation.
    static NOW: Cell<Option<Duration>> = const { Cell::new(None) };
    static HAS_BLOCKING_WORK: Cell<bool> = const { Cell::new(false) };
}

/// Runs a future and all its tasks. A process can do that once: libraries keep global counters.
pub fn simulate(seed: u64, run: impl Future<Output = ()> + Send + 'static) {
    // A new thread has not drawn the keys of its hash maps yet.
    let thread = std::thread::Builder::new()
        .stack_size(16 << 20)
        .spawn(move || {
            dice::set_seed(seed);
            NOW.set(Some(START));
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .max_blocking_threads(1)
                .thread_keep_alive(Duration::ZERO)
                // Of all hooks, only this one runs in the thread that calls `spawn_blocking`.
                .thread_name_fn(|| {
                    HAS_BLOCKING_WORK.set(true);
                    "blocking".to_owned()
                })
                .on_thread_start(hand_off)
                .on_thread_stop(hand_off)
                .build();
            let runtime = runtime.expect("a runtime can start");
            runtime.block_on(run);
            std::mem::forget(runtime); // the process exits
        });
    thread
        .expect("a thread can start")
        .join()
        .expect("a panic ends the process");
}

/// The simulated time since the start of the run.
pub fn elapsed() -> Duration {
    NOW.get().map_or(Duration::ZERO, |now| now - START)
}

fn hand_off() {
    HANDOFF.wait();
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    // SAFETY: the caller passes room for one `timespec`.
    unsafe {
        let Some(now) = NOW.get() else {
            return libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int;
        };
        (*time).tv_sec = now.as_secs() as libc::time_t;
        (*time).tv_nsec = now.subsec_nanos().into();
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, _flags: c_uint) -> isize {
    for at in 0..len {
        // SAFETY: the caller passes room for `len` bytes.
        unsafe { buffer.cast::<u8>().add(at).write(dice::below(256) as u8) };
    }
    len as isize
}

/// Tokio waits here for its next timer. The clock jumps to that timer.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    poll: c_int,
    events: *mut epoll_event,
    room: c_int,
    timeout_ms: c_int,
) -> c_int {
    if HAS_BLOCKING_WORK.take() {
        hand_off();
        hand_off();
    }
    // SAFETY: the caller passes room for that many events.
    let ready = unsafe { libc::epoll_pwait(poll, events, room, 0, std::ptr::null()) };
    if ready == 0 {
        let ms = u64::try_from(timeout_ms).expect("each run has a timer for its end");
        NOW.set(NOW.get().map(|now| now + Duration::from_millis(ms)));
    }
    ready
}
