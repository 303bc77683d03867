//! Keys and X.509 certificates: ECDSA with P-256 and SHA-256.
//!
//! The subject of a certificate shows name and role to people. Programs read the
//! [`CertificateClaims`] from a URI among its alternative names, as
//! [SPIFFE](https://github.com/spiffe/spiffe/blob/main/standards/X509-SVID.md) does.

use std::time::Duration;

use eggs_proto::authority::PrivateKey;
use eggs_proto::credential::CertificateClaims;
use eggs_proto::{decode, encode};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType,
    SignatureAlgorithm, date_time_ymd,
};
use rustls::pki_types::CertificateDer;

use super::BadCredential;

/// The DNS name in the certificates of all processes, and of no client.
pub(crate) const SERVER_NAME: &str = "server.eggsfs.invalid";
const CLAIMS_SCHEME: &str = "eggsfs:";
/// The last second of the year 9999, which means "never" in RFC 5280.
const NEVER_S: u64 = 253_402_300_799;
/// Size of an uncompressed point of P-256, in bytes.
const PUBLIC_KEY_BYTES: usize = 65;

/// A key that has no certificate yet.
#[derive(Debug)]
pub struct NewKey {
    pub(super) private: PrivateKey,
    /// An uncompressed point of P-256.
    pub public: Vec<u8>,
}

impl NewKey {
    pub fn generate() -> Self {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256);
        let pair = pair.expect("the system has random numbers");
        Self {
            private: PrivateKey(pair.serialize_der()),
            public: pair.der_bytes().to_vec(),
        }
    }
}

struct PublicPoint<'a>(&'a [u8]);

impl PublicKeyData for PublicPoint<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// One generation of the authority of a cluster, with its key.
pub(super) struct CertificateSigner {
    cluster: u64,
    issuer: Issuer<'static, KeyPair>,
}

impl CertificateSigner {
    pub(super) fn new(
        cluster: u64,
        generation: u32,
        key: &PrivateKey,
    ) -> Result<Self, BadCredential> {
        let key = KeyPair::try_from(&key.0[..])?;
        let issuer = Issuer::new(describe_authority(cluster, generation), key);
        Ok(Self { cluster, issuer })
    }

    /// Certifies this authority itself, or its successor.
    pub(super) fn sign_authority(
        &self,
        generation: u32,
        public_key: &[u8],
    ) -> Result<Vec<u8>, BadCredential> {
        self.sign(&describe_authority(self.cluster, generation), public_key)
    }

    pub(super) fn sign_claims(
        &self,
        claims: &CertificateClaims,
        public_key: &[u8],
    ) -> Result<Vec<u8>, BadCredential> {
        let subject = &claims.subject;
        let mut params = describe_subject(self.cluster, subject.role_name(), &subject.to_string());
        if let Some(expires) = claims.expires {
            params.not_after =
                params.not_before + Duration::from_secs((expires.0 / 1000).min(NEVER_S));
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let uri = CLAIMS_SCHEME.to_owned()
            + &base64_simd::URL_SAFE_NO_PAD.encode_to_string(encode(claims));
        params.subject_alt_names = vec![SanType::URI(uri.try_into()?)];
        if subject.process_role().is_some() {
            params
                .extended_key_usages
                .push(ExtendedKeyUsagePurpose::ServerAuth);
            params
                .subject_alt_names
                .push(SanType::DnsName(SERVER_NAME.try_into()?));
        }
        self.sign(&params, public_key)
    }

    fn sign(
        &self,
        params: &CertificateParams,
        public_key: &[u8],
    ) -> Result<Vec<u8>, BadCredential> {
        if public_key.len() != PUBLIC_KEY_BYTES {
            return Err(BadCredential::Damaged);
        }
        Ok(params
            .signed_by(&PublicPoint(public_key), &self.issuer)?
            .der()
            .to_vec())
    }
}

fn describe_authority(cluster: u64, generation: u32) -> CertificateParams {
    let mut params = describe_subject(cluster, "authority", &format!("authority {generation}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// All certificates are valid since 1970: see `tls.rs`.
fn describe_subject(cluster: u64, role: &str, name: &str) -> CertificateParams {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, format!("EggsFS {cluster:016x}"));
    subject.push(DnType::OrganizationalUnitName, role);
    subject.push(DnType::CommonName, name);
    let mut params = CertificateParams::default();
    params.distinguished_name = subject;
    params.not_before = date_time_ymd(1970, 1, 1);
    params.not_after = params.not_before + Duration::from_secs(NEVER_S);
    params
}

/// Reads the claims of a certificate. It does not check the signature.
pub(crate) fn read_claims(certificate: &CertificateDer<'_>) -> Option<CertificateClaims> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    let text = certificate
        .valid_uri_names()
        .find_map(|uri| uri.strip_prefix(CLAIMS_SCHEME))?;
    let claims: CertificateClaims =
        decode(&base64_simd::URL_SAFE_NO_PAD.decode_to_vec(text).ok()?).ok()?;
    let is_sound = claims.subject.identity().is_none_or(|grant| {
        grant.identity.check().is_ok() && grant.identity.roots.len() == grant.root_names.len()
    });
    is_sound.then_some(claims)
}
