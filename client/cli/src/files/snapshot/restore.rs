//! The verbs `eggscli snapshot restore` and `eggscli snapshot clone`.

use std::ffi::OsString;
use std::fmt::{self, Display};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use eggs_admin::format::size::show_size;
use eggs_admin::reports::snapshot::{DifferenceKind, PathDifference};
use eggs_client::snapshot::{RestoreAction, RestoreCounts, RestoreRequest, SnapshotRestorer};
use eggs_client::{EntryPath, PathContext as _, RunMode};
use eggs_proto::Name;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

use super::{find_snapshot, resolve_frozen, snapshot_name};
use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::files::paths::nonempty_path;
use crate::output::{ListingPrinter, VerbOutput, VerbResult};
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
struct RestoreSummary(RestoreCounts);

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
    let only = args.path.as_ref().map(parse_relative).transpose()?;
    let info = find_snapshot(context, &args.dir, &args.name, "restore").await?;
    let request = RestoreRequest {
        source: info.id.root,
        target: info.id.tree,
        path: Path::new(&args.dir),
        only: only.as_deref().unwrap_or_default(),
        mode: RunMode::Do,
    };
    if args.dry_run {
        return Box::pin(print_plan(context, request)).await;
    }
    let (bar, has_changed) = (search_bar(), AtomicBool::new(false));
    let restorer = SnapshotRestorer {
        client: &context.client,
        on_entry: &|action, _| {
            bar.inc(1);
            has_changed.fetch_or(action != RestoreAction::Keep, Ordering::Relaxed);
        },
    };
    let restored = Box::pin(restorer.restore_tree(request)).await;
    bar.finish_and_clear();
    match restored.map_err(VerbFailure::from) {
        Err(failure) if has_changed.into_inner() => {
            failure.print();
            let sentence = "the restore is incomplete; correct the error, then repeat the command";
            Err(VerbFailure::new(ExitStatus::Partly, sentence))
        }
        restored => context.format.print(&RestoreSummary(restored?)),
    }
}

async fn print_plan(context: &VerbContext, request: RestoreRequest<'_>) -> VerbResult {
    let (output, bar) = VerbOutput::for_search();
    let printer = Mutex::new(Ok(ListingPrinter::new(context.format, output)));
    let on_entry = |action, path: &Path| {
        bar.inc(1);
        let change = match action {
            RestoreAction::Keep => return,
            RestoreAction::Create => DifferenceKind::Added,
            RestoreAction::Change => DifferenceKind::Changed,
            RestoreAction::Remove => DifferenceKind::Removed,
        };
        let line = PathDifference::new(change, path.as_os_str().as_bytes());
        let mut printer = printer.lock();
        if let Ok(Err(failure)) = printer.as_mut().map(|it| it.print_item(&line)) {
            *printer = Err(failure);
        }
    };
    let restorer = SnapshotRestorer {
        client: &context.client,
        on_entry: &on_entry,
    };
    let mode = RunMode::Plan;
    let planning = restorer.restore_tree(RestoreRequest { mode, ..request });
    planning.await?;
    bar.finish_and_clear();
    printer.into_inner()?.finish()
}

/// Splits a path that must stay below the directory.
fn parse_relative(path: &OsString) -> Result<Vec<Name>, VerbFailure> {
    let parts = path.as_bytes().split(|byte| *byte == b'/');
    let parts = parts.filter(|part| !matches!(*part, b"" | b"."));
    let names = parts.map(Name::new).collect::<Result<_, _>>().ok();
    let names = names.filter(|_| Path::new(path).is_relative());
    names.ok_or_else(|| {
        let path = show_path(path);
        VerbFailure::usage(format!(
            "{path} is not a path within DIR; give one such as train/a.bin"
        ))
    })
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
    let restorer = SnapshotRestorer {
        client: &context.client,
        on_entry: &|_, _| bar.inc(1),
    };
    let (mut first, mut second) = (watch_signals()?, watch_signals()?);
    let cloning = restorer.clone_tree(source, &target, async {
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
    context.format.print(&RestoreSummary(counts))
}

/// Returns a function that waits for the next SIGINT or SIGTERM. These no longer end the process.
fn watch_signals() -> Result<impl AsyncFnMut(), VerbFailure> {
    let watch = |kind| signal(kind).map_err(|error| VerbFailure::local("watch", "signals", &error));
    let mut interrupt = watch(SignalKind::interrupt())?;
    let mut terminate = watch(SignalKind::terminate())?;
    Ok(async move || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}
