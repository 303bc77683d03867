//! A local file system with close-to-open caching.
//!
//! A file has one true content. A host may also see earlier ones until the writer has closed or
//! synced the file, and then for [`STALE_MAX`] or until its own next `open` or lock.

use std::time::{Duration, Instant};

use eggs_proto::PAGE_BYTES;

/// Open files show the synced changes of other hosts within this time.
pub const STALE_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub enum FileChange {
    /// Bytes of one value; without an offset, at the end.
    Write {
        offset: Option<usize>,
        len: usize,
        value: u8,
    },
    Truncate(usize),
}

impl FileChange {
    pub fn size_after(self, size: usize) -> usize {
        match self {
            Self::Write { offset, len, .. } => size.max(offset.unwrap_or(size) + len),
            Self::Truncate(size) => size,
        }
    }

    fn apply_to(self, bytes: &mut Vec<u8>) {
        let size = bytes.len();
        bytes.resize(self.size_after(size), 0);
        if let Self::Write { offset, len, value } = self {
            bytes[offset.unwrap_or(size)..][..len].fill(value);
        }
    }
}

/// An earlier content, with the later changes of the host that may still see it.
struct StaleContent {
    bytes: Vec<u8>,
    /// `None` until the change that has ended it is synced.
    until: Option<Instant>,
}

/// A new or replaced file in write-once mode, which only the host of its writer sees.
pub struct HiddenFile {
    pub host: usize,
    /// What the other host sees; `None` for a new file.
    pub published: Option<Vec<u8>>,
}

#[derive(Default)]
pub struct ModelFile {
    pub bytes: Vec<u8>,
    pub hidden: Option<HiddenFile>,
    /// Whether it has grown since it was last replaced.
    pub may_be_log: bool,
    /// Whether a host has unsynced changes that it may have made with an outdated size in mind.
    pub has_stale_writer: bool,
    stale: [Vec<StaleContent>; 2],
}

impl ModelFile {
    /// Returns true unless the other host has changes that it has not synced.
    pub fn is_free_for(&self, host: usize) -> bool {
        let is_synced = self.stale[host].iter().all(|old| old.until.is_some());
        is_synced && self.hidden.as_ref().is_none_or(|it| it.host == host)
    }

    /// Returns true if the name of the file is free for this host.
    pub fn is_unknown_to(&self, host: usize) -> bool {
        (self.hidden.as_ref()).is_some_and(|it| it.host != host && it.published.is_none())
    }

    /// The bytes that a quota counts if the file has this size.
    pub fn charged_bytes(&self, size: usize) -> usize {
        let published = self.hidden.as_ref().and_then(|it| it.published.as_ref());
        size.max(published.map_or(0, Vec::len))
    }

    pub fn apply_change(&mut self, host: usize, change: FileChange) {
        if self.hidden.is_none() {
            self.may_be_log = true;
            self.keep_stale(1 - host, self.bytes.clone());
        }
        change.apply_to(&mut self.bytes);
        self.stale[host]
            .iter_mut()
            .for_each(|old| change.apply_to(&mut old.bytes));
    }

    fn keep_stale(&mut self, host: usize, bytes: Vec<u8>) {
        self.stale[host].push(StaleContent { bytes, until: None });
    }

    /// A host has closed or synced the file. That also publishes it.
    pub fn sync_changes(&mut self, host: usize) {
        self.has_stale_writer &= !self.is_free_for(host);
        if let Some(hidden) = self.hidden.take_if(|it| it.host == host) {
            self.may_be_log = false;
            self.keep_stale(1 - host, hidden.published.unwrap_or_default());
        }
        for old in &mut self.stale[1 - host] {
            old.until.get_or_insert(Instant::now() + STALE_MAX);
        }
    }

    /// A host has opened or locked the file.
    pub fn refresh_host(&mut self, host: usize) {
        self.stale[host].retain(|old| old.until.is_none());
    }

    /// The contents that a read may return if it begins now.
    pub fn contents_for(&mut self, host: usize) -> Vec<Vec<u8>> {
        self.stale[host].retain(|old| old.until.is_none_or(|until| Instant::now() < until));
        let newest = match &self.hidden {
            Some(hidden) if hidden.host != host => hidden.published.clone(),
            Some(_) | None => Some(self.bytes.clone()),
        };
        let older = self.stale[host].iter().map(|old| old.bytes.clone());
        older.chain(newest).collect()
    }

    /// The contents that a power cut may leave; `None` for no file.
    pub fn durable_contents(&self) -> Vec<Option<Vec<u8>>> {
        let unsynced = self
            .stale
            .iter()
            .flatten()
            .filter(|old| old.until.is_none());
        let newest = self
            .hidden
            .as_ref()
            .map_or_else(|| Some(self.bytes.clone()), |it| it.published.clone());
        unsynced
            .map(|old| Some(old.bytes.clone()))
            .chain([newest])
            .collect()
    }
}

/// Returns true if each page that was read is that of an allowed content, with zeros behind its
/// end. As in NFS, one read may get pages of several.
pub fn has_allowed_pages(read: &[u8], allowed: &[Vec<u8>]) -> bool {
    read.chunks(PAGE_BYTES).enumerate().all(|(number, page)| {
        allowed.iter().any(|content| {
            let rest = content.get(number * PAGE_BYTES..).unwrap_or_default();
            let (within, behind) = page.split_at(page.len().min(rest.len()));
            rest.starts_with(within) && behind.iter().all(|byte| *byte == 0)
        })
    })
}

/// Describes content as its runs of equal bytes: `#7×20` is 20 bytes of the value 7.
pub fn describe_bytes(bytes: &[u8]) -> String {
    let runs = bytes
        .chunk_by(u8::eq)
        .map(|run| format!("#{}×{}", run[0], run.len()));
    Vec::from_iter(runs).join(" ")
}
