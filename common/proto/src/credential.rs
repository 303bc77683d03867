//! What a certificate of the cluster's authority says, and which certificates a subject trusts
//! (ADR 81). The keys and X.509 are in `eggs-rpc`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::hello::PeerRole;
use crate::{
    Checksum, ClientIdentity, MessageKind, NodeId, PLACES, ProcessRole, RenewalRule, Time,
};

const DAY_MS: u64 = 24 * 3600 * 1000;
/// How long the certificate of a process is valid, in milliseconds.
pub const PROCESS_LIFETIME_MS: u64 = 30 * DAY_MS;
/// How long a join token is valid, in milliseconds.
pub const TOKEN_LIFETIME_MS: u64 = DAY_MS;
/// Most credentials that one join token gives.
pub const TOKEN_NAMES_MAX: usize = 64;
/// Longest name of a client secret, in bytes.
const CLIENT_NAME_BYTES_MAX: usize = 64;

/// The name and the role in a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CertificateSubject {
    /// The holder of the cluster secret.
    Operator,
    /// A server process, and its [successors](NodeId::successor).
    Process(NodeId),
    /// The holder of a client secret, which opens all files. Its name is `client` or `client-…`.
    Client(String),
    Identity(IdentityClaims),
    /// A new host that may fetch some credentials once.
    Token(JoinToken),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdentityClaims {
    pub identity: ClientIdentity,
    /// A name for each root, in the same order. Paths of the client begin with them if there are
    /// several.
    pub root_names: Vec<String>,
}

/// The permission to fetch some credentials once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// A random number.
    pub id: u64,
    /// Names of processes and client secrets, at most [`TOKEN_NAMES_MAX`].
    pub names: Vec<String>,
}

impl CertificateSubject {
    /// The role of a process; `None` for all other subjects.
    pub fn process_role(&self) -> Option<ProcessRole> {
        match self {
            Self::Process(node) => Some(node.role()),
            Self::Operator | Self::Client(_) | Self::Identity(_) | Self::Token(_) => None,
        }
    }

    /// The identity of a restricted client; `None` for all other subjects.
    pub const fn identity(&self) -> Option<&IdentityClaims> {
        match self {
            Self::Identity(grant) => Some(grant),
            Self::Operator | Self::Process(_) | Self::Client(_) | Self::Token(_) => None,
        }
    }

    /// The rights of the subject at the servers that it [may connect to](Self::may_connect_to).
    pub const fn peer_role(&self) -> PeerRole {
        match self {
            Self::Operator | Self::Process(_) => PeerRole::Server,
            Self::Client(_) | Self::Identity(_) | Self::Token(_) => PeerRole::Client,
        }
    }

    /// Returns true if the credential of this subject contains the key of the authority.
    pub fn is_authority(&self) -> bool {
        *self == Self::Operator || self.process_role() == Some(ProcessRole::Registry)
    }

    /// Returns true if the subject may act under the name of this process.
    pub fn is_process(&self, node: NodeId) -> bool {
        // Only processes with replicas have successors.
        *self == Self::Process(node)
            || (self.may_answer(MessageKind::Raft) && *self == Self::Process(node.place()))
    }

    /// Block servers and new hosts talk only to the registry.
    pub fn may_connect_to(&self, server: &Self) -> bool {
        let needs_only_registry =
            matches!(self, Self::Token(_)) || self.process_role() == Some(ProcessRole::Blocks);
        !needs_only_registry || server.process_role() == Some(ProcessRole::Registry)
    }

    /// Only processes of one role replicate to each other. Besides them, only the authority manages
    /// their replicas. The handlers judge all other kinds request by request.
    pub fn may_send(&self, kind: MessageKind, server: ProcessRole) -> bool {
        let is_replica = self.process_role() == Some(server);
        match kind {
            MessageKind::Raft => is_replica,
            MessageKind::Meta => is_replica || self.is_authority(),
            MessageKind::Hello
            | MessageKind::Shard
            | MessageKind::Cdc
            | MessageKind::Block
            | MessageKind::Registry
            | MessageKind::Authority
            | MessageKind::Echo
            | MessageKind::Unknown => true,
        }
    }

    /// Returns true if a caller may entrust requests of this kind to the subject.
    pub fn may_answer(&self, kind: MessageKind) -> bool {
        use ProcessRole::{Blocks, Cdc, Registry, Shard};
        self.process_role().is_some_and(|role| match kind {
            MessageKind::Shard => role == Shard,
            MessageKind::Cdc => role == Cdc,
            MessageKind::Block => role == Blocks,
            MessageKind::Registry | MessageKind::Authority => role == Registry,
            MessageKind::Raft | MessageKind::Meta => [Registry, Shard, Cdc].contains(&role),
            MessageKind::Hello | MessageKind::Echo | MessageKind::Unknown => true,
        })
    }

