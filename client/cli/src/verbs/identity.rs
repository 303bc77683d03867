//! `identity issue|list|renew|limit|revoke`: restricted clients.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use eggs_client::{Client, ClientError, FollowLast};
use eggs_proto::authority::CertificateChange;
use eggs_proto::credential::{CertificateHolder, IdentityGrant};
use eggs_proto::registry::{GetSettings, IssueIdentity, ListIdentities, RevokeIdentity};
use eggs_proto::settings::{ClusterSettings, RateLimits, SettingChange};
use eggs_proto::{
    AccessRight, ClientIdentity, Feature, FileTime, IdentityRoot, InodeId, IssuedIdentity, Refusal,
    RenewalRule, Time,
};
use eggs_rpc::ExistingFile;
use serde_json::json;

use super::args::{IdentityVerb, LimitArguments};
use super::authority::{CertificateState, fetch_certificates};
use crate::context::show;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time;
use crate::output::{OutputFormat, VerbOutput};

const DAY: Duration = Duration::from_secs(24 * 3600);

pub(crate) async fn run(
    client: &Client,
    format: OutputFormat,
    verb: &IdentityVerb,
) -> Result<ExitStatus, VerbFailure> {
    match verb {
        IdentityVerb::Issue {
            name,
            roots,
            uids,
            gids,
            days,
            renewable,
            file,
            ..
        } => {
            let known = find(client, name).await?;
            if known.is_some_and(|known| !known.is_revoked()) {
                return Err(VerbFailure::new(
                    ExitStatus::Failed,
                    format!(
                        "identity {name} exists; `eggscli identity renew` makes another credential"
                    ),
                ));
            }
            let mut identity = ClientIdentity {
                name: name.clone(),
                serial: 0,
                roots: Vec::new(),
                uids: uids.clone(),
                gids: if gids.is_empty() { uids } else { gids }.clone(),
                renewal: if *renewable {
                    RenewalRule::ByClient
                } else {
                    RenewalRule::ByOperator
                },
                expires: expiry(*days),
            };
            let mut names = Vec::new();
            for root in roots {
                let (path, right) = parse_root(root);
                let root_name = root_name(path);
                if names.contains(&root_name) {
                    let sentence = format!("two roots have the name {root_name}");
                    return Err(VerbFailure::usage(sentence));
                }
                names.push(root_name);
                let dir = directory(client, path).await?;
                identity.roots.push(IdentityRoot { dir, right });
            }
            identity
                .check()
                .map_err(|bad| VerbFailure::usage(bad.to_string()))?;
            if !uids.is_empty() {
                crate::files::policy::check_level(client, &Feature::IDENTITY_GROUPS)?;
            }
            refuse_useless_roots(client, &identity).await?;
            issue(client, identity, names, file, ExistingFile::Refuse).await?;
            said(format, file, name)
        }
        IdentityVerb::Renew {
            name, days, file, ..
        } => {
            let known = find(client, name).await?;
            let known = known.filter(|known| !known.is_revoked());
            let known = known.ok_or_else(|| unknown(name))?;
            let dirs: Vec<InodeId> = known.identity.roots.iter().map(|root| root.dir).collect();
            let paths = client.directory_paths(&dirs).await;
            let paths = paths.map_err(|error| remote("renew", name, &error))?;
            let name_of = |dir| {
                let path = paths.get(dir).map_or(&b"removed"[..], Vec::as_slice);
                root_name(OsStr::from_bytes(path))
            };
            let names = dirs.iter().map(name_of).collect();
            let identity = ClientIdentity {
                expires: expiry(*days),
                ..known.identity
            };
            issue(client, identity, names, file, ExistingFile::Replace).await?;
            said(format, file, name)
        }
        IdentityVerb::Revoke { name, .. } => {
            let request = RevokeIdentity { name: name.clone() };
            match client.registry(request).await {
                Ok(()) => Ok(ExitStatus::Fine),
                Err(error) if error.is_not_found() => Err(unknown(name)),
                Err(error) => Err(remote("revoke", name, &error)),
            }
        }
        IdentityVerb::Limit(arguments) => limit(client, format, arguments).await,
        IdentityVerb::List => {
            let all = all(client).await?;
            print(client, format, all).await
        }
    }
}

async fn limit(
    client: &Client,
    format: OutputFormat,
    given: &LimitArguments,
) -> Result<ExitStatus, VerbFailure> {
    let name = &given.name;
    let known = find(client, name).await?.ok_or_else(|| unknown(name))?;
    let old = settings(client).await?.limits_of(name);
    let limits = RateLimits {
        requests: given.requests.map_or(old.requests, |rate| rate.0),
        bytes: given.bandwidth.map_or(old.bytes, |rate| rate.0),
    };
    let changed = client.change_setting(SettingChange::Limit {
        identity: name.clone(),
        limits,
    });
    changed
        .await
        .map_err(|error| remote("limit", name, &error))?;
    print(client, format, vec![known]).await
}

