//! Identities: clients that are restricted to some directories. All calls need the cluster secret.

use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_client::Client;
use eggs_proto::authority::CertificateChange;
use eggs_proto::credential::{CertificateSubject, IdentityClaims};
use eggs_proto::registry::{IssueIdentity, RevokeIdentity};
use eggs_proto::settings::{RateLimits, SettingChange};
use eggs_proto::{AccessRight, ClientIdentity, IdentityRoot, IssuedIdentity, Time};
use eggs_rpc::ExistingFile;
use serde::Serialize;

use super::authority::{CertificateState, fetch_certificates, fetch_identities};
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::size::show_rate;
use crate::format::table::TextTable;
use crate::format::time::show_log;
use crate::format::{show_optional, to_strings};
use crate::outcome::ChangeReceipt;
use crate::reports::rows::{ReportRow, TableReport};
use crate::requests::{fetch_settings, find_directory_paths, resolve_directory};

/// The rights, limits and state of an identity.
#[derive(Debug, Serialize)]
pub struct IdentityReport {
    name: String,
    roots: Vec<String>,
    uids: Vec<u32>,
    gids: Vec<u32>,
    expires_ms: Time,
    state: CertificateState,
    limits_per_second: RateLimits,
}

/// Registers an identity with the given `PATH[:ro]` roots, and writes its credential to a new file.
///
/// # Errors
/// `Rejected` if the name is in use, and `InvalidArgument` for conflicting or redundant roots. If
/// only writing the file fails, [`renew_identity`] writes another one.
pub async fn issue_identity(
    client: &Client,
    mut identity: ClientIdentity,
    roots: &[OsString],
    file: &Path,
) -> AdminResult<ChangeReceipt> {
    let (name, mut root_names) = (&identity.name, Vec::new());
    let known = find_identity(client, name).await?;
    if known.is_some_and(|known| !known.is_revoked()) {
        reject!(
            "identity {name} exists; `eggscli access identity renew` issues another credential"
        );
    }
    for (path, right) in roots.iter().map(|root| parse_root(root)) {
        let name = root_name(path);
        if root_names.contains(&name) {
            let message = format!("two roots have the name {name}; their last parts must differ");
            return Err(AdminError::InvalidArgument(message));
        }
        root_names.push(name);
        let dir = resolve_directory(client, path, "give access to").await?;
        identity.roots.push(IdentityRoot { dir, right });
    }
    let checked = identity.check();
    checked.map_err(|error| AdminError::InvalidArgument(error.to_string()))?;
    reject_redundant_roots(client, &identity.roots).await?;
    if file.exists() {
        let error = ErrorKind::AlreadyExists.into();
        return Err(AdminError::for_file("write", file, error));
    }
    let receipt =
        write_credential(client, identity, root_names, file, ExistingFile::Refuse).await?;
    client.announce_change().await; // from now on, no program tidies its roots away
    Ok(receipt)
}

/// Writes another credential with the same rights, and replaces `file` atomically.
///
/// # Errors
/// `Rejected` if the identity is unknown or revoked. A retry is safe.
pub async fn renew_identity(
    client: &Client,
    name: &str,
    expires: Time,
    file: &Path,
) -> AdminResult<ChangeReceipt> {
    let known = find_identity(client, name).await?;
    let known = known.filter(|known| !known.is_revoked());
    let mut identity = known.ok_or_else(|| unknown_identity(name))?.identity;
    identity.expires = expires;
    let dirs = identity.roots.iter().map(|root| root.dir);
    let paths = find_directory_paths(client, dirs.clone()).await?;
    let name_of = |dir| paths.get(&dir).map_or("removed".into(), |it| root_name(it));
    let root_names = dirs.map(name_of).collect();
    write_credential(client, identity, root_names, file, ExistingFile::Replace).await
}

/// Revokes all credentials of an identity, and closes its connections.
///
/// # Errors
/// `Rejected` if the identity is unknown.
pub async fn revoke_identity(client: &Client, name: &str) -> AdminResult<()> {
    match client
        .call_registry(RevokeIdentity { name: name.into() })
        .await
    {
        Err(error) if error.is_not_found() => Err(unknown_identity(name)),
        result => result.context(format!("revoke identity {name}")),
    }
}

