//! The position of a handle in its directory.

use std::collections::BTreeMap;

use eggs_proto::shard::DirectoryCursor;
use eggs_proto::{InodeId, Name, NameHash};

/// How far a handle has read its directory.
#[derive(Default)]
pub(crate) struct ListingCursor {
    /// Offset of the entry before the first buffered one.
    pub(crate) position: u64,
    /// With their modes, or 0 for files that were moved here from another directory.
    pub(crate) buffered: BTreeMap<(NameHash, Name), (InodeId, u32)>,
    /// The position of the next page.
    pub(crate) after: Option<DirectoryCursor>,
    pub(crate) finished: bool,
}
