//! What a mount knows about the pages that the kernel has cached of one node (ADR 103).
//!
//! Readers and mappings use these pages, but `write` bypasses them. The kernel does not say which
//! pages it has, or which ones a mapping has changed. So each answer of this module errs on the
//! safe side.
//!
//! **Invariant:** when a node gets new content, the kernel drops the old pages before it learns the
//! new size. Otherwise a reader would get the zeros that follow the former end in the last page.

use crate::open_file::OpenFile;

/// All that the mount knows about the cached pages of a node. `Content` is the shell's type for
/// reading one version of the file.
#[derive(Clone, Debug)]
pub struct KernelPages<Content> {
    /// The number of handles that read through the page cache.
    readers: u32,
    filling: PageFilling,
    origin: PageOrigin,
    /// The number of requests to drop all pages that the kernel has not finished yet.
    drops: u32,
    /// The earlier content of the node, for as long as the kernel may still have pages of it.
    earlier: Option<Content>,
    /// The number of writes under way for which readers do not wait.
    unguarded_writes: u32,
    /// Whether a handle is open through which a program can map the file for writing.
    is_mappable: bool,
    is_mapped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PageFilling {
    /// The kernel has asked for no page since the file was opened.
    Never,
    BeforeLastWrite,
    SinceLastWrite,
}

/// The content from which the kernel's pages come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageOrigin {
    /// All pages belong to the current content of the node.
    Current,
    /// Some pages may belong to other content, so the mount has to drop them.
    Outdated,
    /// The kernel may still have pages from a daemon that has crashed. So each open drops all
    /// pages, until the first read.
    Unknown,
}

/// A `write` under way.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct PageWrite {
    /// Whether requests for the size have to wait until the write has dropped its pages.
    pub holds_readers: bool,
}

impl<Content> Default for KernelPages<Content> {
    fn default() -> Self {
        Self {
            readers: 0,
            filling: PageFilling::Never,
            origin: PageOrigin::Current,
            drops: 0,
            earlier: None,
            unguarded_writes: 0,
            is_mappable: false,
            is_mapped: false,
        }
    }
}

impl<Content> KernelPages<Content> {
    /// The first open has loaded the file. `origin` describes the pages that earlier opens have
    /// left in the kernel.
    pub const fn on_load(&mut self, origin: PageOrigin) {
        self.origin = origin;
    }

    /// An earlier daemon has handed the node over. The kernel may have cached pages while that
    /// daemon ran.
    pub const fn on_takeover(&mut self, origin: PageOrigin, is_mapped: bool) {
        (self.origin, self.is_mapped) = (origin, is_mapped);
        self.filling = PageFilling::SinceLastWrite;
    }

    pub const fn add_reader(&mut self) {
        self.readers += 1;
    }

    pub const fn remove_reader(&mut self) {
        self.readers -= 1;
    }

    /// Returns true if an open may keep the pages that the kernel has.
    pub fn survive_open(&self) -> bool {
        self.origin != PageOrigin::Unknown
    }

    /// The kernel asks for pages, for a reader or a mapping.
    pub fn on_fill(&mut self) {
        self.filling = PageFilling::SinceLastWrite;
        if self.origin == PageOrigin::Unknown {
            self.origin = PageOrigin::Current;
        }
    }

    /// The node now has bytes that no program of this host has written. `before` is its previous
    /// base, if the shell can still read that.
    pub fn on_foreign_content(&mut self, before: Option<Content>) {
        self.origin = PageOrigin::Outdated;
        self.earlier = self.earlier.take().or(before);
    }

    /// Returns true until the kernel has dropped all pages of other content.
    pub fn are_outdated(&self) -> bool {
        self.origin == PageOrigin::Outdated || self.drops > 0
    }

    /// Returns true if the shell has to drop all pages, and then call [`KernelPages::finish_drop`].
    pub fn begin_drop(&mut self) -> bool {
        let is_due = self.origin == PageOrigin::Outdated;
        if is_due {
            (self.origin, self.drops) = (PageOrigin::Current, self.drops + 1);
        }
        is_due
    }

