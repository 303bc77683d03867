//! The operator issues a credential of a client identity.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::credential::CertificateSubject;
use eggs_proto::registry::IssueIdentity;
use eggs_proto::{
    Checksum, ClientIdentity, IDENTITIES_MAX, InvalidArgument, IssuedIdentity, KEPT_SETTINGS,
    Refusal, Time,
};

use crate::map_log::MapEntry;
use crate::record::{ClientIdentityRecord, LevelRecord};
use crate::tables::{self, CLIENT_IDENTITIES, LEVEL};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// How long an identity stays in the list after all its credentials have expired, in milliseconds.
const KEPT_MS: u64 = 30 * 24 * 3600 * 1000;

/// Notes the identity and chooses the serial number of the credential. Earlier credentials stay
/// valid until they expire, unless the identity was revoked. Servers protect its roots, so the
/// epoch grows if those are new.
impl ApplyRequest for IssueIdentity {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<ClientIdentity, CommandError> {
        let Self { mut identity } = self;
        if identity.check().is_err() {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        let mut count = 0;
        let all = tables::list::<Checksum, ClientIdentityRecord>(tx.store, CLIENT_IDENTITIES)?;
        for (key, record) in all {
            // By the date alone, a jump ahead and back would undo a revocation.
            if record.expires_max.plus_ms(KEPT_MS) < tx.now && record.expires_steady < tx.steady {
                tables::remove(tx.store, CLIENT_IDENTITIES, key);
                let subject = CertificateSubject::name_of_identity(&record.issued.identity.name);
                tables::remove(tx.store, tables::CERTIFICATES, key_of(&subject));
            } else {
                count += 1;
            }
        }
        let key = key_of(&identity.name);
        let known: Option<ClientIdentityRecord> = tables::get(tx.store, CLIENT_IDENTITIES, key)?;
        let valid = known.as_ref().filter(|it| !it.issued.is_revoked());
        let has_new_roots = valid.is_none_or(|it| it.issued.identity.roots != identity.roots);
        let (mut valid_from, mut expires_max) = (0, identity.expires);
        identity.serial = tx.now.0;
        match known {
            // Another name has the same checksum.
            Some(known) if known.issued.identity.name != identity.name => {
                return Err(Refusal::Exists.into());
            }
            Some(known) => {
                valid_from = known.issued.valid_from;
                expires_max = expires_max.max(known.expires_max);
                let next = known.issued.identity.serial.saturating_add(1);
                identity.serial = identity.serial.max(next);
            }
            None if count >= IDENTITIES_MAX => {
                return Err(Refusal::Invalid(InvalidArgument::List).into());
            }
            None => {}
        }
        let record = ClientIdentityRecord {
            issued: IssuedIdentity {
                identity: identity.clone(),
                valid_from,
            },
            expires_max,
            expires_steady: tx.steady.plus_ms(expires_max.ms_since(tx.now)),
        };
        tables::put(tx.store, CLIENT_IDENTITIES, key, &record);
        let cluster: LevelRecord = tables::get(tx.store, LEVEL, ())?.unwrap_or_default();
        if has_new_roots && cluster.level.permits(&KEPT_SETTINGS) {
            tx.advance_epoch(MapEntry::Rules);
        }
        Ok(identity)
    }
}

/// Adds an identity from a backup. Its credentials that were revoked then, or since, stay revoked.
pub(super) fn restore_identity(
    tx: &mut Transaction<'_>,
    issued: IssuedIdentity,
) -> Result<(), CommandError> {
    if issued.identity.check().is_err() {
        return Err(Refusal::Invalid(InvalidArgument::Range).into());
    }
    let (key, valid_from) = (key_of(&issued.identity.name), issued.valid_from);
    // An earlier credential may expire later than the newest, so the record stays for good.
    let mut record =
        find_record(tx.store, &issued.identity.name)?.unwrap_or(ClientIdentityRecord {
            issued,
            expires_max: Time(u64::MAX),
            expires_steady: Time(u64::MAX),
        });
    record.issued.valid_from = record.issued.valid_from.max(valid_from);
    tables::put(tx.store, CLIENT_IDENTITIES, key, &record);
    tx.advance_epoch(MapEntry::Rules);
    Ok(())
}

pub(crate) fn find_record(
    store: &dyn StoreRead,
    name: &str,
) -> Result<Option<ClientIdentityRecord>, Fault> {
    let known: Option<ClientIdentityRecord> = tables::get(store, CLIENT_IDENTITIES, key_of(name))?;
    Ok(known.filter(|known| known.issued.identity.name == name))
}

pub(super) fn key_of(name: &str) -> Checksum {
    Checksum::of_block(name.as_bytes())
}
