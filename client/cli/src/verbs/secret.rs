//! `secret`: makes and shows secret files. Only `join` contacts a server, and no verb prints a key.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use eggs_cluster::{ClusterClient, GroupError};
use eggs_proto::credential::{BadHolderName, CertificateHolder};
use eggs_proto::{FileTime, Refusal, Time};
use eggs_rpc::{CertifiedKey, ClientLimits, ExistingFile};
use serde_json::json;

use crate::access::addresses;
use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time;
use crate::output::{OutputFormat, print_report};

/// What to do with secret files.
#[derive(Debug, Subcommand)]
pub enum SecretVerb {
    /// Make the cluster secret of a new cluster: the operator's credential, which issues all
    /// others. Keep it off the storage hosts. It does not encrypt the disks; LUKS does.
    New {
        /// A file that does not exist; for its owner alone.
        file: PathBuf,
    },
    /// Make the client secret with the name `client`. It opens all files.
    Client {
        /// The file with the cluster secret.
        cluster: PathBuf,
        /// A file that does not exist; for its owner alone.
        file: PathBuf,
    },
    /// Make credentials without a running cluster, such as those of its first processes.
    Issue {
        /// The file with the cluster secret, or with the credential of a registry process.
        cluster: PathBuf,
        /// The directory for the new files. Each gets the name of its holder.
        dir: PathBuf,
        /// Processes such as shuckle0, shard0, cdc0, blocks0 or gc0; client secrets such as
        /// client-host7; or `operator` for another cluster secret.
        #[arg(required = true, value_parser = parse_name)]
        names: Vec<CertificateHolder>,
    },
    /// Make keys on this host, and let the cluster certify them. The token works once.
    Join {
        /// The file that `eggscli authority invite` has written.
        token: PathBuf,
        /// The directory for the new files. Each gets the name of its holder.
        dir: PathBuf,
    },
    /// Show the name, role and expiry in a secret file.
    Show {
        /// The file.
        file: PathBuf,
    },
}

fn parse_name(text: &str) -> Result<CertificateHolder, BadHolderName> {
    match text {
        "operator" => Ok(CertificateHolder::Operator),
        other => other.parse(),
    }
}

pub(crate) async fn run(
    args: &GlobalOptions,
    format: OutputFormat,
    verb: &SecretVerb,
) -> Result<ExitStatus, VerbFailure> {
    let made = match verb {
        SecretVerb::New { file } => vec![(file.clone(), CertifiedKey::found_cluster()?)],
        SecretVerb::Client { cluster, file } => {
            let holder = CertificateHolder::Client("client".into());
            vec![(
                file.clone(),
                CertifiedKey::read_file(cluster)?.issue(holder)?,
            )]
        }
        SecretVerb::Issue {
            cluster,
            dir,
            names,
        } => {
            let authority = CertifiedKey::read_file(cluster)?;
            let keys = names.iter().map(|name| authority.issue(name.clone()));
            let keys: Vec<_> = keys.collect::<Result<_, _>>()?;
            prepare_files(dir, names)?.into_iter().zip(keys).collect()
        }
        SecretVerb::Join { token, dir } => join_cluster(args, token, dir).await?,
        SecretVerb::Show { file } => {
            return show_files(format, &[(file.clone(), CertifiedKey::read_file(file)?)]);
        }
    };
    write_files(format, &made)
}

async fn join_cluster(
    args: &GlobalOptions,
    file: &Path,
    dir: &Path,
) -> Result<Vec<(PathBuf, CertifiedKey)>, VerbFailure> {
    let refused = |why| {
        let sentence = format!(
            "{} {why}; `eggscli authority invite` makes a new token",
            file.display()
        );
        VerbFailure::new(ExitStatus::Failed, sentence)
    };
    let key = CertifiedKey::read_file(file)?;
    let CertificateHolder::Token(token) = &key.claims().holder else {
        return Err(refused("is no join token"));
    };
    let names: Result<Vec<_>, _> = token.names.iter().map(|name| name.parse()).collect();
    // A directory that cannot take the files must not use up the token.
    let files = prepare_files(dir, &names.map_err(|_| refused("is damaged"))?)?;
    let rpc = eggs_rpc::Client::new(key.into(), "eggscli", ClientLimits::default());
    let cluster = ClusterClient::new(rpc, addresses(&args.registry)?);
    match cluster
        .join(files.len(), Duration::from_secs(args.timeout))
        .await
    {
        Ok(keys) => Ok(files.into_iter().zip(keys).collect()),
        Err(GroupError::Refused(Refusal::Exists)) => {
            Err(refused("was used before (if not by you, revoke its names)"))
        }
        Err(GroupError::Refused(Refusal::Expired)) => Err(refused("has a name that was revoked")),
        Err(error) => Err(VerbFailure::remote("join", "the cluster", &error.into())),
    }
}

/// Returns the path for each name, once it has seen that it can create them all.
fn prepare_files(dir: &Path, names: &[CertificateHolder]) -> Result<Vec<PathBuf>, VerbFailure> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(|error| VerbFailure::local("create", dir.display(), &error))?;
    let files: Vec<PathBuf> = names
        .iter()
        .map(|name| dir.join(name.to_string()))
        .collect();
    for file in &files {
        let tried = std::fs::File::create_new(file).and_then(|_| std::fs::remove_file(file));
        tried.map_err(|error| not_written(file, &error))?;
    }
    Ok(files)
}

fn not_written(file: &Path, error: &io::Error) -> VerbFailure {
    VerbFailure::local("write", file.display(), error)
}

/// Writes new secret files, and shows them. It never replaces a file.
pub(super) fn write_files(
    format: OutputFormat,
    made: &[(PathBuf, CertifiedKey)],
) -> Result<ExitStatus, VerbFailure> {
    for (file, key) in made {
        key.write_file(file, ExistingFile::Refuse)
            .map_err(|error| not_written(file, &error))?;
    }
    show_files(format, made)
}

fn show_files(
    format: OutputFormat,
    files: &[(PathBuf, CertifiedKey)],
) -> Result<ExitStatus, VerbFailure> {
    let describe = |(file, key): &(PathBuf, CertifiedKey)| {
        let (file, claims) = (file.display().to_string(), key.claims());
        let (name, role) = (claims.holder.to_string(), claims.holder.role_name());
        let (cluster, authority) = (
            format!("{:016x}", key.trust().cluster),
            claims.serial.generation,
        );
        let expires = show_expiry(claims.expires);
        let line = format!(
            "{file}: {name} ({role}), authority {authority} of cluster {cluster}, expires {expires}"
        );
        let json = json!({
            "file": file, "name": name, "role": role, "cluster": cluster,
            "authority": authority, "expires_ms": claims.expires,
        });
        (line, json)
    };
    let (lines, json): (Vec<_>, Vec<_>) = files.iter().map(describe).unzip();
    print_report(format, &lines, &json.into())
}

pub(super) fn show_expiry(expires: Option<Time>) -> String {
    expires.map_or("never".into(), |at| time::show(FileTime::from(at)))
}
