//! A restricted client gets another credential before its own one expires.

use eggs_proto::registry::{IssueIdentity, RenewIdentity};
use eggs_proto::{ClientIdentity, Refusal};

use super::issue_identity::find_record;
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Issues the credential, unless the old one was revoked. A revoked client may still be connected
/// for a second or two, so only this check is certain.
impl ApplyRequest for RenewIdentity {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<ClientIdentity, CommandError> {
        let Self { identity } = self;
        let known = find_record(tx.store, &identity.name)?;
        if known.is_some_and(|known| identity.serial < known.issued.valid_from) {
            return Err(Refusal::NotFound.into());
        }
        IssueIdentity { identity }.apply(tx)
    }
}
