//! Adds an unfinished snapshot to a catalog. Its number is larger than those of all earlier ones.

use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{
    CATALOG_NAME, CHAIN_LENGTH, MerkleDigest, RECORDING_MS, SNAPSHOTS_MAX, SnapshotCatalog,
    SnapshotId, SnapshotIdentity, SnapshotInfo, SnapshotLineage, SnapshotOrigin, SnapshotStage,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{DIRTY_NAMES, InodeId, Name, Refusal};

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
        // Junk of clients must not stop a schedule.
        let is_peer = |info: &&SnapshotInfo| info.origin.is_privileged() == origin.is_privileged();
        if catalog.published().filter(is_peer).count() >= SNAPSHOTS_MAX {
            return Err(Refusal::TooManySnapshots.into());
        }
        let root = next_root(state, &catalog, origin)?;
        catalog.last_root = Some(root);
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

/// Continues the chain of the snapshot that began last, if that is complete and still there.
/// Otherwise its recorder may still write, or the collector may be releasing its members.
///
/// A snapshot takes over from its chain all that has no dirty row (ADR 135). So a chain from before
/// feature level 2 ends. So does that of a client before the snapshot of an operator, because a
/// hostile client could have forged it.
fn next_root(
    state: &mut ShardState<'_>,
    catalog: &SnapshotCatalog,
    origin: SnapshotOrigin,
) -> OpResult<InodeId> {
    let mut last = catalog.published().next_back();
    if let Some(info) = last.filter(|_| state.level.permits(&DIRTY_NAMES)) {
        let is_trusted = info.origin.is_privileged() || !origin.is_privileged();
        if !is_trusted || !state.read().tracks_chain(info.id)? {
            last = None;
        }
    }
    match last.map(|info| info.id.root) {
        Some(last)
            if catalog.last_root == Some(last)
                && last.chain_position() + 1 < CHAIN_LENGTH
                && !state.precedes_restore(last) =>
        {
            Ok(last.at_position(last.chain_position() + 1))
        }
        Some(_) | None => Ok(state.reserve_chain()?),
    }
}
