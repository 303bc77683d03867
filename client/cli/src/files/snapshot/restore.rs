//! The verbs `eggscli snapshot restore` and `eggscli snapshot clone`.

use std::cell::Cell;
use std::ffi::OsString;
use std::fmt::{self, Display};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_admin::format::size::show_size;
use eggs_client::{EntryPath, PathContext as _};
use eggs_proto::Name;
use eggs_sync::{EntryAction, SyncCounts, SyncEvent, Synchronizer};
use serde::Serialize;

use super::{find_snapshot, resolve_frozen, snapshot_name};
use crate::context::{VerbContext, advise_identities, parse_relative, show_path, watch_signals};
use crate::failure::{ExitStatus, VerbFailure};
use crate::files::copying::{check_failures, print_plan};
use crate::files::paths::nonempty_path;
use crate::output::VerbResult;
use crate::progress::search_bar;

/// Make a directory equal to one of its snapshots, without copying content. Only the entries that
/// differ change. Replaced and removed files become old versions. Repeating an interrupted command
/// resumes it.
#[derive(Debug, clap::Args)]
pub(crate) struct RestoreArgs {
    /// Only list what would be added (+), removed (-) or modified (M).
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// The directory.
    #[arg(value_parser = nonempty_path())]
    dir: OsString,
    /// The snapshot.
    #[arg(value_parser = snapshot_name())]
    name: Name,
    /// Restore only this file or directory. The path is relative to DIR.
    #[arg(value_parser = nonempty_path())]
    path: Option<OsString>,
}

/// Make a new, writable directory from a snapshot, without copying content. It appears whole or
/// not at all.
#[derive(Debug, clap::Args)]
pub(crate) struct CloneArgs {
    /// DIR NAME TARGET: a directory, its snapshot, and the new directory. Or SOURCE TARGET, where
    /// SOURCE is a directory in a snapshot, such as /data/.snapshots/monday/train.
    #[arg(required = true, num_args = 2..=3, value_name = "ARG", value_parser = nonempty_path())]
    operands: Vec<OsString>,
}

#[derive(Serialize)]
#[serde(transparent)]
struct RestoreSummary(SyncCounts);

impl Display for RestoreSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.0;
        write!(
            f,
            "created {}, changed {}, ",
            counts.created, counts.changed
        )?;
        write!(
            f,
            "removed {} and kept {}",
            counts.removed, counts.unchanged
        )?;
        let [shared, copied] = [counts.shared_bytes, counts.copied_bytes].map(show_size);
        write!(f, " entries; {shared} shared, {copied} copied")
    }
}

pub(super) async fn restore_snapshot(context: &VerbContext, args: RestoreArgs) -> VerbResult {
    let only = args.path.as_deref().map(parse_relative).transpose()?;
    let info = find_snapshot(context, &args.dir, &args.name, "restore").await?;
    let work = async |restorer: Synchronizer<'_>| {
        let restorer = Synchronizer {
            only: &only.unwrap_or_default(),
            ..restorer
        };
        Box::pin(restorer.restore_tree(
            &context.client,
            info.id.root,
            (info.id.tree, Path::new(&args.dir)),
        ))
        .await
    };
    if args.dry_run {
        return print_plan(context.format, work).await;
    }
    let (bar, has_changed) = (search_bar(), Cell::new(false));
    let restorer = Synchronizer {
        on_event: &|event| {
            if let SyncEvent::Entry(action, _) = event {
                bar.inc(1);
                has_changed.set(has_changed.get() || action != EntryAction::Keep);
            }
        },
        on_failure: &|error| {
            bar.suspend(|| VerbFailure::from(error).print());
            Ok(())
        },
        ..Synchronizer::default()
    };
    let restored = work(restorer).await;
    bar.finish_and_clear();
    match restored.map_err(VerbFailure::from) {
        Err(failure) if has_changed.get() => {
            failure.print();
            let sentence = "the restore is incomplete; correct the error, then repeat the command";
            Err(VerbFailure::new(ExitStatus::Partly, sentence))
        }
        restored => {
            let counts = restored?;
            check_failures(counts).and(context.format.print(&RestoreSummary(counts)))
        }
    }
}

pub(super) async fn clone_snapshot(context: &VerbContext, args: CloneArgs) -> VerbResult {
    let (source, name, path) = match &args.operands[..] {
        [dir, name, target] => (dir, Some(&**name), target),
        [source, target] => (source, None, target),
        _ => return Err(VerbFailure::usage("give DIR NAME TARGET, or SOURCE TARGET")),
    };
    let (source, _) = resolve_frozen(context, source, name, "clone").await?;
    let new = context.client.parent_of(path.as_bytes()).await;
    let new = new.with_path("create", path)?;
    let target = EntryPath {
        dir: new.dir,
        name: new.name,
        path: path.into(),
    };
    let bar = search_bar();
    let restorer = Synchronizer {
        on_event: &|event| bar.inc(matches!(event, SyncEvent::Entry(..)).into()),
        ..Synchronizer::default()
    };
    let (mut first, mut second) = (watch_signals()?, watch_signals()?);
    let cloning = restorer.clone_tree(&context.client, source, &target, async {
        first().await;
        bar.suspend(|| eprintln!("eggscli: removing the unfinished clone; Ctrl-C leaves it"));
    });
    let cloned = tokio::select! {
        cloned = Box::pin(cloning) => cloned?,
        () = async { second().await; second().await } => None,
    };
    bar.finish_and_clear();
    let sentence = format!("interrupted; {} was not made", show_path(path));
    let counts = cloned.ok_or_else(|| VerbFailure::new(ExitStatus::Failed, sentence))?;
    advise_identities(&show_path(path));
    context.format.print(&RestoreSummary(counts))
}
