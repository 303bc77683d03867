//! All open files of this mount: by node, by inode, and by the names that only this mount knows.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use eggs_proto::cdc::EntryName;
use eggs_proto::{FileTime, InodeId, Name};
use fuser::INodeNo;
use parking_lot::Mutex;

use crate::delegations::HeldDelegation;
use crate::files::node::FileNode;
use crate::kernel::attr::{NODES_MAX, further_node};
use crate::ledger::Ledger;

#[derive(Default)]
pub(crate) struct NodeTable(Mutex<FileTables>);

#[derive(Default)]
struct FileTables {
    nodes: HashMap<INodeNo, UsedNode>,
    inodes: HashMap<InodeId, Vec<Arc<FileNode>>>,
    /// By directory.
    new_files: HashMap<InodeId, BTreeMap<Name, Arc<FileNode>>>,
}

struct UsedNode {
    node: Arc<FileNode>,
    inode: InodeId,
    /// Its handles, also those that are still being opened or closed.
    users: u32,
}

impl NodeTable {
    /// Counts a user of a node. It refers to `inode` if it is not open yet.
    pub(crate) fn acquire_node(&self, id: INodeNo, inode: InodeId, log: &Ledger) -> Arc<FileNode> {
        let tables = &mut *self.0.lock();
        let used = tables.nodes.entry(id).or_insert_with(|| {
            let node = Arc::new(FileNode::new(id, log.clone()));
            tables.inodes.entry(inode).or_default().push(node.clone());
            let users = 0;
            UsedNode { node, inode, users }
        });
        used.users += 1;
        used.node.clone()
    }

    /// Drops a user of a node. Returns true if it was the last one.
    pub(crate) fn release_node(&self, node: &FileNode) -> bool {
        let mut tables = self.0.lock();
        let Some(used) = tables.nodes.get_mut(&node.id) else {
            return false;
        };
        used.users -= 1;
        let (is_last, inode) = (used.users == 0, used.inode);
        if is_last {
            node.leave_ledger();
            tables.nodes.remove(&node.id);
            tables.leave_inode(inode, node.id);
        }
        is_last
    }

    /// A new file has turned out to be another inode than the kernel was told.
    pub(crate) fn move_node(&self, node: &Arc<FileNode>, inode: InodeId) {
        let mut tables = self.0.lock();
        if let Some(used) = tables.nodes.get_mut(&node.id) {
            let before = std::mem::replace(&mut used.inode, inode);
            tables.leave_inode(before, node.id);
            tables.inodes.entry(inode).or_default().push(node.clone());
        }
    }

    /// The open file that the kernel knows by this number.
    pub(crate) fn get(&self, id: INodeNo) -> Option<Arc<FileNode>> {
        Some(self.0.lock().nodes.get(&id)?.node.clone())
    }

    pub(crate) fn nodes_of(&self, inode: InodeId) -> Vec<Arc<FileNode>> {
        let tables = self.0.lock();
        tables.inodes.get(&inode).cloned().unwrap_or_default()
    }

    /// The first node of an inode that is not open.
    pub(crate) fn unused_node(&self, inode: InodeId) -> INodeNo {
        let tables = self.0.lock();
        let mut all = (0..NODES_MAX).map(|number| further_node(inode, number));
        let unused = all.find(|id| !tables.nodes.contains_key(id));
        unused.unwrap_or_else(|| further_node(inode, 0))
    }

    /// Enters the name of a new file. Returns false if another one has it.
    pub(crate) fn enter_name(&self, place: &EntryName, node: &Arc<FileNode>) -> bool {
        let mut tables = self.0.lock();
        let files = tables.new_files.entry(place.dir).or_default();
        files.entry(place.name.clone()).or_insert(node.clone()).id == node.id
    }

    /// Removes the name of a file that is no longer new.
    pub(crate) fn leave_name(&self, place: &EntryName, node: &FileNode) {
        let mut tables = self.0.lock();
        let Some(files) = tables.new_files.get_mut(&place.dir) else {
            return;
        };
        if files
            .get(&place.name)
            .is_some_and(|known| known.id == node.id)
        {
            files.remove(&place.name);
        }
        if files.is_empty() {
            tables.new_files.remove(&place.dir);
        }
    }

    pub(crate) fn new_file_at(&self, place: &EntryName) -> Option<Arc<FileNode>> {
        let tables = self.0.lock();
        tables.new_files.get(&place.dir)?.get(&place.name).cloned()
    }

    /// Collects what `pick` finds in the new files of a directory.
    pub(crate) fn map_new_files<T>(
        &self,
        dir: InodeId,
        pick: impl Fn(&Name, &Arc<FileNode>) -> Option<T>,
    ) -> Vec<T> {
        let tables = self.0.lock();
        let files = tables.new_files.get(&dir).into_iter().flatten();
        files.filter_map(|(name, node)| pick(name, node)).collect()
    }

    pub(crate) fn new_count(&self, dir: InodeId) -> usize {
        self.0.lock().new_files.get(&dir).map_or(0, BTreeMap::len)
    }

    /// The new files that rely on a delegation, and are not queued yet.
    pub(crate) fn delegated_nodes(&self, delegation: &Arc<HeldDelegation>) -> Vec<Arc<FileNode>> {
        let relies = |node: &&Arc<FileNode>| {
            node.view
                .lock()
                .delegation
                .as_ref()
                .is_some_and(|it| Arc::ptr_eq(it, delegation))
        };
        let tables = self.0.lock();
        tables
            .new_files
            .values()
            .flat_map(BTreeMap::values)
            .filter(relies)
            .cloned()
            .collect()
    }

    /// When the latest new file of a directory was created.
    pub(crate) fn last_creation(&self, dir: InodeId) -> Option<FileTime> {
        let times = self.map_new_files(dir, |_, node| Some(node.attributes()?.created));
        times.into_iter().max()
    }

    pub(crate) fn all_nodes(&self) -> Vec<Arc<FileNode>> {
        self.0.lock().inodes.values().flatten().cloned().collect()
    }
}

impl FileTables {
    fn leave_inode(&mut self, inode: InodeId, id: INodeNo) {
        if let Some(nodes) = self.inodes.get_mut(&inode) {
            nodes.retain(|node| node.id != id);
            if nodes.is_empty() {
                self.inodes.remove(&inode);
            }
        }
    }
}
