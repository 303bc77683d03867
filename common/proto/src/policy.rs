//! Policies of a directory for the files below it. A directory inherits each kind separately,
//! unless it overrides it.

use serde::{Deserialize, Serialize};

use crate::redundancy::{
    ExtentForm, FormRow, Losses, Placement, PlacementRule, RedundancyPolicy, Spread, Topology,
    UsableSpace,
};
use crate::{
    Attributes, BLOCK_BYTES_MAX, EXTENT_BYTES_MAX, FeatureLevel, INLINE_BYTES_MAX,
    PARITY_BLOCKS_MAX, SHARED_DOMAINS, Scheme, StorageClass, Time,
};

/// How long old versions are kept. A version is removed when either limit is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionPolicy {
    /// Keep for this many milliseconds after deletion or replacement; `None` for ever.
    pub keep_ms: Option<u64>,
    /// Keep at most this many old versions of a name; `None` for all.
    pub keep_versions: Option<u32>,
    /// Holds versions beyond both limits until an S3 client discards them. Clients can end this
    /// hold, so it does not count as retention.
    #[serde(default)]
    pub versioned: bool,
}

impl RetentionPolicy {
    /// How long the default policy keeps old versions.
    pub const KEEP_MS_DEFAULT: u64 = 24 * 3600 * 1000;

    /// Returns true if either limit is lower than that of the other policy.
    pub fn is_shorter_than(self, other: Self) -> bool {
        self.keep_ms.unwrap_or(u64::MAX) < other.keep_ms.unwrap_or(u64::MAX)
            || self.keep_versions.unwrap_or(u32::MAX) < other.keep_versions.unwrap_or(u32::MAX)
    }

    /// The retention policy among the policies of a directory.
    pub fn find_in(policies: &[Policy]) -> Option<Self> {
        policies.iter().find_map(|policy| match policy {
            Policy::Retention(policy) => Some(*policy),
            Policy::Extent(_)
            | Policy::Redundancy(_)
            | Policy::Class(_)
            | Policy::Stripe(_)
            | Policy::Inline(_)
            | Policy::Edit(_)
            | Policy::Durability(_)
            | Policy::Age(_) => None,
        })
    }
}

/// One row of the extent policy: extents up to this size use this scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExtentRow {
    /// Largest extent of this row, in bytes.
    pub extent_bytes_max: u64,
    pub scheme: Scheme,
}

/// Extent size → scheme; rows in ascending order. A file larger than the last row becomes several
/// extents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExtentPolicy {
    /// At least one.
    pub rows: Vec<ExtentRow>,
}

/// Extent size → class of disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassPolicy {
    /// Extents up to this size go to flash, larger ones to HDD.
    pub flash_bytes_max: u64,
}

/// The smallest unit that a reader must read to verify or rebuild data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StripePolicy {
    pub stripe_bytes: u32,
}

/// Which files are stored in the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InlinePolicy {
    /// Files up to this size.
    pub inline_bytes_max: u32,
}

/// When the collector moves files from flash to HDD.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgePolicy {
    /// Milliseconds after the creation of a file; `None` for never.
    pub hdd_after_ms: Option<u64>,
}

impl AgePolicy {
    /// Returns true if a file is old enough for HDD.
    pub fn is_due(&self, file: &Attributes, now: Time) -> bool {
        let due = self.due_at(Self::written_at(file));
        due.is_some_and(|due| due <= now)
    }

    /// The date from which the age of a file counts.
    pub fn written_at(file: &Attributes) -> Time {
        // Only a write sets both times. Either alone may change without new content.
        let written = file.mtime.min(file.ctime).max(file.created);
        Time(u64::try_from(written.0).unwrap_or(0).div_ceil(1_000_000))
    }

    /// The date at which a file of this date is old enough for HDD; `None` for never.
    pub fn due_at(&self, written: Time) -> Option<Time> {
        Some(Time(written.0.checked_add(self.hdd_after_ms?)?))
    }
}

/// How mounts let programs change a file with content. Replacing all of it is always possible, and
/// so is filling a file without a stored byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EditPolicy {
    Off,
    /// A file may grow, but its stored bytes never change.
    Append,
    /// In any way.
    On,
}