    pub fn finish_drop(&mut self) {
        self.drops -= 1;
        if !self.are_outdated() {
            self.earlier = None;
        }
    }

    /// A `write` has arrived. The kernel has dropped the pages in its range, but a reader may load
    /// them again before the write ends.
    pub fn begin_write(&mut self) -> PageWrite {
        let holds_readers = self.may_be_refilled();
        self.unguarded_writes += u32::from(!holds_readers);
        PageWrite { holds_readers }
    }

    /// The write has been answered, also with an error.
    pub fn end_write(&mut self, write: PageWrite) {
        self.unguarded_writes -= u32::from(!write.holds_readers);
    }

    /// The shell calls this before other requests can see this state of `file`, and with it a new
    /// size.
    pub fn follow_file(&mut self, file: &OpenFile) {
        self.is_mappable = file.may_be_mapped();
        // The first reader may have come in the course of a write.
        if self.unguarded_writes > 0 && self.may_be_refilled() {
            self.on_foreign_content(None);
        }
    }

    /// Returns true if the shell has to drop the pages in the range of the write before it answers.
    /// `may_continue` says that a further part of the same system call may follow.
    pub fn on_written(&mut self, may_continue: bool) -> bool {
        let drops = self.may_be_refilled();
        if !may_continue {
            self.filling = self.filling.min(PageFilling::BeforeLastWrite);
        }
        drops
    }

    /// The kernel writes the changed pages of a mapping back. If it may have loaded them from an
    /// earlier content than the base, this returns that content.
    pub const fn on_writeback(&mut self) -> Option<&Content> {
        self.is_mapped = true;
        self.earlier.as_ref()
    }

    /// Returns true if the kernel has written pages back, so that more are likely to follow.
    pub const fn is_mapped(&self) -> bool {
        self.is_mapped
    }

    /// Returns true if a mapping may have bytes that the mount has not seen. The mount must then
    /// report no hole in the file.
    pub fn may_be_dirty(&self) -> bool {
        self.is_mappable && self.filling > PageFilling::Never
    }

    fn may_be_refilled(&self) -> bool {
        self.readers > 0 || self.filling == PageFilling::SinceLastWrite
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::EditPolicy;

    use super::*;
    use crate::{NewFile, WriteAccess, WriteMode};

    #[test]
    fn write_drops_the_pages_of_a_reader_that_has_left() {
        let mut pages = KernelPages::<()>::default();
        assert!(!pages.on_written(false));
        pages.on_fill();
        assert!(pages.begin_write().holds_readers);
        let drops = [true, false, false].map(|may_continue| pages.on_written(may_continue));
        assert_eq!(drops, [true, true, false]);
    }

    #[test]
    fn reader_that_comes_during_a_write_outdates_the_pages() {
        let mut pages = KernelPages::<()>::default();
        let write = pages.begin_write();
        pages.add_reader();
        pages.follow_file(&OpenFile::default());
        pages.end_write(write);
        assert!(pages.begin_drop());
    }

    #[test]
    fn writeback_compares_with_the_oldest_content_until_all_drops_have_ended() {
        let mut pages = KernelPages::default();
        pages.on_foreign_content(Some(1));
        assert!(pages.begin_drop());
        pages.on_foreign_content(Some(2));
        pages.finish_drop();
        assert_eq!(pages.on_writeback(), Some(&1));
        assert!(pages.begin_drop() && pages.are_outdated());
        pages.finish_drop();
        assert_eq!(pages.on_writeback(), None);
    }

    #[test]
    fn only_a_filled_page_of_a_mappable_file_can_be_dirty() {
        for (mode, expected) in [(WriteMode::WriteOnly, false), (WriteMode::ReadWrite, true)] {
            let (mut pages, mut file) = (
                KernelPages::<()>::default(),
                OpenFile::new(NewFile::Merging),
            );
            file.on_open(1, WriteAccess::unrestricted(EditPolicy::On, mode));
            pages.follow_file(&file);
            assert!(!pages.may_be_dirty());
            pages.on_fill();
            pages.on_written(false);
            assert_eq!(pages.may_be_dirty(), expected);
        }
    }
}
