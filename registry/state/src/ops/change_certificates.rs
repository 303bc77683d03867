//! What the registry replicates about certificates: which are in use, which are revoked, and which
//! join tokens were used. No private key is part of the state, and so none is in a backup.

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::authority::{CertificateChange, CertificateList, KnownCertificate};
use eggs_proto::credential::{CertificateSubject, Revocations, TOKEN_LIFETIME_MS};
use eggs_proto::{Checksum, InvalidArgument, Refusal, Time};
use serde::{Deserialize, Serialize};

use super::change_tokens::end_sessions;
use super::issue_identity::{key_of, restore_identity};
use crate::tables::{self, CERTIFICATES, REVOCATIONS, USED_TOKENS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Most revoked names. Each secret file contains them all.
const REVOKED_MAX: usize = 10_000;
/// Longest name of a subject, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// How long a used token is remembered, in milliseconds of steady time.
const TOKEN_KEPT_MS: u64 = 30 * TOKEN_LIFETIME_MS;

#[derive(Serialize, Deserialize)]
struct CertificateRecord(KnownCertificate);

#[derive(Default, Serialize, Deserialize)]
struct RevocationsRecord(Revocations);

#[derive(Serialize, Deserialize)]
struct UsedTokenRecord {
    attempt: u64,
    used_steady: Time,
}

impl Stored for CertificateRecord {
    const WHAT: &'static str = "registry_certificates";
}
impl Stored for RevocationsRecord {
    const WHAT: &'static str = "registry_revocations";
}
impl Stored for UsedTokenRecord {
    const WHAT: &'static str = "registry_used_tokens";
}

/// Only names and tokens that the operator has issued get here, which bounds the tables.
impl ApplyRequest for CertificateChange {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        match self {
            CertificateChange::RestoreIdentity(issued) => restore_identity(tx, issued),
            CertificateChange::EndSessions => Ok(end_sessions(tx.store, |_| true)?),
            CertificateChange::Note(new) => note_certificate(tx, new),
            CertificateChange::Revoke { name, now } => revoke_name(tx, name, now),
            CertificateChange::UseToken { token, attempt } => {
                use_token(tx, Checksum(token), attempt)
            }
        }
    }
}

fn note_certificate(tx: &mut Transaction<'_>, new: KnownCertificate) -> Result<(), CommandError> {
    if new.name.len() > NAME_BYTES_MAX {
        return Err(Refusal::Invalid(InvalidArgument::Range).into());
    }
    if new.supersedes(known_certificate(tx.store, &new.name)?.as_ref()) {
        tables::put(
            tx.store,
            CERTIFICATES,
            key_of(&new.name),
            &CertificateRecord(new),
        );
    }
    Ok(())
}

fn revoke_name(tx: &mut Transaction<'_>, name: String, now: Time) -> Result<(), CommandError> {
    if name.len() > NAME_BYTES_MAX || !CertificateSubject::is_revocable(&name) {
        return Err(Refusal::Invalid(InvalidArgument::Range).into());
    }
    let mut revoked = read_revocations(tx.store)?;
    // Any of the clocks may have been wrong, so the latest of all times counts.
    let seen = known_certificate(tx.store, &name)?.map(|known| known.serial.enrolled);
    let earlier = revoked.get(&name).copied();
    let latest = seen
        .into_iter()
        .chain(earlier)
        .fold(now.max(tx.now), Time::max);
    if earlier.is_none() && revoked.len() >= REVOKED_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    end_sessions(tx.store, |subject| subject == name)?;
    revoked.insert(name, latest.plus_ms(1));
    tables::put(tx.store, REVOCATIONS, (), &RevocationsRecord(revoked));
    Ok(())
}

fn use_token(tx: &mut Transaction<'_>, token: Checksum, attempt: u64) -> Result<(), CommandError> {
    let known: Option<UsedTokenRecord> = tables::get(tx.store, USED_TOKENS, token)?;
    if known.is_some_and(|known| known.attempt != attempt) {
        return Err(Refusal::Exists.into());
    }
    for (old, record) in tables::list::<Checksum, UsedTokenRecord>(tx.store, USED_TOKENS)? {
        if record.used_steady.plus_ms(TOKEN_KEPT_MS) < tx.steady {
            tables::remove(tx.store, USED_TOKENS, old);
        }
    }
    let record = UsedTokenRecord {
        attempt,
        used_steady: tx.steady,
    };
    tables::put(tx.store, USED_TOKENS, token, &record);
    Ok(())
}

/// The newest certificate that the subject of this name has stored.
pub fn known_certificate(
    store: &dyn StoreRead,
    name: &str,
) -> Result<Option<KnownCertificate>, Fault> {
    let known: Option<CertificateRecord> = tables::get(store, CERTIFICATES, key_of(name))?;
    Ok(known
        .map(|record| record.0)
        .filter(|known| known.name == name))
}

/// The revoked processes and client secrets.
pub fn read_revocations(store: &dyn StoreRead) -> Result<Revocations, Fault> {
    let RevocationsRecord(all) = tables::get(store, REVOCATIONS, ())?.unwrap_or_default();
    Ok(all)
}

/// All known certificates and revocations.
pub fn read_certificates(store: &dyn StoreRead) -> Result<CertificateList, Fault> {
    let known = tables::list::<Checksum, CertificateRecord>(store, CERTIFICATES)?;
    Ok(CertificateList {
        known: known.into_iter().map(|(_, record)| record.0).collect(),
        revoked: read_revocations(store)?,
    })
}
