//! The content of one secret file, and what the authority does with its key.

use eggs_proto::authority::{PrivateKey, SignedCertificate};
use eggs_proto::credential::{CertificateClaims, CertificateSubject, Revocations, TrustBundle};
use eggs_proto::generation::ClusterGeneration;
use eggs_proto::hello::GenerationSeal;
use eggs_proto::{Checksum, encode};

use super::BadCredential;
use super::x509::{CertificateSigner, NewKey, read_claims};
use crate::clock;
use crate::tls::TlsConfigs;

/// A private key, its certificate, and the authorities that its subject trusts. It never changes.
#[derive(Debug)]
pub struct CertifiedKey {
    pub(super) key: PrivateKey,
    pub(super) signed: SignedCertificate,
    pub(crate) tls: TlsConfigs,
    claims: CertificateClaims,
    trust_checksum: Checksum,
}

impl CertifiedKey {
    /// Makes the authority of a new cluster, and returns the cluster secret.
    pub fn found_cluster() -> Result<Self, BadCredential> {
        let cluster = getrandom::u64().expect("the system has random numbers");
        let authority = NewKey::generate();
        let signer = CertificateSigner::new(cluster, 1, &authority.private)?;
        let trust = TrustBundle {
            cluster,
            generation: 1,
            current: signer.sign_authority(1, &authority.public)?,
            previous: None,
            cross_certificate: None,
            revoked: Revocations::new(),
        };
        let claims = CertificateClaims::new(CertificateSubject::Operator, &trust, clock::date());
        let key = NewKey::generate();
        let signed = sign_with(&authority.private, trust, claims, &key.public)?;
        Self::new(key, signed)
    }

    /// Joins a key with its certificate. Fails unless the two and the authority fit together.
    pub fn new(key: NewKey, signed: SignedCertificate) -> Result<Self, BadCredential> {
        Self::from_parts(key.private, signed)
    }

    pub(super) fn from_parts(
        key: PrivateKey,
        signed: SignedCertificate,
    ) -> Result<Self, BadCredential> {
        Ok(Self {
            claims: read_claims(&signed.certificate[..].into()).ok_or(BadCredential::Damaged)?,
            tls: TlsConfigs::new(&key, &signed).ok_or(BadCredential::Damaged)?,
            trust_checksum: Checksum::of_block(&encode(&signed.trust)),
            key,
            signed,
        })
    }

    pub const fn claims(&self) -> &CertificateClaims {
        &self.claims
    }

    /// Which certificates the subject accepts.
    pub const fn trust(&self) -> &TrustBundle {
        &self.signed.trust
    }

    /// Tells whether two subjects have the same [`TrustBundle`].
    pub const fn trust_checksum(&self) -> Checksum {
        self.trust_checksum
    }

    /// Makes a new credential. Like all signing, it needs the key of the authority.
    pub fn issue(&self, subject: CertificateSubject) -> Result<Self, BadCredential> {
        self.issue_claims(CertificateClaims::new(subject, self.trust(), clock::date()))
    }

    pub fn issue_claims(&self, claims: CertificateClaims) -> Result<Self, BadCredential> {
        let key = NewKey::generate();
        let signed = self.sign_claims(claims, &key.public)?;
        Self::new(key, signed)
    }

    /// Certifies the key of another subject. The generation in the claims becomes the current one.
    pub fn sign_claims(
        &self,
        claims: CertificateClaims,
        public_key: &[u8],
    ) -> Result<SignedCertificate, BadCredential> {
        sign_with(
            self.authority_key()?,
            self.trust().clone(),
            claims,
            public_key,
        )
    }

    /// Makes the next authority, and returns this subject's credential under it. The two
    /// authorities accept each other's certificates.
    pub fn replace_authority(&self) -> Result<Self, BadCredential> {
        let old = self.trust();
        let (authority, generation) = (NewKey::generate(), old.generation.saturating_add(1));
        let old_signer =
            CertificateSigner::new(old.cluster, old.generation, self.authority_key()?)?;
        let signer = CertificateSigner::new(old.cluster, generation, &authority.private)?;
        let trust = TrustBundle {
            cluster: old.cluster,
            generation,
            current: signer.sign_authority(generation, &authority.public)?,
            previous: Some(old.current.clone()),
            cross_certificate: Some(old_signer.sign_authority(generation, &authority.public)?),
            revoked: old.revoked.clone(),
        };
        let key = NewKey::generate();
        let signed = sign_with(&authority.private, trust, self.claims.clone(), &key.public)?;
        Self::new(key, signed)
    }

    /// Returns this credential with what `heard` adds. Another authority is left out, because the
    /// subject learns of it only together with a new certificate.
    pub(super) fn merge_trust(&self, heard: &TrustBundle) -> Result<Self, BadCredential> {
        let mut signed = self.signed.clone();
        if heard.current == signed.trust.current {
            signed.trust = signed.trust.merge(heard);
        } else {
            signed.trust.add_revocations(&heard.revoked);
        }
        Self::from_parts(self.key.clone(), signed)
    }

    /// Returns true if `heard` has a later authority than the one that has signed this credential.
    pub fn is_behind(&self, heard: &TrustBundle) -> bool {
        self.trust().merge(heard).current != self.trust().current
    }

    /// Returns `None` without the key of the authority.
    pub(crate) fn seal_generation(&self, generation: ClusterGeneration) -> Option<GenerationSeal> {
        Some(GenerationSeal::new(self.authority_key().ok()?, generation))
    }

    fn authority_key(&self) -> Result<&PrivateKey, BadCredential> {
        self.signed
            .authority_key
            .as_ref()
            .ok_or(BadCredential::NoAuthority)
    }
}

fn sign_with(
    authority_key: &PrivateKey,
    trust: TrustBundle,
    mut claims: CertificateClaims,
    public_key: &[u8],
) -> Result<SignedCertificate, BadCredential> {
    claims.serial.generation = trust.generation;
    claims.authority = trust.fingerprint();
    let signer = CertificateSigner::new(trust.cluster, trust.generation, authority_key)?;
    Ok(SignedCertificate {
        certificate: signer.sign_claims(&claims, public_key)?,
        authority_key: claims.subject.is_authority().then(|| authority_key.clone()),
        trust,
    })
}
