//! The operator sets or removes the quota of a directory.

use eggs_proto::registry::SetQuota;
use eggs_proto::{InodeId, InvalidArgument, QUOTAS_MAX, Refusal};

use crate::map_log::MapEntry;
use crate::record::QuotaRecord;
use crate::tables::{self, QUOTAS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Stores the quota. The cluster map contains it, so all processes learn it within a second or two.
impl ApplyRequest for SetQuota {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { dir, limits } = self;
        if !dir.is_directory() {
            return Err(Refusal::NotDirectory.into());
        }
        let known: Option<QuotaRecord> = tables::get(tx.store, QUOTAS, dir)?;
        let record = limits.map(|limits| QuotaRecord { limits });
        if record == known {
            return Ok(());
        }
        match record {
            Some(record) => {
                if known.is_none()
                    && tables::list::<InodeId, QuotaRecord>(tx.store, QUOTAS)?.len() >= QUOTAS_MAX
                {
                    return Err(Refusal::Invalid(InvalidArgument::List).into());
                }
                tables::put(tx.store, QUOTAS, dir, &record);
            }
            None => tables::remove(tx.store, QUOTAS, dir),
        }
        tx.advance_epoch(MapEntry::Quotas);
        Ok(())
    }
}