/// When FUSE mounts make new files and changes of names durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DurabilityPolicy {
    /// Before `close`, `unlink` or `rename` returns.
    Close,
    /// A moment later, and before `fsync` returns. A mount acquires the directory for that (ADR
    /// 85).
    Fsync,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PolicyKind {
    Retention,
    Extent,
    Class,
    Stripe,
    Inline,
    Age,
    Edit,
    Durability,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Policy {
    /// How long old versions are kept.
    Retention(RetentionPolicy),
    /// Scheme by size.
    Extent(ExtentPolicy),
    /// Class by size.
    Class(ClassPolicy),
    Stripe(StripePolicy),
    Inline(InlinePolicy),
    /// Class by age.
    Age(AgePolicy),
    /// Changes of published files.
    Edit(EditPolicy),
    Durability(DurabilityPolicy),
    /// Of the same kind as `Extent`, so each replaces the other.
    Redundancy(RedundancyPolicy),
}

/// Why a policy was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BadPolicy {
    /// No rows, too many, or not in ascending order of size.
    #[error("an extent policy needs 1 to 16 rows in ascending order of size")]
    Rows,
    #[error("a scheme needs 1 to 16 data blocks and at most 16 parity blocks")]
    Scheme,
    #[error("a size is outside of its limits")]
    Size,
}

impl Policy {
    pub const fn kind(&self) -> PolicyKind {
        match self {
            Self::Retention(_) => PolicyKind::Retention,
            Self::Extent(_) | Self::Redundancy(_) => PolicyKind::Extent,
            Self::Class(_) => PolicyKind::Class,
            Self::Stripe(_) => PolicyKind::Stripe,
            Self::Inline(_) => PolicyKind::Inline,
            Self::Age(_) => PolicyKind::Age,
            Self::Edit(_) => PolicyKind::Edit,
            Self::Durability(_) => PolicyKind::Durability,
        }
    }

    /// Checks the policy against all limits.
    pub fn validate(&self) -> Result<(), BadPolicy> {
        match self {
            Self::Retention(_)
            | Self::Class(_)
            | Self::Age(_)
            | Self::Edit(_)
            | Self::Durability(_) => Ok(()),
            Self::Extent(policy) => policy.validate(),
            Self::Redundancy(RedundancyPolicy::Listed { schemes, domains }) => {
                check_range((*domains).into(), 1, u8::MAX.into()).and(schemes.validate())
            }
            Self::Redundancy(RedundancyPolicy::Survive { losses, .. }) => {
                let failures = losses.unwrap_or_default().failures();
                let is_possible = usize::from(failures) <= PARITY_BLOCKS_MAX;
                is_possible.then_some(()).ok_or(BadPolicy::Scheme)
            }
            Self::Stripe(policy) => {
                check_range(u64::from(policy.stripe_bytes), 4096, EXTENT_BYTES_MAX)
            }
            Self::Inline(policy) => check_range(
                u64::from(policy.inline_bytes_max),
                0,
                INLINE_BYTES_MAX as u64,
            ),
        }
    }
}

fn check_range(value: u64, min: u64, max: u64) -> Result<(), BadPolicy> {
    if (min..=max).contains(&value) {
        Ok(())
    } else {
        Err(BadPolicy::Size)
    }
}

impl ExtentPolicy {
    fn validate(&self) -> Result<(), BadPolicy> {
        let ascending = self
            .rows
            .is_sorted_by(|a, b| a.extent_bytes_max < b.extent_bytes_max);
        if !(1..=16).contains(&self.rows.len()) || !ascending {
            return Err(BadPolicy::Rows);
        }
        for row in &self.rows {
            if !row.scheme.is_valid() {
                return Err(BadPolicy::Scheme);
            }
            // A page of slack per block, because cells consist of whole pages.
            let block = row.extent_bytes_max.div_ceil(u64::from(row.scheme.data));
            check_range(block, 1, BLOCK_BYTES_MAX / 2)?;
            check_range(row.extent_bytes_max, 1, EXTENT_BYTES_MAX)?;
        }
        Ok(())
    }
}

