//! A pool of pipes that carry pages of block files to a socket by reference, without a copy.
//!
//! **Invariant:** at most [`PIPES_MAX`] pipes exist, and idle ones are empty.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::pipe::{PipeFlags, fcntl_setpipe_size, pipe_with};

/// Capacity of a pipe in bytes: the largest that Linux allows an unprivileged user by default.
pub(crate) const PIPE_BYTES: usize = 1 << 20;
/// Most pipes of a process. Each one uses two file descriptors and pins up to [`PIPE_BYTES`] of the
/// page cache.
const PIPES_MAX: usize = 32;

#[derive(Debug)]
pub(crate) struct Pipe {
    pub read: OwnedFd,
    pub write: OwnedFd,
    pub held: usize,
}

/// The pipes of a process. Clones share one pool.
#[derive(Clone, Debug, Default)]
pub struct PipePool(Arc<Mutex<PoolState>>);

#[derive(Debug, Default)]
struct PoolState {
    idle: Vec<Pipe>,
    /// Number of idle and used pipes.
    made: usize,
    /// Whether the kernel refused a large pipe, because the user has too many.
    refused: bool,
}

impl PipePool {
    /// Takes enough pipes for this many bytes. Returns `None` if there are too few; the caller then
    /// copies the bytes.
    pub(crate) fn take_pipes(&self, bytes: usize) -> Option<Vec<Pipe>> {
        let wanted = bytes.div_ceil(PIPE_BYTES);
        let mut state = self.0.lock();
        let new = wanted.saturating_sub(state.idle.len());
        if state.made + new > PIPES_MAX || (new > 0 && state.refused) {
            return None;
        }
        let at = state.idle.len() - (wanted - new);
        let mut taken = state.idle.split_off(at);
        for _ in 0..new {
            match create_pipe() {
                Some(pipe) => {
                    state.made += 1;
                    taken.push(pipe);
                }
                None => {
                    tracing::info!("no more large pipes for this user; pages are copied instead");
                    state.refused = true;
                    state.idle.append(&mut taken);
                    return None;
                }
            }
        }
        Some(taken)
    }

    /// Returns pipes to the pool. Pipes that still contain data are closed.
    pub(crate) fn return_pipes(&self, pipes: impl IntoIterator<Item = Pipe>) {
        let mut state = self.0.lock();
        for pipe in pipes {
            if pipe.held == 0 {
                state.idle.push(pipe);
            } else {
                state.made -= 1;
            }
        }
    }
}

fn create_pipe() -> Option<Pipe> {
    let (read, write) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK).ok()?;
    let size = fcntl_setpipe_size(&write, PIPE_BYTES).ok()?;
    (size >= PIPE_BYTES).then_some(Pipe {
        read,
        write,
        held: 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pool_is_bounded_and_reuses_only_empty_pipes() {
        let pipes = PipePool::default();
        let all = pipes.take_pipes(PIPES_MAX * PIPE_BYTES).unwrap();
        assert_eq!(all.len(), PIPES_MAX);
        assert!(pipes.take_pipes(1).is_none());
        let first = all[0].read.try_clone().unwrap();
        let mut all = all;
        all[1].held = 5;
        pipes.return_pipes(all);
        assert_eq!(pipes.0.lock().made, PIPES_MAX - 1);
        assert!(pipes.0.lock().idle.iter().all(|pipe| pipe.held == 0));
        assert_eq!(pipes.take_pipes(PIPE_BYTES + 1).unwrap().len(), 2);
        drop(first);
    }
}
