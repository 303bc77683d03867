//! `secret new|client|issue|join|show`. Only `join` contacts a server.

use std::path::PathBuf;

use eggs_admin::access::secret::{describe_secret, issue_secrets, join_cluster, write_secrets};
use eggs_proto::credential::{BadSubjectName, CertificateSubject};
use eggs_rpc::CertifiedKey;

use crate::access::parse_addresses;
use crate::args::GlobalOptions;
use crate::output::VerbResult;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum SecretVerb {
    /// Create the cluster secret of a new cluster: the operator's credential, which issues all
    /// others. Keep it off the storage hosts. It does not encrypt the disks; use LUKS for that.
    New {
        /// The file to create, readable only by its owner.
        file: PathBuf,
    },
    /// Create a client secret with the name `client`. It grants access to all files.
    Client {
        /// The file with the cluster secret.
        cluster: PathBuf,
        /// The file to create, readable only by its owner.
        file: PathBuf,
    },
    /// Create credentials offline, for example for the first processes of a cluster.
    Issue {
        /// The file with the cluster secret, or with the credential of a registry process.
        cluster: PathBuf,
        /// The directory for the new files. Each file is named after its subject.
        dir: PathBuf,
        /// Processes such as shuckle0, shard0, cdc0, blocks0 or gc0; client secrets such as
        /// client-host7; or `operator` for another cluster secret.
        #[arg(required = true, value_parser = parse_subject)]
        names: Vec<CertificateSubject>,
    },
    /// Generate keys on this host, and redeem a single-use token to have the cluster certify them.
    Join {
        /// The token file from `eggscli access authority invite`.
        token: PathBuf,
        /// The directory for the new files. Each file is named after its subject.
        dir: PathBuf,
    },
    /// Show the subject, role and expiry of a secret file. The key is never printed.
    Show {
        /// The secret file.
        file: PathBuf,
    },
}

impl SecretVerb {
    pub(super) async fn run(self, options: &GlobalOptions) -> VerbResult {
        options.format().print(&match self {
            Self::New { file } => write_secrets([(file, CertifiedKey::found_cluster()?)])?,
            Self::Client { cluster, file } => {
                let subject = CertificateSubject::Client("client".into());
                write_secrets([(file, CertifiedKey::read_file(&cluster)?.issue(subject)?)])?
            }
            Self::Issue {
                cluster,
                dir,
                names,
            } => issue_secrets(&CertifiedKey::read_file(&cluster)?, &dir, &names)?,
            Self::Join { token, dir } => {
                let timeout = options.timeout;
                join_cluster(&token, parse_addresses(&options.registry)?, &dir, timeout).await?
            }
            Self::Show { file } => describe_secret(&file, &CertifiedKey::read_file(&file)?),
        })
    }
}

fn parse_subject(text: &str) -> Result<CertificateSubject, BadSubjectName> {
    match text {
        "operator" => Ok(CertificateSubject::Operator),
        other => other.parse(),
    }
}
