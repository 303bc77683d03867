//! Reads the pinned state from which a client records a snapshot.
//!
//! Dentries and frozen entries have the same order, so one merge finds what differs. The shard
//! reads no inode of an unchanged file whose dentry caches its attributes.

use std::ops::ControlFlow;

use crate::query::{Query, QueryContext};
use eggs_machine::{Fault, StoreRead, from_bytes};
use eggs_proto::shard::{
    CaptureQuery, CaptureReply, CapturedInode, ComparedNames, DirectoryCursor,
    DirectoryDifferences, EntryTarget, InodeImage, ListImages, NameDifference,
};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::tree::TreeSums;
use eggs_proto::{Attributes, InodeId, InvalidArgument, Refusal, ShardId, Time};

use super::dirty::{describe_members, read_dirty};
use super::image_bytes;
use super::listing::{continue_if, position_after};
use crate::keys;
use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::queries::page::ReplyPage;
use crate::records::snapshot::{EntryRecord, FrozenBody, is_unchanged};
use crate::records::{DentryRecord, InodeRecord};
use crate::result::{OpResult, split_refusal};
use crate::state::{ALL_NAMES, FrozenDirectory, KeyRange, StateReader, visit_range};

/// Most dentries, and most frozen entries, that one page compares.
const ROWS_MAX: usize = if cfg!(test) { 2 } else { FROZEN_BATCH_MAX };

/// The two states of a shard that a snapshot compares.
#[derive(Clone, Copy)]
pub struct CaptureStates<'a> {
    /// The state at the moment of the snapshot.
    pub pinned: &'a dyn StoreRead,
    /// A state with all changes that the recording client has made so far.
    pub current: &'a dyn StoreRead,
}

/// Answers a read of a pinned state.
pub fn answer_capture(
    shard: ShardId,
    states: CaptureStates<'_>,
    query: &CaptureQuery,
) -> Result<Result<CaptureReply, Refusal>, Fault> {
    let pinned = StateReader::new(shard, states.pinned);
    let current = StateReader::new(shard, states.current);
    split_refusal(match query {
        CaptureQuery::Images { snapshot, inodes } => {
            read_images([pinned, current], *snapshot, inodes).map(CaptureReply::Images)
        }
        CaptureQuery::Differences { dir, after } => find_copy(current, *dir)
            .and_then(|copy| {
                compare_directory(
                    pinned,
                    copy.series.source,
                    Some((current, copy)),
                    after.as_ref(),
                )
            })
            .map(CaptureReply::Differences),
        CaptureQuery::Dirty { snapshot, from } => {
            read_dirty(pinned, *snapshot, from).map(CaptureReply::Dirty)
        }
        CaptureQuery::Members { snapshot, inodes } => {
            describe_members(pinned, *snapshot, inodes).map(CaptureReply::Members)
        }
        CaptureQuery::Changes { dir, after, scope } => {
            read_changes([pinned, current], *dir, after.as_ref(), *scope)
                .map(CaptureReply::Differences)
        }
    })
}

/// Returns true if a file has expired at the steady time `since` or later. A state that was pinned
/// then may name its content, so the leader delays its destruction.
pub fn has_expired_since(
    shard: ShardId,
    store: &dyn StoreRead,
    file: InodeId,
    since: Time,
) -> Result<bool, Fault> {
    let Some(InodeRecord::File(file)) = StateReader::new(shard, store).inode(file)? else {
        return Ok(false);
    };
    let has_no_owner = file.cookie().is_none() && file.draft().is_none();
    Ok(has_no_owner && file.deadline().is_some_and(|deadline| deadline >= since))
}

