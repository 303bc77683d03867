//! Messages of the cluster's authority (ADR 81). Each `eggsshuckle` process answers them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::credential::{CertificateClaims, CertificateSerial, Revocations, TrustBundle};
use crate::registry::TypedRequest;
use crate::{Checksum, Time};

/// A request about the certificate of the connection, or about the authority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthorityRequest {
    /// Fetches the current trust bundle and date. It needs no leader. → `News`
    CheckIn {
        /// The checksum of the caller's encoded [`TrustBundle`].
        known: Checksum,
        /// False if the caller would have an older certificate after a restart.
        is_stored: bool,
    },
    /// Certifies a new key under the same name. Only a later expiry of an identity needs a leader.
    /// → `Signed`
    Renew {
        /// An uncompressed point of P-256.
        public_key: Vec<u8>,
    },
    /// Join tokens only: certifies a key for each name of the token. `Exists` if the token was
    /// used. → `Signed`
    Join {
        /// A random number. A repetition with the same one succeeds.
        attempt: u64,
        /// In the order of the names.
        public_keys: Vec<Vec<u8>>,
    },
    /// The operator only: makes a new authority, once an earlier replacement is finished.
    /// Idempotent. → `News`
    Replace {
        /// The authority to replace.
        generation: u32,
    },
    /// The operator only: ends the trust in the previous authority. Idempotent. → `News`
    Finish {
        /// The authority that stays.
        generation: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthorityReply {
    /// The current trust bundle and date.
    News {
        /// `None` if the caller has the same.
        trust: Option<TrustBundle>,
        /// The date of the cluster, once a majority agrees on it.
        date: Option<Time>,
        /// True if the registry has recorded the certificate of this check-in.
        is_noted: bool,
    },
    /// One certificate for each key.
    Signed(Vec<SignedCertificate>),
}

/// A credential without its private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedCertificate {
    /// X.509 in DER, signed by the current authority of `trust`.
    pub certificate: Vec<u8>,
    /// The authorities and revocations by which the subject judges its peers.
    pub trust: TrustBundle,
    /// Only for the operator and the registry.
    pub authority_key: Option<PrivateKey>,
}

/// A private key of P-256 in PKCS #8. It is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateKey(pub Vec<u8>);

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

/// The newest certificate that the subject of a name is known to have stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownCertificate {
    pub name: String,
    pub serial: CertificateSerial,
    /// The fingerprint of its authority.
    pub authority: Checksum,
    /// When it expires; `None` for never.
    pub expires: Option<Time>,
}

impl KnownCertificate {
    /// Returns true if the registry should keep this one in place of what it knows.
    pub fn supersedes(&self, known: Option<&Self>) -> bool {
        known.is_none_or(|known| {
            known.serial < self.serial
                || (known.serial == self.serial && known.authority != self.authority)
        })
    }
}

impl From<&CertificateClaims> for KnownCertificate {
    fn from(claims: &CertificateClaims) -> Self {
        Self {
            name: claims.subject.to_string(),
            serial: claims.serial,
            authority: claims.authority,
            expires: claims.expires,
        }
    }
}

/// What the registry has replicated about certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateList {
    /// In any order.
    pub known: Vec<KnownCertificate>,
    pub revoked: Revocations,
}

/// A change of what the registry replicates about certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CertificateChange {
    /// A subject has stored this certificate. The registry keeps the newest of each name.
    Note(KnownCertificate),
    /// Revokes all credentials of a name that were issued so far.
    Revoke {
        name: String,
        /// The wall clock of the operator, which has dated the credentials.
        now: Time,
    },
    /// Uses a join token. `Exists` if another attempt has used it.
    UseToken {
        token: u64,
        /// See [`AuthorityRequest::Join`].
        attempt: u64,
    },
    /// Adds an identity from a backup, with its revocation. A later revocation stays.
    RestoreIdentity(crate::IssuedIdentity),
    /// Ends all dashboard sessions and sign-in codes, after an authority was replaced.
    EndSessions,
}

impl TypedRequest for CertificateChange {
    type Reply = ();
}
