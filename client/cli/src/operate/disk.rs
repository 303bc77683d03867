//! `disk list|set|drain`.

use eggs_admin::AdminSession;
use eggs_admin::disks::{list_disks, set_disk_state};
use eggs_admin::drain::{DrainOptions, drain_disks};
use eggs_admin::format::disk::{parse_disk, parse_state};
use eggs_proto::{DiskId, DiskState};

use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum DiskVerb {
    /// List all disks with their state, usage, I/O errors and latency.
    List,
    /// Set the state of a disk. Needs the cluster secret.
    Set {
        /// The ID of the disk, from `disk list`.
        #[arg(value_parser = parse_disk)]
        disk: DiskId,
        /// `active`, `no_read`, `no_write` or `decommissioned`.
        #[arg(value_parser = parse_state)]
        state: DiskState,
    },
    /// Decommission disks, and rebuild their blocks on other disks. Fails if those lack space or
    /// failure domains. Needs the cluster secret.
    Drain {
        /// The IDs of the disks, from `disk list`.
        #[arg(required = true, value_parser = parse_disk)]
        disks: Vec<DiskId>,
        /// Skip the check for space and failure domains.
        #[arg(long)]
        force: bool,
        /// Wait until the disks are empty.
        #[arg(long)]
        wait: bool,
    },
}

impl DiskVerb {
    pub(super) async fn run(self, admin: &AdminSession, format: OutputFormat) -> VerbResult {
        let client = &admin.client;
        match self {
            Self::List => {
                let list = list_disks(client).await?;
                if let Some(warning) = &list.warning {
                    eprintln!("eggscli: warning: {warning}");
                }
                format.print(&list)
            }
            Self::Set { disk, state } => format.print(&set_disk_state(client, disk, state).await?),
            Self::Drain { disks, force, wait } => {
                let disks = disks.into_iter().collect();
                format.print(&drain_disks(admin, &disks, DrainOptions { force, wait }).await?)
            }
        }
    }
}
