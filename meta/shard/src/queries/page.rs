//! One page of a reply, limited in entries and bytes.

use std::ops::ControlFlow;

use eggs_proto::LIST_ENTRIES_MAX;

/// The largest size of a page, in bytes. The first entry may exceed it.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The entries so far.
pub(crate) struct ReplyPage<T> {
    pub(crate) entries: Vec<T>,
    pub(crate) more: bool,
    bytes: usize,
    limit: usize,
}

impl<T> ReplyPage<T> {
    /// An empty page. The limit is raised to at least 1 and lowered to the maximum.
    pub(crate) fn new(limit: u32) -> Self {
        Self {
            entries: Vec::new(),
            more: false,
            bytes: 0,
            limit: limit.clamp(1, LIST_ENTRIES_MAX) as usize,
        }
    }

    /// Adds an entry. If the page is full, ends it instead.
    pub(crate) fn add_entry(&mut self, entry: T, bytes: usize) -> ControlFlow<()> {
        let total = self.bytes.saturating_add(bytes);
        let full = self.entries.len() >= self.limit || total > PAGE_BYTES_MAX;
        if full && !self.entries.is_empty() {
            return self.mark_full();
        }
        self.entries.push(entry);
        self.bytes = total;
        ControlFlow::Continue(())
    }

    /// The number of further entries that the limit permits.
    pub(crate) const fn entries_left(&self) -> usize {
        self.limit.saturating_sub(self.entries.len())
    }

    /// Ends the page and notes that more entries follow.
    pub(crate) fn mark_full(&mut self) -> ControlFlow<()> {
        self.more = true;
        ControlFlow::Break(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_bounded_but_never_empty() {
        let mut page = ReplyPage::new(0);
        assert!(page.add_entry(1, usize::MAX).is_continue());
        assert!(page.add_entry(2, 1).is_break());
        assert!(page.more);
        assert_eq!(page.entries, [1]);

        let mut page = ReplyPage::new(u32::MAX);
        let added = (0..).find(|n| page.add_entry(*n, 1000).is_break());
        assert_eq!(added, Some(PAGE_BYTES_MAX / 1000));
    }
}
