//! All files that are open for writing on this mount, by inode and by name.
//!
//! A file has an entry by name as long as its name leads other clients elsewhere: to an older
//! version, or nowhere. Lookups and listings of this mount find it there first.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::shared_file::SharedFile;
use eggs_proto::cdc::EntryName;
use eggs_proto::{InodeId, Name, NameHash};
use parking_lot::Mutex;

/// The files being written.
pub struct OpenFiles(Mutex<Tables>);

type DirectoryFiles = BTreeMap<(NameHash, Name), Arc<SharedFile>>;

struct Tables {
    /// The directory that the mount calls [`InodeId::ROOT`]. Listings order its names by their
    /// hashes in this directory.
    root: InodeId,
    inodes: HashMap<InodeId, Arc<SharedFile>>,
    names: HashMap<InodeId, DirectoryFiles>,
}

impl OpenFiles {
    /// No files, of a mount with this root.
    pub fn new(root: InodeId) -> Self {
        Self(Mutex::new(Tables {
            root,
            inodes: HashMap::new(),
            names: HashMap::new(),
        }))
    }

    /// Adds a file, unless there is one of the same inode or name, which is returned then.
    pub fn add(&self, file: Arc<SharedFile>) -> Result<Arc<SharedFile>, Arc<SharedFile>> {
        let mut tables = self.0.lock();
        let place = file.place();
        let named = tables.names.get(&place.dir);
        let known = named.and_then(|files| files.get(&tables.key(&place)));
        if let Some(known) = tables.inodes.get(&file.node).or(known) {
            return Err(known.clone());
        }
        tables.inodes.insert(file.node, file.clone());
        if file.is_hidden() {
            tables.enter(&place, file.clone());
        }
        Ok(file)
    }

    /// Forgets a file.
    pub fn remove(&self, file: &Arc<SharedFile>) {
        let mut tables = self.0.lock();
        let known = tables.inodes.get(&file.node);
        if known.is_some_and(|known| Arc::ptr_eq(known, file)) {
            tables.inodes.remove(&file.node);
        }
        for place in file.places() {
            tables.leave(&place, file);
        }
    }

    /// Enters or removes the names of a file after it was published, or its names changed.
    pub fn update_names(&self, file: &Arc<SharedFile>) {
        let mut tables = self.0.lock();
        let here_only = file.is_hidden() && tables.inodes.contains_key(&file.node);
        for place in file.places() {
            if here_only {
                tables.enter(&place, file.clone())
            } else {
                tables.leave(&place, file)
            }
        }
    }

    /// A file has lost a name; its own state has changed already.
    pub fn left(&self, file: &Arc<SharedFile>, place: &EntryName) {
        self.0.lock().leave(place, file);
        self.update_names(file);
    }

    /// The same for those of its earlier names that it no longer has.
    pub fn left_any(&self, file: &Arc<SharedFile>, before: &[EntryName]) {
        for place in before.iter().filter(|place| !file.has_name(place)) {
            self.0.lock().leave(place, file);
        }
        self.update_names(file);
    }

    /// The file that the kernel knows by this number.
    pub fn get(&self, node: InodeId) -> Option<Arc<SharedFile>> {
        self.0.lock().inodes.get(&node).cloned()
    }

    /// The file that has this name on this mount only.
    pub fn at(&self, place: &EntryName) -> Option<Arc<SharedFile>> {
        let tables = self.0.lock();
        tables
            .names
            .get(&place.dir)?
            .get(&tables.key(place))
            .cloned()
    }

    /// All files that have a name of this directory on this mount only, in the order of listings.
    pub fn in_directory(&self, dir: InodeId) -> Vec<((NameHash, Name), Arc<SharedFile>)> {
        let tables = self.0.lock();
        let files = tables.names.get(&dir).into_iter().flatten();
        files
            .map(|(key, file)| (key.clone(), file.clone()))
            .collect()
    }

    /// Number of files open for writing.
    pub fn len(&self) -> usize {
        self.0.lock().inodes.len()
    }

    /// Returns true if no file is being written.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Tables {
    fn key(&self, place: &EntryName) -> (NameHash, Name) {
        let dir = if place.dir == InodeId::ROOT {
            self.root
        } else {
            place.dir
        };
        (place.name.hash_in(dir), place.name.clone())
    }

    fn enter(&mut self, place: &EntryName, file: Arc<SharedFile>) {
        let key = self.key(place);
        let files = self.names.entry(place.dir).or_default();
        files.insert(key, file);
    }

    fn leave(&mut self, place: &EntryName, file: &Arc<SharedFile>) {
        let key = self.key(place);
        let Some(files) = self.names.get_mut(&place.dir) else {
            return;
        };
        if files
            .get(&key)
            .is_some_and(|known| Arc::ptr_eq(known, file))
        {
            files.remove(&key);
        }
        if files.is_empty() {
            self.names.remove(&place.dir);
        }
    }
}
