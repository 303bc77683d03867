//! What the kernel remembers of an inode: its names, its attributes and its pages.
//!
//! The kernel opens and links by node alone, but policies and old versions go by name. A file with
//! several names leaves its old versions under the one that was looked up last.
//!
//! **Invariant:** an entry lives as long as the kernel remembers a node of the inode (lookups minus
//! forgets), unless the packed entries exceed their limit. Then the table drops the oldest ones,
//! and treats them like those that a crash has lost (`docs/design/performance.md`).
//!
//! **Invariant:** an inode is either packed or in use. Each access unpacks it first.

use std::collections::hash_map::{Entry, HashMap};
use std::time::Instant;

use eggs_collections::PackedMap;
use eggs_open_file::PageOrigin;
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, ContentStamp, DEPTH_MAX, InodeId, NameHash};
use fuser::INodeNo;
use serde::{Deserialize, Serialize};

use crate::kernel::attr::{SeenAttributes, to_inode, to_node};

/// Most names remembered of one inode.
const NAMES_MAX: usize = 16;
/// The memory of the packed inodes, in bytes. That is enough for about two million.
const PACKED_BYTES_MAX: usize = if cfg!(test) { 64 << 10 } else { 64 << 20 };

/// The inodes that the kernel remembers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct NameTable {
    inodes: HashMap<InodeId, KnownInode>,
    places: HashMap<EntryName, InodeId>,
    #[serde(skip)]
    packed: PackedMap<KnownInode>,
    /// The packed inodes by the hashes of their names.
    #[serde(skip)]
    packed_places: HashMap<NameHash, InodeId>,
    /// The lookups and opens since [`NameTable::take_use_count`].
    #[serde(skip)]
    uses: usize,
    /// Whether the kernel may remember more than this table, after a crash or at the limit.
    is_incomplete: bool,
    /// Until then, the kernel may use such an inode without a lookup.
    #[serde(skip)]
    old_names_until: Option<Instant>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct KnownInode {
    /// The latest last.
    places: Vec<EntryName>,
    /// A name that another inode has taken over.
    former: Option<EntryName>,
    /// Its last known name was removed by this mount.
    removed: bool,
    attributes: Option<Attributes>,
    /// The node that was last open, and the content of its pages if that is known.
    pages: Option<(u64, Option<ContentStamp>)>,
    lookups: u64,
}

impl NameTable {
    fn known(&mut self, id: INodeNo) -> Option<&mut KnownInode> {
        let inode = to_inode(id).ok()?;
        self.unpack_inode(inode);
        self.inodes.get_mut(&inode)
    }

    /// The kernel was told that `place` refers to a node, and counts a reference.
    pub(crate) fn record_lookup(&mut self, place: EntryName, seen: &SeenAttributes) {
        let Ok(inode) = to_inode(seen.node) else {
            return;
        };
        self.add_reference(seen.node);
        self.note_attributes(seen);
        if seen.attributes.links == 1 {
            let places = self.known(seen.node).map(|known| known.places.clone());
            for other in places.iter().flatten().filter(|other| **other != place) {
                self.clear_place(other);
            }
        }
        self.assign_place(place, inode);
    }

    /// The kernel was told of a node without a name, and counts a reference.
    pub(crate) fn add_reference(&mut self, id: INodeNo) {
        if let Ok(inode) = to_inode(id) {
            self.unpack_inode(inode);
            self.uses += 1;
            self.inodes.entry(inode).or_default().lookups += 1;
        }
    }

    /// The kernel was told attributes. It checks permissions by them right before an open.
    pub(crate) fn note_attributes(&mut self, seen: &SeenAttributes) {
        if let Some(known) = self.known(seen.node) {
            known.attributes = Some(seen.attributes);
        }
    }

    /// The kernel dropped references.
    pub(crate) fn forget(&mut self, id: INodeNo, lookups: u64) {
        let Ok(inode) = to_inode(id) else { return };
        self.unpack_inode(inode);
        if let Entry::Occupied(mut known) = self.inodes.entry(inode) {
            known.get_mut().lookups = known.get().lookups.saturating_sub(lookups);
            if known.get().lookups == 0 {
                for place in known.remove().places {
                    self.places.remove(&place);
                }
            }
        }
    }

