//! Fills the answers to READDIR and READDIRPLUS.

use std::time::Duration;

use eggs_proto::cdc::EntryName;
use fuser::{ReplyDirectory, ReplyDirectoryPlus};

use crate::answers::{
    GENERATION, entry_attr, listed, mode_of, named, nothing_known, shown_number, taken, ttl,
};
use crate::attr::{file_type, node};
use crate::cluster::ListDetail;
use crate::directory::{DirectoryItem, OpenDirectory};
use crate::file_system::FileSystem;

/// Answers with the names from `offset` on.
pub(super) async fn names(
    fs: &FileSystem,
    directory: &OpenDirectory,
    offset: u64,
    mut reply: ReplyDirectory,
) {
    let take = |next, item: DirectoryItem<'_>| {
        let (inode, name) = named(&item);
        let kind = file_type(inode.kind(), mode_of(&item));
        taken(reply.add(shown_number(fs, inode), next, kind, name))
    };
    let sources = (&fs.cluster, &fs.files);
    match directory
        .read(sources, ListDetail::Names, offset, take)
        .await
    {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno.into()),
    }
}

/// The same with attributes.
pub(super) async fn entries(
    fs: &FileSystem,
    directory: &OpenDirectory,
    offset: u64,
    mut reply: ReplyDirectoryPlus,
) {
    // The kernel counts references when it gets the answer. A killed process gets none.
    let mut told = Vec::new();
    let take = |next, item: DirectoryItem<'_>| {
        let (inode, name) = named(&item);
        let seen = match &item {
            DirectoryItem::Entry(entry) => entry.dentry.attributes.map(|known| listed(fs, known)),
            DirectoryItem::Dot(_) | DirectoryItem::Dots(_) => None,
        };
        let attr = seen
            .as_ref()
            .map_or_else(|| nothing_known(inode), entry_attr);
        let ttl = seen.map_or(Duration::ZERO, |seen| ttl(&seen, fs.settings.cache));
        let full = reply.add(node(inode), next, name, &ttl, &attr, GENERATION);
        if !full && let DirectoryItem::Entry(entry) = &item {
            let place = EntryName {
                dir: directory.dir,
                name: entry.name.clone(),
            };
            told.push((place, node(inode), seen));
        }
        taken(full)
    };
    let sources = (&fs.cluster, &fs.files);
    let detail = ListDetail::Attributes;
    match directory.read(sources, detail, offset, take).await {
        Ok(()) => {
            let mut names = fs.names.lock();
            for (place, id, seen) in told {
                match seen {
                    Some(seen) => names.looked_up(place, &seen),
                    None => names.referenced(id),
                }
            }
            drop(names);
            reply.ok();
        }
        Err(errno) => reply.error(errno.into()),
    }
}
