//! Adds an unfinished snapshot to a catalog. Its number is larger than those of all earlier ones.

use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{
    CATALOG_NAME, MerkleDigest, RECORDING_MS, SNAPSHOTS_MAX, SnapshotId, SnapshotInfo,
    SnapshotStage,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeKind, Name, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for BeginSnapshot {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<SnapshotInfo> {
        let Self { tree, name, origin } = self;
        let read = state.read();
        read.directory(tree)?.check_attached()?;
        if MerkleDigest::from_name(&name).is_some() {
            return Err(Refusal::SnapshotName.into());
        }
        let shown_as = Name::new(CATALOG_NAME).expect("the constant is a name");
        if read.dentry(tree, &shown_as)?.is_some() {
            return Err(Refusal::CatalogHidden.into());
        }
        let mut catalog = read.catalog(tree)?;
        if catalog.find(&name).is_some() {
            return Err(Refusal::Exists.into());
        }
        let last = catalog.snapshots.last().map(|last| last.stage);
        if let Some(SnapshotStage::Recording { deadline }) = last {
            if state.steady < deadline {
                return Err(Refusal::SnapshotBusy.into());
            }
            catalog.snapshots.pop();
        }
        if catalog.snapshots.len() >= SNAPSHOTS_MAX {
            return Err(Refusal::TooManySnapshots.into());
        }
        let root = state.fresh_frozen(InodeKind::Directory);
        let deadline = state.steady.plus_ms(RECORDING_MS);
        let info = SnapshotInfo {
            id: SnapshotId { tree, root },
            name,
            origin,
            stage: SnapshotStage::Recording { deadline },
            created: state.now,
            created_steady: state.steady,
            sums: TreeSums::default(),
            digest: None,
        };
        catalog.snapshots.push(info.clone());
        state.put_catalog(tree, catalog)?;
        Ok(info)
    }
}