fn read_images(
    [pinned, current]: [StateReader<'_>; 2],
    snapshot: SnapshotId,
    inodes: &[(InodeId, InodeId)],
) -> OpResult<Vec<CapturedInode>> {
    if inodes.len() > FROZEN_BATCH_MAX {
        return Err(InvalidArgument::List.into());
    }
    let mut page = ReplyPage::new(u32::MAX);
    for (parent, id) in inodes {
        let (attributes, xattrs) = (read_attributes(pinned, *id)?, pinned.xattrs(*id)?);
        let image = InodeImage { attributes, xattrs };
        let bytes = image_bytes(&image);
        let captured = compare_inode(current, snapshot, *parent, image)?;
        if page.add_entry(captured, bytes).is_break() {
            break;
        }
    }
    Ok(page.entries)
}

fn compare_inode(
    current: StateReader<'_>,
    snapshot: SnapshotId,
    dir: InodeId,
    mut image: InodeImage,
) -> OpResult<CapturedInode> {
    let copy = current.newest_copy(snapshot.tree, image.attributes.inode)?;
    let frozen = copy
        .filter(|it| it.range.contains(snapshot))
        .map(|it| it.frozen);
    let (tree, source) = (snapshot.tree, image.attributes.inode);
    let mut is_same = false;
    if let Some(record) = frozen.map(|it| current.frozen(it)).transpose()? {
        let parent = match record.body {
            FrozenBody::Directory { parent, .. } => Some(parent),
            FrozenBody::File { .. } if image.attributes.links != 1 => None,
            FrozenBody::File { .. } => current.tracked_parent(CopySeries { tree, source })?,
        };
        if is_unchanged(&record.image.attributes, &image.attributes) {
            image.attributes = record.image.attributes; // the sums count what the snapshot shows
            is_same = parent.is_none_or(|it| it.at_position(snapshot.number()) == dir)
                && record.image.xattrs == image.xattrs;
        }
    }
    Ok(CapturedInode {
        inherited: frozen.map(|it| it.at_position(snapshot.number())),
        is_unchanged: is_same,
        image,
    })
}

fn read_attributes(pinned: StateReader<'_>, id: InodeId) -> OpResult<Attributes> {
    pinned.check_shard(id)?;
    Ok(pinned.inode(id)?.ok_or(Refusal::NotFound)?.attributes(id))
}

/// A name in the pinned directory, in its frozen copy, or in both.
struct NamePair {
    position: Vec<u8>,
    dentry: Option<DentryRecord>,
    entry: Option<EntryRecord>,
}

impl NamePair {
    fn only_dentry((position, dentry): (Vec<u8>, DentryRecord)) -> Self {
        Self {
            position,
            dentry: Some(dentry),
            entry: None,
        }
    }

    fn source_inode(&self) -> Option<InodeId> {
        self.dentry?.visible_inode().ok()?
    }
}

/// The names of a part of a directory, in the order of their positions.
struct NameWindow {
    names: Vec<NamePair>,
    /// The last position for which both sides are complete; `None` if they are to their ends.
    end: Option<Vec<u8>>,
}

fn find_copy(read: StateReader<'_>, id: InodeId) -> OpResult<FrozenDirectory> {
    read.check_shard(id)?;
    let record = read.find_frozen(id)?.ok_or(Refusal::NoSnapshot)?;
    Ok(FrozenDirectory::from_record(id, &record)?)
}

impl Query for ListImages {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        list_images(read, self.dir, self.unless, self.after.as_ref())
    }
}

/// Answers `ListImages`.
pub(crate) fn list_images(
    read: StateReader<'_>,
    dir: InodeId,
    unless: Option<InodeId>,
    after: Option<&DirectoryCursor>,
) -> OpResult<DirectoryDifferences> {
    read.directory(dir)?;
    let copy = unless.map(|id| find_copy(read, id)).transpose()?;
    if copy.is_some_and(|copy| copy.series.source != dir) {
        return Err(InvalidArgument::Kind.into());
    }
    compare_directory(read, dir, copy.map(|copy| (read, copy)), after)
}