/// The effective policies of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicySet {
    pub retention: RetentionPolicy,
    /// Scheme by size. If `redundancy` is set, these are the schemes that it has chosen.
    pub extent: ExtentPolicy,
    #[serde(skip)]
    pub redundancy: Option<RedundancyPolicy>,
    /// Form by size. Empty if the cluster does not permit [`SHARED_DOMAINS`].
    #[serde(skip)]
    pub forms: Vec<FormRow>,
    /// Class by size.
    pub class: ClassPolicy,
    pub stripe: StripePolicy,
    pub inline: InlinePolicy,
    /// Class by age.
    pub age: AgePolicy,
    /// Changes of published files.
    pub edit: EditPolicy,
    pub durability: DurabilityPolicy,
}

/// How to store one extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExtentPlan {
    pub scheme: Scheme,
    pub placement: Placement,
    /// See [`PlannedForm::interim`](crate::redundancy::PlannedForm::interim).
    pub interim: Option<Scheme>,
    pub stripe_bytes: u32,
}

impl ExtentPlan {
    pub const fn rule(&self) -> PlacementRule {
        self.placement.to_rule(self.scheme)
    }

    pub const fn class(&self) -> StorageClass {
        self.rule().class
    }

    pub const fn form(&self) -> ExtentForm {
        ExtentForm {
            scheme: self.scheme,
            spread: self.rule().spread,
        }
    }

    /// The same form on disks of this class.
    #[must_use]
    pub fn with_class(self, class: StorageClass) -> Self {
        let placement = match self.placement {
            Placement::Hdd | Placement::Flash => class.into(),
            Placement::Ruled(rule) => Placement::Ruled(PlacementRule { class, ..rule }),
            Placement::Repair(rule) => Placement::Repair(PlacementRule { class, ..rule }),
        };
        Self { placement, ..self }
    }

    /// The same form with [`Placement::Repair`].
    #[must_use]
    pub const fn for_repair(self) -> Self {
        let placement = Placement::Repair(self.rule());
        Self { placement, ..self }
    }

    /// Takes the other class if the planned one has too few disks, as a shard does.
    #[must_use]
    pub fn on_present_class(self, topology: &Topology) -> Self {
        let (form, other) = (self.form(), self.class().other());
        let places = |class| (topology.of_class(class)).places(form.spread.disks_per_domain());
        let (own, others) = (places(self.class()), places(other));
        let is_better = |needed: usize| own < needed && others >= needed;
        match is_better(form.disks()) || is_better(self.scheme.blocks_min().min(form.disks())) {
            true => self.with_class(other),
            false => self,
        }
    }

    /// The plan for the time of an outage, if this one has any.
    pub fn to_interim(self) -> Option<Self> {
        let spread = Spread::Interim;
        Some(Self {
            scheme: self.interim?,
            placement: Placement::Ruled(PlacementRule {
                spread,
                ..self.rule()
            }),
            interim: None,
            ..self
        })
    }
}

const MIB: u64 = 1 << 20;

impl Default for PolicySet {
    /// With the schemes of 0.3.0, files of all sizes survive the loss of any four failure domains.
    /// Small extents are copies on flash. Deleted files can be restored for a day.
    fn default() -> Self {
        let row = |extent_bytes_max, data, parity| ExtentRow {
            extent_bytes_max,
            scheme: Scheme { data, parity },
        };
        Self {
            retention: RetentionPolicy {
                keep_ms: Some(RetentionPolicy::KEEP_MS_DEFAULT),
                keep_versions: None,
                versioned: false,
            },
            extent: ExtentPolicy {
                rows: vec![row(64 << 10, 1, 4), row(MIB, 4, 4), row(20 * MIB, 10, 4)],
            },
            redundancy: None,
            forms: Vec::new(),
            class: ClassPolicy {
                flash_bytes_max: MIB,
            },
            stripe: StripePolicy {
                stripe_bytes: 20 * MIB as u32, // a disk is read in pieces of about 2 MiB
            },
            inline: InlinePolicy {
                inline_bytes_max: 4096,
            },
            age: AgePolicy { hdd_after_ms: None },
            edit: EditPolicy::Append,
            durability: DurabilityPolicy::Close,
        }
    }
}

