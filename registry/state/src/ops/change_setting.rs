//! The operator changes a setting.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::Refusal;
use eggs_proto::settings::{ClusterSettings, RateLimits, SettingChange};

use super::known_identity;
use crate::map_log::MapEntry;
use crate::record::SettingsRecord;
use crate::tables::{self, SETTINGS};
use crate::transaction::{CommandError, Transaction};

/// Stores the setting. The epoch grows, so all servers fetch it within a second or two.
pub(crate) fn change_setting(
    tx: &mut Transaction<'_>,
    change: SettingChange,
) -> Result<(), CommandError> {
    if let SettingChange::Limit { identity, limits } = &change
        && *limits != RateLimits::default()
    {
        known_identity(tx.store, identity)?.ok_or(Refusal::NotFound)?;
    }
    let mut settings = settings(tx.store)?;
    settings.apply(change, tx.now, tx.cluster.observed_ms)?;
    tables::put(tx.store, SETTINGS, (), &SettingsRecord { settings });
    tx.advance_epoch(MapEntry::Rules);
    Ok(())
}

/// All settings of the cluster.
pub fn settings(store: &dyn StoreRead) -> Result<ClusterSettings, Fault> {
    let known: Option<SettingsRecord> = tables::get(store, SETTINGS, ())?;
    Ok(known.unwrap_or_default().settings)
}