/// `copy` is the frozen directory, after the state that has it.
fn compare_directory(
    pinned: StateReader<'_>,
    dir: InodeId,
    copy: Option<(StateReader<'_>, FrozenDirectory)>,
    after: Option<&DirectoryCursor>,
) -> OpResult<DirectoryDifferences> {
    let window = read_window(pinned, Some(dir), copy, &position_after(after))?;
    Ok(compare_window(pinned, window)?.0)
}

/// Answers `Changes`.
fn read_changes(
    [pinned, current]: [StateReader<'_>; 2],
    id: InodeId,
    after: Option<&DirectoryCursor>,
    scope: ComparedNames,
) -> OpResult<DirectoryDifferences> {
    let (copy, from) = (find_copy(current, id)?, position_after(after));
    let all_names = copy.series.bound(SnapshotSection::Dirty, ALL_NAMES);
    let dir = (scope != ComparedNames::Departed).then_some(copy.series.source);
    let window = match scope {
        ComparedNames::Dirty if pinned.store.get(keys::SNAPSHOTS, &all_names)?.is_none() => {
            read_dirty_window([pinned, current], copy, &from)?
        }
        ComparedNames::Dirty | ComparedNames::All | ComparedNames::Departed => {
            read_window(pinned, dir, Some((current, copy)), &from)?
        }
    };
    let (mut page, recorded) = compare_window(pinned, window)?;
    page.sums = page.sums.minus(recorded);
    (page.entries).retain(|it| dir.is_some() || it.recorded.is_some());
    Ok(page)
}

fn read_dirty_window(
    [pinned, current]: [StateReader<'_>; 2],
    copy: FrozenDirectory,
    from: &[u8],
) -> Result<NameWindow, Fault> {
    let (series, from) = (copy.series, from.max(ALL_NAMES));
    let prefix = series.prefix(SnapshotSection::Dirty);
    let range = KeyRange::with_prefix(keys::SNAPSHOTS, &prefix, [&prefix, from].concat());
    let position_of = |row: &[u8], _: &[u8]| Ok(key::parse_inodes::<2>(row)?.1.to_vec());
    let positions = range.read_rows(pinned.store, ROWS_MAX, position_of)?;
    let end = positions.get(ROWS_MAX - 1).cloned();
    let pair_at = |position: Vec<u8>| {
        let (_, name) = key::parse_hashed(&position)?;
        let entry = current.last_entry(series, &name, copy.number)?;
        Ok(NamePair {
            position,
            dentry: pinned.dentry(series.source, &name)?,
            entry: entry.and_then(|it| Some(copy.select_entry(it)?.record)),
        })
    };
    let names = positions
        .into_iter()
        .map(pair_at)
        .collect::<Result<_, Fault>>()?;
    Ok(NameWindow { names, end })
}

/// Also returns the sums of the files that the copy has among the names of the page.
fn compare_window(
    pinned: StateReader<'_>,
    NameWindow { names, mut end }: NameWindow,
) -> OpResult<(DirectoryDifferences, TreeSums)> {
    let mut of_copy = TreeSums::default();
    let (mut page, mut sums) = (ReplyPage::new(FROZEN_BATCH_MAX as u32), TreeSums::default());
    // One seek usually shows that no file needs one for its extended attributes.
    let may_have_xattrs =
        pinned.may_have_xattrs(names.iter().filter_map(NamePair::source_inode))?;
    let mut last: Option<&Vec<u8>> = None;
    for pair @ NamePair { position, .. } in &names {
        // As in a listing, the page ends before half of a rename.
        if last.is_some() && pair.dentry.is_some_and(|it| it.visible_inode().is_err()) {
            end = last.cloned();
            break;
        }
        let (mut target, added) = compare_name(pinned, pair)?;
        if let Some(EntryTarget::File(image)) = &mut target
            && may_have_xattrs
        {
            image.xattrs = pinned.xattrs(image.attributes.inode)?;
        }
        if let Some(target) = target {
            let (_, name) = key::parse_hashed(position)?;
            let bytes = match &target {
                EntryTarget::File(image) => image_bytes(image),
                EntryTarget::Gone | EntryTarget::Inode(_) => size_of::<InodeId>(),
            };
            let recorded = pair
                .entry
                .filter(|it| it.source.is_none())
                .map(|it| it.inode);
            let difference = NameDifference {
                name,
                target,
                recorded,
            };
            if page
                .add_entry(difference, position.len() + bytes)
                .is_break()
            {
                end = last.cloned();
                break;
            }
        }
        (sums, last) = (sums.plus(added), Some(position));
        if let Some(recorded) = pair.entry.and_then(|it| it.source) {
            of_copy = of_copy.plus(TreeSums::of_inode(&recorded));
        }
    }
    let end = end.as_deref().map(key::parse_hashed).transpose()?;
    let page = DirectoryDifferences {
        entries: page.entries,
        sums,
        next: end.map(|(hash, name)| {
            let name = Some(name);
            DirectoryCursor { hash, name }
        }),
    };
    Ok((page, of_copy))
}

/// Without a directory, the window has only the entries of the copy.
fn read_window(
    pinned: StateReader<'_>,
    dir: Option<InodeId>,
    copy: Option<(StateReader<'_>, FrozenDirectory)>,
    from: &[u8],
) -> Result<NameWindow, Fault> {
    let (mut dentries, mut end) = (Vec::<(Vec<u8>, DentryRecord)>::new(), None);
    if let Some(prefix) = dir.map(keys::inode) {
        let range = KeyRange::with_prefix(keys::DENTRIES, &prefix, [&prefix, from].concat());
        visit_range::<Fault>(pinned.store, &range, |key, value| {
            let position = key.get(prefix.len()..).unwrap_or_default();
            dentries.push((position.to_vec(), from_bytes(value)?));
            end = (dentries.len() == ROWS_MAX).then(|| position.to_vec());
            Ok(continue_if(end.is_none()))
        })?;
    }
    let (mut names, mut count) = (Vec::with_capacity(dentries.len()), 0);
    let mut dentries = dentries.into_iter().map(NamePair::only_dentry).peekable();
    let Some((current, dir)) = copy else {
        let names = dentries.collect();
        return Ok(NameWindow { names, end });
    };
    current.visit_entries(dir, SnapshotSection::Entries, from, |position, entry| {
        if end.as_deref().is_some_and(|end| position > end) {
            return Ok(ControlFlow::Break(()));
        }
        while let Some(pair) = dentries.next_if(|pair| pair.position.as_slice() <= position) {
            names.push(pair);
        }
        match names.last_mut().filter(|pair| pair.position == position) {
            Some(pair) => pair.entry = Some(entry.record),
            None => names.push(NamePair {
                position: position.to_vec(),
                dentry: None,
                entry: Some(entry.record),
            }),
        }
        count += 1;
        if count == ROWS_MAX {
            end = Some(position.to_vec());
        }
        Ok(continue_if(count < ROWS_MAX))
    })?;
    if count < ROWS_MAX {
        names.extend(dentries);
    }
    Ok(NameWindow { names, end })
}

/// Returns what the client has to record for a name, if anything, and the sums of a local file. An
/// image still lacks its extended attributes.
fn compare_name(
    pinned: StateReader<'_>,
    &NamePair { dentry, entry, .. }: &NamePair,
) -> OpResult<(Option<EntryTarget>, TreeSums)> {
    let inode = dentry.map_or(Ok(None), |dentry| dentry.visible_inode())?;
    let Some(inode) = inode else {
        return Ok((entry.map(|_| EntryTarget::Gone), TreeSums::default()));
    };
    if inode.is_directory() || inode.shard() != pinned.shard {
        return Ok((Some(EntryTarget::Inode(inode)), TreeSums::default()));
    }
    let attributes = match dentry.and_then(|dentry| dentry.cached) {
        Some(cached) => cached.to_attributes(inode),
        None => read_attributes(pinned, inode)?,
    };
    let recorded = entry.and_then(|entry| entry.source);
    if let Some(recorded) = recorded.filter(|it| is_unchanged(it, &attributes)) {
        return Ok((None, TreeSums::of_inode(&recorded)));
    }
    let (sums, xattrs) = (TreeSums::of_inode(&attributes), Vec::new());
    let image = Box::new(InodeImage { attributes, xattrs });
    Ok((Some(EntryTarget::File(image)), sums))
}
