//! `authority list|invite|revoke|replace|finish`.

use std::path::PathBuf;
use std::time::Duration;

use eggs_admin::AdminSession;
use eggs_admin::access::authority::AwaitedSubjects::{All, RunningServers};
use eggs_admin::access::authority::{
    finish_replacement, invite_host, list_certificates, replace_authority, revoke_subjects,
};
use eggs_proto::credential::{BadSubjectName, CertificateSubject, TOKEN_NAMES_MAX};
use eggs_proto::units::parse_duration;

use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum AuthorityVerb {
    /// List the newest certificate of each server and client that has connected.
    List,
    /// Write a single-use token with which a new host obtains its credentials within a day.
    Invite {
        /// The token file to create. Pass it to `eggscli access secret join` on the new host.
        file: PathBuf,
        /// Processes such as blocks7, or client secrets such as client-host7.
        #[arg(required = true, num_args = 1..=TOKEN_NAMES_MAX)]
        names: Vec<CertificateSubject>,
    },
    /// Revoke all credentials and tokens that were issued for these names so far.
    Revoke {
        /// Processes such as blocks7, client secrets such as client-host7, or identity:NAME for an
        /// identity that a restored registry does not know.
        #[arg(required = true, value_parser = parse_revocable)]
        names: Vec<String>,
    },
    /// Rotate the authority's key. Running servers and clients renew their certificates
    /// automatically. Afterwards, run `authority finish`.
    Replace,
    /// Stop trusting the previous authority, once all its certificates are renewed.
    Finish {
        /// How long to wait for the renewals.
        #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
        wait: Duration,
        /// Wait only for running servers. Other servers and clients that have not renewed their
        /// certificates need new credentials afterwards.
        #[arg(long)]
        force: bool,
    },
}

impl AuthorityVerb {
    pub(super) async fn run(self, admin: &AdminSession, format: OutputFormat) -> VerbResult {
        let client = &admin.client;
        match self {
            Self::List => format.print(&list_certificates(client).await?),
            Self::Invite { file, names } => format.print(&invite_host(client, file, &names).await?),
            Self::Revoke { names } => format.print(&revoke_subjects(client, &names).await?),
            Self::Replace => format.print(&replace_authority(client).await?),
            Self::Finish { wait, force } => {
                let awaited = if force { RunningServers } else { All };
                format.print(&finish_replacement(admin, awaited, wait).await?)
            }
        }
    }
}

fn parse_revocable(name: &str) -> Result<String, BadSubjectName> {
    let is_valid = CertificateSubject::is_revocable(name);
    is_valid.then(|| name.to_owned()).ok_or(BadSubjectName)
}
