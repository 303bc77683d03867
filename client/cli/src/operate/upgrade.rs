//! `upgrade status|finish`.

use eggs_admin::upgrade::{fetch_versions, finish_upgrade};
use eggs_client::Client;
use eggs_proto::NodeId;

use super::values::run_mode;
use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum UpgradeVerb {
    /// Show the versions of all processes, and the next step of the upgrade.
    Status,
    /// Enable the new data formats once every process supports them. After that, a downgrade needs
    /// a restore from a backup. Needs the cluster secret.
    Finish {
        /// Confirm the step. Without this option, only describe it.
        #[arg(long)]
        yes: bool,
        /// Retire a permanently removed process, such as blocks7, instead of waiting for it. Its
        /// name cannot be used again. May be repeated.
        #[arg(long, value_name = "PROCESS")]
        gone: Vec<NodeId>,
    },
}

impl UpgradeVerb {
    pub(super) async fn run(self, client: &Client, format: OutputFormat) -> VerbResult {
        format.print(&match self {
            Self::Status => fetch_versions(client, &[]).await?,
            Self::Finish { yes, gone } => finish_upgrade(client, &gone, run_mode(yes)).await?,
        })
    }
}