/// Sets the rate limits of an identity. `update` computes them from the current ones.
///
/// # Errors
/// `Rejected` if the identity is unknown. A retry is safe.
pub async fn limit_identity(
    client: &Client,
    name: &str,
    update: impl FnOnce(RateLimits) -> RateLimits,
) -> AdminResult<TableReport<IdentityReport>> {
    let known = find_identity(client, name).await?;
    let known = known.ok_or_else(|| unknown_identity(name))?;
    let changed = client.change_setting(SettingChange::Limit {
        identity: name.into(),
        limits: update(fetch_settings(client).await?.limits_of(name)),
    });
    changed.await.context(format!("limit identity {name}"))?;
    describe_identities(client, &[known]).await
}

/// Lists all identities by name, including revoked ones.
///
/// # Errors
/// Fails if the registry, or a shard on the path to a root, is unreachable.
pub async fn list_identities(client: &Client) -> AdminResult<TableReport<IdentityReport>> {
    let mut all = fetch_identities(client).await?;
    all.sort_by(|a, b| a.identity.name.cmp(&b.identity.name));
    describe_identities(client, &all).await
}

async fn find_identity(client: &Client, name: &str) -> AdminResult<Option<IssuedIdentity>> {
    let all = fetch_identities(client).await?;
    Ok(all.into_iter().find(|known| known.identity.name == name))
}

fn unknown_identity(name: &str) -> AdminError {
    let message = format!("there is no valid identity {name}; see `eggscli access identity list`");
    AdminError::Rejected(message)
}

/// Refuses a root whose right follows from another one. Otherwise `--root /a --root /a/b:ro` would
/// look as if `/a/b` were read-only.
async fn reject_redundant_roots(client: &Client, roots: &[IdentityRoot]) -> AdminResult<()> {
    let paths = find_directory_paths(client, roots.iter().map(|root| root.dir)).await?;
    let locate = |root: &IdentityRoot| Some((paths.get(&root.dir)?.as_path(), root.right));
    let roots: Vec<_> = roots.iter().filter_map(locate).collect();
    find_redundant_root(&roots).map_or(Ok(()), |(inner, outer)| {
        let (inner, outer) = (inner.display(), outer.display());
        let message = format!("--root {inner} changes nothing: {outer} already grants this right");
        Err(AdminError::InvalidArgument(message))
    })
}

/// Returns a root and one above it that gives at least the same right.
fn find_redundant_root<'a>(roots: &[(&'a Path, AccessRight)]) -> Option<(&'a Path, &'a Path)> {
    roots.iter().enumerate().find_map(|(at, (inner, right))| {
        let mut others = roots.iter().enumerate().filter(|(other, _)| *other != at);
        let outer = others.find(|(_, (dir, given))| inner.starts_with(dir) && given >= right);
        outer.map(|(_, (dir, _))| (*inner, *dir))
    })
}

/// Splits `PATH[:ro]`.
fn parse_root(root: &OsStr) -> (&Path, AccessRight) {
    match root.as_bytes().strip_suffix(b":ro") {
        Some(path) => (OsStr::from_bytes(path).as_ref(), AccessRight::Read),
        None => (root.as_ref(), AccessRight::Write),
    }
}

/// The name under which a client sees one of several roots: the last part of its path.
fn root_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or("root".as_ref());
    name.to_string_lossy().into()
}

