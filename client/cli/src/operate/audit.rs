//! `audit watch|unwatch|list|show`.

use std::path::PathBuf;

use eggs_admin::audit_log::{list_watched, read_audit_log, unwatch_directory, watch_directory};
use eggs_client::Client;
use eggs_proto::settings::AuditScope::{Changes, Reads};

use crate::output::{ListingPrinter, OutputFormat, VerbOutput, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum AuditVerb {
    /// Start logging the changes in a directory tree. Needs the cluster secret.
    Watch {
        /// The root of the tree.
        path: PathBuf,
        /// Also log which clients read files and list directories.
        #[arg(long)]
        reads: bool,
    },
    /// Stop logging a directory tree. Needs the cluster secret.
    Unwatch {
        /// The directory, as `audit list` shows it.
        path: PathBuf,
    },
    /// List the watched directories. Needs the cluster secret.
    List,
    /// Read logs of eggsshard and eggscdc from standard input, and print their audit records with
    /// full paths.
    Show,
}

impl AuditVerb {
    pub(super) async fn run(self, client: &Client, format: OutputFormat) -> VerbResult {
        match self {
            Self::Watch { path, reads } => {
                watch_directory(client, &path, if reads { Reads } else { Changes }).await?;
            }
            Self::Unwatch { path } => unwatch_directory(client, &path).await?,
            Self::List => {}
            Self::Show => {
                let mut printer = ListingPrinter::new(format, VerbOutput::new());
                for change in read_audit_log(client, std::io::stdin().lock()).await? {
                    printer.print_item(&change)?;
                }
                return printer.finish();
            }
        }
        format.print(&list_watched(client).await?)
    }
}
