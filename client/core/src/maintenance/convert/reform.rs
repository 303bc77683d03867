//! Finds the form of an extent that repair cannot complete.
//!
//! An interim extent has a block for which no place is meant to exist. Other extents lack places
//! after the cluster has lost a host or a disk for good. If the policy leaves the scheme to EggsFS,
//! the collector stores such an extent anew, in the form that the cluster has now.
//!
//! **Invariant:** the new form survives more than the extent does without its lost blocks, unless
//! it is the form that the extent was meant to have.

use eggs_proto::redundancy::StoredBlocks;
use eggs_proto::shard::FileStage;
use eggs_proto::{DiskId, Extent, ExtentBody, InodeId};

use super::target::{OutdatedExtent, StoredForm};
use crate::OptionalResult as _;
use crate::error::ClientError;
use crate::maintenance::Maintenance;

/// Why an extent may need another form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReformCause {
    /// Its last block never had a disk, so it may be an interim extent.
    LastBlockMissing,
    /// The cluster has no place for a lost block, however much space the disks had.
    NoPlace,
}

impl ReformCause {
    /// Returns `None` if repair can complete the extent, given whether its blocks have places.
    pub fn of_extent(extent: &Extent, has_places: bool) -> Option<Self> {
        match has_places {
            true => lacks_last_block(extent).then_some(Self::LastBlockMissing),
            false => Some(Self::NoPlace),
        }
    }
}

fn lacks_last_block(extent: &Extent) -> bool {
    let ExtentBody::Blocks { blocks, .. } = &extent.body else {
        return false;
    };
    blocks
        .last()
        .is_some_and(|it| it.disk_id == DiskId::NOWHERE)
}

impl Maintenance<'_> {
    /// Returns the better form of an extent whose blocks at `lost` need repair, and the directory
    /// whose policy says so. `None` if there is none, or a failure domain is away.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn find_full_form(
        self,
        file: InodeId,
        extent: &Extent,
        lost: &[u8],
        cause: ReformCause,
    ) -> Result<Option<(InodeId, OutdatedExtent)>, ClientError> {
        let (known, extent) = (
            self.inner.cluster.known_cluster(),
            extent.clone().unsliced(),
        );
        let (Some(stored), ExtentBody::Blocks { blocks, .. }) =
            (StoredForm::of_extent(&known.map, &extent), &extent.body)
        else {
            return Ok(None);
        };
        let is_permitted = known.map.level.permits(&eggs_proto::SHARED_DOMAINS);
        if !is_permitted || known.topology().of_class(stored.class).has_outage() {
            return Ok(None);
        }
        let owners = self.fetch_owners(file).await?;
        let Some(owners) = owners.filter(|it| !matches!(it.stage, FileStage::Draft(_))) else {
            return Ok(None);
        };
        // Of several directories with a name of the file, the most careful one decides.
        let mut plans = Vec::new();
        for dirs in [owners.dirs, owners.trees, vec![InodeId::ROOT]] {
            for dir in if plans.is_empty() { dirs } else { Vec::new() } {
                let policies = self.policies(dir).await.if_found()?;
                plans.extend(policies.map(|it| (dir, it.plan_on_class(extent.size, stored.class))));
            }
        }
        let Some((dir, plan)) = plans.into_iter().max_by_key(|it| it.1.form().promise()) else {
            return Ok(None);
        };
        let kept = (0u8..).zip(blocks).filter(|(at, _)| !lost.contains(at));
        let kept = kept.filter_map(|(_, block)| known.map.disk(block.location()));
        let tolerance = StoredBlocks::on_disks(stored.form.scheme.data, kept).tolerance();
        let (old, new) = (stored.form, plan.form());
        let is_interim = lacks_last_block(&extent)
            && old.scheme != new.scheme
            && plan
                .interim
                .is_some_and(|it| it.parity == old.scheme.parity);
        let is_same = old.scheme == new.scheme && new.promise() >= old.promise();
        let is_safer = !plan.rule().is_listed && Some(new.promise()) > tolerance;
        let is_wanted = is_interim || (cause == ReformCause::NoPlace && (is_same || is_safer));
        let outdated = OutdatedExtent {
            extent,
            stored,
            plan: plan.for_repair(),
        };
        Ok(is_wanted.then_some((dir, outdated)))
    }
}