    pub fn role_name(&self) -> &'static str {
        match self {
            Self::Operator => "cluster secret",
            Self::Process(_) => "process",
            Self::Client(_) => "client secret",
            Self::Identity(_) => "identity",
            Self::Token(_) => "join token",
        }
    }

    /// Returns true if the text names a process, a client secret or an identity.
    pub fn is_revocable(name: &str) -> bool {
        name.parse::<Self>().is_ok() || name.starts_with(&Self::name_of_identity(""))
    }

    /// The name under which the registry lists the subject of an identity.
    pub fn name_of_identity(identity: &str) -> String {
        format!("identity:{identity}")
    }
}

impl fmt::Display for CertificateSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operator => f.write_str("operator"),
            Self::Process(node) => node.fmt(f),
            Self::Client(name) => f.write_str(name),
            Self::Identity(grant) => f.write_str(&Self::name_of_identity(&grant.identity.name)),
            Self::Token(token) => write!(f, "token:{:016x}", token.id),
        }
    }
}

/// The text names neither a process nor a client secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "name a process, such as shuckle0, shard0, cdc0, blocks0 or gc0, or a client secret, such as \
     client or client-host7"
)]
pub struct BadSubjectName;

impl FromStr for CertificateSubject {
    type Err = BadSubjectName;

    /// Reads the name of a process or of a client secret. Each such name is a harmless file name.
    fn from_str(text: &str) -> Result<Self, BadSubjectName> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_client = text == "client" || text.starts_with("client-");
        if is_client && text.len() <= CLIENT_NAME_BYTES_MAX && text.bytes().all(is_plain) {
            return Ok(Self::Client(text.to_owned()));
        }
        let node = text.parse::<NodeId>().ok();
        let node = node.filter(|node| node.role() != ProcessRole::Client && node.index() < PLACES);
        node.map(Self::Process).ok_or(BadSubjectName)
    }
}

/// Orders the certificates of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CertificateSerial {
    /// When the operator issued the credential. A renewal keeps it, and so escapes no revocation.
    pub enrolled: Time,
    /// The generation of the authority that has signed.
    pub generation: u32,
    /// How often the credential was renewed.
    pub renewals: u64,
}

/// What the authority has signed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateClaims {
    pub subject: CertificateSubject,
    /// Its place among the certificates of this name.
    pub serial: CertificateSerial,
    /// The [fingerprint](TrustBundle::fingerprint) of the authority that has signed.
    pub authority: Checksum,
    /// By the date of the cluster; `None` for never.
    pub expires: Option<Time>,
}

impl CertificateClaims {
    pub fn new(subject: CertificateSubject, trust: &TrustBundle, now: Time) -> Self {
        let expires = match &subject {
            // It could sign itself another certificate.
            subject if subject.is_authority() => None,
            CertificateSubject::Operator | CertificateSubject::Client(_) => None,
            CertificateSubject::Process(_) => Some(now.plus_ms(PROCESS_LIFETIME_MS)),
            CertificateSubject::Identity(grant) => Some(grant.identity.expires),
            CertificateSubject::Token(_) => Some(now.plus_ms(TOKEN_LIFETIME_MS)),
        };
        let revoked = trust.revoked.get(&subject.to_string());
        let serial = CertificateSerial {
            enrolled: revoked.map_or(now, |before| now.max(*before)),
            generation: trust.generation,
            renewals: 0,
        };
        Self {
            subject,
            serial,
            authority: trust.fingerprint(),
            expires,
        }
    }

    /// Returns true if the certificate has expired at this date.
    pub fn has_expired(&self, now: Time) -> bool {
        self.expires.is_some_and(|expires| now >= expires)
    }

    /// Returns the expiry of the next certificate, if the subject may renew this one and half of
    /// its lifetime is over. One that was signed while the date was far ahead is due, too.
    pub fn due_expiry(&self, now: Time) -> Option<Time> {
        let lifetime_ms = match &self.subject {
            CertificateSubject::Process(_) => PROCESS_LIFETIME_MS,
            CertificateSubject::Identity(IdentityClaims { identity, .. }) => match identity.renewal
            {
                // The serial number is the time at which it was issued.
                RenewalRule::ByClient => identity.expires.ms_since(Time(identity.serial)),
                RenewalRule::ByOperator => return None,
            },
            CertificateSubject::Operator
            | CertificateSubject::Client(_)
            | CertificateSubject::Token(_) => return None,
        };
        let left_ms = self.expires?.ms_since(now);
        let is_ahead = self.subject.process_role().is_some() && left_ms > 2 * lifetime_ms;
        (left_ms <= lifetime_ms / 2 || is_ahead).then(|| now.plus_ms(lifetime_ms))
    }
}

