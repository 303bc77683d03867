//! The operator changes a setting.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::Refusal;
use eggs_proto::settings::{ClusterSettings, RateLimits, SettingChange};

use super::known_identity;
use crate::map_log::MapEntry;
use crate::record::SettingsRecord;
use crate::tables::{self, SETTINGS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Stores the setting. The epoch grows, so all servers fetch it within a second or two.
impl ApplyRequest for SettingChange {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        if let SettingChange::Limit { identity, limits } = &self
            && *limits != RateLimits::default()
        {
            known_identity(tx.store, identity)?.ok_or(Refusal::NotFound)?;
        }
        let mut settings = read_settings(tx.store)?;
        settings.apply_change(self, tx.now, tx.cluster.observed_ms)?;
        tables::put(tx.store, SETTINGS, (), &SettingsRecord { settings });
        tx.advance_epoch(MapEntry::Rules);
        Ok(())
    }
}

pub fn read_settings(store: &dyn StoreRead) -> Result<ClusterSettings, Fault> {
    let known: Option<SettingsRecord> = tables::get(store, SETTINGS, ())?;
    Ok(known.unwrap_or_default().settings)
}
