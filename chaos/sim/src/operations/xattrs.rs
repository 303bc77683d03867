//! Extended attributes.

use eggs_generator::values::{XATTR_NAMES, xattr_mode, xattr_name, xattr_value};
use eggs_proto::shard::{GetXattr, ListXattrs, RemoveXattr, SetXattr, ShardChange, ShardQuery};
use eggs_proto::{InodeId, XATTR_VALUE_BYTES_MAX, XattrMode, XattrName};

use super::Act;
use crate::client::Outcome;
use crate::random::Random;

impl Act {
    /// Sets, removes, reads or lists extended attributes of something, mostly of something that has
    /// some.
    pub(super) async fn xattrs(&self, random: &mut Random) -> Outcome<()> {
        let inode = self.some_inode(random);
        let (shard, deadline_us) = (inode.shard(), self.deadline_us);
        let name = xattr_name(random);
        if random.permille(30) {
            return self.fill_up(inode).await;
        }
        let change = match random.below(10) {
            0 | 1 => {
                let query = ShardQuery::ListXattrs(ListXattrs { inode });
                self.client.query(shard, query, deadline_us).await?;
                return Ok(());
            }
            2 | 3 => {
                let query = ShardQuery::GetXattr(GetXattr { inode, name });
                self.client.query(shard, query, deadline_us).await?;
                return Ok(());
            }
            4 | 5 => ShardChange::RemoveXattr(RemoveXattr { inode, name }),
            _ => ShardChange::SetXattr(SetXattr {
                inode,
                name,
                value: xattr_value(random),
                mode: xattr_mode(random),
            }),
        };
        self.client.change(shard, change, deadline_us).await?;
        Ok(())
    }

    /// More than fits.
    async fn fill_up(&self, inode: InodeId) -> Outcome<()> {
        for text in XATTR_NAMES {
            let change = SetXattr {
                inode,
                name: XattrName::new(text).expect("the list holds good names"),
                value: vec![b'f'; XATTR_VALUE_BYTES_MAX],
                mode: XattrMode::Set,
            };
            let deadline_us = self.deadline_us;
            self.client
                .change(inode.shard(), change, deadline_us)
                .await?;
        }
        Ok(())
    }

    fn some_inode(&self, random: &mut Random) -> InodeId {
        let known = self.client.sim.with(|world| {
            let all: Vec<InodeId> = world.oracle.xattrs.keys().copied().collect();
            random.pick(&all).filter(|_| random.permille(600))
        });
        known.unwrap_or_else(|| {
            let entry = self.known_entry(random, |_| true);
            let named = self.client.sim.with(|world| world.oracle.names.get(&entry));
            named.unwrap_or(entry.dir)
        })
    }
}