/// Records the identity in the registry, signs its certificate, and writes the credential.
async fn write_credential(
    client: &Client,
    identity: ClientIdentity,
    root_names: Vec<String>,
    file: &Path,
    existing: ExistingFile,
) -> AdminResult<ChangeReceipt> {
    let (name, shown) = (identity.name.clone(), file.to_string_lossy());
    let action = format!("issue a credential of identity {name}");
    let recorded = client.call_registry(IssueIdentity { identity }).await;
    let authority = client.cluster().rpc().credentials().current();
    let credential = authority.issue(CertificateSubject::Identity(IdentityClaims {
        identity: recorded.context(&action)?,
        root_names,
    }))?;
    // A replacement of the authority must also wait for a credential that was never used.
    let noted = client.call_registry(CertificateChange::Note(credential.claims().into()));
    noted.await.context(action)?;
    let written = credential.write_file(file, existing);
    written.context(format!("write {shown}"))?;
    let receipt = ChangeReceipt::new(format!("{shown}: clients use it as --secret-file"));
    Ok(receipt
        .with_value("identity", name)
        .with_value("file", shown))
}

async fn describe_identities(
    client: &Client,
    all: &[IssuedIdentity],
) -> AdminResult<TableReport<IdentityReport>> {
    let roots = all.iter().flat_map(|known| &known.identity.roots);
    let paths = find_directory_paths(client, roots.map(|root| root.dir)).await?;
    let settings = fetch_settings(client).await?;
    let certificates = fetch_certificates(client).await?;
    let show_root = |root: &IdentityRoot| {
        let path = paths.get(&root.dir);
        let path = path.map_or("(removed)".into(), |path| path.to_string_lossy());
        match root.right {
            AccessRight::Read => format!("{path}:ro"),
            AccessRight::Write => path.into_owned(),
        }
    };
    let reports = all.iter().map(|known| IdentityReport {
        name: known.identity.name.clone(),
        roots: known.identity.roots.iter().map(show_root).collect(),
        uids: known.identity.uids.clone(),
        gids: known.identity.gids.clone(),
        expires_ms: known.identity.expires,
        state: if known.is_revoked() {
            CertificateState::Revoked
        } else {
            certificates.state_of(&CertificateSubject::name_of_identity(&known.identity.name))
        },
        limits_per_second: settings.limits_of(&known.identity.name),
    });
    Ok(TableReport(reports.collect()))
}

impl ReportRow for IdentityReport {
    const TITLES: &str = "NAME|STATE|EXPIRES|USERS|REQUESTS|BANDWIDTH|DIRECTORIES";
    const IF_EMPTY: &str = "no identity";

    fn add_to(&self, table: &mut TextTable) {
        // `1000,1001:100`, as `chown` writes a user and a group.
        let users = match [&self.uids, &self.gids].map(|ids| to_strings(ids).join(",")) {
            [uids, _] if uids.is_empty() => "all".into(),
            [uids, gids] if gids.is_empty() => uids,
            both => both.join(":"),
        };
        let limits = self.limits_per_second;
        table.add_row(&[
            &self.name,
            &self.state,
            &show_log(self.expires_ms),
            &users,
            &show_optional(limits.requests.map(|rate| format!("{rate}/s"))),
            &show_optional(limits.bytes.map(show_rate)),
            &self.roots.join(" "),
        ]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_root_has_a_right_and_a_name() {
        let parse = |text: &str| {
            let (path, right) = parse_root(OsStr::new(text));
            (root_name(path), right)
        };
        assert_eq!(parse("/a/b"), ("b".into(), AccessRight::Write));
        assert_eq!(parse("/a/b/:ro"), ("b".into(), AccessRight::Read));
        assert_eq!(parse("/"), ("root".into(), AccessRight::Write));
    }

    #[test]
    fn a_root_below_another_needs_a_greater_right() {
        let useless = |roots: &[(&'static str, AccessRight)]| {
            let roots: Vec<_> = roots
                .iter()
                .map(|(dir, right)| (Path::new(*dir), *right))
                .collect();
            find_redundant_root(&roots).map(|(inner, _)| inner.to_owned())
        };
        let (read, write) = (AccessRight::Read, AccessRight::Write);
        assert_eq!(
            useless(&[("/a", write), ("/a/b", read)]),
            Some("/a/b".into())
        );
        assert_eq!(useless(&[("/a/b", read), ("/", read)]), Some("/a/b".into()));
        assert_eq!(useless(&[("/a", read), ("/a/b", write)]), None);
        assert_eq!(useless(&[("/a", write), ("/ab", read)]), None);
    }
}