pub(crate) async fn settings(client: &Client) -> Result<ClusterSettings, VerbFailure> {
    let settings = client.registry(GetSettings).await;
    settings.map_err(|error| VerbFailure::remote("read", "the settings", &error))
}

/// Refuses a root whose right follows from another one. Otherwise `--root /a --root /a/b:ro` would
/// look as if `/a/b` were read-only.
async fn refuse_useless_roots(
    client: &Client,
    identity: &ClientIdentity,
) -> Result<(), VerbFailure> {
    let dirs: Vec<InodeId> = identity.roots.iter().map(|root| root.dir).collect();
    let paths = client.directory_paths(&dirs).await;
    let paths = paths.map_err(|error| remote("issue a credential of", &identity.name, &error))?;
    let roots: Vec<(&Path, AccessRight)> = identity
        .roots
        .iter()
        .filter_map(|root| {
            Some((
                Path::new(OsStr::from_bytes(paths.get(&root.dir)?)),
                root.right,
            ))
        })
        .collect();
    match useless_root(&roots) {
        None => Ok(()),
        Some((inner, outer)) => {
            let (inner, outer) = (inner.display(), outer.display());
            let sentence =
                format!("--root {inner} changes nothing: {outer} gives this right already");
            Err(VerbFailure::usage(sentence))
        }
    }
}

/// Returns a root and one above it that gives at least the same right.
fn useless_root<'a>(roots: &[(&'a Path, AccessRight)]) -> Option<(&'a Path, &'a Path)> {
    roots.iter().enumerate().find_map(|(at, (inner, right))| {
        let mut others = roots.iter().enumerate().filter(|(other, _)| *other != at);
        let outer = others.find(|(_, (dir, given))| inner.starts_with(dir) && given >= right);
        outer.map(|(_, (dir, _))| (*inner, *dir))
    })
}

fn remote(doing: &str, name: &str, error: &ClientError) -> VerbFailure {
    VerbFailure::remote(doing, format!("identity {name}"), error)
}

fn unknown(name: &str) -> VerbFailure {
    let sentence = format!("there is no valid identity {name}; see `eggscli identity list`");
    VerbFailure::new(ExitStatus::Failed, sentence)
}

async fn all(client: &Client) -> Result<Vec<IssuedIdentity>, VerbFailure> {
    let all = client.registry(ListIdentities).await;
    let mut all: Vec<IssuedIdentity> =
        all.map_err(|error| VerbFailure::remote("list", "the identities", &error))?;
    all.sort_by(|a, b| a.identity.name.cmp(&b.identity.name));
    Ok(all)
}

async fn find(client: &Client, name: &str) -> Result<Option<IssuedIdentity>, VerbFailure> {
    let all = all(client).await?;
    Ok(all.into_iter().find(|known| known.identity.name == name))
}

fn expiry(days: u64) -> Time {
    let until = SystemTime::now() + DAY * u32::try_from(days).unwrap_or(u32::MAX);
    let since = until.duration_since(SystemTime::UNIX_EPOCH);
    Time(since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }))
}

/// Splits `PATH[:ro]`.
fn parse_root(root: &OsStr) -> (&OsStr, AccessRight) {
    match root.as_bytes().strip_suffix(b":ro") {
        Some(path) => (OsStr::from_bytes(path), AccessRight::Read),
        None => (root, AccessRight::Write),
    }
}

/// The name under which a client sees one of several roots: the last part of its path.
fn root_name(path: &OsStr) -> String {
    let mut parts = path.as_bytes().split(|byte| *byte == b'/');
    let last = parts.rfind(|part| !part.is_empty());
    last.map_or("root".into(), |last| {
        String::from_utf8_lossy(last).into_owned()
    })
}

async fn directory(client: &Client, path: &OsStr) -> Result<InodeId, VerbFailure> {
    let doing = "give access to";
    let found = client.resolve(path.as_bytes(), FollowLast::Yes).await;
    let found = found.map_err(|error| VerbFailure::remote(doing, show(path), &error))?;
    if found.inode.is_directory() {
        return Ok(found.inode);
    }
    let error = ClientError::Refused(Refusal::NotDirectory);
    Err(VerbFailure::remote(doing, show(path), &error))
}

