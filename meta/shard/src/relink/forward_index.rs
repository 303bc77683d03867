//! The forwards that the disks have stored.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::forward::{ExtentFingerprint, ExtentForward, ForwardTarget};
use eggs_proto::{InodeId, StorageClass};

/// Most extents that a search follows from one extent. Each append doubles an extent, so a chain is
/// much shorter.
pub(super) const FOLLOWED_MAX: usize = 256;

/// Forwards by file and old extent. Copies from several disks count once.
#[derive(Debug, Default)]
pub struct ForwardIndex(BTreeMap<InodeId, BTreeMap<ExtentFingerprint, BTreeSet<ExtentForward>>>);

impl ForwardIndex {
    pub fn add(&mut self, forward: &ExtentForward) {
        for file in &forward.files {
            let of_file = self.0.entry(*file).or_default();
            let of_extent = of_file.entry(forward.from.clone()).or_default();
            of_extent.insert(forward.clone());
        }
    }

    /// The forwards of an extent of a file that has these numbers.
    pub(super) fn for_extent(
        &self,
        names: &BTreeSet<InodeId>,
        extent: &ExtentFingerprint,
    ) -> BTreeSet<&ExtentForward> {
        let sets = names
            .iter()
            .filter_map(|name| self.0.get(name)?.get(extent));
        sets.flatten().collect()
    }

    /// All extents to which chains of accepted forwards lead.
    pub(super) fn successors(
        &self,
        mut names: BTreeSet<InodeId>,
        first: &ExtentFingerprint,
        accept: impl Fn(&ExtentForward) -> bool,
    ) -> Vec<(StorageClass, &ExtentFingerprint)> {
        let mut found: Vec<(StorageClass, &ExtentFingerprint)> = Vec::new();
        let mut forwards = self.for_extent(&names, first);
        for next in 0..FOLLOWED_MAX {
            for forward in forwards.into_iter().filter(|forward| accept(forward)) {
                if let ForwardTarget::Blocks { class, extent, .. } = &forward.to
                    && extent != first
                    && found.iter().all(|(_, known)| *known != extent)
                {
                    names.extend(&forward.files);
                    found.push((*class, extent));
                }
            }
            let Some((_, extent)) = found.get(next) else {
                break;
            };
            forwards = self.for_extent(&names, extent);
        }
        found
    }
}
