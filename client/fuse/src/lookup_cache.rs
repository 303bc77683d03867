//! Keeps the result of a LOOKUP for the GETATTR requests of the same system call.
//!
//! Without a lease, the kernel asks for the attributes of what it has just looked up again,
//! within the same system call: once for a file, twice for a directory in which it creates one. The
//! answer to the lookup answers that as well: it was given after the call began. Two calls of one
//! thread within [`AGE_MAX`], a lookup alone and then a stat, cannot be told from that: the second
//! may miss a change that another client made in between (`docs/use/semantics.md`, V6).
//!
//! **Invariant:** an answer is used by the thread that made the lookup, within [`AGE_MAX`], and not
//! after that thread has asked for anything else, in particular for a change.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use eggs_proto::{Attributes, InodeId};
use parking_lot::Mutex;

/// Longest time between LOOKUP and GETATTR of one system call.
const AGE_MAX: Duration = Duration::from_millis(2);
/// Maximum number of threads. Beyond it the cache is emptied, which costs each one a request.
const THREADS_MAX: usize = 4096;

/// The latest lookup of each thread.
#[derive(Default)]
pub struct LookupCache(Mutex<HashMap<u32, (Attributes, Instant)>>);

impl LookupCache {
    /// Records the result of a thread's lookup. Skips threads outside the mount's PID namespace,
    /// which all have the number 0.
    pub fn put(&self, thread: u32, attributes: Attributes) {
        if thread == 0 {
            return;
        }
        let mut recent = self.0.lock();
        if recent.len() >= THREADS_MAX {
            recent.clear();
        }
        recent.insert(thread, (attributes, Instant::now()));
    }

    /// Returns the result of the thread's last lookup, if that is recent and found this inode.
    pub fn get(&self, thread: u32, inode: InodeId) -> Option<Attributes> {
        let mut recent = self.0.lock();
        let (attributes, when) = *recent.get(&thread)?;
        if attributes.inode == inode && when.elapsed() < AGE_MAX {
            return Some(attributes);
        }
        recent.remove(&thread);
        None
    }

    /// The system call of the lookup ended, and the thread made another one.
    pub fn forget_thread(&self, thread: u32) {
        self.0.lock().remove(&thread);
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn an_answer_is_for_one_thread_and_one_inode() {
        let file = |counter| crate::samples::attributes(counter, 1);
        let (attributes, inode) = (file(1), |counter| file(counter).inode);
        let recent = LookupCache::default();
        recent.put(7, attributes);
        assert_eq!(recent.get(8, inode(1)), None);
        recent.put(7, attributes);
        for _ in 0..2 {
            assert_eq!(recent.get(7, inode(1)), Some(attributes));
        }
        assert_eq!(recent.get(7, inode(2)), None, "another inode");
        assert_eq!(recent.get(7, inode(1)), None, "something else came between");
        recent.put(7, attributes);
        std::thread::sleep(AGE_MAX);
        assert_eq!(recent.get(7, inode(1)), None, "too old");
        recent.put(7, attributes);
        recent.forget_thread(7);
        assert_eq!(recent.get(7, inode(1)), None, "opened");
        recent.put(0, attributes);
        assert_eq!(recent.get(0, inode(1)), None, "perhaps another thread");
    }
}
