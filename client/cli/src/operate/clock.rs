//! `clock status|fix`.

use eggs_admin::AdminSession;
use eggs_admin::clock::{check_clocks, reset_future_dates};

use super::values::run_mode;
use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ClockVerb {
    /// Show the date of the cluster and all skewed clocks. Exits with 4 if a server has one.
    Status,
    /// Reset future timestamps to the present, after the clocks of all hosts were ahead. Needs the
    /// cluster secret.
    Fix {
        /// Change the timestamps. Without this option, only count them.
        #[arg(long)]
        yes: bool,
    },
}

impl ClockVerb {
    pub(super) async fn run(self, admin: &AdminSession, format: OutputFormat) -> VerbResult {
        match self {
            Self::Status => {
                let report = check_clocks(&admin.client).await?;
                format.print_with_status(&report, report.verdict().into())
            }
            Self::Fix { yes } => format.print(&reset_future_dates(admin, run_mode(yes)).await?),
        }
    }
}
