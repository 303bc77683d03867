//! Credentials for tests and benchmarks. Their authority is random, and ends with this process.

use std::sync::LazyLock;

use eggs_proto::ClientIdentity;
use eggs_proto::credential::{CertificateSubject, IdentityClaims};

use crate::{CertifiedKey, Credentials};

/// The cluster secret.
pub static AUTHORITY: LazyLock<CertifiedKey> =
    LazyLock::new(|| CertifiedKey::found_cluster().expect("a new key can sign"));

fn issue(subject: CertificateSubject) -> Credentials {
    AUTHORITY
        .issue(subject)
        .expect("the subject is valid")
        .into()
}

pub fn operator() -> Credentials {
    issue(CertificateSubject::Operator)
}

/// The credentials of a process such as `shard0`, or of `client`. Panics for other names.
pub fn named(name: impl ToString) -> Credentials {
    issue(name.to_string().parse().expect("the test names a subject"))
}

/// The credentials of a restricted client. Its roots are named `root0`, `root1` and so on.
pub fn restricted(identity: ClientIdentity) -> Credentials {
    let root_names = (0..identity.roots.len())
        .map(|at| format!("root{at}"))
        .collect();
    issue(CertificateSubject::Identity(IdentityClaims {
        identity,
        root_names,
    }))
}
