//! Shows the progress, the failures and the summary of a copy.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fmt;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use clap::builder::{OsStringValueParser, TypedValueParser};
use eggs_admin::format::size::show_size;
use eggs_admin::reports::snapshot::{DifferenceKind, PathDifference};
use eggs_client::{Client, PathError, RunMode};
use eggs_proto::Attributes;
use eggs_sync::{
    ContentCheck, ContentReuse, EntryAction, ExcludePattern, ExtraEntries, NodeRef, PART_BYTES,
    SyncCounts, SyncError, SyncEvent, SyncTarget, Synchronizer,
};
use serde::Serialize;

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{ListingPrinter, OutputFormat, VerbOutput, VerbResult};
use crate::progress::{copy_bar, show_total};

/// Prints the first failures of a recursive verb.
#[derive(Default)]
pub(super) struct FailureLog(AtomicU64);

impl FailureLog {
    const PRINTED_MAX: u64 = 20;

    pub(super) fn print(&self, error: PathError) {
        match self.0.fetch_add(1, Ordering::Relaxed) {
            0..Self::PRINTED_MAX => VerbFailure::from(error).print(),
            Self::PRINTED_MAX => eprintln!("eggscli: further failures are only counted"),
            _ => {}
        }
    }
}

/// The options of all verbs that copy trees.
#[derive(Debug, Default, clap::Args)]
#[group(id = "tree")]
pub(super) struct TreeCopyArgs {
    /// Remove entries of the target that the source lacks. A cluster keeps them as old versions.
    #[arg(long)]
    delete: bool,
    /// Only list what would be added (+), removed (-) or modified (M).
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Neither copy nor remove what matches this pattern of rsync, such as '*.tmp'. A leading `/`
    /// anchors it at the source, and a trailing `/` matches only directories. May be repeated.
    #[arg(long, value_name = "PATTERN", value_parser = exclude_pattern())]
    exclude: Vec<ExcludePattern>,
    /// Compare the content of files, not only their sizes and modification times.
    #[arg(short, long)]
    checksum: bool,
}

fn exclude_pattern() -> impl TypedValueParser<Value = ExcludePattern> {
    OsStringValueParser::new().try_map(|text| ExcludePattern::parse(text.as_bytes()))
}

impl TreeCopyArgs {
    /// The copy of a directory named `name`. A path that ends with `/` is its parent.
    ///
    /// If the source has no name, or the path is the root, the path itself is the copy. Then
    /// `--delete` would remove the entries beside which the user may have expected the copy.
    pub(super) fn choose_target(
        &self,
        path: &OsStr,
        name: Option<&OsStr>,
    ) -> Result<PathBuf, VerbFailure> {
        match name.filter(|_| path != "/") {
            _ if !path.as_bytes().ends_with(b"/") => Ok(path.into()),
            Some(name) => Ok(Path::new(path).join(name)),
            None if self.delete => {
                let path = show_path(path);
                Err(VerbFailure::usage(format!(
                    "--delete would remove all other entries of {path}; write {path}NAME for a \
                     directory in it, or {path}. to make it the copy"
                )))
            }
            None => Ok(path.into()),
        }
    }

    /// Refuses these options for a copy that would ignore them.
    pub(super) fn refuse_for_file(&self) -> Result<(), VerbFailure> {
        if self.delete || self.dry_run || self.checksum || !self.exclude.is_empty() {
            return Err(VerbFailure::usage(
                "--delete, --dry-run, --exclude and --checksum need a directory as the source",
            ));
        }
        Ok(())
    }
}

/// One copy with its progress bar.
pub(super) struct CopyJob<'a> {
    context: &'a VerbContext,
    source: String,
    pub(super) part_bytes: u64,
}

impl<'a> CopyJob<'a> {
    pub(super) fn new(context: &'a VerbContext, source: &OsStr) -> Self {
        Self {
            context,
            source: show_path(source),
            part_bytes: PART_BYTES,
        }
    }

