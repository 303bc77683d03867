//! Copies trees in either direction: many files in parallel, with error messages and a summary.

use std::sync::atomic::{AtomicU64, Ordering};

use eggs_client::Client;
use eggs_proto::InodeId;
use futures::stream::{FuturesUnordered, StreamExt as _};
use indicatif::ProgressBar;
use serde_json::json;

use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::{copy_bar, show_total};

/// Files copied in parallel.
const IN_FLIGHT: usize = 16;
/// Most errors that are printed one by one.
const TOLD_MAX: u64 = 20;

/// Counts of one copy.
pub(crate) struct TreeCopy {
    progress: ProgressBar,
    files: AtomicU64,
    bytes: AtomicU64,
    directories: AtomicU64,
    unchanged: AtomicU64,
    removed: AtomicU64,
    failed: AtomicU64,
    extra: ExtraEntries,
}

/// What to do with entries that only the target has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExtraEntries {
    /// Keep them.
    Keep,
    /// Remove them, so that the copy is exact.
    Remove,
}

impl From<bool> for ExtraEntries {
    fn from(delete: bool) -> Self {
        if delete { Self::Remove } else { Self::Keep }
    }
}

/// Result for one file or symlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyResult {
    /// It was copied, with so many bytes.
    Yes(u64),
    /// The target had it already.
    Unchanged,
}

/// The failure for what no command copies.
pub(crate) fn special_file(path: impl std::fmt::Display) -> VerbFailure {
    VerbFailure::usage(format!(
        "cannot copy {path}: it is a pipe, a socket or a device"
    ))
}

impl TreeCopy {
    /// The progress bar shows `what`.
    pub(crate) fn new(what: String, extra: ExtraEntries) -> Self {
        Self {
            progress: copy_bar(what, None),
            files: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            directories: AtomicU64::new(0),
            unchanged: AtomicU64::new(0),
            removed: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            extra,
        }
    }

    /// Whether to remove entries that only the target has.
    pub(crate) fn removes_extra(&self) -> bool {
        self.extra == ExtraEntries::Remove
    }

    /// Returns true if something was not copied.
    pub(crate) fn has_failures(&self) -> bool {
        self.failed.load(Ordering::Relaxed) > 0
    }

    /// Counts the removal of an extra entry, or its error.
    pub(crate) fn count_removed(
        &self,
        outcome: Result<(), VerbFailure>,
    ) -> Result<(), VerbFailure> {
        if let Err(failure) = outcome {
            return self.count(Err(failure));
        }
        self.removed.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Shows the time left once `total` knows the bytes of the source. Only a terminal needs them.
    pub(crate) fn expect(&self, total: impl Future<Output = Option<u64>> + Send + 'static) {
        let progress = self.progress.clone();
        if !progress.is_hidden() {
            tokio::spawn(async move {
                if let Some(total) = total.await.filter(|total| *total > 0) {
                    show_total(&progress, total);
                }
            });
        }
    }

    /// Like [`TreeCopy::expect`], for a source in the cluster.
    pub(crate) fn expect_tree(&self, client: &Client, dir: InodeId) {
        let client = client.clone();
        self.expect(async move { client.tree(dir).await.ok()?.current.bytes.try_into().ok() });
    }

    /// Counts bytes that were written, or that the target had already.
    pub(crate) fn add(&self, bytes: u64) {
        self.progress.inc(bytes);
    }

    /// Counts a new directory.
    pub(crate) fn made_directory(&self) {
        self.directories.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts the result for one file. Fails only if the reader of our output is gone.
    pub(crate) fn count(
        &self,
        outcome: Result<CopyResult, VerbFailure>,
    ) -> Result<(), VerbFailure> {
        match outcome {
            Ok(CopyResult::Yes(bytes)) => {
                self.bytes.fetch_add(bytes, Ordering::Relaxed);
                self.files.fetch_add(1, Ordering::Relaxed)
            }
            Ok(CopyResult::Unchanged) => self.unchanged.fetch_add(1, Ordering::Relaxed),
            Err(VerbFailure::BrokenPipe) => return Err(VerbFailure::BrokenPipe),
            Err(VerbFailure::Said { sentence, .. }) => {
                let before = self.failed.fetch_add(1, Ordering::Relaxed);
                self.progress.suspend(|| match before {
                    0..TOLD_MAX => eprintln!("eggscli: {sentence}"),
                    TOLD_MAX => eprintln!("eggscli: further failures are only counted"),
                    _ => {}
                });
                before
            }
        };
        Ok(())
    }

    /// Runs jobs in order, several in parallel.
    pub(crate) async fn all<F>(&self, jobs: impl IntoIterator<Item = F>) -> Result<(), VerbFailure>
    where
        F: Future<Output = Result<CopyResult, VerbFailure>>,
    {
        let mut running = FuturesUnordered::new();
        for job in jobs {
            if running.len() == IN_FLIGHT
                && let Some(outcome) = running.next().await
            {
                self.count(outcome)?;
            }
            running.push(job);
        }
        while let Some(outcome) = running.next().await {
            self.count(outcome)?;
        }
        Ok(())
    }

    /// Prints the summary.
    pub(crate) fn finish(&self, format: OutputFormat) -> Result<ExitStatus, VerbFailure> {
        self.progress.finish_and_clear();
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let (files, bytes) = (load(&self.files), load(&self.bytes));
        let (directories, unchanged) = (load(&self.directories), load(&self.unchanged));
        let (removed, failed) = (load(&self.removed), load(&self.failed));
        let mut output = VerbOutput::new();
        match format {
            OutputFormat::Json => output.json(&json!({
                "files": files,
                "bytes": bytes,
                "directories": directories,
                "unchanged": unchanged,
                "removed": removed,
                "failed": failed,
            }))?,
            OutputFormat::Text => {
                let bytes = show_size(bytes);
                let also = match self.extra {
                    ExtraEntries::Keep => String::new(),
                    ExtraEntries::Remove => format!("; removed {removed}"),
                };
                output.line(format!(
                    "copied {files} files ({bytes}) and made {directories} directories; {unchanged} files were there already{also}"
                ))?;
            }
        }
        output.finish()?;
        match failed {
            0 => Ok(ExitStatus::Fine),
            _ => Err(VerbFailure::new(
                ExitStatus::Partly,
                format!("not copied: {failed}; run it again to go on"),
            )),
        }
    }
}
