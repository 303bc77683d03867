//! What a process knows about the parents and modes of directories. Quotas and client identities
//! need it.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::shard::{DescribeDirectory, ShardQuery, ShardReply};
use eggs_proto::{InodeId, Ownership, Refusal};

const REMEMBERED_MAX: usize = 65_536;

/// A value and the time at which it was true, from any fixed moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimedValue<T> {
    pub(crate) value: T,
    pub(crate) at: Duration,
}

/// What is known of each directory; `None` for removed inodes.
#[derive(Debug, Default)]
pub(crate) struct ParentView(BTreeMap<InodeId, TimedValue<Option<KnownDirectory>>>);

#[derive(Clone, Debug)]
struct KnownDirectory {
    /// `None` for the root.
    parent: Option<InodeId>,
    ownership: Ownership,
}

impl ParentView {
    /// The parent of a directory. Returns a query if it is not known since `since`.
    pub(crate) fn parent(
        &self,
        dir: InodeId,
        since: Duration,
    ) -> Result<Option<InodeId>, ShardQuery> {
        Ok(self.known_since(dir, since)?.and_then(|known| known.parent))
    }

    /// Owner, group and mode of a directory, in the same way.
    pub(crate) fn ownership(
        &self,
        dir: InodeId,
        since: Duration,
    ) -> Result<Option<&Ownership>, ShardQuery> {
        Ok(self.known_since(dir, since)?.map(|known| &known.ownership))
    }

    fn known_since(
        &self,
        dir: InodeId,
        since: Duration,
    ) -> Result<Option<&KnownDirectory>, ShardQuery> {
        let known = self.0.get(&dir).filter(|known| known.at >= since);
        Ok(known
            .ok_or(ShardQuery::Directory(DescribeDirectory { dir }))?
            .value
            .as_ref())
    }

    /// Notes the answer to a query for a directory. Ignores all others.
    pub(crate) fn record_answer(
        &mut self,
        query: &ShardQuery,
        answer: &Result<ShardReply, Refusal>,
        now: Duration,
    ) {
        let ShardQuery::Directory(DescribeDirectory { dir }) = query else {
            return;
        };
        let known = match answer {
            Ok(ShardReply::Directory(info)) => Some(KnownDirectory {
                parent: (info.parent != *dir).then_some(info.parent),
                ownership: Ownership::from(&info.attributes).with_acl(&info.acl.0),
            }),
            Ok(_) | Err(_) => None,
        };
        insert_bounded(&mut self.0, *dir, known, now);
    }
}

/// Adds an entry. If there are too many, it forgets the older half of them.
pub(crate) fn insert_bounded<K: Ord, T>(
    all: &mut BTreeMap<K, TimedValue<T>>,
    key: K,
    value: T,
    now: Duration,
) {
    if all.len() >= REMEMBERED_MAX && !all.contains_key(&key) {
        let mut times: Vec<Duration> = all.values().map(|known| known.at).collect();
        let (_, middle, _) = times.select_nth_unstable(REMEMBERED_MAX / 2);
        let middle = *middle;
        all.retain(|_, known| known.at > middle);
    }
    all.insert(key, TimedValue { value, at: now });
}
