//! One verb per file.

mod audit;
mod authority;
mod cat;
mod clock;
mod convert;
mod cp;
mod damaged;
mod dashboard;
mod disk;
mod drain;
mod du;
mod find;
pub(crate) mod fsck;
mod gc;
mod get;
mod get_tree;
mod history;
mod identity;
mod ln;
mod ls;
mod mkdir;
mod mv;
mod policy;
mod policy_list;
mod purge;
mod put;
mod put_tree;
mod quota;
mod retention;
mod rm;
mod scrub;
mod secret;
mod snapshots;
mod stat;
mod status;
mod sync;
mod transient_files;
mod tree;
mod undelete;
mod upgrade;
mod write;
mod xattr;

pub(crate) use damaged::{names_json, show_names};

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_proto::ClusterMap;

use crate::access::connect;
use crate::args::{Args, CliVerb};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::meta::recover::{self, ChangeIntent};
use crate::meta::{self, MetaVerb};
use crate::output::OutputFormat;
use crate::request_trace::CommandTrace;
pub(crate) use authority::AuthorityVerb;
pub(crate) use secret::SecretVerb;

/// Longest wait for data that is being written to the disk cache.
const CACHE_SETTLES: Duration = Duration::from_secs(1);

/// Runs a verb.
pub(crate) async fn run(args: Args) -> Result<ExitStatus, VerbFailure> {
    let format = if args.json {
        OutputFormat::Json
    } else {
        OutputFormat::Text
    };
    if let CliVerb::Secret(verb) = &args.verb {
        return secret::run(&args, format, verb).await; // before there is a cluster
    }
    if let CliVerb::Kernel(verb) = &args.verb {
        return Box::pin(crate::kernel::run(&args, format, verb)).await;
    }
    let (trace, request) = CommandTrace::begin(args.trace);
    let (began, mut map) = (Instant::now(), Arc::default());
    let done = request.scope(run_connected(args, format, &mut map)).await;
    trace.print(&map, began.elapsed(), format);
    done
}

/// Runs a verb that needs the cluster. Leaves the cluster map in `map`.
async fn run_connected(
    args: Args,
    format: OutputFormat,
    map: &mut Arc<ClusterMap>,
) -> Result<ExitStatus, VerbFailure> {
    if let CliVerb::Meta {
        verb: MetaVerb::Recover { apply },
        ..
    } = args.verb
    {
        return recover::run(&args, format, ChangeIntent::of(apply)).await;
    }
    let client = match connect(&args).await {
        Err(failure) if matches!(args.verb, CliVerb::Status) => {
            return status::run_without_leader(&args, format, failure).await;
        }
        connected => connected?,
    };
    if let CliVerb::Identity(verb) = &args.verb {
        return identity::run(&client, format, verb).await;
    }
    let context = &VerbContext::of(&args, client, format);
    let done = act(context, args.verb).await;
    if let Some(cache) = context.client.cache() {
        cache.settle(CACHE_SETTLES).await;
    }
    *map = context.client.map();
    done
}

async fn act(context: &VerbContext, verb: CliVerb) -> Result<ExitStatus, VerbFailure> {
    match verb {
        CliVerb::Ls { long, path } => {
            let detail = if long {
                ls::ListDetail::Long
            } else {
                ls::ListDetail::Names
            };
            ls::run(context, &path, detail).await
        }
        CliVerb::Cat { version, paths } => cat::run(context, &paths, version).await,
        CliVerb::Put {
            recursive: true,
            delete,
            local,
            path,
            ..
        } => put_tree::run(context, &local, &path, delete.into()).await,
        CliVerb::Put { local, path, .. } | CliVerb::CopyInto { path, local } => {
            put::run(context, &local, &path).await
        }
        CliVerb::Get {
            recursive: true,
            delete,
            path,
            local,
            ..
        } => get_tree::run(context, &path, &local, delete.into()).await,
        CliVerb::Get {
            version,
            path,
            local,
            ..
        } => get::run(context, &path, version, &local).await,
        CliVerb::Sync {
            delete,
            source,
            target,
        } => sync::run(context, (&source, &target), delete.into()).await,
        CliVerb::Cp {
            recursive,
            source,
            target,
        } => cp::run(context, (&source, &target), recursive).await,
        CliVerb::Find {
            name,
            kind,
            size_min,
            since,
            path,
        } => {
            let wanted = find::FindFilter {
                name,
                kind,
                size_min,
                since,
            };
            find::run(context, &path, &wanted).await
        }
        CliVerb::Tree { depth, path } => tree::run(context, &path, depth).await,
        CliVerb::Write {
            path,
            text,
            newline,
        } => write::run(context, &path, text, newline.into()).await,
        CliVerb::Mkdir { parents, paths } => mkdir::run(context, &paths, parents.into()).await,
        CliVerb::Rm {
            recursive,
            force,
            paths,
        } => {
            let options = rm::RemoveOptions { recursive, force };
            rm::run(context, &paths, options).await
        }
        CliVerb::Mv {
            no_clobber,
            exchange,
            source,
            target,
        } => {
            let replace = mv::replace(no_clobber, exchange);
            mv::run(context, &source, &target, replace).await
        }
        CliVerb::Stat { dereference, path } => stat::run(context, &path, dereference).await,
        CliVerb::Ln {
            symbolic,
            target,
            path,
        } => ln::run(context, &target, &path, symbolic).await,
        CliVerb::Policy(verb) => policy::run(context, verb).await,
        CliVerb::SignIn(arguments) => dashboard::print_code(context, arguments).await,
        CliVerb::MetricsToken(verb) => dashboard::manage_tokens(context, verb).await,
        CliVerb::Retention(verb) => retention::run(context, verb).await,
        CliVerb::Quota(verb) => quota::run(context, verb).await,
        // Not reached: see above.
        CliVerb::Kernel(_) | CliVerb::Secret(_) | CliVerb::Identity(_) => Ok(ExitStatus::Fine),
        CliVerb::Authority(verb) => authority::run(&context.client, context.format, &verb).await,
        CliVerb::Xattr(verb) => xattr::run(context, verb).await,
        CliVerb::Snapshots { path } => snapshots::run(context, &path).await,
        CliVerb::History { path } => history::run(context, &path).await,
        CliVerb::Undelete {
            recursive,
            name,
            version,
            deleted_after,
            replace,
            dry_run,
            path,
        } => {
            let options = undelete::UndeleteOptions {
                depth: undelete::UndeleteDepth::of(recursive),
                name,
                version,
                deleted_after,
                replace: undelete::replace(replace),
                intent: undelete::intent(dry_run),
            };
            undelete::run(context, &path, options).await
        }
        CliVerb::TransientFiles => transient_files::run(context).await,
        CliVerb::Fsck {
            shard,
            dry_run,
            repair,
            ..
        } => fsck::run(context, shard, fsck::mode(dry_run, repair)).await,
        CliVerb::Du { path } => du::run(context, &path).await,
        CliVerb::Disk(verb) => disk::run(context, verb).await,
        CliVerb::Gc(verb) => gc::run(context, verb).await,
        CliVerb::Audit(verb) => audit::run(context, verb).await,
        CliVerb::Status => status::run(context).await,
        CliVerb::Clock(verb) => clock::run(context, verb).await,
        CliVerb::Upgrade(verb) => upgrade::run(context, verb).await,
        CliVerb::Meta { verb, .. } => meta::run(context, verb).await,
    }
}