/// Lets the registry note the identity, signs its certificate, and writes the credential.
async fn issue(
    client: &Client,
    identity: ClientIdentity,
    root_names: Vec<String>,
    file: &Path,
    existing: ExistingFile,
) -> Result<(), VerbFailure> {
    if existing == ExistingFile::Refuse && file.exists() {
        let error = io::ErrorKind::AlreadyExists.into();
        return Err(VerbFailure::local("write", file.display(), &error));
    }
    let name = identity.name.clone();
    let request = IssueIdentity { identity };
    let identity: ClientIdentity = client
        .registry(request)
        .await
        .map_err(|error| remote("issue a credential of", &name, &error))?;
    let holder = CertificateHolder::Identity(IdentityGrant {
        identity,
        root_names,
    });
    let credential = client
        .cluster()
        .rpc()
        .credentials()
        .current()
        .issue(holder)?;
    // A replacement of the authority must also wait for a credential that was never used.
    let change = CertificateChange::Note(credential.claims().into());
    let noted = client.registry(change).await;
    noted.map_err(|error| remote("issue a credential of", &name, &error))?;
    credential
        .write_file(file, existing)
        .map_err(|error| VerbFailure::local("write", file.display(), &error))
}

fn said(format: OutputFormat, file: &Path, name: &str) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    let file = file.display().to_string();
    match format {
        OutputFormat::Text => output.line(format!("{file}: clients use it as --secret-file"))?,
        OutputFormat::Json => output.json(&json!({ "identity": name, "file": file }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn print(
    client: &Client,
    format: OutputFormat,
    all: Vec<IssuedIdentity>,
) -> Result<ExitStatus, VerbFailure> {
    let roots = all.iter().flat_map(|known| &known.identity.roots);
    let dirs: Vec<InodeId> = roots.map(|root| root.dir).collect();
    let paths = client.directory_paths(&dirs).await;
    let paths = paths.map_err(|error| VerbFailure::remote("list", "the identities", &error))?;
    let settings = settings(client).await?;
    let shown = |root: &IdentityRoot| {
        let path = paths.get(&root.dir);
        let path = path.map_or("(removed)".into(), |path| String::from_utf8_lossy(path));
        match root.right {
            AccessRight::Read => format!("{path}:ro"),
            AccessRight::Write => path.into_owned(),
        }
    };
    let certificates = fetch_certificates(client).await?;
    let state = |known: &IssuedIdentity| {
        let name = CertificateHolder::name_of_identity(&known.identity.name);
        let found = certificates.binary_search_by_key(&&name, |(certificate, _)| &certificate.name);
        match found {
            _ if known.is_revoked() => CertificateState::Revoked.name(),
            Ok(at) => certificates[at].1.name(),
            // It has not connected since a restore, so its authority is unknown.
            Err(_) => "unseen",
        }
    };
    let mut output = VerbOutput::new();
    match format {
        OutputFormat::Json => {
            let entry = |known: &IssuedIdentity| {
                let identity = &known.identity;
                let roots: Vec<String> = identity.roots.iter().map(shown).collect();
                json!({
                    "name": identity.name,
                    "roots": roots,
                    "uids": identity.uids,
                    "gids": identity.gids,
                    "expires_ms": identity.expires.0,
                    "state": state(known),
                    "limits_per_second": settings.limits_of(&identity.name),
                })
            };
            output.json(&all.iter().map(entry).collect())?;
        }
        OutputFormat::Text if all.is_empty() => output.line("no identity")?,
        OutputFormat::Text => {
            let heading = [
                "NAME",
                "STATE",
                "EXPIRES",
                "USERS",
                "REQUESTS",
                "BANDWIDTH",
                "DIRECTORIES",
            ];
            let row = |known: &IssuedIdentity| {
                let identity = &known.identity;
                let roots: Vec<String> = identity.roots.iter().map(shown).collect();
                let limits = settings.limits_of(&identity.name);
                vec![
                    identity.name.clone(),
                    state(known).into(),
                    time::show(FileTime::from(identity.expires)),
                    users_and_groups(identity),
                    limits
                        .requests
                        .map_or("-".into(), |rate| format!("{rate}/s")),
                    limits
                        .bytes
                        .map_or("-".into(), |rate| format!("{}/s", show_size(rate))),
                    roots.join(" "),
                ]
            };
            let rows: Vec<Vec<String>> = std::iter::once(heading.map(String::from).to_vec())
                .chain(all.iter().map(row))
                .collect();
            output.lines(&lines(&[ColumnAlign::Left; 7], &rows))?;
        }
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// `1000,1001:100`, as `chown` writes a user and a group.
fn users_and_groups(identity: &ClientIdentity) -> String {
    let list = |ids: &[u32]| ids.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
    match (&identity.uids[..], &identity.gids[..]) {
        ([], _) => "all".into(),
        (uids, []) => list(uids),
        (uids, gids) => format!("{}:{}", list(uids), list(gids)),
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
            useless_root(&roots).map(|(inner, _)| inner.to_owned())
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
