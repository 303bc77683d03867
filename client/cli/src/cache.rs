//! `cache`: fills and inspects the disk cache of a running mount (ADR 115).
//!
//! The command opens each file, so the kernel checks the user's rights, and it needs no secret.

use std::collections::HashSet;
use std::fmt::{self, Display};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use eggs_admin::format::show_printable;
use eggs_admin::format::size::show_size;
use eggs_client::{CacheAction, CacheCoverage, CacheReply, CacheRequest};
use futures::{StreamExt as _, stream};
use indicatif::ProgressBar;
use parking_lot::Mutex;
use serde::Serialize;

use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbResult};
use crate::progress::copy_bar;

const FILES_IN_FLIGHT: usize = 16;
const FAILURES_MAX: u64 = 100;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum CacheVerb {
    /// Fetch a tree and the targets of its symlinks into the cache, in place of older content.
    /// Exits with 3 unless all is there.
    Warm {
        /// A file or directory on a mount with --cache.
        path: PathBuf,
        /// Keep it until `unpin`, also across restarts. If it does not fit, nothing changes.
        #[arg(long)]
        pin: bool,
    },
    /// Show how much of a tree the cache has.
    Status {
        /// A file or directory on a mount with --cache.
        path: PathBuf,
    },
    /// Let the cache evict a tree again.
    Unpin {
        /// A file or directory on a mount with --cache.
        path: PathBuf,
        /// Unpin the whole cache, also content whose files were changed or removed.
        #[arg(long)]
        all: bool,
    },
}

#[derive(Default, Serialize)]
struct CacheReport {
    files: u64,
    failed: u64,
    failures: Vec<String>,
    #[serde(flatten)]
    tree: CacheCoverage,
    cache: CacheCoverage,
}

impl CacheVerb {
    pub(crate) async fn run(self, format: OutputFormat) -> VerbResult {
        let (Self::Warm { path, .. } | Self::Status { path } | Self::Unpin { path, .. }) = &self;
        let failed = |error| explain_failure(path, &error);
        let top = path.canonicalize().map_err(failed)?;
        let dir = File::open(if top.is_dir() {
            top.clone()
        } else {
            top.with_file_name("")
        })
        .map_err(failed)?;
        let ask_whole = |action| {
            ask_mount(&dir, CacheRequest { action, offset: 0 })
                .map(|it| it.coverage)
                .map_err(failed)
        };
        // This also finds out whether the user may change pins.
        let cache = ask_whole(match self {
            Self::Unpin { all: true, .. } => CacheAction::Unpin,
            Self::Warm { pin: true, .. } | Self::Unpin { .. } => CacheAction::Pin,
            Self::Warm { .. } | Self::Status { .. } => CacheAction::Inspect,
        })?;
        let inspect =
            async || visit_tree(&top, CacheAction::Inspect, copy_bar("looking".into(), None)).await;
        let mut report = match self {
            Self::Status { .. } => inspect().await,
            Self::Unpin { all: true, .. } => CacheReport::default(),
            Self::Unpin { .. } => {
                visit_tree(&top, CacheAction::Unpin, copy_bar("unpinning".into(), None)).await
            }
            Self::Warm { pin, .. } => {
                let (before, warm) = (
                    inspect().await.tree,
                    CacheAction::Warm(eggs_rpc::clock::wall()),
                );
                let [needed, left] = [before, cache].map(|it| it.unpinned_space_bytes);
                if pin && needed > left {
                    let [needed, left] = [needed, left].map(show_size);
                    return Err(failed(io::Error::other(format!(
                        "pinning it takes {needed}, but the cache has room for {left}; pin a part, unpin other trees, or raise --cache-size"
                    ))));
                }
                visit_tree(
                    &top,
                    if pin { CacheAction::Pin } else { warm },
                    copy_bar("warming".into(), Some(before.bytes)),
                )
                .await
            }
        };
        report.cache = ask_whole(CacheAction::Inspect)?;
        report
            .failures
            .iter()
            .for_each(|it| eprintln!("eggscli: {it}"));
        let lacks_content =
            matches!(self, Self::Warm { .. }) && report.tree.cached_bytes < report.tree.bytes;
        if lacks_content {
            eprintln!("eggscli: the cache is full; warm a part, or raise --cache-size");
        }
        format.print_with_status(
            &report,
            if lacks_content || report.failed > 0 {
                ExitStatus::Partly
            } else {
                ExitStatus::Fine
            },
        )
    }
}

fn explain_failure(path: &Path, error: &io::Error) -> VerbFailure {
    VerbFailure::local(
        "use the cache for",
        show_printable(path.display().to_string()),
        error,
    )
}

/// The files of a tree, and those that its symlinks lead to. Each path comes once. A symlink
/// that leaves the mount is an error, because the cache cannot hold its target.
struct TreeFiles {
    top: PathBuf,
    walk: walkdir::IntoIter,
    /// The top and the targets of symlinks, each with all that is below it.
    roots: HashSet<PathBuf>,
    /// Those that are not walked yet.
    waiting: Vec<PathBuf>,
}

impl TreeFiles {
    /// `top` must be canonical.
    fn new(top: &Path) -> Self {
        Self {
            top: top.to_owned(),
            walk: Self::start_walk(top),
            roots: HashSet::from([top.to_owned()]),
            waiting: Vec::new(),
        }
    }

    fn start_walk(root: &Path) -> walkdir::IntoIter {
        (walkdir::WalkDir::new(root).same_file_system(true)).into_iter()
    }

