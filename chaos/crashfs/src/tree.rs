//! All files and directories, with the operations on them.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use rustix::io::Errno;

use crate::crash_policy::CrashPolicy;
use crate::directory_names::{DirectoryNames, InodeNumber};
use crate::file_content::FileContent;

pub const ROOT: InodeNumber = 1;
/// Most names of one file in a directory. Only a power cut leaves more than one.
const LINKS_MAX: u64 = 16;

/// A file or directory.
#[derive(Clone, Debug)]
struct TreeNode {
    /// Number of current names.
    links: u32,
    body: NodeBody,
}

#[derive(Clone, Debug)]
enum NodeBody {
    File(FileContent),
    Directory(DirectoryNames),
}

/// Attributes of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    pub number: InodeNumber,
    pub links: u32,
    pub bytes: u64,
    pub kind: NodeKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeKind {
    File,
    Directory,
}

/// An entry of a listing.
#[derive(Clone, Copy, Debug)]
pub struct ListedName<'a> {
    /// Position for the next page. It stays valid when entries are removed.
    pub mark: u64,
    pub facts: NodeFacts,
    pub name: &'a OsStr,
}

#[derive(Clone, Copy, Debug)]
pub struct EntryName<'a> {
    pub dir: InodeNumber,
    pub name: &'a OsStr,
}

/// All files and directories. It includes removed ones, because a power cut may restore their
/// names.
#[derive(Clone, Debug)]
pub struct CrashTree {
    nodes: BTreeMap<InodeNumber, TreeNode>,
    next: InodeNumber,
}

impl Default for CrashTree {
    fn default() -> Self {
        let root = TreeNode {
            links: 1,
            body: NodeBody::Directory(DirectoryNames::default()),
        };
        Self {
            nodes: [(ROOT, root)].into(),
            next: ROOT + 1,
        }
    }
}

impl CrashTree {
    fn node(&self, number: InodeNumber) -> Result<&TreeNode, Errno> {
        self.nodes.get(&number).ok_or(Errno::STALE)
    }

    fn names(&self, dir: InodeNumber) -> Result<&DirectoryNames, Errno> {
        match &self.node(dir)?.body {
            NodeBody::Directory(names) => Ok(names),
            NodeBody::File(_) => Err(Errno::NOTDIR),
        }
    }

    fn names_mut(&mut self, dir: InodeNumber) -> Result<&mut DirectoryNames, Errno> {
        match &mut self.nodes.get_mut(&dir).ok_or(Errno::STALE)?.body {
            NodeBody::Directory(names) => Ok(names),
            NodeBody::File(_) => Err(Errno::NOTDIR),
        }
    }

    pub(crate) fn content(&self, file: InodeNumber) -> Result<&FileContent, Errno> {
        match &self.node(file)?.body {
            NodeBody::File(content) => Ok(content),
            NodeBody::Directory(_) => Err(Errno::ISDIR),
        }
    }

    pub(crate) fn content_mut(&mut self, file: InodeNumber) -> Result<&mut FileContent, Errno> {
        match &mut self.nodes.get_mut(&file).ok_or(Errno::STALE)?.body {
            NodeBody::File(content) => Ok(content),
            NodeBody::Directory(_) => Err(Errno::ISDIR),
        }
    }

    pub(crate) fn facts(&self, number: InodeNumber) -> Result<NodeFacts, Errno> {
        let node = self.node(number)?;
        let (bytes, kind) = match &node.body {
            NodeBody::File(content) => (content.len() as u64, NodeKind::File),
            NodeBody::Directory(_) => (0, NodeKind::Directory),
        };
        Ok(NodeFacts {
            number,
            links: node.links,
            bytes,
            kind,
        })
    }

    pub(crate) fn lookup(&self, place: EntryName<'_>) -> Result<NodeFacts, Errno> {
        let found = self.names(place.dir)?.get(place.name);
        self.facts(found.ok_or(Errno::NOENT)?)
    }

