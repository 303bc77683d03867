//! The disks of a cluster map, by storage class and failure domain.
//!
//! Writers and placement ask the same questions for each extent. So a [`Topology`] belongs to one
//! cluster map, and remembers its answers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use super::{ClassSpace, ExtentForm, FormRow, RedundancyPolicy, Spread};
use crate::{
    ClusterMap, DiskInfo, DiskState, FailureDomainId, PLACEMENT_SLACK_BYTES, StorageClass,
};

/// Most answers of one kind that are remembered. Clients choose the questions.
const ANSWERS_MAX: usize = 64;

/// All disks that are not decommissioned. Those that are away count, so that an outage changes no
/// decision.
#[derive(Debug, Default)]
pub struct Topology {
    hdd: ClassDisks,
    flash: ClassDisks,
    pub(super) forms: Answers<RedundancyPolicy, Arc<[FormRow]>>,
}

/// The disks of one storage class.
#[derive(Debug, Default)]
pub struct ClassDisks {
    pub(super) domains: Vec<(FailureDomainId, Vec<DiskSpace>)>,
    pub(super) space: Answers<ExtentForm, ClassSpace>,
    most_free: u64,
    even_domains: usize,
    has_outage: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DiskSpace {
    pub(super) capacity_bytes: u64,
    pub(super) used_bytes: u64,
    /// The bytes that placement may give away. `None` if the disk takes no blocks although it
    /// answers, or has not reported its space yet.
    pub(super) free_bytes: Option<u64>,
}

impl Topology {
    pub fn from_map(map: &ClusterMap) -> Self {
        Self {
            hdd: ClassDisks::from_map(map, StorageClass::Hdd),
            flash: ClassDisks::from_map(map, StorageClass::Flash),
            forms: Answers::default(),
        }
    }

    pub const fn of_class(&self, class: StorageClass) -> &ClassDisks {
        match class {
            StorageClass::Hdd => &self.hdd,
            StorageClass::Flash => &self.flash,
        }
    }

    /// The most failure domains that one class has.
    pub fn domains(&self) -> usize {
        self.hdd.domains().max(self.flash.domains())
    }
}

impl ClassDisks {
    fn from_map(map: &ClusterMap, class: StorageClass) -> Self {
        let is_part = |it: &&DiskInfo| it.class == class && it.state != DiskState::Decommissioned;
        let mut disks = Vec::from_iter(map.disks.iter().filter(is_part));
        disks.sort_by_key(|info| info.domain);
        let (mut all, mut free, mut domain_free_max) = (Self::default(), 0u128, 1u128);
        for domain in disks.chunk_by(|a, b| a.domain == b.domain) {
            let writable = domain.iter().filter(|info| info.state.takes_writes());
            let writable = writable.map(|info| info.available_bytes);
            let domain_free: u128 = writable.clone().map(u128::from).sum();
            (free, domain_free_max) = (free + domain_free, domain_free_max.max(domain_free));
            all.has_outage |= writable.clone().next().is_none();
            all.most_free = writable.fold(all.most_free, u64::max);
            let spaces = domain.iter().map(|info| DiskSpace::of_disk(info));
            all.domains.push((domain[0].domain, spaces.collect()));
        }
        all.even_domains = (free / domain_free_max) as usize;
        all
    }

    /// The number of failure domains.
    pub fn domains(&self) -> usize {
        self.domains.len()
    }

    /// How many blocks of an extent have a place, if a failure domain may take so many.
    pub fn places(&self, per_domain: u8) -> usize {
        if per_domain == 1 {
            return self.domains();
        }
        let of_domain = |(_, disks): &(_, Vec<_>)| disks.len().min(per_domain.into());
        self.domains.iter().map(of_domain).sum()
    }

    /// Returns true if the class has enough disks for a complete extent of this form.
    pub fn can_hold(&self, form: ExtentForm) -> bool {
        self.places(form.spread.disks_per_domain()) >= form.disks()
    }

    /// Returns true if an extent of this form can be written safely while any one failure domain is
    /// away.
    pub fn can_do_without_domain(&self, form: ExtentForm) -> bool {
        let per_domain = form.spread.disks_per_domain();
        let most = self.domains.iter().map(|(_, disks)| disks.len()).max();
        let left = self.places(per_domain) - most.unwrap_or(0).min(per_domain.into());
        left >= match form.spread {
            _ if form.promise_min().domains == 0 => form.scheme.blocks_min(),
            Spread::DataTogether => usize::from(form.scheme.data) + 1,
            Spread::PerDomain(_) | Spread::Interim => form.blocks_safe(),
        }
    }

    /// The free bytes of the emptiest writable disk. 0 without one.
    pub const fn most_free(&self) -> u64 {
        self.most_free
    }

    /// The free space of the class, divided by that of its emptiest failure domain.
    pub const fn even_domains(&self) -> usize {
        self.even_domains
    }

    /// Returns true if a whole failure domain takes no blocks now.
    pub const fn has_outage(&self) -> bool {
        self.has_outage
    }
}

impl DiskSpace {
    fn of_disk(info: &DiskInfo) -> Self {
        let counts = info.capacity_bytes > 0 && info.state != DiskState::NoWrite;
        Self {
            capacity_bytes: info.capacity_bytes,
            used_bytes: info.used_bytes,
            free_bytes: counts.then(|| info.available_bytes.saturating_sub(PLACEMENT_SLACK_BYTES)),
        }
    }
}

/// Remembered results of a pure function.
#[derive(Debug)]
pub(super) struct Answers<K, V>(Mutex<BTreeMap<K, V>>);

impl<K, V> Default for Answers<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord + Clone, V: Clone> Answers<K, V> {
    pub(super) fn get_or_compute(&self, question: &K, compute: impl FnOnce() -> V) -> V {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(answer) = known.get(question) {
            return answer.clone();
        }
        if known.len() >= ANSWERS_MAX {
            known.pop_last();
        }
        known.entry(question.clone()).or_insert(compute()).clone()
    }
}
