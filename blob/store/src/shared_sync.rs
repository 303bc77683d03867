//! Group commit for a file or directory: one fsync serves all threads that wait for it.
//!
//! **Invariant:** a call succeeds only after an fsync that began after the call.
//!
//! **Invariant:** a failed fsync is final. The kernel drops the data that it could not write, so a
//! later success proves nothing ([fsync errors](https://wiki.postgresql.org/wiki/Fsync_Errors)).

use std::io;

use parking_lot::{Condvar, Mutex};

/// Syncs one file or directory for many threads.
#[derive(Debug, Default)]
pub(crate) struct SharedSync {
    state: Mutex<SyncState>,
    finished: Condvar,
}

#[derive(Debug, Default)]
struct SyncState {
    /// Calls so far.
    asked: u64,
    /// Calls whose changes are durable.
    synced: u64,
    running: bool,
    failed: bool,
}

impl SharedSync {
    /// Returns when all earlier changes are durable. All callers pass the same `sync`.
    pub fn sync(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut state = self.state.lock();
        state.asked += 1;
        let mine = state.asked;
        loop {
            if state.failed {
                return Err(io::Error::other("an earlier fsync failed"));
            }
            if state.synced >= mine {
                return Ok(());
            }
            if !state.running {
                break;
            }
            self.finished.wait(&mut state);
        }
        state.running = true;
        let covered = state.asked;
        drop(state);
        let result = sync();
        let mut state = self.state.lock();
        state.running = false;
        match result {
            Ok(()) => state.synced = state.synced.max(covered),
            Err(_) => state.failed = true,
        }
        self.finished.notify_all();
        result
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::sync::mpsc;

    use super::*;

    /// Waits until this many calls have started.
    fn until_asked(shared: &SharedSync, calls: u64) {
        while shared.state.lock().asked < calls {
            std::thread::yield_now();
        }
    }

    #[test]
    fn callers_during_a_sync_all_wait_for_the_next_sync() {
        let shared = SharedSync::default();
        let (go_on, paused) = mpsc::channel::<()>();
        let syncs = AtomicU32::new(0);
        let count = || {
            syncs.fetch_add(1, Ordering::SeqCst);
            Ok(())
        };
        std::thread::scope(|scope| {
            scope.spawn(|| shared.sync(move || paused.recv().map_err(io::Error::other)));
            until_asked(&shared, 1);
            let waiting: Vec<_> = (0..8).map(|_| scope.spawn(|| shared.sync(count))).collect();
            until_asked(&shared, 9);
            assert!(!waiting.iter().any(|thread| thread.is_finished()));
            go_on.send(()).unwrap();
            waiting
                .into_iter()
                .for_each(|thread| thread.join().unwrap().unwrap());
        });
        assert_eq!(syncs.into_inner(), 1);
    }

    #[test]
    fn sync_releases_all_callers_and_failure_is_permanent() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("d");
        std::fs::create_dir(&path).unwrap();
        let shared = SharedSync::default();
        let sync = || shared.sync(|| eggs_durable::sync_directory(&path));
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| (0..20).for_each(|_| sync().unwrap()));
            }
        });
        std::fs::remove_dir(&path).unwrap();
        assert!(sync().is_err());
        std::fs::create_dir(&path).unwrap();
        assert!(sync().is_err(), "a failure is never retried");
    }
}
