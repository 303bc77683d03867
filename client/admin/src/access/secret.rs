//! Creates and describes secret files. No call replaces an existing file.

use std::fmt::{self, Display};
use std::fs::{self, DirBuilder, File};
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use eggs_cluster::{ClusterClient, GroupError};
use eggs_proto::credential::CertificateSubject;
use eggs_proto::{Refusal, Time};
use eggs_rpc::{CertifiedKey, ClientLimits, ExistingFile};
use serde::Serialize;

use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::format::time::show_log;

/// The public facts about some secret files.
#[derive(Debug, Serialize)]
pub struct SecretList(Vec<SecretReport>);

#[derive(Debug, Serialize)]
struct SecretReport {
    file: String,
    name: String,
    role: &'static str,
    cluster: String,
    authority: u32,
    expires_ms: Option<Time>,
}

pub fn describe_secret(file: &Path, key: &CertifiedKey) -> SecretList {
    let claims = key.claims();
    SecretList(vec![SecretReport {
        file: file.display().to_string(),
        name: claims.subject.to_string(),
        role: claims.subject.role_name(),
        cluster: format!("{:016x}", key.trust().cluster),
        authority: claims.serial.generation,
        expires_ms: claims.expires,
    }])
}

/// Writes each credential to a new file that only its owner can read.
///
/// # Errors
/// `Io` if a file exists or cannot be written. The files before it remain.
pub fn write_secrets(
    secrets: impl IntoIterator<Item = (PathBuf, CertifiedKey)>,
) -> AdminResult<SecretList> {
    let mut reports = Vec::new();
    for (file, key) in secrets {
        let written = key.write_file(&file, ExistingFile::Refuse);
        written.map_err(|error| AdminError::for_file("write", &file, error))?;
        reports.extend(describe_secret(&file, &key).0);
    }
    Ok(SecretList(reports))
}

/// Writes a credential for each subject into `dir`, without a running cluster.
///
/// # Errors
/// `Rejected` if `authority` cannot sign certificates, and `Io` if a file exists.
pub fn issue_secrets(
    authority: &CertifiedKey,
    dir: &Path,
    subjects: &[CertificateSubject],
) -> AdminResult<SecretList> {
    let keys = subjects
        .iter()
        .map(|subject| authority.issue(subject.clone()));
    let keys: Vec<_> = keys.collect::<Result<_, _>>()?;
    write_secrets(prepare_files(dir, subjects)?.into_iter().zip(keys))
}

/// Generates keys in `dir`, and redeems a join token to have the registry certify them.
///
/// # Errors
/// `Rejected` if the token is invalid, revoked, or was used before.
pub async fn join_cluster(
    token_file: &Path,
    registry: Vec<SocketAddr>,
    dir: &Path,
    timeout: Duration,
) -> AdminResult<SecretList> {
    let refuse = |why| {
        let remedy = "`eggscli access authority invite` creates a new token";
        AdminError::Rejected(format!("{} {why}; {remedy}", token_file.display()))
    };
    let key = CertifiedKey::read_file(token_file)?;
    let CertificateSubject::Token(token) = &key.claims().subject else {
        return Err(refuse("is not a join token"));
    };
    let names: Result<Vec<_>, _> = token.names.iter().map(|name| name.parse()).collect();
    // A directory that cannot take the files must not use up the token.
    let files = prepare_files(dir, &names.map_err(|_| refuse("is damaged"))?)?;
    let rpc = eggs_rpc::Client::new(key.into(), "eggscli", ClientLimits::default());
    let cluster = ClusterClient::new(rpc, registry);
    match cluster.join(files.len(), timeout).await {
        Err(GroupError::Refused(Refusal::Exists)) => {
            Err(refuse("was used before (if not by you, revoke its names)"))
        }
        Err(GroupError::Refused(Refusal::Expired)) => Err(refuse("has a name that was revoked")),
        keys => write_secrets(files.into_iter().zip(keys.context("join the cluster")?)),
    }
}

/// Returns the path for each subject, after checking that it can create them all.
fn prepare_files(dir: &Path, subjects: &[CertificateSubject]) -> AdminResult<Vec<PathBuf>> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(|error| AdminError::for_file("create", dir, error))?;
    let files = Vec::from_iter(subjects.iter().map(|subject| dir.join(subject.to_string())));
    for file in &files {
        let tried = File::create_new(file).and_then(|_| fs::remove_file(file));
        tried.map_err(|error| AdminError::for_file("write", file, error))?;
    }
    Ok(files)
}

impl Display for SecretList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|secret| {
            let expires = secret.expires_ms.map_or("never".into(), show_log);
            writeln!(
                f,
                "{}: {} ({}), authority {} of cluster {}, expires {expires}",
                secret.file, secret.name, secret.role, secret.authority, secret.cluster
            )
        })
    }
}
