//! Decides when a file that is being written becomes visible to other clients. Pure: events go in,
//! actions come out.
//!
//! The kernel reports each `close(2)` of each duplicate of a descriptor with FLUSH, and the closing
//! process waits for the answer. RELEASE reports that the last descriptor of an open is gone, and
//! no process waits for it. A file has to be visible when its last close returns. So FLUSH
//! publishes if it was the last close as far as the mount can tell, and RELEASE publishes the rest.
//!
//! **Invariant:** content is dropped only if the last process that used the file was killed, no
//! other process wrote and closed it in peace, no open of it was closed in peace after the last
//! write, and the file is no log: not the standard output of a program, and not appended to.
//!
//! **Invariant:** once the last writer is gone, all content is published, reported as an error, or
//! dropped.

use std::collections::{BTreeMap, BTreeSet};

use crate::errno::Errno;

/// Most closes that are remembered. Further closes out of sight count as last ones.
const CLOSERS_MAX: usize = 1024;

/// The process that closes a descriptor, as the kernel identifies its table of descriptors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableOwner(pub u64);

/// What an open handle may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Only read.
    Read,
    /// Write, and perhaps read.
    Write,
}

/// How a descriptor was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescriptorClose {
    /// The process that closed it.
    pub owner: TableOwner,
    /// The open file that the descriptor belonged to.
    pub handle: u64,
    /// Whether the closing process had written to the file.
    pub wrote: bool,
    /// What was found out about the closing process and the other descriptors.
    pub finding: CloseFinding,
}

/// What the state of the processes tells about a close.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseFinding {
    /// A signal is killing the closing process.
    Killed,
    /// The closing process holds another descriptor.
    DuplicateLeft,
    /// Another process that may still write holds one.
    WriterLeft,
    /// Only processes hold one that inherited it and never used it.
    BystanderLeft,
    /// No process holds one.
    NoneLeft,
    /// The mount cannot see the processes.
    Unknown,
}

/// What to do on FLUSH before it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnFlush {
    /// Answer success.
    Nothing,
    /// Publish, and answer how that went.
    Publish,
    /// Answer this error.
    Fail(Errno),
}

/// What to do on RELEASE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnRelease {
    /// Do nothing.
    Nothing,
    /// Publish.
    Publish,
    /// Drop what is not published.
    Discard,
}

/// The state of one file that is shared by the processes that write it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicationState {
    writers: u32,
    readers: u32,
    stage: PublicationStage,
    /// Whether a process has written, and closed its last descriptor in peace.
    acknowledged: bool,
    /// Closes of processes out of sight, by handle. Only a later kill shows that one was not their
    /// last. The kernel may give the owner of an ended process to a new one.
    unseen: BTreeMap<(TableOwner, u64), UnseenClose>,
    /// Handles that a writer closed in peace after the last write, while it held another
    /// descriptor. A kill shows that this descriptor was a duplicate, and not another open.
    closed: BTreeSet<u64>,
    /// Whether all processes that used it have closed it in peace, and no write has followed.
    closed_by_users: bool,
    /// The number of writes so far.
    writes: u64,
    /// Whether a process wrote since the file was last published.
    written: bool,
    killed: bool,
    /// Whether a process was killed that had written since the file was last published.
    writer_killed: bool,
    /// Whether it is wanted also after a crash of its writer.
    is_log: bool,
    naming: Naming,
}

/// Content of a file without a name stays invisible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Naming {
    /// It was opened with `O_TMPFILE`, and may get a name.
    Unnamed,
    Named,
    Removed,
}

/// What a process out of sight has closed in peace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct UnseenClose {
    /// Whether it had written content that is not published.
    acknowledges: bool,
    /// The number of writes before its last close.
    writes: u64,
    /// Whether it closed before any process had written.
    before_writes: bool,
}