impl PolicySet {
    /// The effective policies in a cluster. Of each kind, the last one applies.
    pub fn resolve(
        policies: impl IntoIterator<Item = Policy>,
        level: FeatureLevel,
        topology: &Topology,
    ) -> Self {
        let permits_forms = level.permits(&SHARED_DOMAINS);
        let mut set = Self {
            redundancy: permits_forms.then(RedundancyPolicy::default),
            ..Self::default()
        };
        policies.into_iter().for_each(|policy| set.set(policy));
        if permits_forms || set.redundancy.is_some() {
            set.choose_forms(topology);
        }
        set
    }

    /// One policy of each kind.
    pub fn all(&self) -> [Policy; 8] {
        [
            Policy::Retention(self.retention),
            (self.redundancy.clone())
                .map_or_else(|| Policy::Extent(self.extent.clone()), Policy::Redundancy),
            Policy::Class(self.class),
            Policy::Stripe(self.stripe),
            Policy::Inline(self.inline),
            Policy::Age(self.age),
            Policy::Edit(self.edit),
            Policy::Durability(self.durability),
        ]
    }

    /// Replaces the policy of one kind. Only [`Self::resolve`] chooses forms for it.
    pub fn set(&mut self, policy: Policy) {
        match policy {
            Policy::Retention(policy) => self.retention = policy,
            Policy::Extent(policy) => {
                (self.extent, self.redundancy, self.forms) = (policy, None, Vec::new());
            }
            Policy::Redundancy(policy) => self.redundancy = Some(policy),
            Policy::Class(policy) => self.class = policy,
            Policy::Stripe(policy) => self.stripe = policy,
            Policy::Inline(policy) => self.inline = policy,
            Policy::Age(policy) => self.age = policy,
            Policy::Edit(policy) => self.edit = policy,
            Policy::Durability(policy) => self.durability = policy,
        }
    }

    /// Largest extent. A streaming writer collects this much before it writes.
    pub fn extent_bytes_max(&self) -> u64 {
        self.extent
            .rows
            .last()
            .map_or(MIB, |row| row.extent_bytes_max)
    }

    /// How to store an extent of `size` bytes.
    pub fn plan_extent(&self, size: u64) -> ExtentPlan {
        match size <= self.class.flash_bytes_max {
            true => self.plan_on_class(size, StorageClass::Flash),
            false => self.plan_on_class(size, StorageClass::Hdd),
        }
    }

    /// How to store an extent of `size` bytes that belongs on this class.
    pub fn plan_on_class(&self, size: u64, class: StorageClass) -> ExtentPlan {
        let stripe_bytes = self.stripe.stripe_bytes;
        let (forms, rows) = (&self.forms, &self.extent.rows);
        let found = forms.iter().find(|row| size <= row.extent_bytes_max);
        if let Some(planned) = found.or(forms.last()).map(|row| row.for_class(class)) {
            return ExtentPlan {
                scheme: planned.scheme,
                placement: planned.placement(),
                interim: planned.interim,
                stripe_bytes,
            };
        }
        let row = rows.iter().find(|row| size <= row.extent_bytes_max);
        let copies = Scheme { data: 1, parity: 4 };
        ExtentPlan {
            scheme: row.or(rows.last()).map_or(copies, |row| row.scheme),
            placement: class.into(),
            interim: None,
            stripe_bytes,
        }
    }

    /// How the extents of large files are stored.
    pub fn plan_largest(&self) -> ExtentPlan {
        self.plan_extent(self.extent_bytes_max())
    }

    /// The plans of extents of all sizes. Some may be equal.
    pub fn all_plans(&self) -> impl Iterator<Item = ExtentPlan> {
        let ends = self.extent.rows.iter().map(|row| row.extent_bytes_max);
        let sizes = ends.flat_map(|end| [end, end.saturating_add(1)]).chain([1]);
        let sizes = sizes.filter(|size| *size <= self.extent_bytes_max());
        sizes.map(|size| self.plan_extent(size))
    }

    /// What files of all sizes survive.
    pub fn promise(&self) -> Losses {
        let promises = self.all_plans().map(|plan| plan.form().promise());
        promises.min().unwrap_or_default()
    }

