//! Decides when a mount asks for a path lease (ADR 127).
//!
//! For each directory of a path, the kernel asks for its attributes twice, and then for the next
//! name. A path lease answers all three. It costs a writer little, so a mount can take it at the
//! first use of a directory, and also while another host writes into that directory.

use std::time::Duration;

use eggs_proto::InodeId;
use eggs_proto::shard::{Lease, LeasedName};
use serde::{Deserialize, Serialize};

use super::requests::REFUSED;
use super::{CachedDirectory, NameState};

/// Two writers would recall each other's leases all the time. So after a change of its own, the
/// mount answers so many uses of the directory with plain queries.
const USES_AFTER_CHANGE: u32 = 16;
/// The first pause after a refusal. It doubles, because a change may be short or a writer busy.
const PAUSE_MIN: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathLease {
    /// It lasts for one step of a path, so the mount need not await recalls.
    Brief,
    /// It stands in for an ordinary lease that the shard has refused.
    Recallable,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct PathDemand {
    uses_to_skip: u32,
    pause: Duration,
    refused_until: Duration,
}

impl PathDemand {
    pub(crate) const fn note_own_change(&mut self) {
        self.uses_to_skip = USES_AFTER_CHANGE;
    }

    pub(crate) fn note_answer(&mut self, now: Duration, lease: Option<&Lease>) {
        self.pause = match lease {
            Some(_) => Duration::ZERO,
            None => (2 * self.pause).clamp(PAUSE_MIN, REFUSED),
        };
        self.refused_until = now + self.pause;
    }
}

impl CachedDirectory {
    /// Returns the path lease to ask for, when the mount asks for no ordinary one.
    pub(crate) fn choose_path_lease(&mut self, now: Duration) -> Option<PathLease> {
        if self.is_leased(now) || self.asking > 0 || !self.delegated_until.is_zero() {
            return None;
        }
        if self.paths.uses_to_skip > 0 {
            self.paths.uses_to_skip -= 1;
            return None;
        }
        (now >= self.paths.refused_until).then_some(match now < self.refused_until {
            true => PathLease::Recallable,
            false => PathLease::Brief,
        })
    }

    /// Caches the reply to a request from the logical time `asked`.
    pub(crate) fn learn_subdirectories(&mut self, dir: InodeId, names: &[LeasedName], asked: u64) {
        for leased in names {
            let stands = NameState::Inode(leased.inode, leased.created);
            self.names
                .learn(self.name_key(dir, &leased.name), stands, asked);
        }
    }
}
