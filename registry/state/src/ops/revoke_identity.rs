//! The operator revokes a client identity.

use eggs_proto::Refusal;
use eggs_proto::registry::RevokeIdentity;

use super::issue_identity::{find_record, key_of};
use crate::map_log::MapEntry;
use crate::tables::{self, CLIENT_IDENTITIES};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Revokes all credentials that were issued so far. The epoch grows, so all servers fetch the list
/// within a second or two.
impl ApplyRequest for RevokeIdentity {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let mut record = find_record(tx.store, &self.name)?.ok_or(Refusal::NotFound)?;
        record.issued.valid_from = record.issued.identity.serial.saturating_add(1);
        tables::put(tx.store, CLIENT_IDENTITIES, key_of(&self.name), &record);
        tx.advance_epoch(MapEntry::Rules);
        Ok(())
    }
}
