//! Threads that were sent back to look a name up again.
//!
//! A thread that opens the same inode once more without a lookup in between came through a magic
//! link, such as `/dev/stdout`.

use std::collections::HashMap;

use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;
use parking_lot::Mutex;

/// Threads remembered; with more, all are forgotten, which costs a magic link its open.
const THREADS_MAX: usize = 4096;

/// Which inode each thread was sent back from.
#[derive(Default)]
pub struct ReopenTable {
    sent_back: Mutex<HashMap<u32, InodeId>>,
    /// The name by which each thread last found a file with several names.
    links: Mutex<HashMap<u32, EntryName>>,
    /// The file that each thread is going to truncate.
    targets: Mutex<HashMap<u32, InodeId>>,
}

impl ReopenTable {
    /// A thread is sent back.
    pub fn begins(&self, thread: u32, inode: InodeId) {
        note(&self.sent_back, thread, inode);
    }

    /// A thread looked a name up.
    pub fn looked_up(&self, thread: u32) {
        self.sent_back.lock().remove(&thread);
    }

    /// A thread found a file with several names. The kernel opens it without saying by which one.
    pub fn found_link(&self, thread: u32, place: EntryName) {
        note(&self.links, thread, place);
    }

    /// The name by which a thread last found such a file.
    pub fn last_link(&self, thread: u32) -> Option<EntryName> {
        self.links.lock().get(&thread).cloned()
    }

    /// A thread is sent back to truncate a file. Any version will do for that, so its next lookup
    /// finds this one, whatever other clients publish meanwhile.
    pub fn will_truncate(&self, thread: u32, file: InodeId) {
        if thread != 0 {
            note(&self.targets, thread, file);
        }
    }

    /// The file that a thread was last sent back to truncate.
    pub fn target(&self, thread: u32) -> Option<InodeId> {
        self.targets.lock().get(&thread).copied()
    }

    /// Returns true if the thread opens the same inode again. A thread out of sight has the number
    /// 0 and is never recognised.
    pub fn came_back(&self, thread: u32, inode: InodeId) -> bool {
        thread != 0 && self.sent_back.lock().remove(&thread) == Some(inode)
    }
}

fn note<T>(threads: &Mutex<HashMap<u32, T>>, thread: u32, value: T) {
    let mut threads = threads.lock();
    if threads.len() >= THREADS_MAX {
        threads.clear();
    }
    threads.insert(thread, value);
}
