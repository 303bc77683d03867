//! Stores digests of frozen inodes. The shard cannot check them, but it never changes one.

use eggs_proto::shard::StoreDigests;
use eggs_proto::snapshot::FROZEN_BATCH_MAX;
use eggs_proto::{InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::snapshot::FrozenBody;
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for StoreDigests {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.digests.len() > FROZEN_BATCH_MAX {
            return Err(InvalidArgument::List.into());
        }
        for (id, digest, detail) in self.digests {
            state.read().check_shard(id)?;
            let mut record = state.read().find_frozen(id)?.ok_or(Refusal::NoSnapshot)?;
            if record.digest.is_none() {
                record.detail = detail;
            }
            if *record.digest.get_or_insert(digest) != digest {
                return Err(Refusal::Changed.into());
            }
            let stored_as = match record.body {
                FrozenBody::Directory { snapshot, .. } => id.at_position(snapshot.number()),
                FrozenBody::File { .. } => id,
            };
            state.set_frozen(stored_as, Some(&record));
            if let FrozenBody::Directory { snapshot, .. } = record.body
                && snapshot.root == stored_as
            {
                let mut catalog = state.read().catalog(snapshot.tree)?;
                let mut all = catalog.snapshots.iter_mut();
                let info = all.find(|info| info.id == snapshot);
                info.ok_or(Refusal::NoSnapshot)?.digest = Some(digest);
                state.put_catalog(snapshot.tree, catalog)?;
            }
        }
        Ok(())
    }
}
