//! A directory in the order of keys.
//!
//! A shard lists a directory in the order of hashes. Keys come in the order of their bytes, in
//! which a directory `a` stands for everything that begins with `a/`: after a file `a.txt`, before
//! a file `a0`. So the whole directory is gone through, and the first names are kept; if there are
//! more, it is gone through again from the last one on, for more names at a time.

use std::collections::{BTreeMap, VecDeque};

use eggs_client::{Client, ClientError};
use eggs_proto::shard::{Dentry, ListEntry};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX};

use crate::RESERVED_NAME;
use crate::versions::is_kept_object;

/// Names kept the first time a directory is gone through, and at most.
const KEPT_MIN: usize = 1 << 10;
const KEPT_MAX: usize = 1 << 16;

/// Which names of a directory are wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NameRange {
    /// They begin like this.
    pub(crate) begin: String,
    /// They come after this key, or are the directory that leads to it; relative to the directory.
    pub(crate) after: String,
}

impl NameRange {
    fn holds(&self, sorted: &str) -> bool {
        let leads_there = sorted.ends_with('/') && self.after.starts_with(sorted);
        sorted.starts_with(&self.begin) && (sorted > self.after.as_str() || leads_there)
    }
}

/// Which keys a listing has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyScope {
    /// Those of objects.
    Current,
    /// Also those that have only old versions.
    Kept,
}

/// The names of a directory in the order of keys.
pub(crate) struct OrderedNames {
    dir: InodeId,
    range: NameRange,
    /// Those that come next, by what they sort by.
    ready: VecDeque<(String, ListEntry)>,
    /// The last one that was ready; `None` before the first.
    last: Option<String>,
    more: bool,
    kept: usize,
}

/// The first names of those that a pass over a directory meets.
struct FirstNames<'a> {
    range: &'a NameRange,
    /// They come after this one.
    last: Option<&'a String>,
    /// Most that are kept.
    kept: usize,
    names: BTreeMap<String, ListEntry>,
    /// Whether there are more.
    more: bool,
}

impl FirstNames<'_> {
    /// The newest version of a name comes last, and replaces the others.
    async fn meet_old_versions(
        &mut self,
        client: &Client,
        dir: InodeId,
    ) -> Result<(), ClientError> {
        let mut after = None;
        loop {
            let page = match client.snapshots(dir, after, LIST_ENTRIES_MAX).await {
                Err(error) if error.is_not_found() => return Ok(()),
                page => page?,
            };
            after = page.snapshots.last().map(|old| old.key.clone());
            for old in page.snapshots.into_iter().filter(is_kept_object) {
                let dentry = Dentry {
                    inode: old.inode,
                    created: old.key.created,
                    attributes: None,
                };
                self.meet(ListEntry {
                    hash: old.key.hash,
                    name: old.key.name,
                    dentry,
                });
            }
            if !page.more || after.is_none() {
                return Ok(());
            }
        }
    }

    fn meet(&mut self, entry: ListEntry) {
        let Some(sorted) = sorted_by(&entry) else {
            return;
        };
        let taken = self.last.is_some_and(|last| sorted <= *last);
        if taken || !self.range.holds(&sorted) {
            return;
        }
        self.names.insert(sorted, entry);
        if self.names.len() > self.kept {
            self.names.pop_last();
            self.more = true;
        }
    }
}

impl OrderedNames {
    pub(crate) const fn new(dir: InodeId, range: NameRange) -> Self {
        Self {
            dir,
            range,
            ready: VecDeque::new(),
            last: None,
            more: true,
            kept: KEPT_MIN,
        }
    }

    /// The next names, at most `count`; none at the end. A directory that is gone is empty.
    pub(crate) async fn take(
        &mut self,
        client: &Client,
        scope: KeyScope,
        count: usize,
    ) -> Result<Vec<ListEntry>, ClientError> {
        self.prepare(client, scope).await?;
        let count = count.min(self.ready.len());
        Ok(self.ready.drain(..count).map(|(_, entry)| entry).collect())
    }

