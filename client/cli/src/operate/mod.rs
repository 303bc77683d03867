//! The verbs that operate the cluster, one per file. [`eggs_admin`] does their work.

mod audit;
mod authority;
mod bench;
mod clock;
mod dashboard;
mod disk;
mod fsck;
mod gc;
mod identity;
mod meta;
mod mirror;
mod secret;
mod status;
mod upgrade;
pub(crate) mod values;

use crate::args::SecretUse;
use crate::context::CommandSession;
use crate::output::VerbResult;
use eggs_admin::reports::load::LoadReport;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum OperatorVerb {
    /// Check the metadata while the file system is in use. Exits with 4 if inconsistencies remain.
    Fsck(fsck::FsckArgs),
    /// List disks, set their state, or drain them.
    #[command(subcommand)]
    Disk(disk::DiskVerb),
    /// Show and control background work: repair, balancing, scrubbing, garbage collection and
    /// conversion.
    #[command(subcommand)]
    Gc(gc::GcVerb),
    /// Show the cluster's health and usage, and the processes and disks in trouble. --json lists
    /// all of them. Exits with 4 unless it is healthy.
    Status,
    /// Show who causes the load: the busiest hosts, users, programs and directories.
    ///
    /// It needs the cluster secret. The servers report every ten seconds. `watch eggscli top`
    /// follows them.
    Top {
        /// The number of rows in each list.
        #[arg(short = 'n', long, default_value = "5")]
        count: std::num::NonZeroUsize,
    },
    Bench(bench::BenchArgs),
    /// Manage, back up and recover the replicas of the metadata, finish upgrades, and check
    /// clocks. Most of this needs the cluster secret.
    Meta(meta::MetaArgs),
    /// Copy snapshots to another cluster or to an S3 bucket, or restore them from a bucket. Sends
    /// only what the target lacks, and resumes after an interruption.
    Mirror(Box<mirror::MirrorArgs>),
    /// Manage identities, secrets, sign-in and the audit log.
    #[command(subcommand)]
    Access(AccessVerb),
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum AccessVerb {
    /// Print a single-use sign-in code for the dashboard, valid for ten minutes. With the cluster
    /// secret, the session gets operator rights.
    SignIn(dashboard::SignInArgs),
    /// Manage the tokens with which Prometheus and scripts read metrics and status. Needs the
    /// cluster secret.
    #[command(subcommand)]
    MetricsToken(dashboard::MetricsTokenVerb),
    /// Create and inspect the secret files of servers and clients.
    #[command(subcommand)]
    Secret(secret::SecretVerb),
    /// Admit hosts, revoke credentials, and rotate the certificate authority. Needs the cluster
    /// secret.
    #[command(subcommand)]
    Authority(authority::AuthorityVerb),
    /// Give restricted clients access to parts of the file system. Needs the cluster secret.
    #[command(subcommand)]
    Identity(identity::IdentityVerb),
    /// Configure and read the audit log, which records who changed files in selected directories.
    #[command(subcommand)]
    Audit(audit::AuditVerb),
}

impl OperatorVerb {
    pub(crate) fn secret_use(&self) -> SecretUse {
        match self {
            Self::Mirror(args) if args.prunes_own_cluster() => SecretUse::Optional,
            Self::Meta(args) if args.needs_no_operator() => SecretUse::Unused,
            Self::Status
            | Self::Access(AccessVerb::Secret(_))
            | Self::Mirror(_)
            | Self::Fsck(fsck::FsckArgs { fix: false, .. })
            | Self::Disk(disk::DiskVerb::List)
            | Self::Gc(gc::GcVerb::Status | gc::GcVerb::Damaged(_))
            | Self::Access(AccessVerb::Audit(audit::AuditVerb::Show)) => SecretUse::Unused,
            Self::Bench(_) | Self::Meta(_) | Self::Access(AccessVerb::SignIn(_)) => {
                SecretUse::Optional
            }
            Self::Fsck(_) | Self::Disk(_) | Self::Gc(_) | Self::Top { .. } | Self::Access(_) => {
                SecretUse::Required
            }
        }
    }

    pub(crate) async fn run(self, session: &CommandSession) -> VerbResult {
        let (admin, format) = (session.connect_admin(), session.options.format());
        match self {
            // These four can work without a leader of the registry.
            Self::Access(AccessVerb::Secret(verb)) => verb.run(&session.options).await,
            Self::Status => status::run(session).await,
            Self::Meta(args) => Box::pin(args.run(session)).await,
            Self::Mirror(args) => Box::pin(args.run(session)).await,
            Self::Bench(args) => Box::pin(bench::run(session, args)).await,
            Self::Fsck(args) => args.run(&admin.await?.client, format).await,
            Self::Disk(verb) => verb.run(&admin.await?, format).await,
            Self::Gc(verb) => verb.run(&admin.await?, format).await,
            Self::Access(AccessVerb::Audit(verb)) => verb.run(&admin.await?.client, format).await,
            Self::Top { count } => {
                format.print(&LoadReport::fetch(&admin.await?.client, count.get()).await?)
            }
            Self::Access(AccessVerb::SignIn(args)) => args.run(&admin.await?.client, format).await,
            Self::Access(AccessVerb::MetricsToken(verb)) => {
                verb.run(&admin.await?.client, format).await
            }
            Self::Access(AccessVerb::Authority(verb)) => verb.run(&admin.await?, format).await,
            Self::Access(AccessVerb::Identity(verb)) => {
                verb.run(&admin.await?.client, format).await
            }
        }
    }
}
