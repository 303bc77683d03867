//! Separates the survivors of a recovery from the lost processes, in case those return.
//!
//! Each recovery gives the cluster a newer [`ClusterGeneration`]. Servers tell each other theirs in
//! the handshake, and talk only if both are equal. It is a [fencing
//! token](https://martin.kleppmann.com/2016/02/08/how-to-do-distributed-locking.html).
//!
//! **Invariant:** the generation of a process never decreases.
//! **Invariant:** a process with replicas takes on the generation of a recovery only if that
//! recovery has invited it. Otherwise it is superseded, for ever.

use std::fmt;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::Time;

/// Names one generation of the Raft groups of a cluster. A greater one is newer.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display,
)]
#[display("{era}.{recoveries}.{tag}")]
pub struct ClusterGeneration {
    /// When an operator last bootstrapped an empty registry with `--force-new-registry`, in
    /// milliseconds; or 0.
    pub era: u64,
    /// The number of recoveries in this era.
    pub recoveries: u32,
    /// Random. It tells two recoveries apart that did not know of each other.
    pub tag: u32,
}

impl ClusterGeneration {
    #[must_use]
    pub const fn after_recovery(self, tag: u32) -> Self {
        Self {
            era: self.era,
            recoveries: self.recoveries.saturating_add(1),
            tag,
        }
    }

    /// The generation of an empty registry that replaces a lost one. It knows nothing of earlier
    /// recoveries, so only the time can order it after them.
    #[must_use]
    pub fn after_total_loss(self, now: Time) -> Self {
        Self {
            era: now.0.max(self.era.saturating_add(1)),
            ..Self::default()
        }
    }
}

/// How a process reacts to the generation of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GenerationRule {
    /// It takes it on, because it has no metadata: a block server, or a new directory.
    Follows,
    /// It is superseded, unless it is a survivor of that recovery.
    Bound {
        /// The last recovery that has counted the process among its survivors.
        invited: Option<ClusterGeneration>,
    },
}

/// What a process remembers of generations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GenerationRecord {
    /// The newest generation that it has heard of.
    pub newest: ClusterGeneration,
    pub part: GenerationPart,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GenerationPart {
    #[default]
    Member,
    /// The cluster was recovered without it.
    Superseded,
}

impl GenerationRecord {
    /// The record after another server has told its generation.
    #[must_use]
    pub fn after_hearing(self, heard: ClusterGeneration, rule: GenerationRule) -> Self {
        if heard <= self.newest {
            return self;
        }
        let is_admitted = match rule {
            GenerationRule::Follows => true,
            // A new era leaves no process out. Its registry decides whom it accepts.
            GenerationRule::Bound { invited } => heard.recoveries == 0 || Some(heard) <= invited,
        };
        Self {
            newest: heard,
            part: match is_admitted {
                true => self.part,
                false => GenerationPart::Superseded,
            },
        }
    }
}

/// The text is no [`GenerationRecord`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a generation record such as `member 0.1.4711`")]
pub struct NotAGeneration;

impl fmt::Display for GenerationRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.part {
            GenerationPart::Member => write!(f, "member {}", self.newest),
            GenerationPart::Superseded => write!(f, "superseded {}", self.newest),
        }
    }
}

impl FromStr for GenerationRecord {
    type Err = NotAGeneration;

    fn from_str(text: &str) -> Result<Self, NotAGeneration> {
        let words: Vec<&str> = text.trim().split([' ', '.']).collect();
        let [part, era, recoveries, tag] = words[..] else {
            return Err(NotAGeneration);
        };
        let part = match part {
            "member" => GenerationPart::Member,
            "superseded" => GenerationPart::Superseded,
            _ => return Err(NotAGeneration),
        };
        let (Ok(era), Ok(recoveries), Ok(tag)) = (era.parse(), recoveries.parse(), tag.parse())
        else {
            return Err(NotAGeneration);
        };
        let newest = ClusterGeneration {
            era,
            recoveries,
            tag,
        };
        Ok(Self { newest, part })
    }
}

#[cfg(test)]
mod tests {
    use super::GenerationPart::{Member, Superseded};
    use super::*;

    #[test]
    fn only_survivors_and_processes_without_metadata_join_a_recovery() {
        let first = ClusterGeneration::default().after_recovery(9);
        let (rival, second) = (
            ClusterGeneration { tag: 10, ..first },
            first.after_recovery(0),
        );
        let bound = |invited| GenerationRule::Bound { invited };
        for (heard, rule, part) in [
            (first, GenerationRule::Follows, Member),
            (first, bound(None), Superseded),
            (first, bound(Some(first)), Member),
            (first, bound(Some(second)), Member),
            (rival, bound(Some(first)), Superseded),
            (second.after_total_loss(Time(5)), bound(None), Member),
            (
                second.after_total_loss(Time(5)).after_recovery(0),
                bound(None),
                Superseded,
            ),
        ] {
            let record = GenerationRecord::default().after_hearing(heard, rule);
            assert_eq!((record.newest, record.part), (heard, part), "{rule:?}");
            assert_eq!(
                record.after_hearing(ClusterGeneration::default(), rule),
                record
            );
            let later = record.after_hearing(heard.after_total_loss(Time(0)), rule);
            assert!(later.newest > heard && later.part == part);
        }
    }

    #[test]
    fn the_text_of_a_record_is_pinned() {
        for text in ["member 0.0.0", "superseded 1700000000000.2.4711"] {
            assert_eq!(text.parse::<GenerationRecord>().unwrap().to_string(), text);
        }
        for bad in ["", "member", "member 0.1", "other 0.1.2", "member 0.1.x"] {
            assert_eq!(bad.parse::<GenerationRecord>(), Err(NotAGeneration));
        }
    }
}