impl UnseenClose {
    /// A program makes a file its standard output, closes the first descriptor, and then writes.
    /// For a process out of sight, this order is the only sign. In `echo text >&3`, a shell closes
    /// after its write.
    fn looks_redirected(self, writes: u64) -> bool {
        self.before_writes || self.writes < writes
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PublicationStage {
    /// Other clients see all of it.
    Published,
    /// Other clients lack content, or the name.
    Pending,
    /// Publishing failed, and a process was told.
    Failed(Errno),
}

impl PublicationState {
    /// A file that other clients do not see yet.
    pub const fn pending() -> Self {
        Self::at(PublicationStage::Pending)
    }

    /// A file that other clients see only if it gets a name.
    pub fn unnamed() -> Self {
        Self {
            naming: Naming::Unnamed,
            ..Self::pending()
        }
    }

    /// A file that exists and is unchanged.
    pub const fn published_before() -> Self {
        Self::at(PublicationStage::Published)
    }

    const fn at(stage: PublicationStage) -> Self {
        Self {
            writers: 0,
            readers: 0,
            stage,
            acknowledged: false,
            unseen: BTreeMap::new(),
            closed: BTreeSet::new(),
            closed_by_users: false,
            writes: 0,
            written: false,
            killed: false,
            writer_killed: false,
            is_log: false,
            naming: Naming::Named,
        }
    }

    /// A process opened the file.
    pub fn opened(&mut self, access: Access) {
        match access {
            Access::Read => self.readers += 1,
            Access::Write => {
                self.writers += 1;
                self.killed = false;
            }
        }
    }

    /// A process wrote to the file or changed its size.
    pub fn changed(&mut self) {
        self.written = true;
        self.writes += 1;
        self.closed.clear();
        self.closed_by_users = false;
        if self.stage == PublicationStage::Published {
            self.stage = PublicationStage::Pending;
        }
    }

    /// The file is the standard output or error of a program, or a process appends to it.
    pub fn mark_as_log(&mut self) {
        self.is_log = true;
    }

    /// Returns true if other clients do not see all of the file, and will.
    pub fn is_pending(&self) -> bool {
        self.stage == PublicationStage::Pending && !self.is_removed()
    }

    /// Returns true if no process changed the file since it was published or opened.
    pub fn is_unchanged(&self) -> bool {
        self.stage == PublicationStage::Published
    }

    /// Returns true if it has no name.
    pub fn is_removed(&self) -> bool {
        self.naming != Naming::Named
    }

    /// Returns true if it has never had a name.
    pub fn is_unnamed(&self) -> bool {
        self.naming == Naming::Unnamed
    }

    /// Why it could not be made visible.
    pub const fn failure(&self) -> Option<Errno> {
        match self.stage {
            PublicationStage::Failed(errno) => Some(errno),
            PublicationStage::Published | PublicationStage::Pending => None,
        }
    }

    /// Returns true if any handle is open.
    pub fn is_open(&self) -> bool {
        self.writers + self.readers > 0
    }

    /// Returns true if a handle is open that may write.
    pub fn has_writers(&self) -> bool {
        self.writers > 0
    }

    /// Returns true if more than one is open.
    pub fn has_several_writers(&self) -> bool {
        self.writers > 1
    }

    /// FLUSH: a process closed one descriptor.
    pub fn flushed(&mut self, closing: DescriptorClose) -> OnFlush {
        if let PublicationStage::Failed(errno) = self.stage {
            return OnFlush::Fail(errno);
        }
        self.closed_by_users |= closing.finding == CloseFinding::BystanderLeft && !self.killed;
        self.killed = closing.finding == CloseFinding::Killed;
        self.note(closing);
        if self.killed || !self.is_pending() {
            return OnFlush::Nothing;
        }
        let last = match closing.finding {
            CloseFinding::NoneLeft => true,
            // What the writer closed must not wait for a process that does not know of the file.
            CloseFinding::BystanderLeft => closing.wrote,
            CloseFinding::Killed
            | CloseFinding::DuplicateLeft
            | CloseFinding::WriterLeft
            | CloseFinding::Unknown => false,
        };
        // Others may have closed it as well, with their RELEASE still on its way.
        if last {
            OnFlush::Publish
        } else {
            OnFlush::Nothing
        }
    }

    fn note(&mut self, closing: DescriptorClose) {
        let acknowledges = closing.wrote && self.is_pending();
        let key = (closing.owner, closing.handle);
        match closing.finding {
            CloseFinding::Killed => {
                self.writer_killed |= acknowledges;
                self.closed.remove(&closing.handle);
                let earlier = self.unseen.remove(&key);
                self.is_log |= earlier.is_some_and(|close| close.looks_redirected(self.writes));
            }
            CloseFinding::DuplicateLeft => {
                if acknowledges && self.closed.len() < CLOSERS_MAX {
                    self.closed.insert(closing.handle);
                }
            }
            CloseFinding::Unknown if self.unseen.len() < CLOSERS_MAX => {
                let close = self.unseen.entry(key).or_default();
                close.acknowledges = acknowledges;
                close.writes = self.writes;
                close.before_writes |= !self.written;
            }
            CloseFinding::Unknown
            | CloseFinding::WriterLeft
            | CloseFinding::BystanderLeft
            | CloseFinding::NoneLeft => self.acknowledged |= acknowledges,
        }
    }

    /// RELEASE: the last descriptor of an open is gone.
    pub fn released(&mut self, access: Access) -> OnRelease {
        match access {
            Access::Read => self.readers = self.readers.saturating_sub(1),
            Access::Write => self.writers = self.writers.saturating_sub(1),
        }
        // A reader can still give a name to an unnamed file.
        let may_get_name = self.is_unnamed() && self.readers > 0;
        if self.writers > 0 || access == Access::Read || may_get_name {
            return OnRelease::Nothing;
        }
        // Out of sight, a close after the last write may be that of the process that wrote.
        let keeps = |close: &UnseenClose| {
            close.acknowledges || close.writes == self.writes && !self.writer_killed
        };
        let is_acknowledged = self.acknowledged
            || self.closed_by_users
            || !self.closed.is_empty()
            || self.unseen.values().any(keeps);
        let wanted = !self.killed || is_acknowledged || self.is_log;
        match self.stage {
            PublicationStage::Published => OnRelease::Nothing,
            PublicationStage::Pending if wanted && !self.is_removed() => OnRelease::Publish,
            PublicationStage::Pending | PublicationStage::Failed(_) => OnRelease::Discard,
        }
    }

    /// Other clients see all of it.
    pub fn published(&mut self) {
        if self.stage == PublicationStage::Pending {
            self.stage = PublicationStage::Published;
            self.written = false;
            self.writer_killed = false;
            self.acknowledged = false;
            let closes = self.unseen.values_mut();
            closes.for_each(|close| close.acknowledges = false);
        }
    }

    /// It could not be made visible, and never will be.
    pub fn failed(&mut self, errno: Errno) {
        if self.stage == PublicationStage::Pending {
            self.stage = PublicationStage::Failed(errno);
        }
    }

    /// Its name was removed or given to another file.
    pub fn removed(&mut self) {
        self.naming = Naming::Removed;
    }

    /// It has got its first name.
    pub fn named(&mut self) {
        self.naming = Naming::Named;
    }
}

#[cfg(test)]
mod tests;
