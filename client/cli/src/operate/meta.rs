//! `meta`: replicas, backups and recovery of the metadata.

use std::fmt::Display;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use eggs_admin::recovery::QuorumRecovery;
use eggs_admin::replicas::{self, HostCrowding};
use eggs_admin::{AdminError, AdminSession, backup};
use eggs_cluster::moves::Move;
use eggs_proto::units::parse_duration;
use eggs_proto::{GroupId, NodeId, ProcessRole};

use super::clock::ClockVerb;
use super::upgrade::UpgradeVerb;
use super::values::run_mode;
use crate::access::connect_without_leader;
use crate::context::CommandSession;
use crate::output::{OutputFormat, VerbResult};

const RECONNECT_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
pub(crate) struct MetaArgs {
    /// How long to wait for one Raft group to move a replica, or to recover.
    #[arg(long, value_name = "DURATION", default_value = "10m", global = true, value_parser = parse_duration)]
    group_timeout: Duration,
    #[command(subcommand)]
    verb: MetaVerb,
}

#[derive(Debug, clap::Subcommand)]
enum MetaVerb {
    #[command(flatten)]
    Replicas(ReplicaVerb),
    /// Rebuild groups that have permanently lost their quorum from the surviving replicas. Recent
    /// changes may be lost. Repeat the command after an interruption.
    Recover {
        /// Run the recovery and check the file system. Processes that do not answer can never
        /// rejoin. Without this option, only show the plan and what may be lost.
        #[arg(long)]
        yes: bool,
    },
    #[command(flatten)]
    Backups(BackupVerb),
    /// Detect clock skew, and reset timestamps that lie in the future.
    #[command(subcommand)]
    Clock(ClockVerb),
    /// Show the progress of a rolling upgrade, or finish it.
    #[command(subcommand)]
    Upgrade(UpgradeVerb),
}

#[derive(Debug, clap::Subcommand)]
enum ReplicaVerb {
    /// Show the replicas and replication lag of each process. Exits with 4 unless all are current.
    Status {
        /// Show the details of one group: shard-000 to shard-255, cdc or registry.
        #[arg(value_parser = parse_group)]
        group: Option<GroupId>,
    },
    /// Transfer the leadership of a Raft group to another voter.
    Transfer {
        /// The group: shard-000 to shard-255, cdc or registry.
        #[arg(value_parser = parse_group)]
        group: GroupId,
        /// The new leader, such as shard1.
        #[arg(value_parser = parse_node)]
        node: NodeId,
    },
    /// Move one replica of a group to another process.
    Move {
        /// The group: shard-000 to shard-255, cdc or registry.
        #[arg(value_parser = parse_group)]
        group: GroupId,
        #[command(flatten)]
        route: RouteArgs,
    },
    /// Replace a process in all its groups, even if its disk is lost, and retire its name. Start
    /// the new process first, with an empty directory and an unused number (`eggsrun --dir DIR add
    /// shard`). Repeat the command after an interruption. It also replaces a lost collector.
    Replace(RouteArgs),
    /// Spread the replicas of each group over distinct hosts, and evenly over the processes.
    Balance {
        /// Only show the planned moves.
        #[arg(short = 'n', long)]
        dry_run: bool,
    },
}

#[derive(Debug, clap::Args)]
struct RouteArgs {
    /// The process to move replicas from, such as shard1.
    #[arg(value_parser = parse_replaceable)]
    from: NodeId,
    /// The process to move replicas to.
    #[arg(value_parser = parse_replaceable)]
    to: NodeId,
    /// Allow two replicas of a group on one host, which lowers its fault tolerance.
    #[arg(long)]
    fewer_hosts: bool,
}

#[derive(Debug, clap::Subcommand)]
enum BackupVerb {
    /// Take a consistent online backup of the metadata. Further backups into the same directory
    /// are incremental.
    Backup {
        /// The backup directory. It contains the keys of the disks, so only its owner can read it.
        dir: PathBuf,
        /// Keep only the newest IMAGES images, including the new one [default: all].
        #[arg(long, value_name = "IMAGES")]
        keep: Option<NonZeroU64>,
    },
    /// Restore a backup into an empty cluster, and find the blocks of its files on the disks. Exits
    /// with 3 if files remain incomplete.
    Restore {
        /// The backup directory.
        dir: PathBuf,
        /// The number of the image [default: the newest].
        #[arg(long, value_name = "NUMBER")]
        image: Option<u64>,
        /// Accept the backup of a cluster with a different cluster secret.
        #[arg(long)]
        other_cluster: bool,
        /// Skip the check for free space on the metadata servers.
        #[arg(long)]
        skip_space_check: bool,
    },
    /// Search all disks for the blocks that files lack, as a restore does. It erases nothing, and
    /// pauses garbage collection for a day. Exits with 3 if files remain incomplete.
    Relink,
    /// Count orphaned blocks, to which no file refers, such as those newer than a restored backup.
    Sweep {
        /// Free the orphaned blocks. Clients may keep writing.
        #[arg(long)]
        yes: bool,
    },
    /// Check that the replicas of each group are identical, or that a backup is intact and matches
    /// the cluster. Exits with 4 if not.
    Verify {
        /// The backup directory. Without it, compare the replicas.
        dir: Option<PathBuf>,
        /// The number of the image [default: the newest].
        #[arg(long, value_name = "NUMBER", requires = "dir")]
        image: Option<u64>,
    },
}

impl MetaArgs {
    pub(super) const fn needs_no_operator(&self) -> bool {
        matches!(
            self.verb,
            MetaVerb::Clock(ClockVerb::Status) | MetaVerb::Upgrade(UpgradeVerb::Status)
        )
    }

