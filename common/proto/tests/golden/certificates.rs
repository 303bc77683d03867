//! The claims in certificates, and the messages of the authority.

use eggs_proto::authority::{
    AuthorityReply, AuthorityRequest, CertificateChange, CertificateList, PrivateKey,
    SignedCertificate,
};
use eggs_proto::credential::{CertificateClaims, CertificateSubject, JoinToken, TrustBundle};
use eggs_proto::{Checksum, Time, encode};
use expect_test::expect;

pub const USE_TOKEN: CertificateChange = CertificateChange::UseToken {
    token: 1,
    attempt: 2,
};

fn trust() -> TrustBundle {
    TrustBundle {
        cluster: 1,
        generation: 2,
        current: vec![3],
        previous: Some(vec![4]),
        cross_certificate: Some(vec![5]),
        revoked: [("gc0".to_owned(), Time(6))].into(),
    }
}

fn claims(subject: CertificateSubject) -> CertificateClaims {
    CertificateClaims::new(subject, &trust(), Time(7))
}

pub fn list() -> CertificateList {
    CertificateList {
        known: vec![(&claims(CertificateSubject::Operator)).into()],
        revoked: trust().revoked,
    }
}

#[test]
fn claims_and_messages_keep_their_bytes() {
    let token = JoinToken {
        id: 1,
        names: vec!["gc0".into()],
    };
    let signed = SignedCertificate {
        certificate: vec![1],
        trust: trust(),
        authority_key: Some(PrivateKey(vec![2])),
    };
    let all = [
        encode(&claims(CertificateSubject::Operator)),
        encode(&claims("gc1".parse().unwrap())),
        encode(&claims("client".parse().unwrap())),
        encode(&claims(CertificateSubject::Token(token))),
        encode(&AuthorityRequest::CheckIn {
            known: Checksum(2),
            is_stored: true,
        }),
        encode(&AuthorityRequest::Renew {
            public_key: vec![2],
        }),
        encode(&AuthorityRequest::Join {
            attempt: 3,
            public_keys: vec![vec![2]],
        }),
        encode(&AuthorityRequest::Replace { generation: 1 }),
        encode(&AuthorityRequest::Finish { generation: 1 }),
        encode(&AuthorityReply::News {
            trust: None,
            date: Some(Time(2)),
            is_noted: true,
        }),
        encode(&AuthorityReply::Signed(vec![signed])),
    ];
    expect![[r#"
        00070200b697fde08b9af2921f00
        018180808040070200b697fde08b9af2921f018790fbd309
        0206636c69656e74070200b697fde08b9af2921f00
        04010103676330070200b697fde08b9af2921f0187b89929
        000201
        010102
        0203010102
        0301
        0401
        0000010201
        0101010101020103010104010105010367633006010102"#]]
    .assert_eq(&all.map(|bytes| crate::hex(&bytes)).join("\n"));
}
