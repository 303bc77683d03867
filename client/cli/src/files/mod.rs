//! The verbs that work with files and directories, one per file.

mod cat;
mod copying;
mod cp;
pub(crate) mod digest;
mod du;
mod find;
mod get;
mod history;
mod ls;
mod mkdir;
mod mv;
mod paths;
mod policy;
mod purge;
mod put;
mod quota;
mod retention;
mod rm;
pub(crate) mod snapshot;
mod stat;
mod transient_files;
mod tree;
mod undelete;
mod unused;
mod write;
mod xattr;

use crate::args::SecretUse;
use crate::context::VerbContext;
use crate::output::VerbResult;
use quota::QuotaVerb;

// The help text of a verb is the comment of its arguments.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum FileVerb {
    Ls(ls::ListArgs),
    Cat(cat::CatArgs),
    Put(put::PutArgs),
    Get(get::GetArgs),
    Cp(cp::CopyArgs),
    Find(find::FindArgs),
    #[command(alias = "echo_into")]
    Write(write::WriteArgs),
    Mkdir(mkdir::MkdirArgs),
    Rm(rm::RemoveArgs),
    Mv(mv::MoveArgs),
    Stat(stat::StatArgs),
    #[command(subcommand)]
    Policy(policy::PolicyVerb),
    #[command(subcommand)]
    Retention(retention::RetentionVerb),
    #[command(subcommand)]
    Quota(QuotaVerb),
    #[command(subcommand)]
    Xattr(xattr::XattrVerb),
    History(history::HistoryArgs),
    Undelete(undelete::UndeleteArgs),
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotVerb),
    Du(du::UsageArgs),
    /// List unpublished files: those being written, drafts, and abandoned ones.
    #[command(alias = "transient_files")]
    TransientFiles,
    #[command(name = "copy_into", alias = "copy-into")]
    CopyInto(put::CopyIntoArgs),
}

impl FileVerb {
    pub(crate) const fn secret_use(&self) -> SecretUse {
        match self {
            Self::Retention(_) => SecretUse::Required,
            Self::Quota(QuotaVerb::Set(_) | QuotaVerb::Clear { .. }) => SecretUse::Required,
            Self::Policy(verb) => verb.secret_use(),
            // Only an operator removes a directory with a retention lock or an audit.
            Self::Rm(args) if args.recursive => SecretUse::Optional,
            Self::Snapshot(
                snapshot::SnapshotVerb::Create(_) | snapshot::SnapshotVerb::Delete { .. },
            ) => SecretUse::Optional,
            _ => SecretUse::Unused,
        }
    }

    /// Returns true if the files that it reads count as used. A digest reads them only to check.
    pub(crate) const fn uses_files(&self) -> bool {
        use snapshot::SnapshotVerb::{Create, Diff, Digest};
        !matches!(self, Self::Snapshot(Create(_) | Diff(_) | Digest(_)))
    }

    pub(crate) async fn run(self, context: &VerbContext) -> VerbResult {
        match self {
            Self::Ls(args) => ls::run(context, args).await,
            Self::Cat(args) => cat::run(context, args).await,
            Self::Put(args) => put::run(context, args).await,
            Self::Get(args) => get::run(context, args).await,
            Self::Cp(args) => cp::run(context, args).await,
            Self::Find(args) => find::run(context, args).await,
            Self::Write(args) => write::run(context, args).await,
            Self::Mkdir(args) => mkdir::run(context, args).await,
            Self::Rm(args) => rm::run(context, args).await,
            Self::Mv(args) => mv::run(context, args).await,
            Self::Stat(args) => stat::run(context, args).await,
            Self::Policy(args) => policy::run(context, args).await,
            Self::Retention(args) => retention::run(context, args).await,
            Self::Quota(args) => quota::run(context, args).await,
            Self::Xattr(args) => xattr::run(context, args).await,
            Self::History(args) => history::run(context, args).await,
            Self::Undelete(args) => undelete::run(context, args).await,
            Self::Snapshot(verb) => Box::pin(snapshot::run(context, verb)).await,
            Self::Du(args) => du::run(context, args).await,
            Self::TransientFiles => transient_files::run(context).await,
            Self::CopyInto(args) => put::run(context, args.into()).await,
        }
    }
}
