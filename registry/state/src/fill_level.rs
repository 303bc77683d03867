//! How full a disk is, and whether a change is worth a new epoch.

/// How full a disk is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FillLevel {
    /// At least 5 % can be written.
    Roomy,
    /// Less than 5 % can be written.
    NearlyFull,
    /// No block can be written.
    Full,
}

impl FillLevel {
    /// The level of a disk with this capacity and this much available space.
    pub const fn from_space(capacity_bytes: u64, available_bytes: u64) -> Self {
        if available_bytes == 0 {
            Self::Full
        } else if available_bytes < capacity_bytes / 20 {
            Self::NearlyFull
        } else {
            Self::Roomy
        }
    }
}

/// The size of a disk as last published, and now.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FillChange {
    pub published_capacity_bytes: u64,
    pub published_bytes: u64,
    pub capacity_bytes: u64,
    pub available_bytes: u64,
}

impl FillChange {
    /// Returns true if the disk has another [`FillLevel`]. All clients learn that.
    pub(crate) fn changes_level(self) -> bool {
        FillLevel::from_space(self.capacity_bytes, self.available_bytes)
            != FillLevel::from_space(self.published_capacity_bytes, self.published_bytes)
    }

    /// Returns true if shards should place blocks differently: the level changed, or more than 1 %
    /// of the disk.
    pub(crate) fn is_significant(self) -> bool {
        let moved = self.available_bytes.abs_diff(self.published_bytes);
        let grown = self.capacity_bytes.abs_diff(self.published_capacity_bytes);
        let percent = self.capacity_bytes / 100;
        self.changes_level() || moved > percent || grown > percent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fill_level_follows_free_space() {
        assert_eq!(FillLevel::from_space(1000, 50), FillLevel::Roomy);
        assert_eq!(FillLevel::from_space(1000, 49), FillLevel::NearlyFull);
        assert_eq!(FillLevel::from_space(1000, 0), FillLevel::Full);
        assert_eq!(FillLevel::from_space(0, 0), FillLevel::Full);
    }

    #[test]
    fn small_fill_changes_are_ignored() {
        let to = |available_bytes| {
            FillChange {
                published_capacity_bytes: 10_000,
                published_bytes: 5_000,
                capacity_bytes: 10_000,
                available_bytes,
            }
            .is_significant()
        };
        assert!(!to(5_000));
        assert!(!to(4_900));
        assert!(to(4_899));
        assert!(to(5_101));
        let full = FillChange {
            published_capacity_bytes: 10_000,
            published_bytes: 1,
            capacity_bytes: 10_000,
            available_bytes: 0,
        };
        assert!(
            full.is_significant(),
            "full is news, however little is missing"
        );
    }
}