    /// Goes through the directory if no name is ready.
    pub(crate) async fn prepare(
        &mut self,
        client: &Client,
        scope: KeyScope,
    ) -> Result<(), ClientError> {
        if !self.ready.is_empty() || !self.more {
            return Ok(());
        }
        let mut first = self.pass();
        if scope == KeyScope::Kept {
            first.meet_old_versions(client, self.dir).await?;
        }
        let mut after = None;
        loop {
            let page = match client.list(self.dir, after, LIST_ENTRIES_MAX).await {
                Err(error) if error.is_not_found() => break,
                page => page?,
            };
            after = page.cursor();
            page.entries.into_iter().for_each(|entry| first.meet(entry));
            if !page.more || after.is_none() {
                break;
            }
        }
        let FirstNames { names, more, .. } = first;
        self.passed(names, more);
        Ok(())
    }

    const fn pass(&self) -> FirstNames<'_> {
        FirstNames {
            range: &self.range,
            last: self.last.as_ref(),
            kept: self.kept,
            names: BTreeMap::new(),
            more: false,
        }
    }

    fn passed(&mut self, names: BTreeMap<String, ListEntry>, more: bool) {
        if let Some((last, _)) = names.last_key_value() {
            self.last = Some(last.clone());
        }
        self.more = more;
        self.kept = (self.kept * 4).min(KEPT_MAX);
        self.ready = names.into_iter().collect();
    }
}

/// The name of an entry that may be part of a key.
pub(crate) fn text_of(entry: &ListEntry) -> Option<&str> {
    let text = std::str::from_utf8(entry.name.as_bytes()).ok()?;
    (text != RESERVED_NAME).then_some(text)
}

fn sorted_by(entry: &ListEntry) -> Option<String> {
    let text = text_of(entry)?;
    Some(match entry.dentry.inode.is_directory() {
        true => format!("{text}/"),
        false => text.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::Dentry;
    use eggs_proto::{InodeKind, Name, ShardId, Time};

    use super::*;

    fn range(begin: &str, after: &str) -> NameRange {
        NameRange {
            begin: begin.to_owned(),
            after: after.to_owned(),
        }
    }

    /// A directory if it ends with `/`.
    fn entry(text: &str) -> ListEntry {
        let kind = if text.ends_with('/') {
            InodeKind::Directory
        } else {
            InodeKind::File
        };
        let name = Name::new(text.trim_end_matches('/')).unwrap();
        ListEntry {
            hash: name.hash_in(InodeId::ROOT),
            name,
            dentry: Dentry {
                inode: InodeId::new(kind, ShardId(0), 1),
                created: Time(0),
                attributes: None,
            },
        }
    }

    #[test]
    fn a_range_holds_the_directory_that_leads_to_its_beginning() {
        assert!(range("", "").holds("a"));
        assert!(range("a", "").holds("a/"));
        assert!(!range("b", "").holds("a"));
        assert!(range("", "a/x").holds("a/"));
        assert!(range("", "a/").holds("a/"), "what is in it comes after it");
        assert!(!range("", "a/x").holds("a"));
        assert!(!range("", "a/x").holds("a.txt"));
        assert!(range("", "a/x").holds("a0"));
    }

    #[test]
    fn passes_over_a_directory_meet_every_name_once_and_in_order() {
        let mut all: Vec<String> = (0..500).map(|at| format!("{}", at * 7919 % 1009)).collect();
        all.extend(["1/", "1.txt", "10/", "z/"].map(String::from));
        all.retain(|name| !["1", "10"].contains(&name.as_str()));
        let mut names = OrderedNames::new(InodeId::ROOT, range("1", "100"));
        names.kept = 2;
        let (mut met, mut passes) = (Vec::new(), 0);
        while names.more {
            let mut first = names.pass();
            all.iter().for_each(|name| first.meet(entry(name)));
            let FirstNames {
                names: found, more, ..
            } = first;
            names.passed(found, more);
            met.extend(names.ready.drain(..).map(|(sorted, _)| sorted));
            passes += 1;
        }
        let mut expected = all.clone();
        expected.retain(|name| name.starts_with('1') && name.as_str() > "100");
        expected.sort();
        assert_eq!(met, expected);
        assert!((3..6).contains(&passes), "{passes}");
    }
}