    /// The table of an earlier daemon is lost. The kernel may use its names until this time.
    pub(crate) const fn note_crash(&mut self, until: Instant) {
        (self.is_incomplete, self.old_names_until) = (true, Some(until));
    }

    /// Returns true if the kernel may have found this node by a name that the table has lost.
    pub(crate) fn was_forgotten(&mut self, id: INodeNo) -> bool {
        let is_recent = |until| Instant::now() < until;
        self.old_names_until.is_some_and(is_recent) && self.known(id).is_none()
    }

    /// A node is opened with this content. Returns what the kernel may have from earlier opens.
    pub(crate) fn open_pages(&mut self, id: INodeNo, content: ContentStamp) -> PageOrigin {
        let is_unknown = self.is_incomplete && self.known(id).is_none_or(|it| it.pages.is_none());
        match self.renew_pages(id, Some(content)) {
            true => PageOrigin::Outdated,
            false if is_unknown => PageOrigin::Unknown,
            false => PageOrigin::Current,
        }
    }

    /// Notes the content that the pages of a node have from now on, if it is known. Returns true if
    /// the kernel may have pages of other content.
    pub(crate) fn renew_pages(&mut self, id: INodeNo, content: Option<ContentStamp>) -> bool {
        self.uses += 1;
        let before = self
            .known(id)
            .and_then(|known| known.pages.replace((id.0, content)));
        before.is_some_and(|before| before != (id.0, content))
    }

    /// The name under which a node was last seen, also if another inode has it now.
    pub(crate) fn last_place(&mut self, id: INodeNo) -> Option<&EntryName> {
        let known = self.known(id)?;
        known.places.last().or(known.former.as_ref())
    }

    /// The attributes that the kernel was last told.
    pub(crate) fn last_attributes(&mut self, id: INodeNo) -> Option<Attributes> {
        self.known(id)?.attributes
    }

    /// A name of a node, if possible in this directory.
    pub(crate) fn place_near(&mut self, id: INodeNo, dir: InodeId) -> Option<&EntryName> {
        let places = &self.known(id)?.places;
        places
            .iter()
            .rfind(|place| place.dir == dir)
            .or(places.last())
    }

    /// The path of a directory from the root of the mount.
    pub(crate) fn path_of(&mut self, dir: InodeId) -> String {
        let mut place = |dir| self.last_place(to_node(dir)).cloned();
        let names = std::iter::successors(place(dir), |below| place(below.dir)).take(DEPTH_MAX);
        names.fold(String::new(), |path, place| {
            format!("/{}{path}", place.name)
        })
    }

    /// Returns true if this mount has removed all names that it knew.
    pub(crate) fn is_removed(&mut self, id: INodeNo) -> bool {
        self.known(id).is_some_and(|known| known.removed)
    }

    /// The name was removed, not given to another inode.
    pub(crate) fn record_unlink(&mut self, place: &EntryName) {
        let inode = self.clear_place(place);
        if let Some(known) = inode.and_then(|inode| self.inodes.get_mut(&inode)) {
            known.removed = known.places.is_empty();
        }
    }

    /// The inode that was last seen at a place.
    pub(crate) fn inode_at(&mut self, place: &EntryName) -> Option<InodeId> {
        self.unpack_place(place);
        self.places.get(place).copied()
    }

    /// The inode of `source` is now at `target`.
    pub(crate) fn record_rename(&mut self, source: &EntryName, target: EntryName) {
        let moved = self.clear_place(source);
        self.record_unlink(&target);
        if let Some(inode) = moved {
            self.assign_place(target, inode);
        }
    }

    /// Both places changed their inodes.
    pub(crate) fn record_exchange(&mut self, a: &EntryName, b: &EntryName) {
        for (moved, target) in [(self.clear_place(a), b), (self.clear_place(b), a)] {
            if let Some(inode) = moved {
                self.assign_place(target.clone(), inode);
            }
        }
    }

    /// The place refers to no inode now. Returns the one that it had.
    fn clear_place(&mut self, place: &EntryName) -> Option<InodeId> {
        self.unpack_place(place);
        let inode = self.places.remove(place)?;
        self.inodes.get_mut(&inode)?.places.retain(|it| it != place);
        Some(inode)
    }

