//! What `du` and `policy` do about the last use of files.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_admin::format::show_printable;
use eggs_admin::reports::unused::{ExpiringReport, UnusedReport};
use eggs_client::{PathContext as _, SurveyObserver, UnusedEntry, UnusedSearch};
use eggs_proto::last_use::{UseExpiry, UsePolicy};
use eggs_proto::units::parse_span;
use eggs_proto::{InodeId, LAST_USE};
use indicatif::ProgressBar;

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{VerbOutput, VerbResult};
use crate::progress::search_bar;

#[derive(Debug, clap::Args)]
pub(crate) struct ExpiryArgs {
    /// How long a file has to be unused, such as 90d.
    #[arg(long, value_name = "DURATION", value_parser = parse_period)]
    after: u64,
    /// Treat each directory this many levels below as one data set, which goes whole or not at all.
    #[arg(long, value_name = "LEVELS", value_parser = clap::value_parser!(u8).range(1..))]
    depth: Option<u8>,
    /// List what would expire now, and set nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

pub(super) fn parse_period(text: &str) -> Result<u64, String> {
    let ms = Some(parse_span(text)?).filter(|ms| *ms >= 1000);
    ms.ok_or_else(|| "give a second or more, such as 90d".to_owned())
}

/// Changes the policy on use that a directory has of its own.
pub(super) async fn change_policy(
    context: &VerbContext,
    path: &OsStr,
    change: impl FnOnce(Option<UsePolicy>) -> Option<UsePolicy>,
) -> VerbResult {
    let (client, action) = (&context.client, "change a policy of");
    let dir = context.resolve_directory(path, action).await?.inode;
    if !client.map().level.permits(&LAST_USE) {
        let advice =
            "this policy needs 0.4.0 on all servers; then type `eggscli meta upgrade finish`";
        return Err(VerbFailure::new(ExitStatus::Failed, advice));
    }
    let trees = client.tracked_trees().await.with_path(action, path)?;
    let own = trees.iter().find(|tree| tree.dir == dir);
    let set = client.set_use_policy(dir, change(own.map(|tree| tree.policy)));
    set.await.with_path(action, path)?;
    Ok(ExitStatus::Fine)
}

pub(super) async fn set_expiry(
    context: &VerbContext,
    path: &OsStr,
    args: ExpiryArgs,
) -> VerbResult {
    let (after_ms, depth) = (args.after, args.depth);
    let rule = UseExpiry { after_ms, depth };
    if !args.dry_run {
        return change_policy(context, path, |_| Some(UsePolicy { expiry: Some(rule) })).await;
    }
    let dir = resolve_tracked(context, path).await?;
    let (output, bar) = VerbOutput::for_search();
    let (output, format) = (RefCell::new(Ok(output)), context.format);
    let print = |entry: UnusedEntry| {
        let whole = Path::new(path).join(OsStr::from_bytes(&entry.path));
        let line = ExpiringReport::new(show_printable(whole.as_os_str().as_bytes()), &entry);
        let mut state = output.borrow_mut();
        if let Ok(open) = &mut *state
            && let Err(failure) = open.print_record(format, line.to_string(), &line)
        {
            *state = Err(failure);
        }
    };
    let progress = SearchProgress {
        bar,
        on_entry: print,
    };
    let search = (context.client).find_unused(dir, UnusedSearch::Expiring(rule), &progress);
    let unused = search.await.with_path("search", path)?;
    drop(progress);
    let (mut output, unused_ms) = (output.into_inner()?, after_ms);
    let sum = UnusedReport { unused_ms, unused }.to_string();
    output.print_note(format, sum.trim_end())?;
    output.finish().map(|()| ExitStatus::Fine)
}

/// Adds up the files below a directory that have been unused for a time.
pub(super) async fn add_up(context: &VerbContext, path: &OsStr, unused_ms: u64) -> VerbResult {
    let dir = resolve_tracked(context, path).await?;
    let (bar, on_entry) = (search_bar(), drop);
    let progress = SearchProgress { bar, on_entry };
    let search = (context.client).find_unused(dir, UnusedSearch::Files(unused_ms), &progress);
    let unused = search.await.with_path("search", path)?;
    drop(progress);
    context.format.print(&UnusedReport { unused_ms, unused })
}

/// Refuses a directory whose uses the cluster does not keep, because nothing would look unused.
async fn resolve_tracked(context: &VerbContext, path: &OsStr) -> Result<InodeId, VerbFailure> {
    let dir = context.resolve_directory(path, "search").await?.inode;
    let tracking = context.client.tracking_of(dir).await;
    if tracking.with_path("search", path)?.is_some() {
        return Ok(dir);
    }
    let path = show_path(path);
    let sentence = match (context.client.identity(), dir.is_read_only()) {
        (Some(_), _) => "an identity cannot see when files were used; use the client secret".into(),
        (None, true) => format!("{path} is in a snapshot, which keeps no last use"),
        (None, false) => format!(
            "the cluster does not keep when the files in {path} are used; to begin with that, type \
             `eggscli policy set {path} last-use`"
        ),
    };
    Err(VerbFailure::new(ExitStatus::Failed, sentence))
}

struct SearchProgress<F> {
    bar: ProgressBar,
    on_entry: F,
}

impl<F: Fn(UnusedEntry)> SurveyObserver for SearchProgress<F> {
    fn count_names(&self, names: usize) {
        self.bar.inc(names as u64);
    }

    fn note_entry(&self, entry: UnusedEntry) {
        (self.on_entry)(entry);
    }
}
