//! All names of the model, with the rules for changing them.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{InodeId, Name, NameHash};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directory {
    pub parent: InodeId,
    /// Entries, in the order of listings.
    pub entries: BTreeMap<(NameHash, Name), InodeId>,
    pub removed: bool,
}

#[derive(Clone, Debug)]
pub struct Names {
    /// All directories, including removed ones.
    pub directories: BTreeMap<InodeId, Directory>,
    /// Names by inode.
    places: BTreeMap<InodeId, Vec<EntryName>>,
    /// Names that are reserved for transient files.
    pub reserved: BTreeMap<EntryName, InodeId>,
    /// Inodes to which the coordinator has given another name.
    pub moved: BTreeSet<InodeId>,
    /// Files that have had several names.
    several: BTreeSet<InodeId>,
    /// Files that have had names in several directories. Each of their old versions can be
    /// restored.
    linked: BTreeSet<InodeId>,
}

type Checked<T> = Result<T, String>;

impl Default for Names {
    fn default() -> Self {
        Self {
            directories: BTreeMap::from([(InodeId::ROOT, Directory::new(InodeId::ROOT))]),
            places: BTreeMap::new(),
            reserved: BTreeMap::new(),
            moved: BTreeSet::new(),
            several: BTreeSet::new(),
            linked: BTreeSet::new(),
        }
    }
}

impl Directory {
    const fn new(parent: InodeId) -> Self {
        Self {
            parent,
            entries: BTreeMap::new(),
            removed: false,
        }
    }
}

fn key(entry: &EntryName) -> (NameHash, Name) {
    (entry.name.hash_in(entry.dir), entry.name.clone())
}

impl Names {
    pub fn get(&self, entry: &EntryName) -> Option<InodeId> {
        let directory = self.directories.get(&entry.dir)?;
        directory.entries.get(&key(entry)).copied()
    }

    /// A directory that was not removed.
    pub fn attached(&self, dir: InodeId) -> Option<&Directory> {
        self.directories
            .get(&dir)
            .filter(|directory| !directory.removed)
    }

    pub fn places(&self, inode: InodeId) -> &[EntryName] {
        self.places.get(&inode).map_or(&[], Vec::as_slice)
    }

    /// The name of a directory, or one of the names of a file.
    pub fn place(&self, inode: InodeId) -> Option<&EntryName> {
        self.places(inode).first()
    }

    pub fn all(&self) -> impl Iterator<Item = (InodeId, &EntryName)> {
        self.places
            .iter()
            .flat_map(|(inode, entries)| entries.iter().map(|entry| (*inode, entry)))
    }

    /// A directory and the inodes of all names below it.
    pub fn tree(&self, top: InodeId) -> Vec<InodeId> {
        let below = self.attached(top).into_iter();
        let below = below.flat_map(|directory| directory.entries.values());
        let mut inodes: Vec<InodeId> = below.flat_map(|inode| self.tree(*inode)).collect();
        inodes.push(top);
        inodes
    }

    /// Adds a name to a file.
    pub fn hard_link(
        &mut self,
        source: &EntryName,
        entry: &EntryName,
        file: InodeId,
    ) -> Checked<()> {
        self.several.insert(file);
        match self.get(source) {
            Some(known) if known == file && !file.is_directory() => self.put(entry, file),
            other => Err(format!("{source:?} is {other:?}, which gets another name")),
        }
    }

    /// A name in another directory may refer to the file from now on.
    pub fn referred(&mut self, file: InodeId) {
        self.linked.insert(file);
    }

    /// Returns true if the file has had names in several directories.
    pub fn is_linked(&self, file: InodeId) -> bool {
        self.linked.contains(&file)
    }

    /// Adds the first name of an inode, or a restored one.
    pub fn enter(&mut self, entry: &EntryName, inode: InodeId) -> Checked<()> {
        if let Some(other) = self.place(inode)
            && !self.is_linked(inode)
        {
            return Err(format!("{inode} gets the name {entry:?} and has {other:?}"));
        }
        self.put(entry, inode)
    }

    /// Adds a name. A file may have others.
    fn put(&mut self, entry: &EntryName, inode: InodeId) -> Checked<()> {
        if let Some(other) = self.place(inode)
            && other.dir != entry.dir
            && !self.is_linked(inode)
        {
            return Err(format!("{inode} gets the name {entry:?} and has {other:?}"));
        }
        self.reserved.remove(entry);
        let directory = self.directories.get_mut(&entry.dir);
        let Some(directory) = directory.filter(|directory| !directory.removed) else {
            return Err(format!("{entry:?} is made in a directory that is removed"));
        };
        if let Some(other) = directory.entries.insert(key(entry), inode) {
            return Err(format!("{entry:?} is made and stands for {other}"));
        }
        self.places.entry(inode).or_default().push(entry.clone());
        Ok(())
    }

