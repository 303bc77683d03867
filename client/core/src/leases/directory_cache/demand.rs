//! Decides which names a request for a lease asks for.
//!
//! A program may need three names of a directory, or all of them, and the client cannot know which.
//! So it first asks for single names. Once those requests have cost as much as all names would, it
//! asks for whole pages. That costs at most twice as much as the better choice.
//!
//! A small directory is one page. Its single names come from plain queries.

use std::collections::HashSet;
use std::time::Duration;

use eggs_proto::shard::HashRange;
use eggs_proto::{LEASED_NAMES_MAX, NameHash};
use serde::{Deserialize, Serialize};

/// A page has about so many names at most. The first lease of a small directory brings its names.
pub(crate) const PAGE_NAMES_MAX: u32 = if cfg!(test) { 3 } else { 256 };
/// The cache could not keep the pages of a directory with more names.
const PAGED_NAMES_MAX: u64 = 1 << 18;
/// A query costs about as much as so many names in a lease.
const NAMES_PER_QUERY: u64 = 16;
/// So many lookups, or opens, are never worth a page.
const LOOKUPS_MIN: u64 = 8;
const OPENS_MIN: u64 = 2;
/// The pause before the client asks for the extents of a small directory again.
const EXTENTS_PAUSE: Duration = Duration::from_secs(10);

/// Something that the cache lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Miss {
    /// A name, or the attributes of its file.
    Lookup(NameHash),
    /// The extents of the file with this name.
    Open(NameHash),
    /// Something that a lease has left out before. A plain query answers.
    Uncovered { is_open: bool },
    /// The names from this hash on.
    Listing(NameHash),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct WantedNames {
    pub(crate) hashes: HashRange,
    pub(crate) with_extents: bool,
}

/// Which names the shards of a cluster can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NamesOffer {
    /// All names of a directory or none, as in 0.3.0.
    Whole,
    Ranges,
}

/// The misses of a directory since its names have last changed.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct NameDemand {
    lookups: u64,
    opens: u64,
    /// The pages that the client has asked for. What they have left out, it asks for singly.
    pages: HashSet<WantedNames>,
    extents_paused_until: Duration,
}

impl NameDemand {
    /// Counts a miss in a directory of `size` names. Returns what is worth a request by now.
    pub(crate) fn count_miss(
        &mut self,
        now: Duration,
        miss: Miss,
        size: u64,
        offer: NamesOffer,
    ) -> Option<WantedNames> {
        let wanted = |hashes, with_extents| WantedNames {
            hashes,
            with_extents,
        };
        let (hash, is_open) = match miss {
            Miss::Listing(first) if offer == NamesOffer::Ranges => {
                return Some(wanted(HashRange::starting_at(first), false));
            }
            Miss::Listing(first) => {
                let fits = first == HashRange::ALL.first && size <= LEASED_NAMES_MAX.into();
                return fits.then_some(wanted(HashRange::ALL, false));
            }
            Miss::Lookup(hash) => (Some(hash), false),
            Miss::Open(hash) => (Some(hash), true),
            Miss::Uncovered { is_open } => (None, is_open),
        };
        let (count, least) = match is_open {
            true => (&mut self.opens, OPENS_MIN),
            false => (&mut self.lookups, LOOKUPS_MIN),
        };
        *count += 1;
        let is_due = *count >= least.max(size / NAMES_PER_QUERY);
        if size <= PAGE_NAMES_MAX.into() || offer == NamesOffer::Whole {
            let is_paused = is_open && now < self.extents_paused_until;
            let is_wanted = is_due && !is_paused && size <= LEASED_NAMES_MAX.into();
            return is_wanted.then_some(wanted(HashRange::ALL, is_open));
        }
        // Once a program has opened a file here, each lookup is likely to lead to another open.
        let (hash, with_extents) = (hash?, self.opens > 0);
        let page = (is_due && size <= PAGED_NAMES_MAX).then(|| {
            let pages = size.div_ceil(PAGE_NAMES_MAX.into()) as u32;
            wanted(HashRange::part_with(hash, pages), with_extents)
        });
        let page = page.filter(|page| !self.pages.contains(page));
        Some(page.unwrap_or(wanted(HashRange::only(hash), with_extents)))
    }

    /// Notes that the client asks for these names.
    pub(crate) fn note_request(&mut self, now: Duration, wanted: WantedNames) {
        let HashRange { first, last } = wanted.hashes;
        if wanted.hashes == HashRange::ALL && wanted.with_extents {
            self.extents_paused_until = now + EXTENTS_PAUSE;
        } else if first != last && self.lookups + self.opens > 0 {
            self.pages.insert(wanted);
        }
    }

    /// Begins to count anew, because the cache has got all names, or has lost them.
    pub(crate) fn restart(&mut self) {
        (self.lookups, self.opens) = (0, 0);
        self.pages.clear();
    }
}