    fn assign_place(&mut self, place: EntryName, inode: InodeId) {
        let before = self.clear_place(&place);
        if let Some(known) = before.and_then(|before| self.inodes.get_mut(&before)) {
            known.former = Some(place.clone());
        }
        let Some(known) = self.inodes.get_mut(&inode) else {
            return;
        };
        if known.places.len() == NAMES_MAX {
            let oldest = known.places.remove(0);
            self.places.remove(&oldest);
        }
        known.removed = false;
        known.places.push(place.clone());
        self.places.insert(place, inode);
    }
}

fn hash_place(place: &EntryName) -> NameHash {
    place.name.hash_in(place.dir)
}

impl NameTable {
    /// The number of inodes that are not packed.
    pub(crate) fn unpacked_count(&self) -> usize {
        self.inodes.len()
    }

    pub(crate) fn unpacked_inodes(&self) -> Vec<InodeId> {
        self.inodes.keys().copied().collect()
    }

    /// Returns the number of lookups and opens since the last call.
    pub(crate) fn take_use_count(&mut self) -> usize {
        std::mem::take(&mut self.uses)
    }

    /// Packs these inodes. Drops the oldest packed ones if they exceed their limit.
    pub(crate) fn pack_inodes(&mut self, inodes: &[InodeId]) {
        self.packed.insert_all(inodes.iter().filter_map(|&inode| {
            let mut known = self.inodes.remove(&inode)?;
            for place in &known.places {
                self.places.remove(place);
                self.packed_places.insert(hash_place(place), inode);
            }
            // The kernel asks for the attributes of such a file again before it opens it.
            let expires = !inode.is_directory() && !inode.is_frozen();
            known.attributes.take_if(|it| expires && it.inode == inode);
            Some((inode, known))
        }));
        while let Some(dropped) = self.packed.pop_beyond(PACKED_BYTES_MAX) {
            self.is_incomplete = true;
            for place in dropped.iter().flat_map(|(_, known)| &known.places) {
                self.packed_places.remove(&hash_place(place));
            }
        }
    }

    /// Frees the room of the inodes that were packed or forgotten.
    pub(crate) fn shrink_tables(&mut self) {
        self.inodes.shrink_to_fit();
        self.places.shrink_to_fit();
        self.packed_places.shrink_to_fit();
    }

    /// Empties the table, and returns it in the form that the next daemon reads.
    pub(crate) fn take_unpacked(&mut self) -> Self {
        while let Some(page) = self.packed.pop_beyond(0) {
            (page.into_iter()).for_each(|(inode, known)| self.restore_inode(inode, known));
        }
        std::mem::take(self)
    }

    fn unpack_place(&mut self, place: &EntryName) {
        if let Some(&inode) = self.packed_places.get(&hash_place(place)) {
            self.unpack_inode(inode);
        }
    }

    fn unpack_inode(&mut self, inode: InodeId) {
        if !self.inodes.contains_key(&inode)
            && let Some(known) = self.packed.take(inode)
        {
            self.restore_inode(inode, known);
        }
    }