    fn follow_link(&mut self, link: &Path) -> io::Result<()> {
        let target = link.canonicalize()?;
        let is_known = target.ancestors().any(|above| self.roots.contains(above));
        let is_loop = link.starts_with(&target);
        if is_known || is_loop {
            return Ok(());
        }
        if target.metadata()?.dev() != self.top.metadata()?.dev() {
            let target = target.display();
            return Err(io::Error::other(format!("{target} is not on this mount")));
        }
        self.roots.insert(target.clone());
        self.waiting.push(target);
        Ok(())
    }
}

impl Iterator for TreeFiles {
    /// An error is a sentence.
    type Item = Result<PathBuf, String>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let entry = match self.walk.next() {
                Some(Ok(entry)) => entry,
                Some(Err(error)) => return Some(Err(error.to_string())),
                None => {
                    self.walk = Self::start_walk(&self.waiting.pop()?);
                    continue;
                }
            };
            let (path, kind) = (entry.path(), entry.file_type());
            if entry.depth() > 0 && self.roots.contains(path) {
                if kind.is_dir() {
                    self.walk.skip_current_dir(); // it has a walk of its own
                }
            } else if kind.is_file() {
                return Some(Ok(entry.into_path()));
            } else if kind.is_symlink()
                && let Err(error) = self.follow_link(path)
            {
                let link = path.display();
                return Some(Err(format!("cannot follow the symlink {link}: {error}")));
            }
        }
    }
}

/// Once the cache is full, it only counts.
async fn visit_tree(top: &Path, action: CacheAction, bar: ProgressBar) -> CacheReport {
    let (action, mut report) = (Arc::new(Mutex::new(action)), CacheReport::default());
    let visits = stream::iter(TreeFiles::new(top)).map(|entry| {
        let (action, bar) = (action.clone(), bar.clone());
        tokio::task::spawn_blocking(move || {
            let path = entry?;
            visit_file(&path, &action, &bar)
                .map_err(|error| format!("cannot use the cache for {}: {error}", path.display()))
        })
    });
    let mut visits = visits.buffer_unordered(FILES_IN_FLIGHT);
    while let Some(visited) = visits.next().await {
        match visited.expect("the visit does not panic") {
            Ok(coverage) => {
                report.files += 1;
                report.tree += coverage;
            }
            Err(sentence) => {
                report.failed += 1;
                report
                    .failures
                    .extend((report.failed <= FAILURES_MAX).then(|| show_printable(sentence)));
            }
        }
    }
    report
}

fn visit_file(
    path: &Path,
    shared: &Mutex<CacheAction>,
    bar: &ProgressBar,
) -> io::Result<CacheCoverage> {
    let (file, mut sum, mut next) = (File::open(path)?, CacheCoverage::default(), Some(0));
    while let Some(offset) = next {
        let action = *shared.lock();
        let reply = ask_mount(&file, CacheRequest { action, offset })?;
        if action != CacheAction::Unpin && reply.coverage.cached_bytes < reply.coverage.bytes {
            *shared.lock() = CacheAction::Inspect;
        }
        bar.inc(reply.coverage.bytes);
        sum += reply.coverage;
        next = reply.next;
    }
    Ok(sum)
}

#[allow(unsafe_code)]
fn ask_mount(file: &File, request: CacheRequest) -> io::Result<CacheReply> {
    let mut argument = [0; CacheRequest::ARGUMENT_BYTES];
    postcard::to_slice(&request, &mut argument).expect("a request is short");
    // SAFETY: the number of the call states the size of the argument, for which all bytes are
    // valid.
    let called = unsafe {
        rustix::ioctl::ioctl(
            file,
            rustix::ioctl::Updater::<{ CacheRequest::IOCTL }, _>::new(&mut argument),
        )
    };
    if called == Err(rustix::io::Errno::NOTTY) {
        return Err(io::Error::other(
            "it is not on a mount of eggsfuse; give its local path, such as /mnt/eggsfs/data",
        ));
    }
    called?;
    postcard::from_bytes::<Result<CacheReply, String>>(&argument)
        .map_err(io::Error::other)?
        .map_err(io::Error::other)
}

impl Display for CacheReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |it: CacheCoverage| {
            let share = (u128::from(it.cached_bytes) * 100)
                .checked_div(it.bytes.into())
                .unwrap_or(100);
            format!(
                "{} of {} ({share} %), {} pinned",
                show_size(it.cached_bytes),
                show_size(it.bytes),
                show_size(it.pinned_bytes)
            )
        };
        if self.files > 0 {
            writeln!(f, "cached of {} files: {}", self.files, show(self.tree))?;
        }
        write!(f, "the whole cache holds {}", show(self.cache))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_walk_follows_symlinks_and_finds_each_file_once() {
        let home = tempfile::tempdir().unwrap();
        let at = |path: &str| home.path().canonicalize().unwrap().join(path);
        for file in ["blobs/a", "blobs/b", "model/own", "unrelated/c"] {
            std::fs::create_dir_all(at(file).with_file_name("")).unwrap();
            std::fs::write(at(file), "").unwrap();
        }
        let targets = [
            "../blobs/a",
            "../blobs/a",
            "../blobs",
            "own",
            "..",
            "/dev/null",
            "gone",
        ];
        for (number, target) in targets.into_iter().enumerate() {
            symlink(target, at(&format!("model/{number}"))).unwrap();
        }
        let mut found = Vec::from_iter(TreeFiles::new(&at("model")));
        found.sort();
        assert!(found.pop().unwrap().unwrap_err().contains("model/6"));
        assert!(
            found
                .pop()
                .unwrap()
                .unwrap_err()
                .contains("/dev/null is not on this mount")
        );
        assert_eq!(
            found,
            ["blobs/a", "blobs/b", "model/own"].map(|it| Ok(at(it)))
        );
    }
}
