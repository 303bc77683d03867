//! The reply to a request for a lease.

use std::time::{Duration, Instant};

use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{Lease, LeaseRequest, LeasedName, LeasedNames, ListEntry, ShardReply};
use eggs_proto::{InodeId, LEASED_NAMES_MAX, Refusal, ShardId};

use crate::queries;
use crate::result::{OpReply, split};
use crate::state::StateReader;

/// The longest duration of a lease, and so the longest wait for a change. Clients renew their
/// leases ten times a second.
pub const LEASE_MAX: Duration = Duration::from_millis(100);

/// A lease that the leader has granted.
#[derive(Clone, Copy, Debug)]
pub struct GrantedLease {
    shard: ShardId,
    dir: InodeId,
    id: u64,
    /// Whether the client has the names already.
    is_known: bool,
    until: Instant,
}

impl GrantedLease {
    pub(super) const fn new(
        shard: ShardId,
        wanted: &LeaseRequest,
        id: u64,
        until: Instant,
    ) -> Self {
        Self {
            shard,
            dir: wanted.dir,
            id,
            is_known: wanted.known == id,
            until,
        }
    }

    /// Returns the reply. `store` must be read after the grant: earlier changes by other clients
    /// are applied by then, and later ones wait.
    pub fn reply(
        &self,
        now: Instant,
        store: &dyn StoreRead,
    ) -> Result<Result<ShardReply, Refusal>, Fault> {
        split(self.answer(now, StateReader::new(self.shard, store)))
    }

    fn answer(&self, now: Instant, read: StateReader<'_>) -> OpReply {
        let ShardReply::Attributes(attributes) = queries::stat::answer(read, self.dir)? else {
            return Err(Refusal::NotDirectory.into());
        };
        let list = || queries::list::answer(read, self.dir, None, LEASED_NAMES_MAX);
        let names = match (!self.is_known).then(list).transpose()? {
            None => LeasedNames::AsKnown,
            // A listing ends before a name that a transaction has locked.
            Some(ShardReply::Listing { entries, more }) if !more => {
                LeasedNames::All(entries.into_iter().map(leased_name).collect())
            }
            Some(_) => LeasedNames::TooMany,
        };
        let left = self.until.saturating_duration_since(now);
        Ok(ShardReply::Leased(Some(Lease {
            id: self.id,
            ms: u32::try_from(left.as_millis()).unwrap_or(0),
            attributes,
            names,
        })))
    }
}

fn leased_name(entry: ListEntry) -> LeasedName {
    LeasedName {
        name: entry.name,
        inode: entry.dentry.inode,
        created: entry.dentry.created,
    }
}
