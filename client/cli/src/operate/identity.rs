//! `identity issue|list|renew|limit|revoke`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use eggs_admin::access::identity::{
    issue_identity, limit_identity, list_identities, renew_identity, revoke_identity,
};
use eggs_admin::format::size::parse_count;
use eggs_client::Client;
use eggs_proto::RenewalRule::{ByClient, ByOperator};
use eggs_proto::settings::{REQUEST_RATE_MIN, RateLimits};
use eggs_proto::units::{parse_duration, parse_within};
use eggs_proto::{ClientIdentity, Time};

use super::values::{RateArgument, parse_bandwidth};
use crate::failure::ExitStatus;
use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum IdentityVerb {
    /// Create an identity for a host, a team or a job, and write its credential.
    Issue(IssueArgs),
    /// List all identities.
    List,
    /// Write a new credential with the same rights. Earlier ones stay valid until they expire.
    Renew {
        /// The name of the identity.
        name: String,
        #[command(flatten)]
        term: ValidityArgs,
        /// The credential file to create or replace, readable only by its owner.
        file: PathBuf,
    },
    /// Limit the request rate and bandwidth that all clients of an identity use together. An
    /// omitted limit stays unchanged.
    Limit {
        /// The name of the identity.
        name: String,
        /// Metadata requests per second, such as 500 or 2K; or `none`.
        #[arg(long, value_name = "NUMBER", value_parser = parse_requests, required_unless_present = "bandwidth")]
        requests: Option<RateArgument>,
        /// Bytes read and written per second, such as 100M; or `none`.
        #[arg(long, value_name = "SIZE", value_parser = |text: &str| parse_bandwidth(text, "none"))]
        bandwidth: Option<RateArgument>,
    },
    /// Revoke all credentials of an identity, and close its connections.
    Revoke {
        /// The name of the identity.
        name: String,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct IssueArgs {
    /// The name that appears in logs: letters, digits, dots, underscores and hyphens.
    name: String,
    /// Grant access to this directory tree; append `:ro` for read-only access. May be repeated.
    #[arg(long = "root", value_name = "PATH[:ro]", required = true)]
    roots: Vec<OsString>,
    /// Allow the client to act as this user. Without --uid, it may use all files below its roots.
    /// May be repeated.
    #[arg(long = "uid", value_name = "UID")]
    uids: Vec<u32>,
    /// Allow the client to act as this group. May be repeated [default: the numbers of --uid].
    #[arg(long = "gid", value_name = "GID", requires = "uids")]
    gids: Option<Vec<u32>>,
    #[command(flatten)]
    term: ValidityArgs,
    /// Allow the client to renew its credential automatically until the identity is revoked.
    #[arg(long)]
    renewable: bool,
    /// The credential file to create, readable only by its owner.
    file: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ValidityArgs {
    /// Time until the credential expires.
    #[arg(long, value_name = "DURATION", default_value = "90d")]
    #[arg(value_parser = parse_within(parse_duration, "1m"..="3650d"))]
    valid_for: Duration,
}

impl ValidityArgs {
    fn expiry(&self) -> Time {
        eggs_rpc::clock::wall().plus_ms(self.valid_for.as_millis() as u64)
    }
}

impl IdentityVerb {
    pub(super) async fn run(self, client: &Client, format: OutputFormat) -> VerbResult {
        match self {
            Self::Issue(args) => {
                let identity = ClientIdentity {
                    name: args.name,
                    serial: 0,
                    roots: Vec::new(),
                    gids: args.gids.unwrap_or_else(|| args.uids.clone()),
                    uids: args.uids,
                    renewal: if args.renewable { ByClient } else { ByOperator },
                    expires: args.term.expiry(),
                };
                format.print(&issue_identity(client, identity, &args.roots, &args.file).await?)
            }
            Self::List => format.print(&list_identities(client).await?),
            Self::Renew { name, term, file } => {
                format.print(&renew_identity(client, &name, term.expiry(), &file).await?)
            }
            Self::Limit {
                name,
                requests,
                bandwidth,
            } => {
                let update = |old: RateLimits| RateLimits {
                    requests: requests.map_or(old.requests, |rate| rate.0),
                    bytes: bandwidth.map_or(old.bytes, |rate| rate.0),
                };
                format.print(&limit_identity(client, &name, update).await?)
            }
            Self::Revoke { name } => {
                revoke_identity(client, &name).await?;
                Ok(ExitStatus::Fine)
            }
        }
    }
}

fn parse_requests(text: &str) -> Result<RateArgument, String> {
    match parse_count(text.trim_end_matches("/s")) {
        Ok(rate @ REQUEST_RATE_MIN..) => Ok(RateArgument(Some(rate))),
        _ if text == "none" => Ok(RateArgument(None)),
        _ => Err(format!("expected at least {REQUEST_RATE_MIN}, or `none`")),
    }
}
