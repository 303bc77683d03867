//! What a lease tells about its directory.

use std::time::Duration;

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{
    DirectoryCursor, HashRange, Lease, LeaseDetail, LeaseRequest, LeasedFile, LeasedName,
    LeasedNames, ListEntry, ShardReply,
};
use eggs_proto::{InodeId, InodeKind, LEASE_MS, LEASED_NAMES_MAX, LONG_LEASE_MS, NameHash};

use crate::queries;
use crate::queries::snapshots::{frozen, listing};
use crate::records::InodeRecord;
use crate::result::{OpReply, OpResult};
use crate::state::StateReader;

/// The longest duration of an ordinary lease, and so the longest wait for a live holder.
pub const LEASE_MAX: Duration = Duration::from_millis(LEASE_MS);
/// The duration of a long lease, as leaders count it.
pub(super) const LONG_LEASE: Duration = Duration::from_millis(LONG_LEASE_MS);
/// Its holder counts a tenth less, because its clock may be slower.
pub(super) const LONG_LEASE_TOLD: Duration = Duration::from_millis(LONG_LEASE_MS / 10 * 9);
/// The duration of the lease of a frozen directory. Any would be correct.
const FROZEN_LEASE_MS: u32 = 600_000;

/// A lease has the extents of at most so many files, because each costs two reads of the state.
const LAYOUTS_MAX: usize = 512;
/// It has no further extents once they take so many bytes.
const LAYOUT_BYTES_MAX: usize = 1 << 20;
/// A file with more extents is not small.
const FILE_EXTENTS_MAX: u32 = 4;

/// The reply with the lease `id`, which lasts for `left`.
///
/// `is_changing` tells the files with a change under way. That change may have looked for leases
/// while its file was in another directory.
pub(crate) fn lease_reply(
    read: StateReader<'_>,
    wanted: &LeaseRequest,
    id: u64,
    left: Duration,
    is_changing: impl Fn(InodeId) -> bool,
) -> OpReply {
    let record = read.directory(wanted.dir)?;
    let inherits_from = record.policies.is_empty().then_some(record.parent);
    let attributes = InodeRecord::Directory(record).attributes(wanted.dir);
    let names = choose_names(read, wanted, id, attributes.size, &is_changing)?;
    Ok(ShardReply::Leased(Some(Lease {
        id,
        ms: u32::try_from(left.as_millis()).unwrap_or(0),
        attributes,
        names,
        inherits_from,
    })))
}

/// The reply for a frozen directory. That never changes, so the leader need not remember the lease.
/// Its id is the inode of the source directory, which the client needs to hash names as the shard
/// does.
pub(super) fn frozen_reply(read: StateReader<'_>, wanted: &LeaseRequest) -> OpReply {
    let id = read.frozen_directory(wanted.dir)?.series.source.get();
    let attributes = frozen::read_image(read, wanted.dir)?.attributes;
    Ok(ShardReply::Leased(Some(Lease {
        id,
        ms: FROZEN_LEASE_MS,
        attributes,
        names: choose_names(read, wanted, id, attributes.size, &|_| false)?,
        inherits_from: None,
    })))
}

/// The names that the lease `id` of a directory with `size` names tells.
fn choose_names(
    read: StateReader<'_>,
    wanted: &LeaseRequest,
    id: u64,
    size: u64,
    is_changing: &dyn Fn(InodeId) -> bool,
) -> OpResult<LeasedNames> {
    let limit = wanted.names_max.min(LEASED_NAMES_MAX);
    let list = |hashes| list_names(read, wanted, hashes, limit, is_changing);
    Ok(match wanted.detail {
        _ if wanted.known == id => LeasedNames::AsKnown,
        LeaseDetail::Range { hashes, .. } => match list(hashes)? {
            Some((told, names)) => LeasedNames::Range(told, names),
            None => LeasedNames::TooMany,
        },
        _ if size > limit.into() => LeasedNames::TooMany,
        LeaseDetail::Attributes | LeaseDetail::Extents => match list(HashRange::ALL)? {
            Some((HashRange::ALL, names)) => LeasedNames::All(names),
            Some(_) | None => LeasedNames::TooMany,
        },
        LeaseDetail::Path => {
            let (_, mut names) = list(HashRange::ALL)?.unwrap_or((HashRange::ALL, Vec::new()));
            names.retain(|it| it.inode.is_directory());
            LeasedNames::Subdirectories(names)
        }
    })
}

/// Returns the names at the beginning of a range, and how far they reach. They end early at
/// `limit`, and before a name that a transaction has locked. `None` if they reach nowhere.
fn list_names(
    read: StateReader<'_>,
    wanted: &LeaseRequest,
    mut hashes: HashRange,
    limit: u32,
    is_changing: &dyn Fn(InodeId) -> bool,
) -> OpResult<Option<(HashRange, Vec<LeasedName>)>> {
    let (hash, name) = (hashes.first, None);
    let from = DirectoryCursor { hash, name };
    let read_page = match wanted.dir.is_frozen() {
        true => listing::read_hashed,
        false => queries::list::read_page_until,
    };
    let mut page = read_page(read, wanted.dir, Some(&from), hashes.last, limit)?;
    if page.more && !planted(Bug::LeasedRangeTooWide) {
        // The next name may have the hash of the last one.
        let open = page.entries.last().map(|it| it.hash);
        let Some(open) = open.filter(|open| *open > hashes.first) else {
            return Ok(None);
        };
        hashes.last = NameHash(open.0 - 1);
        page.entries.retain(|it| it.hash < open);
    }
    let mut names = Vec::with_capacity(page.entries.len());
    for ListEntry { name, dentry, .. } in page.entries {
        let (inode, created) = (dentry.inode, dentry.created);
        let file = match dentry.attributes {
            Some(attributes)
                if inode.is_frozen()
                    || (attributes.links == 1
                        && !is_changing(inode)
                        && read.drafts(inode)?.is_empty()) =>
            {
                let extents = None;
                Some(LeasedFile {
                    attributes,
                    extents,
                })
            }
            Some(_) | None => None,
        };
        names.push(LeasedName {
            name,
            inode,
            created,
            file,
        });
    }
    if wanted.detail.has_extents() {
        add_extents(read, &mut names)?;
    }
    Ok(Some((hashes, names)))
}

fn add_extents(read: StateReader<'_>, names: &mut [LeasedName]) -> OpResult<()> {
    let files = names.iter_mut().filter_map(|name| name.file.as_mut());
    let is_here = |id: InodeId| id.kind() == InodeKind::File && id.shard() == read.shard;
    let files = files.filter(|file| is_here(file.attributes.inode));
    let mut bytes = 0;
    for file in files.take(LAYOUTS_MAX) {
        let id = file.attributes.inode;
        let page = if id.is_frozen() {
            frozen::read_extents(read, id, 0, FILE_EXTENTS_MAX)?.0
        } else {
            let record = read.file(id)?;
            // A change of the holder may have been applied since the listing.
            if record.stamp(id) != file.attributes.content() {
                continue;
            }
            queries::extents::read_page(read, id, record, 0, FILE_EXTENTS_MAX)?
        };
        let extents = page.entries.iter();
        bytes += extents.map(queries::extents::encoded_bytes).sum::<usize>();
        if bytes > LAYOUT_BYTES_MAX {
            break;
        }
        file.extents = (!page.more).then_some(page.entries);
    }
    Ok(())
}