    /// Says in words what files survive, and what that costs.
    pub fn describe_redundancy(&self) -> String {
        let survive = match self.promise() {
            Losses::NONE => "do not survive the loss of a disk".to_owned(),
            losses => format!("survive the loss of {losses}"),
        };
        let cost = self.plan_largest().form().cost();
        format!("files {survive}; large ones take {cost:.2} times their size")
    }

    /// The space of a cluster for large files.
    pub fn usable_space(&self, topology: &Topology) -> UsableSpace {
        let plan = self.plan_largest().on_present_class(topology);
        topology.usable_space(plan.class(), plan.form())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ExtentLayout;

    /// Describes how a file of `size` bytes is stored: in extents of the largest size, and one for
    /// the rest.
    fn describe(policies: &PolicySet, size: u64) -> String {
        if size <= u64::from(policies.inline.inline_bytes_max) {
            return "in the metadata".into();
        }
        let largest = policies.extent_bytes_max();
        let (full, rest) = (size / largest, size % largest);
        let (mut parts, mut physical_bytes) = (Vec::new(), 0);
        for (count, bytes) in [(full, largest), (u64::from(rest > 0), rest)] {
            if count == 0 {
                continue;
            }
            let plan = policies.plan_extent(bytes);
            let (scheme, class) = (plan.scheme, plan.class());
            let layout = ExtentLayout::for_size(bytes, scheme, plan.stripe_bytes);
            physical_bytes += count * layout.block_bytes() * scheme.blocks() as u64;
            parts.push(format!(
                "{count} x {scheme} on {class}, {} stripes, cells of {} KiB",
                layout.stripes,
                layout.cell_bytes >> 10
            ));
        }
        let percent = physical_bytes * 100 / size;
        format!(
            "{}; {physical_bytes} bytes on disks, {percent} %",
            parts.join(" + ")
        )
    }

    /// Shows how files are stored by default. Read it before you change the defaults.
    #[test]
    fn default_policy_plans_extents_by_size() {
        let policies = PolicySet::default();
        let sizes = [
            ("1 KB", 1_000),
            ("10 KB", 10_000),
            ("1 MB", 1_000_000),
            ("10 MB", 10_000_000),
            ("1 GB", 1_000_000_000),
        ];
        let lines = sizes.map(|(label, size)| format!("{label}: {}\n", describe(&policies, size)));
        expect_test::expect![[r#"
            1 KB: in the metadata
            10 KB: 1 x 1+4 on FLASH, 1 stripes, cells of 12 KiB; 61440 bytes on disks, 614 %
            1 MB: 1 x 4+4 on FLASH, 1 stripes, cells of 248 KiB; 2031616 bytes on disks, 203 %
            10 MB: 1 x 10+4 on HDD, 1 stripes, cells of 980 KiB; 14049280 bytes on disks, 140 %
            1 GB: 47 x 10+4 on HDD, 1 stripes, cells of 2048 KiB + 1 x 10+4 on HDD, 1 stripes, cells of 1404 KiB; 1400053760 bytes on disks, 140 %
        "#]].assert_eq(&lines.concat());
    }

    #[test]
    fn the_defaults_are_valid_and_bad_policies_are_refused() {
        let defaults = PolicySet::default();
        assert_eq!(Policy::Extent(defaults.extent).validate(), Ok(()));
        assert_eq!(Policy::Stripe(defaults.stripe).validate(), Ok(()));
        assert_eq!(Policy::Inline(defaults.inline).validate(), Ok(()));
        let rows = |rows| Policy::Extent(ExtentPolicy { rows }).validate();
        let row = |max, data, parity| ExtentRow {
            extent_bytes_max: max,
            scheme: Scheme { data, parity },
        };
        assert_eq!(rows(vec![]), Err(BadPolicy::Rows));
        assert_eq!(
            rows(vec![row(10, 1, 1), row(10, 1, 1)]),
            Err(BadPolicy::Rows)
        );
        assert_eq!(rows(vec![row(10, 0, 1)]), Err(BadPolicy::Scheme));
        assert_eq!(rows(vec![row(200 * MIB, 1, 1)]), Err(BadPolicy::Size));
        assert_eq!(
            Policy::Stripe(StripePolicy { stripe_bytes: 0 }).validate(),
            Err(BadPolicy::Size)
        );
    }
}