    pub fn leave(&mut self, entry: &EntryName) -> Checked<InodeId> {
        let missing = || format!("{entry:?} is taken away and does not exist");
        let directory = self.directories.get_mut(&entry.dir).ok_or_else(missing)?;
        let inode = directory.entries.remove(&key(entry)).ok_or_else(missing)?;
        if let Some(entries) = self.places.get_mut(&inode) {
            entries.retain(|known| known != entry);
            if entries.is_empty() {
                self.places.remove(&inode);
            }
        }
        Ok(inode)
    }

    /// Removes the name that a new file replaces.
    pub fn make_way(&mut self, entry: &EntryName, replace: Replace) -> Checked<()> {
        match (self.get(entry), replace) {
            (None, _) => Ok(()),
            (Some(known), Replace::Files) if !known.is_directory() => self.leave(entry).map(|_| ()),
            (Some(known), _) => Err(format!("{entry:?} is {known}, which is replaced")),
        }
    }

    pub fn make_directory(&mut self, entry: &EntryName, dir: InodeId) -> Checked<()> {
        self.enter(entry, dir)?;
        self.directories.insert(dir, Directory::new(entry.dir));
        Ok(())
    }

    pub fn remove_directory(&mut self, entry: &EntryName) -> Checked<()> {
        let dir = self.leave(entry)?;
        self.bury(dir)
    }

    pub fn undelete_directory(&mut self, entry: &EntryName, dir: InodeId) -> Checked<()> {
        self.enter(entry, dir)?;
        match self.directories.get_mut(&dir) {
            Some(directory) if directory.removed => {
                directory.removed = false;
                directory.parent = entry.dir;
                Ok(())
            }
            Some(_) | None => Err(format!("{dir} comes back and was not removed")),
        }
    }

    fn bury(&mut self, dir: InodeId) -> Checked<()> {
        match self.directories.get_mut(&dir) {
            Some(directory) if directory.entries.is_empty() => {
                directory.removed = true;
                Ok(())
            }
            Some(_) => Err(format!("{dir} is removed and not empty")),
            None => Err(format!("{dir} is removed and no directory")),
        }
    }

    pub fn rename(
        &mut self,
        source: &EntryName,
        target: &EntryName,
        replace: Replace,
    ) -> Checked<()> {
        if source == target {
            return match self.get(source) {
                Some(_) => Ok(()),
                None => Err(format!("{source:?} is renamed and does not exist")),
            };
        }
        if self.get(source).is_some() && self.get(source) == self.get(target) {
            return match replace {
                Replace::Files | Replace::Exchange => Ok(()), // two names of one file
                Replace::Never => Err(format!("{target:?} is replaced")),
            };
        }
        if let Some(moved) = self.get(source)
            && source.dir != target.dir
            && self.several.contains(&moved)
        {
            self.linked.insert(moved);
        }
        let moved = self.leave(source)?;
        self.check_no_loop(moved, target.dir)?;
        match (replace, self.get(target)) {
            (Replace::Never | Replace::Files, None) => {}
            (Replace::Files, Some(other)) => {
                if other.is_directory() != moved.is_directory() {
                    return Err(format!(
                        "{moved} replaces {other}, which is of another kind"
                    ));
                }
                self.leave(target)?;
                if other.is_directory() {
                    self.bury(other)?;
                }
            }
            (Replace::Exchange, Some(other)) => {
                self.leave(target)?;
                self.check_no_loop(other, source.dir)?;
                self.put(source, other)?;
                self.move_to(other, source.dir);
            }
            (Replace::Never, Some(other)) => {
                return Err(format!("{target:?} is replaced and is {other}"));
            }
            (Replace::Exchange, None) => {
                return Err(format!("{target:?} is exchanged and does not exist"));
            }
        }
        self.put(target, moved)?;
        self.move_to(moved, target.dir);
        Ok(())
    }

    fn move_to(&mut self, inode: InodeId, parent: InodeId) {
        if let Some(directory) = self.directories.get_mut(&inode) {
            directory.parent = parent;
        }
    }

    fn check_no_loop(&self, moved: InodeId, into: InodeId) -> Checked<()> {
        let mut at = into;
        while at != InodeId::ROOT {
            if at == moved {
                return Err(format!("{moved} is moved below itself into {into}"));
            }
            match self.directories.get(&at) {
                Some(directory) if directory.parent != at => at = directory.parent,
                Some(_) | None => return Ok(()),
            }
        }
        Ok(())
    }
}
