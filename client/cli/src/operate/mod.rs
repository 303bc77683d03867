//! The verbs that operate the cluster, one per file.

use std::time::Duration;

use clap::Subcommand;

use crate::args::SecretUse;
use crate::context::CommandSession;
use crate::failure::{ExitStatus, VerbFailure};
use crate::meta::recover::{self, ChangeIntent};
use crate::meta::{self, MetaVerb};
use crate::verbs::args::{
    AuditVerb, ClockVerb, DiskVerb, GcVerb, IdentityVerb, MetricsTokenVerb, SignInArguments,
    UpgradeVerb,
};
use crate::verbs::authority::{self, AuthorityVerb};
use crate::verbs::secret::{self, SecretVerb};
use crate::verbs::{audit, clock, dashboard, disk, fsck, gc, identity, status, upgrade};

#[derive(Debug, Subcommand)]
pub(crate) enum OperatorVerb {
    /// Check the whole file system while it is in use; exit code 4 if it found damage that it did
    /// not repair.
    Fsck {
        /// Only what this one shard can see by itself.
        #[arg(long, value_name = "NUMBER")]
        shard: Option<u8>,
        /// Say what a repair would do.
        #[arg(long, conflicts_with = "repair")]
        dry_run: bool,
        /// Put right what can be computed from the rest, and give what has no name one in
        /// /lost+found. Look at what --dry-run says first. Needs the cluster secret.
        #[arg(long)]
        repair: bool,
    },
    /// Show disks, set their state, empty them.
    #[command(subcommand)]
    Disk(DiskVerb),
    /// Show, pause and throttle the background work of the garbage collectors.
    #[command(subcommand)]
    Gc(GcVerb),
    /// Log every change below some directories, with the client that made it.
    #[command(subcommand)]
    Audit(AuditVerb),
    /// Show the cluster's health, processes and disks; exit code 4 unless it is healthy.
    Status,
    /// Find wrong clocks, and repair the dates that they have left.
    #[command(subcommand)]
    Clock(ClockVerb),
    /// Follow an upgrade of the servers, and finish it.
    #[command(subcommand)]
    Upgrade(UpgradeVerb),
    /// Look after the replicas of the metadata. Needs the cluster secret.
    Meta {
        /// Seconds to wait for one group to be moved.
        #[arg(long, value_name = "SECONDS", default_value_t = 600, global = true)]
        patience: u64,
        /// What to do.
        #[command(subcommand)]
        verb: MetaVerb,
    },
    /// Print a code with which a browser signs in to the dashboard, once and within ten minutes.
    SignIn(SignInArguments),
    /// Let Prometheus and scripts read metrics and status. Needs the cluster secret.
    #[command(subcommand)]
    MetricsToken(MetricsTokenVerb),
    /// Make and show the secret files of processes and clients.
    #[command(subcommand)]
    Secret(SecretVerb),
    /// Admit hosts, revoke credentials, and replace the authority. Needs the cluster secret.
    #[command(subcommand)]
    Authority(AuthorityVerb),
    /// Give restricted clients access to parts of the file system. Needs the cluster secret.
    #[command(subcommand)]
    Identity(IdentityVerb),
}

impl OperatorVerb {
    pub(crate) const fn secret_use(&self) -> SecretUse {
        match self {
            Self::Status
            | Self::Secret(_)
            | Self::Fsck { repair: false, .. }
            | Self::Disk(DiskVerb::List)
            | Self::Gc(GcVerb::Status | GcVerb::Damaged(_))
            | Self::Audit(AuditVerb::Show)
            | Self::Clock(ClockVerb::Status)
            | Self::Upgrade(UpgradeVerb::Status) => SecretUse::Unused,
            Self::Meta { .. } | Self::SignIn(_) => SecretUse::Optional,
            Self::Fsck { .. }
            | Self::Disk(_)
            | Self::Gc(_)
            | Self::Audit(_)
            | Self::Clock(_)
            | Self::Upgrade(_)
            | Self::MetricsToken(_)
            | Self::Authority(_)
            | Self::Identity(_) => SecretUse::Required,
        }
    }

    pub(crate) async fn run(self, session: &CommandSession) -> Result<ExitStatus, VerbFailure> {
        let (options, format) = (&session.options, session.options.format());
        let context = session.connect();
        match self {
            Self::Secret(verb) => secret::run(options, format, &verb).await,
            Self::Status => match context.await {
                Ok(context) => status::run(&context).await,
                Err(failure) => status::run_without_leader(options, format, failure).await,
            },
            Self::Meta { verb, patience } => {
                let patience = Duration::from_secs(patience);
                if let MetaVerb::Recover { apply } = verb {
                    return recover::run(session, patience, ChangeIntent::of(apply)).await;
                }
                let mut context = context.await?;
                context.patience = patience;
                meta::run(&context, verb).await
            }
            Self::Fsck {
                shard,
                dry_run,
                repair,
            } => fsck::run(&context.await?, shard, fsck::mode(dry_run, repair)).await,
            Self::Identity(verb) => identity::run(&context.await?.client, format, &verb).await,
            Self::Authority(verb) => authority::run(&context.await?.client, format, &verb).await,
            Self::SignIn(arguments) => dashboard::print_code(&context.await?, arguments).await,
            Self::MetricsToken(verb) => dashboard::manage_tokens(&context.await?, verb).await,
            Self::Disk(verb) => disk::run(&context.await?, verb).await,
            Self::Gc(verb) => gc::run(&context.await?, verb).await,
            Self::Audit(verb) => audit::run(&context.await?, verb).await,
            Self::Clock(verb) => clock::run(&context.await?, verb).await,
            Self::Upgrade(verb) => upgrade::run(&context.await?, verb).await,
        }
    }
}
