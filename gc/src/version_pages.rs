//! Reads the old versions of a directory page by page: by name, or in the order of a queue.

use eggs_client::ClientError;
use eggs_proto::shard::{
    ListQueuedVersions, ListVersions, OldVersion, VersionKey, VersionPage, VersionQueue,
};
use eggs_proto::{InodeId, Name, Time};

use crate::shard_reader::ShardReader;

/// Old versions per query.
const PAGE: u32 = 1024;
/// The first page of a name or a queue is short, because most readers need only its beginning.
const FIRST_PAGE: u32 = 8;

enum VersionOrder {
    /// Those of one name, or of all.
    Names(Option<Name>),
    /// Those of a queue from this time on.
    Queue(VersionQueue, Time),
}

/// A cursor in the old versions of a directory.
pub(crate) struct VersionPages {
    dir: InodeId,
    order: VersionOrder,
    after: Option<VersionKey>,
    /// The length of the next page; zero after the last one.
    limit: u32,
}

impl VersionPages {
    pub(crate) fn of_name(dir: InodeId, name: Option<Name>) -> Self {
        let before = name.clone().map(|name| VersionKey {
            hash: name.hash_in(dir),
            name,
            created: Time(0),
        });
        Self {
            dir,
            limit: if name.is_some() { FIRST_PAGE } else { PAGE },
            order: VersionOrder::Names(name),
            after: before,
        }
    }

    pub(crate) const fn of_queue(dir: InodeId, queue: VersionQueue, from: Time) -> Self {
        Self {
            dir,
            order: VersionOrder::Queue(queue, from),
            after: None,
            limit: FIRST_PAGE,
        }
    }

    pub(crate) const fn has_more(&self) -> bool {
        self.limit > 0
    }

    pub(crate) async fn read_next(
        &mut self,
        shards: &impl ShardReader,
    ) -> Result<Vec<OldVersion>, ClientError> {
        let (dir, after, limit) = (self.dir, self.after.take(), self.limit);
        let VersionPage {
            mut versions,
            mut more,
        } = match self.order {
            VersionOrder::Names(_) => {
                let query = ListVersions { dir, after, limit };
                shards.query(dir.shard(), query).await?
            }
            VersionOrder::Queue(queue, from) => {
                let query = ListQueuedVersions {
                    dir,
                    queue,
                    from,
                    after,
                    limit,
                };
                shards.query(dir.shard(), query).await?
            }
        };
        match (&mut self.order, versions.last()) {
            (_, None) => more = false,
            (VersionOrder::Queue(_, from), Some(last)) => *from = VersionQueue::place_of(last).1,
            (VersionOrder::Names(Some(name)), Some(last)) => {
                more &= last.key.name == *name;
                versions.retain(|old| old.key.name == *name);
            }
            (VersionOrder::Names(None), Some(_)) => {}
        }
        self.after = versions.last().map(|last| last.key.clone());
        self.limit = if more { PAGE.min(4 * limit) } else { 0 };
        Ok(versions)
    }
}