    /// Runs a copy. A terminal shows the remaining time once `total` has counted the source's
    /// bytes.
    pub(super) async fn run_copy<T>(
        &self,
        total: impl Future<Output = Option<u64>> + Send + 'static,
        work: impl AsyncFnOnce(Synchronizer<'_>) -> T,
    ) -> T {
        let bar = copy_bar(self.source.clone(), None);
        if !bar.is_hidden() {
            let bar = bar.downgrade();
            tokio::spawn(async move {
                if let (Some(total @ 1..), Some(bar)) = (total.await, bar.upgrade()) {
                    show_total(&bar, total);
                }
            });
        }
        let copier = Synchronizer {
            reuse: ContentReuse::Conforming,
            part_bytes: self.part_bytes,
            on_event: &|event| {
                if let SyncEvent::Transferred(bytes) | SyncEvent::Skipped(bytes) = event {
                    bar.inc(bytes);
                }
            },
            on_failure: &|error| {
                bar.suspend(|| VerbFailure::from(error).print());
                Ok(())
            },
            ..Synchronizer::default()
        };
        Box::pin(work(copier)).await
    }

    /// Copies a tree, and prints the summary or the plan.
    pub(super) async fn copy_tree(
        &self,
        args: &TreeCopyArgs,
        total: impl Future<Output = Option<u64>> + Send + 'static,
        (source, from): (NodeRef, &Path),
        (target, to): (SyncTarget, &Path),
    ) -> VerbResult {
        let (format, delete) = (self.context.format, args.delete);
        let work = async |copier: Synchronizer<'_>| {
            let copier = Synchronizer {
                extra: if delete {
                    ExtraEntries::Remove
                } else {
                    ExtraEntries::Keep
                },
                check: if args.checksum {
                    ContentCheck::Bytes
                } else {
                    ContentCheck::SizeAndTime
                },
                exclude: &args.exclude,
                ..copier
            };
            Box::pin(copier.sync_tree(source, target, [from, to])).await
        };
        if args.dry_run {
            return print_plan(format, work).await;
        }
        let counts = self.run_copy(total, work).await?;
        let printed = format.print(&CopySummary { counts, delete });
        check_failures(counts).and(printed)
    }
}

pub(super) fn check_failures(counts: SyncCounts) -> VerbResult {
    let sentence = match counts.failed {
        0 => return Ok(ExitStatus::Fine),
        failed => format!("entries not copied: {failed}; correct the errors, then retry"),
    };
    Err(VerbFailure::new(ExitStatus::Partly, sentence))
}

/// Lists what a copy would change.
pub(super) async fn print_plan(
    format: OutputFormat,
    work: impl AsyncFnOnce(Synchronizer<'_>) -> Result<SyncCounts, SyncError>,
) -> VerbResult {
    let (output, bar) = VerbOutput::for_search();
    let printer = RefCell::new(Ok(ListingPrinter::new(format, output)));
    let on_event = |event: SyncEvent<'_>| {
        let SyncEvent::Entry(action, path) = event else {
            return;
        };
        bar.inc(1);
        let change = match action {
            EntryAction::Keep => return,
            EntryAction::Create => DifferenceKind::Added,
            EntryAction::Change => DifferenceKind::Changed,
            EntryAction::Remove => DifferenceKind::Removed,
        };
        let (line, mut printer) = (
            PathDifference::new(change, path.as_os_str().as_bytes()),
            printer.borrow_mut(),
        );
        if let Ok(Err(failure)) = printer.as_mut().map(|it| it.print_item(&line)) {
            *printer = Err(failure);
        }
    };
    let planner = Synchronizer {
        mode: RunMode::Plan,
        on_event: &on_event,
        on_failure: &|error| {
            bar.suspend(|| VerbFailure::from(error).print());
            Ok(())
        },
        ..Synchronizer::default()
    };
    let counts = Box::pin(work(planner)).await?;
    bar.finish_and_clear();
    printer.into_inner()?.finish()?;
    check_failures(counts)
}

/// The bytes of a file, or of all files below a directory.
pub(super) async fn count_bytes(client: Client, source: Attributes) -> Option<u64> {
    if !source.inode.is_directory() {
        return Some(source.size);
    }
    let totals = client.tree_totals(source.inode).await.ok()?;
    totals.current.bytes.try_into().ok()
}

#[derive(Serialize)]
#[serde(transparent)]
struct CopySummary {
    counts: SyncCounts,
    #[serde(skip)]
    delete: bool,
}

impl fmt::Display for CopySummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (counts, bytes) = (self.counts, show_size(self.counts.bytes));
        write!(f, "copied {} files ({bytes})", counts.files)?;
        write!(f, " and made {} directories", counts.directories)?;
        write!(f, "; {} files were there already", counts.unchanged)?;
        if self.delete {
            write!(f, "; removed {}", counts.removed)?;
        }
        if counts.other_owners > 0 {
            write!(
                f,
                "; {} entries have an owner or group that you may not set",
                counts.other_owners
            )?;
        }
        Ok(())
    }
}
