//! Fills the answers to READDIR and READDIRPLUS.

use std::time::Duration;

use eggs_proto::cdc::EntryName;
use fuser::{ReplyDirectory, ReplyDirectoryPlus};

use crate::answers::{GENERATION, listed, mode_of, named, nothing_known, shown_number, taken};
use crate::attr::{file_type, node};
use crate::backend::ListDetail;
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
    let sources = (fs.backend.as_ref(), &fs.files);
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
        let (attr, ttl) = match &item {
            DirectoryItem::Entry(entry) => match &entry.dentry.attributes {
                Some(known) => listed(fs, *known),
                None => (nothing_known(inode), Duration::ZERO),
            },
            DirectoryItem::Dot(_) | DirectoryItem::Dots(_) => {
                (nothing_known(inode), Duration::ZERO)
            }
        };
        let full = reply.add(node(inode), next, name, &ttl, &attr, GENERATION);
        if !full && let DirectoryItem::Entry(entry) = &item {
            let place = EntryName {
                dir: directory.dir,
                name: entry.name.clone(),
            };
            told.push((place, inode));
        }
        taken(full)
    };
    let sources = (fs.backend.as_ref(), &fs.files);
    let detail = ListDetail::Attributes;
    match directory.read(sources, detail, offset, take).await {
        Ok(()) => {
            let mut names = fs.names.lock();
            for (place, inode) in told {
                names.looked_up(place, inode);
            }
            drop(names);
            reply.ok();
        }
        Err(errno) => reply.error(errno.into()),
    }
}
