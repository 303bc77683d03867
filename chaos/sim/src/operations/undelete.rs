//! Bringing old versions back, while the collector may be about to take them.

use eggs_proto::LIST_ENTRIES_MAX;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{ListVersions, Replace, ShardQuery, ShardReply, UndeleteFile, VersionPage};

use super::{Act, any_name};
use crate::client::Outcome;
use crate::random::Random;

impl Act {
    pub(super) async fn undelete(&self, random: &mut Random) -> Outcome<()> {
        let dir = self.directory(random);
        let query = ShardQuery::Versions(ListVersions {
            dir,
            after: None,
            limit: LIST_ENTRIES_MAX,
        });
        let deadline_us = self.deadline_us;
        let reply = self.client.query(dir.shard(), query, deadline_us).await?;
        let ShardReply::Versions(VersionPage { versions, .. }) = reply else {
            return Ok(());
        };
        let owned = versions.into_iter();
        let owned: Vec<_> = owned
            .filter(|version| version.owned || random.permille(50))
            .collect();
        // The oldest is the one that the collector is after.
        let first = owned.first().filter(|_| random.permille(500)).cloned();
        let Some(version) = first.or_else(|| random.pick(&owned)) else {
            return Ok(());
        };
        let (key, inode) = (version.key, version.inode);
        let name = if random.permille(500) {
            key.name.clone()
        } else {
            any_name(random)
        };
        if inode.is_directory() {
            let entry = EntryName { dir, name };
            let operation = CdcOperation::UndeleteDirectory { entry, key, inode };
            self.client.transact(operation, deadline_us).await?;
        } else {
            let replace = random.pick(&[Replace::Never, Replace::Files]);
            let change = UndeleteFile {
                dir,
                key,
                inode,
                name,
                replace: replace.unwrap_or(Replace::Never),
            };
            self.client.change(dir.shard(), change, deadline_us).await?;
        }
        Ok(())
    }
}