    /// Lists the entries of a directory after a position.
    pub(crate) fn list(&self, dir: InodeNumber, after: u64) -> Result<Vec<ListedName<'_>>, Errno> {
        let named = self.names(dir)?.iter();
        let mut found: Vec<_> = named
            .filter_map(|(name, number)| Some((self.facts(number).ok()?, name)))
            .collect();
        found.sort_by_key(|(facts, name)| (facts.number, *name));
        let mut mark = 0;
        let marked = found.into_iter().map(|(facts, name)| {
            mark = (mark + 1).max(facts.number * LINKS_MAX);
            ListedName { mark, facts, name }
        });
        Ok(marked.filter(|entry| entry.mark > after).collect())
    }

    pub(crate) fn create(
        &mut self,
        place: EntryName<'_>,
        kind: NodeKind,
    ) -> Result<NodeFacts, Errno> {
        match self.lookup(place) {
            Ok(_) => return Err(Errno::EXIST),
            Err(Errno::NOENT) => {}
            Err(error) => return Err(error),
        }
        let number = self.next;
        self.next += 1;
        let body = match kind {
            NodeKind::File => NodeBody::File(FileContent::default()),
            NodeKind::Directory => NodeBody::Directory(DirectoryNames::default()),
        };
        self.nodes.insert(number, TreeNode { links: 0, body });
        self.set(place, Some(number))?;
        self.facts(number)
    }

    pub(crate) fn remove(&mut self, place: EntryName<'_>, kind: NodeKind) -> Result<(), Errno> {
        let found = self.lookup(place)?;
        match (kind, found.kind) {
            (NodeKind::File, NodeKind::Directory) => return Err(Errno::ISDIR),
            (NodeKind::Directory, NodeKind::File) => return Err(Errno::NOTDIR),
            (NodeKind::Directory, NodeKind::Directory) => self.must_be_empty(found.number)?,
            (NodeKind::File, NodeKind::File) => {}
        }
        self.set(place, None)
    }

    /// Sets or removes a name.
    fn set(&mut self, place: EntryName<'_>, to: Option<InodeNumber>) -> Result<(), Errno> {
        let replaced = self.names_mut(place.dir)?.set(place.name, to);
        if let Some(node) = to.and_then(|number| self.nodes.get_mut(&number)) {
            node.links += 1;
        }
        if let Some(node) = replaced.and_then(|number| self.nodes.get_mut(&number)) {
            node.links -= 1;
        }
        Ok(())
    }

    fn must_be_empty(&self, dir: InodeNumber) -> Result<(), Errno> {
        if self.names(dir)?.is_empty() {
            Ok(())
        } else {
            Err(Errno::NOTEMPTY)
        }
    }

    /// Renames a file or directory, and replaces the target.
    pub(crate) fn rename(
        &mut self,
        source: EntryName<'_>,
        target: EntryName<'_>,
    ) -> Result<(), Errno> {
        let moved = self.lookup(source)?;
        match (moved.kind, self.lookup(target)) {
            (_, Ok(replaced)) if replaced.number == moved.number => return Ok(()),
            (NodeKind::File, Ok(replaced)) if replaced.kind == NodeKind::Directory => {
                return Err(Errno::ISDIR);
            }
            (NodeKind::Directory, Ok(replaced)) => self.must_be_empty(replaced.number)?,
            (NodeKind::File, Ok(_)) | (_, Err(Errno::NOENT)) => {}
            (_, Err(error)) => return Err(error),
        }
        // The new name comes first, as in a journal. Each of the two changes may survive alone.
        self.set(target, Some(moved.number))?;
        self.set(source, None)
    }

    /// Makes the content of a file, or the names of a directory, durable.
    pub(crate) fn sync(&mut self, number: InodeNumber) -> Result<(), Errno> {
        match &mut self.nodes.get_mut(&number).ok_or(Errno::STALE)?.body {
            NodeBody::File(content) => content.sync(),
            NodeBody::Directory(names) => names.sync(),
        }
        Ok(())
    }

    /// The tree after a power cut.
    #[must_use]
    pub fn survivor(&self, policy: &mut CrashPolicy) -> Self {
        let mut left = Self {
            nodes: BTreeMap::new(),
            next: self.next,
        };
        left.adopt(self, ROOT, policy);
        left
    }

    /// Copies the surviving part of a file, or of a directory with its entries.
    fn adopt(&mut self, from: &Self, number: InodeNumber, policy: &mut CrashPolicy) {
        policy.next();
        let body = match &from.nodes[&number].body {
            NodeBody::File(content) => NodeBody::File(content.survivor(policy)),
            NodeBody::Directory(names) => {
                let mut kept = BTreeMap::new();
                for (name, child) in names.survivor(policy).iter() {
                    if !self.nodes.contains_key(&child) {
                        self.adopt(from, child, policy);
                    } else if let Some(NodeBody::Directory(_)) = self.body(child) {
                        continue; // a directory has one name: the first that is met
                    }
                    self.nodes.entry(child).and_modify(|node| node.links += 1);
                    kept.insert(name.to_owned(), child);
                }
                NodeBody::Directory(DirectoryNames::durable(kept))
            }
        };
        self.nodes.insert(number, TreeNode { links: 0, body });
    }

    fn body(&self, number: InodeNumber) -> Option<&NodeBody> {
        self.nodes.get(&number).map(|node| &node.body)
    }
}
