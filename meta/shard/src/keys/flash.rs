//! Keys of the table [`FLASH`](super::FLASH).
//!
//! | key | value |
//! |---|---|
//! | 0 | the key of the next inode to be queued; empty if all are |
//! | 1, directory | the log time at which its queue has last grown |
//! | 2, directory, date of writing, file | the log time at which the file was queued |

use eggs_machine::Fault;
use eggs_proto::shard::{QueueSelection, QueuedFile};
use eggs_proto::{InodeId, Time};

use super::{damaged_key, encode_pair, inode, inode_of, parse_u64, split_u64};

const WHAT: &str = "flash";

/// Key of the row that says how far the queues are filled.
pub(crate) const HEAD: &[u8] = &[0];

/// The prefix of the rows that show which directories a selection has.
pub(crate) const fn section(selection: QueueSelection) -> [u8; 1] {
    match selection {
        QueueSelection::Grown => [1],
        QueueSelection::All => [2],
    }
}

/// The prefix of the rows of a directory in a section.
pub(crate) fn directory(selection: QueueSelection, dir: InodeId) -> Vec<u8> {
    [&section(selection)[..], &inode(dir)].concat()
}

pub(crate) fn queued_file(dir: InodeId, queued: QueuedFile) -> Vec<u8> {
    let mut key = directory(QueueSelection::All, dir);
    key.extend(encode_pair(queued.written.0, queued.file.get()));
    key
}

/// Reads [`directory`], and returns the rest of the key, too.
pub(crate) fn parse_directory(key: &[u8]) -> Result<(InodeId, &[u8]), Fault> {
    let (_section, rest) = key.split_first().ok_or_else(|| damaged_key(WHAT))?;
    let (dir, rest) = split_u64(rest, WHAT)?;
    Ok((inode_of(dir, WHAT)?, rest))
}

/// Reads the file of a [`queued_file`].
pub(crate) fn parse_queued_file(key: &[u8]) -> Result<QueuedFile, Fault> {
    let (written, rest) = split_u64(parse_directory(key)?.1, WHAT)?;
    Ok(QueuedFile {
        written: Time(written),
        file: inode_of(parse_u64(rest, WHAT)?, WHAT)?,
    })
}
