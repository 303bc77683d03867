//! The invariants of one shard. fsck, property tests and simulations check them.
//!
//! The check recomputes all derived data from inodes, dentries and extents, and compares it with
//! the stored data. fsck reads the state [page by page](page). Each page is a limited amount of
//! work on a consistent view, so a shard in use can be checked. [`check`] reads all pages of a
//! state that does not change.
//!
//! A page is sure about the inodes in it. Sums over the whole shard are compared at the end, if the
//! shard has not changed since the first page.
//!
//! Some checks need several pages or shards: does exactly one name own each file, and is each block
//! in only one file? A page lists the data for them, and `eggs-fsck` does the checks.
//!
//! **Invariant:** each finding of a page was true at one moment, even if the shard changes between
//! pages.

mod cursor;
mod drafts;
mod extents;
mod indexes;
mod inode;
mod name_index;
mod names;
mod snapshots;
mod sums;
mod tally;
mod trees;
mod walk;
mod xattrs;

use eggs_machine::{Fault, StoreRead};
use eggs_proto::fsck::{Finding, FsckCursor, FsckPage};
use eggs_proto::{FSCK_RECORDS_MAX, Refusal, ShardId};

use crate::state::StateReader;
use cursor::FsckPosition;
use walk::{FsckWalk, PageBudget};

/// Approximate size limit of a page, in bytes.
const PAGE_BYTES_MAX: usize = 2 << 20;

/// Checks the whole state of a shard. An unreadable state is a fault.
pub fn check(shard: ShardId, store: &dyn StoreRead) -> Result<Vec<Finding>, Fault> {
    check_by_pages(shard, store, PageBudget::unbounded())
}

fn check_by_pages(
    shard: ShardId,
    store: &dyn StoreRead,
    budget: PageBudget,
) -> Result<Vec<Finding>, Fault> {
    let read = StateReader::new(shard, store);
    let mut join = eggs_fsck::ShardJoin::new(eggs_fsck::ScratchSpace::MEMORY);
    let unsorted = |error: std::io::Error| Fault::Store(error.to_string());
    let mut findings = Vec::new();
    let mut cursor = FsckPosition::begin(read)?;
    loop {
        let (mut page, next) = FsckWalk::new(read, budget).run(cursor)?;
        findings.append(&mut page.findings);
        join.add_page(page).map_err(unsorted)?;
        match next {
            Some(next) => cursor = next,
            None => break,
        }
    }
    findings.extend(join.finish(shard, None).map_err(unsorted)?);
    Ok(findings)
}

pub(crate) fn check_page(
    read: StateReader<'_>,
    after: Option<&FsckCursor>,
    limit: u32,
) -> Result<Result<FsckPage, Refusal>, Fault> {
    let cursor = match after {
        None => FsckPosition::begin(read)?,
        Some(after) => match FsckPosition::decode(after) {
            Ok(cursor) => cursor,
            Err(refusal) => return Ok(Err(refusal)),
        },
    };
    let budget = PageBudget {
        records: limit.clamp(1, FSCK_RECORDS_MAX) as usize,
        bytes: PAGE_BYTES_MAX,
    };
    let (mut page, next) = FsckWalk::new(read, budget).run(cursor)?;
    page.next = next.map(|next| next.encode());
    Ok(Ok(page))
}

#[cfg(test)]
mod tests;