/// For each name, the credentials that were [enrolled](CertificateSerial::enrolled) before this
/// time are revoked. Identities have a list of their own, which only servers need.
pub type Revocations = BTreeMap<String, Time>;

/// Which certificates a subject accepts. Each credential contains a copy.
///
/// **Invariant:** a copy only moves forward. So neither an outdated replica nor a restored backup
/// of the registry brings back an authority or a revoked credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustBundle {
    /// A random number that names the cluster. It outlasts the authorities.
    pub cluster: u64,
    /// Counts the authorities of the cluster from 1.
    pub generation: u32,
    /// The certificate of the authority, in DER.
    pub current: Vec<u8>,
    /// That of its predecessor, until the operator finishes the replacement.
    pub previous: Option<Vec<u8>>,
    /// The authority, certified by its predecessor, for peers that know only the predecessor.
    pub cross_certificate: Option<Vec<u8>>,
    /// Revoked processes and client secrets.
    pub revoked: Revocations,
}

impl TrustBundle {
    /// Returns the later authorities of the two bundles, with the revocations of both.
    #[must_use]
    pub fn merge(&self, other: &Self) -> Self {
        let mut merged = std::cmp::max_by_key(self, other, |trust| trust.rank()).clone();
        merged.add_revocations(&self.revoked);
        merged.add_revocations(&other.revoked);
        merged
    }

    /// The certificate decides between two replacements that began at once.
    fn rank(&self) -> (u32, bool, &[u8]) {
        (self.generation, self.previous.is_none(), &self.current)
    }

    /// Adds revocations to the known ones.
    pub fn add_revocations(&mut self, more: &Revocations) {
        for (name, before) in more {
            let known = self.revoked.entry(name.clone()).or_insert(*before);
            *known = (*known).max(*before);
        }
    }

    pub fn has_revoked(&self, name: &str, serial: CertificateSerial) -> bool {
        self.revoked
            .get(name)
            .is_some_and(|before| serial.enrolled < *before)
    }

    /// Names the current authority in lists. No access depends on it.
    pub fn fingerprint(&self) -> Checksum {
        Checksum::of_block(&self.current)
    }

    /// Returns true if this is the fingerprint of the current or the previous authority.
    pub fn has_authority(&self, fingerprint: Checksum) -> bool {
        fingerprint == self.fingerprint()
            || Some(fingerprint) == self.previous.as_deref().map(Checksum::of_block)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trust(generation: u32, previous: Option<Vec<u8>>, revoked: &[(&str, u64)]) -> TrustBundle {
        let revoked = revoked
            .iter()
            .map(|(name, at)| ((*name).to_owned(), Time(*at)));
        TrustBundle {
            cluster: 1,
            generation,
            current: vec![],
            previous,
            cross_certificate: None,
            revoked: revoked.collect(),
        }
    }

    #[test]
    fn merge_keeps_the_later_authority_and_all_revocations() {
        let first = trust(1, None, &[("gc0", 9)]);
        let begun = trust(2, Some(vec![]), &[("gc0", 5), ("gc1", 1)]);
        let finished = trust(2, None, &[]);
        let expected = trust(2, None, &[("gc0", 9), ("gc1", 1)]);
        assert_eq!(first.merge(&begun).merge(&finished), expected);
        assert_eq!(finished.merge(&begun).merge(&first), expected);
    }

    #[test]
    fn a_certificate_is_due_after_half_its_life_or_a_step_back() {
        let day = |number| Time(number * DAY_MS);
        let claims = CertificateClaims::new("gc0".parse().unwrap(), &trust(1, None, &[]), day(100));
        assert_eq!(claims.due_expiry(day(114)), None);
        for now in [115, 500, 10] {
            assert_eq!(claims.due_expiry(day(now)), Some(day(now + 30)));
        }
    }

    #[test]
    fn a_new_credential_is_valid_although_its_name_was_revoked_in_the_future() {
        let trust = trust(1, None, &[("gc0", 900)]);
        let claims = CertificateClaims::new("gc0".parse().unwrap(), &trust, Time(5));
        assert!(!trust.has_revoked("gc0", claims.serial));
    }

    #[test]
    fn only_processes_and_client_secrets_parse() {
        for good in ["shuckle0", "blocks12", "client", "client-a.b"] {
            assert_eq!(
                good.parse::<CertificateSubject>().unwrap().to_string(),
                good
            );
        }
        for bad in [
            "",
            "operator",
            "client0",
            "client-a/b",
            "shard1000001",
            "identity:a",
        ] {
            assert_eq!(bad.parse::<CertificateSubject>(), Err(BadSubjectName));
        }
    }
}
