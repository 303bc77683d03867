//! `fsck`.

use eggs_admin::fsck::{FsckMode, check_file_system};
use eggs_client::Client;
use eggs_proto::ShardId;

use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Args)]
pub(crate) struct FsckArgs {
    /// Check only this shard, without its references to other shards.
    #[arg(long, value_name = "NUMBER")]
    shard: Option<u8>,
    /// Show the changes that --fix would make.
    #[arg(long, conflicts_with = "fix")]
    dry_run: bool,
    /// Rebuild counters and indexes, and move orphaned inodes to /lost+found. Review --dry-run
    /// first. Needs the cluster secret.
    #[arg(long)]
    pub(super) fix: bool,
}

impl FsckArgs {
    pub(super) async fn run(self, client: &Client, format: OutputFormat) -> VerbResult {
        let mode = match (self.fix, self.dry_run) {
            (true, _) => FsckMode::Fix,
            (false, true) => FsckMode::DryRun,
            (false, false) => FsckMode::Report,
        };
        let report = check_file_system(client, self.shard.map(ShardId), mode).await?;
        format.print_with_status(&report, report.verdict().into())
    }
}
