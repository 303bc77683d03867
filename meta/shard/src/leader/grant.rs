//! What a lease tells about its directory.

use std::time::Duration;

use eggs_proto::shard::{
    Lease, LeaseDetail, LeaseRequest, LeasedFile, LeasedName, LeasedNames, ListEntry, ShardReply,
};
use eggs_proto::{InodeId, InodeKind, LEASE_MS, LEASED_NAMES_MAX, LONG_LEASE_MS};

use crate::queries;
use crate::records::InodeRecord;
use crate::result::{OpReply, OpResult};
use crate::state::StateReader;

/// The longest duration of an ordinary lease, and so the longest wait for a live holder.
pub const LEASE_MAX: Duration = Duration::from_millis(LEASE_MS);
/// The duration of a long lease, as leaders count it.
pub(super) const LONG_LEASE: Duration = Duration::from_millis(LONG_LEASE_MS);
/// Its holder counts a tenth less, because its clock may be slower.
pub(super) const LONG_LEASE_TOLD: Duration = Duration::from_millis(LONG_LEASE_MS / 10 * 9);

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
    let names = if wanted.known == id {
        LeasedNames::AsKnown
    } else if attributes.size > wanted.names_max.min(LEASED_NAMES_MAX).into() {
        LeasedNames::TooMany
    } else {
        list_names(read, wanted, is_changing)?
    };
    Ok(ShardReply::Leased(Some(Lease {
        id,
        ms: u32::try_from(left.as_millis()).unwrap_or(0),
        attributes,
        names,
        inherits_from,
    })))
}

fn list_names(
    read: StateReader<'_>,
    wanted: &LeaseRequest,
    is_changing: impl Fn(InodeId) -> bool,
) -> OpResult<LeasedNames> {
    let page = queries::list::read_page(read, wanted.dir, None, LEASED_NAMES_MAX)?;
    if page.more {
        return Ok(LeasedNames::TooMany); // it ends before a name that a transaction has locked
    }
    let mut names = Vec::with_capacity(page.entries.len());
    for ListEntry { name, dentry, .. } in page.entries {
        let (inode, created) = (dentry.inode, dentry.created);
        let file = match dentry.attributes {
            Some(attributes)
                if attributes.links == 1
                    && !is_changing(inode)
                    && read.drafts(inode)?.is_empty() =>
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
    if wanted.detail == LeaseDetail::Extents {
        add_extents(read, &mut names)?;
    }
    Ok(LeasedNames::All(names))
}

fn add_extents(read: StateReader<'_>, names: &mut [LeasedName]) -> OpResult<()> {
    let files = names.iter_mut().filter_map(|name| name.file.as_mut());
    let files = files.filter(|file| file.attributes.inode.kind() == InodeKind::File);
    let mut bytes = 0;
    for file in files.take(LAYOUTS_MAX) {
        let id = file.attributes.inode;
        let record = read.file(id)?;
        // A change of the holder may have been applied since the listing.
        if record.stamp(id) != file.attributes.content() {
            continue;
        }
        let page = queries::extents::read_page(read, id, record, 0, FILE_EXTENTS_MAX)?;
        let extents = page.entries.iter();
        bytes += extents.map(queries::extents::encoded_bytes).sum::<usize>();
        if bytes > LAYOUT_BYTES_MAX {
            break;
        }
        file.extents = (!page.more).then_some(page.entries);
    }
    Ok(())
}