    fn restore_inode(&mut self, inode: InodeId, mut known: KnownInode) {
        // If two names have one hash, another inode may have taken a name unnoticed.
        known.places.retain(|place| {
            self.packed_places.remove(&hash_place(place));
            *self.places.entry(place.clone()).or_insert(inode) == inode
        });
        self.inodes.insert(inode, known);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::attr::further_node;
    use crate::samples::{attributes, place};

    fn file(counter: u64, links: u32) -> SeenAttributes {
        SeenAttributes::closed(attributes(counter, links))
    }

    #[test]
    fn forgetting_all_nodes_empties_the_table() {
        let (mut names, first) = (NameTable::default(), file(1, 200));
        let second =
            SeenAttributes::open(further_node(first.attributes.inode, 1), first.attributes);
        names.record_lookup(place("a"), &second);
        for number in 0..100 {
            names.record_lookup(place(&number.to_string()), &first);
        }
        assert_eq!(names.places.len(), NAMES_MAX);
        names.forget(first.node, 100);
        assert_eq!(names.inodes.len(), 1);
        names.forget(second.node, 1);
        assert!(names.inodes.is_empty() && names.places.is_empty());
    }

    #[test]
    fn rename_moves_the_name_and_unnames_the_replaced_inode() {
        let (mut names, winner, loser) = (NameTable::default(), file(1, 1), file(2, 1));
        names.record_lookup(place("a"), &winner);
        names.record_lookup(place("b"), &loser);
        names.record_rename(&place("a"), place("b"));
        assert_eq!(names.last_place(winner.node), Some(&place("b")));
        assert!(names.is_removed(loser.node) && !names.is_removed(winner.node));
        names.forget(loser.node, 1);
        assert_eq!(names.inode_at(&place("b")), Some(winner.attributes.inode));
        assert_eq!(names.path_of(winner.attributes.inode), "/b");
    }

    fn pack_all(names: &mut NameTable) {
        names.pack_inodes(&names.unpacked_inodes());
        names.shrink_tables();
    }

    /// Looks up and opens files, and packs them.
    fn walk_files(names: &mut NameTable, numbers: std::ops::Range<u64>) {
        for number in numbers {
            let seen = file(number, 1);
            names.record_lookup(place(&format!("sample-{number:09}.json")), &seen);
            names.open_pages(seen.node, seen.attributes.content());
        }
        pack_all(names);
    }

    #[test]
    fn packing_changes_no_answer() {
        let [mut plain, mut packed] = [(); 2].map(|()| NameTable::default());
        for step in 0..5000_u64 {
            let draw = |salt, count| xxhash_rust::xxh64::xxh64(&step.to_le_bytes(), salt) % count;
            let seen = file(draw(1, 8), 1 + draw(2, 2) as u32);
            let [a, b] = [3, 4].map(|salt| place(&draw(salt, 12).to_string()));
            let act = |names: &mut NameTable| {
                match draw(5, 10) {
                    0 => names.record_unlink(&a),
                    1 => names.record_rename(&a, b.clone()),
                    2 => names.record_exchange(&a, &b),
                    3 | 4 => names.forget(seen.node, 3),
                    5 => _ = names.renew_pages(seen.node, Some(seen.attributes.content())),
                    _ => names.record_lookup(a.clone(), &seen),
                }
                let asked = names.known(file(draw(6, 8), 1).node);
                let asked = asked.map(|it| {
                    (
                        it.places.clone(),
                        it.former.clone(),
                        it.removed,
                        it.pages,
                        it.lookups,
                    )
                });
                (asked, names.inode_at(&b))
            };
            assert_eq!(act(&mut plain), act(&mut packed), "step {step}");
            pack_all(&mut packed);
        }
        assert_eq!(packed.take_unpacked().places, plain.places);
    }

    #[test]
    fn packed_file_takes_few_bytes_and_keeps_its_pages() {
        let (mut names, seen) = (NameTable::default(), file(7, 1));
        walk_files(&mut names, 0..1000);
        assert_eq!((names.inodes.capacity(), names.places.capacity()), (0, 0));
        assert!(names.packed.bytes() < 30 * 1000, "{}", names.packed.bytes());
        let origin = names.open_pages(seen.node, seen.attributes.content());
        assert_eq!(origin, PageOrigin::Current);
    }

    #[test]
    fn full_table_drops_the_oldest_files_and_distrusts_their_pages() {
        let mut names = NameTable::default();
        (0..20).for_each(|part| walk_files(&mut names, part * 1000..(part + 1) * 1000));
        assert!(names.packed.bytes() <= PACKED_BYTES_MAX && names.packed_places.len() < 5000);
        for (number, expected) in [(0, PageOrigin::Unknown), (19_999, PageOrigin::Current)] {
            let seen = file(number, 1);
            names.record_lookup(place(&format!("sample-{number:09}.json")), &seen);
            let origin = names.open_pages(seen.node, seen.attributes.content());
            assert_eq!(origin, expected);
        }
    }

    #[test]
    fn pages_stay_only_for_the_same_node_and_content() {
        let (mut names, seen) = (NameTable::default(), file(1, 1));
        let content = Some(seen.attributes.content());
        names.record_lookup(place("a"), &seen);
        assert!(!names.renew_pages(seen.node, content));
        assert!(!names.renew_pages(seen.node, content));
        assert!(names.renew_pages(further_node(seen.attributes.inode, 1), content));
        names.renew_pages(seen.node, None);
        assert!(names.renew_pages(seen.node, content));
    }
}
