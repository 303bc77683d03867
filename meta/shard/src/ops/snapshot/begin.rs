//! Adds an unfinished snapshot to a catalog. Its number is larger than those of all earlier ones.

use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{
    CATALOG_NAME, MerkleDigest, RECORDING_MS, SNAPSHOTS_MAX, SnapshotId, SnapshotIdentity,
    SnapshotInfo, SnapshotLineage, SnapshotOrigin, SnapshotStage,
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

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Box<SnapshotInfo>> {
        let Self {
            tree,
            name,
            origin,
            copy_of,
        } = self;
        let origin = match (origin, state.caller) {
            (SnapshotOrigin::Request, PeerRole::Server) => SnapshotOrigin::Operator,
            (SnapshotOrigin::Operator | SnapshotOrigin::Schedule, PeerRole::Client) => {
                return Err(Refusal::Forbidden.into());
            }
            (origin, PeerRole::Client | PeerRole::Server) => origin,
        };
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
        let (date, parent) = (state.now, catalog.newest);
        let lineage = copy_of.unwrap_or(SnapshotLineage {
            identity: SnapshotIdentity { date, tree, root },
            parent: parent.map(|it| it.identity),
            order: parent.map_or(date, |it| date.max(it.order.plus_ms(1))),
        });
        let info = SnapshotInfo {
            id: SnapshotId { tree, root },
            name,
            origin,
            stage: SnapshotStage::Recording { deadline },
            created: state.now,
            created_steady: state.steady,
            sums: TreeSums::default(),
            digest: None,
            lineage,
            holds: Vec::new(),
        };
        catalog.snapshots.push(info.clone());
        state.put_catalog(tree, catalog)?;
        Ok(info.into())
    }
}