    pub(super) async fn run(self, session: &CommandSession) -> VerbResult {
        let (options, format) = (&session.options, session.options.format());
        if options.cluster_secret_file.is_none() && !self.needs_no_operator() {
            return Err(AdminError::NeedsClusterSecret.into());
        }
        let group_timeout = self.group_timeout;
        let connect = async |retry_for| {
            let begin = Instant::now();
            let mut admin = loop {
                match session.connect_admin().await {
                    Ok(admin) => break admin,
                    Err(failure) if begin.elapsed() >= retry_for => return Err(failure),
                    Err(_) => tokio::time::sleep(RECONNECT_INTERVAL).await,
                }
            };
            admin.group_timeout = group_timeout;
            Ok(admin)
        };
        match self.verb {
            MetaVerb::Replicas(verb) => verb.run(&connect(Duration::ZERO).await?, format).await,
            MetaVerb::Backups(verb) => verb.run(&connect(Duration::ZERO).await?, format).await,
            MetaVerb::Clock(verb) => verb.run(&session.connect_admin().await?, format).await,
            MetaVerb::Upgrade(verb) => verb.run(&session.connect().await?.client, format).await,
            MetaVerb::Recover { yes } => {
                let recovery = QuorumRecovery::plan(&connect_without_leader(options)?).await?;
                if !yes {
                    return format.print(&recovery.preview());
                }
                let narrate = |step: &dyn Display| format.print_step(step);
                let report = recovery.apply(connect(group_timeout), &narrate).await?;
                format.print_with_status(&report, report.verdict().into())
            }
        }
    }
}

impl ReplicaVerb {
    async fn run(self, admin: &AdminSession, format: OutputFormat) -> VerbResult {
        let client = &admin.client;
        let crowding = |route: &RouteArgs| match route.fewer_hosts {
            true => HostCrowding::Allowed,
            false => HostCrowding::Refused,
        };
        let receipt = match self {
            Self::Status { group } => {
                let report = replicas::fetch_replicas(client, group).await?;
                return format.print_with_status(&report, report.verdict().into());
            }
            Self::Transfer { group, node } => {
                replicas::transfer_leadership(client, group, node).await
            }
            Self::Move { group, route } => {
                let RouteArgs { from, to, .. } = route;
                replicas::move_replica(admin, Move { group, from, to }, crowding(&route)).await
            }
            Self::Replace(route) => {
                let RouteArgs { from, to, .. } = route;
                let replacement = replicas::ProcessReplacement { from, to };
                replicas::replace_process(admin, replacement, crowding(&route)).await
            }
            Self::Balance { dry_run } => {
                replicas::balance_replicas(admin, run_mode(!dry_run)).await
            }
        };
        format.print(&receipt?)
    }
}

impl BackupVerb {
    async fn run(self, admin: &AdminSession, format: OutputFormat) -> VerbResult {
        match self {
            Self::Backup { dir, keep } => {
                let report = backup::take_backup(admin, &dir, keep).await?;
                let status = format.print(&report)?;
                report.failure.map_or(Ok(status), |error| Err(error.into()))
            }
            Self::Restore {
                dir,
                image,
                other_cluster,
                skip_space_check,
            } => {
                let options = backup::RestoreOptions {
                    image,
                    allow_other_cluster: other_cluster,
                    skip_space_check,
                };
                let report = backup::restore_backup(admin, &dir, options).await?;
                format.print_with_status(&report, report.verdict().into())
            }
            Self::Relink => {
                let report = backup::relink_files(admin).await?;
                format.print_with_status(&report, report.verdict().into())
            }
            Self::Sweep { yes } => format.print(&backup::sweep_blocks(admin, run_mode(yes)).await?),
            Self::Verify { dir, image } => {
                if let Some(dir) = dir {
                    let report = backup::verify_backup(admin, &dir, image).await?;
                    return format.print_with_status(&report, report.verdict().into());
                }
                let report = replicas::compare_replicas(admin).await?;
                format.print_with_status(&report, report.verdict().into())
            }
        }
    }
}

/// Parses the name of a group as [`GroupId`] shows it, or the number of a shard.
fn parse_group(text: &str) -> Result<GroupId, &'static str> {
    let shard = text.strip_prefix("shard-").unwrap_or(text).parse::<u8>();
    match (text, shard) {
        ("cdc", _) => Ok(GroupId::CDC),
        ("registry", _) => Ok(GroupId::REGISTRY),
        (_, Ok(number)) => Ok(GroupId(number.into())),
        (_, Err(_)) => Err("expected shard-000 to shard-255, cdc or registry"),
    }
}

fn parse_node(text: &str) -> Result<NodeId, &'static str> {
    let node = text.parse().ok().filter(|it| replicas::has_replicas(*it));
    node.ok_or("expected a metadata server, such as shard0, cdc1 or shuckle2")
}

/// Accepts a metadata server or a collector.
fn parse_replaceable(text: &str) -> Result<NodeId, &'static str> {
    match text.parse::<NodeId>() {
        Ok(node) if node.role() == ProcessRole::Gc => Ok(node),
        _ => parse_node(text).or(Err("expected a name such as shard0, cdc1, shuckle2 or gc0")),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn process_names_round_trip() {
        for group in [GroupId(0), GroupId(255), GroupId::CDC, GroupId::REGISTRY] {
            assert_eq!(parse_group(&group.to_string()), Ok(group));
        }
        assert_eq!(parse_group("7"), Ok(GroupId(7)));
        assert!(parse_group("shard-256").is_err() && parse_group("").is_err());
        for node in [
            NodeId::new(ProcessRole::Shard, 3),
            NodeId::new(ProcessRole::Registry, 0),
        ] {
            assert_eq!(parse_node(&node.to_string()), Ok(node));
        }
        assert!(parse_node("blocks0").is_err() && parse_node("shard").is_err());
    }
}
