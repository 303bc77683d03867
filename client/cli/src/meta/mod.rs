//! `meta`: shows and changes the replicas of the metadata. It sends requests as a server, so it
//! needs the cluster secret.

mod args;
mod ask;
mod backup;
mod balance;
mod changes;
mod group_progress;
mod grow_back;
pub(crate) mod recover;
mod spread;
mod status;
mod view;

use eggs_cluster::moves::Move;

use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use backup::{OtherCluster, TightDisks};
use changes::{ChangeIntent, HostCrowding};

pub use args::MetaVerb;
pub(crate) use ask::needs_secret;

/// Runs a verb.
pub(crate) async fn run(context: &VerbContext, verb: MetaVerb) -> Result<ExitStatus, VerbFailure> {
    match verb {
        MetaVerb::Status { group } => status::run(context, group).await,
        MetaVerb::Transfer { group, node } => changes::transfer(context, group, node).await,
        MetaVerb::Move {
            group,
            from,
            to,
            fewer_hosts,
        } => {
            let wanted = Move { group, from, to };
            changes::move_one(context, wanted, HostCrowding::of(fewer_hosts)).await
        }
        MetaVerb::Replace {
            old,
            new,
            fewer_hosts,
        } => changes::replace(context, (old, new), HostCrowding::of(fewer_hosts)).await,
        MetaVerb::Balance { apply, .. } => changes::balance(context, ChangeIntent::of(apply)).await,
        MetaVerb::Recover { .. } => Ok(ExitStatus::Fine), // not reached: it connects by itself
        MetaVerb::Backup { dir, keep } => backup::take(context, &dir, keep).await,
        MetaVerb::Restore {
            dir,
            image,
            other_cluster,
            little_space,
        } => {
            let other = if other_cluster {
                OtherCluster::Allowed
            } else {
                OtherCluster::Refused
            };
            let tight = if little_space {
                TightDisks::Allowed
            } else {
                TightDisks::Refused
            };
            backup::restore(context, &dir, image, (other, tight)).await
        }
        MetaVerb::Relink => backup::run_relink(context).await,
        MetaVerb::Sweep { apply: true } => backup::sweep(context, ChangeIntent::Do).await,
        MetaVerb::Sweep { apply: false } => backup::sweep(context, ChangeIntent::Tell).await,
        MetaVerb::Verify {
            dir: Some(dir),
            image,
        } => backup::verify(context, &dir, image).await,
        MetaVerb::Verify { dir: None, .. } => backup::compare(context).await,
    }
}
