//! Shows the progress, the failures and the summary of a copy.

use std::ffi::OsStr;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_admin::format::size::show_size;
use eggs_client::{Client, CopyCounts, ExtraEntries, FileCopier, PathError, UPLOAD_PART_BYTES};
use eggs_proto::Attributes;
use serde::Serialize;

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;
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

/// One copy with its progress bar.
pub(super) struct CopyJob<'a> {
    context: &'a VerbContext,
    source: String,
    pub(super) part_bytes: u64,
    /// Whether to remove entries that only the target has.
    pub(super) delete: bool,
}

impl<'a> CopyJob<'a> {
    pub(super) fn new(context: &'a VerbContext, source: &OsStr) -> Self {
        Self {
            context,
            source: show_path(source),
            part_bytes: UPLOAD_PART_BYTES,
            delete: false,
        }
    }

    /// Runs a copy. A terminal shows the remaining time once `total` has counted the source's
    /// bytes.
    pub(super) async fn run_copy<T>(
        &self,
        total: impl Future<Output = Option<u64>> + Send + 'static,
        work: impl AsyncFnOnce(&FileCopier) -> Result<T, PathError>,
    ) -> Result<T, PathError> {
        let (bar, failures) = (copy_bar(self.source.clone(), None), FailureLog::default());
        if !bar.is_hidden() {
            let bar = bar.downgrade();
            tokio::spawn(async move {
                if let (Some(total @ 1..), Some(bar)) = (total.await, bar.upgrade()) {
                    show_total(&bar, total);
                }
            });
        }
        let copier = FileCopier {
            client: &self.context.client,
            part_bytes: self.part_bytes,
            extra: if self.delete {
                ExtraEntries::Remove
            } else {
                ExtraEntries::Keep
            },
            on_progress: &|bytes| bar.inc(bytes),
            on_failure: &|error| bar.suspend(|| failures.print(error)),
        };
        Box::pin(work(&copier)).await
    }

    pub(super) fn print_summary(&self, counts: CopyCounts) -> VerbResult {
        let delete = self.delete;
        self.context.format.print(&CopySummary { counts, delete })?;
        let sentence = match counts.failed {
            0 => return Ok(ExitStatus::Fine),
            failed => format!("entries not copied: {failed}; correct the errors, then retry"),
        };
        Err(VerbFailure::new(ExitStatus::Partly, sentence))
    }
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
    counts: CopyCounts,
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
        Ok(())
    }
}
