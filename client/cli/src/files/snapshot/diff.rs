//! The verb `eggscli snapshot diff`.

use std::ffi::OsString;

use eggs_admin::reports::snapshot::{ComparedTrees, list_differences};

use super::resolve_frozen;
use crate::context::VerbContext;
use crate::failure::VerbFailure;
use crate::files::paths::nonempty_path;
use crate::output::{ListingPrinter, VerbOutput, VerbResult};

/// List the paths that were added (+), removed (-) or modified (M) between two snapshots. The
/// paths of directories end with `/`.
#[derive(Debug, clap::Args)]
pub(crate) struct DiffArgs {
    /// DIR OLD NEW: a directory and two of its snapshots. Or OLD NEW: two directories in
    /// snapshots, such as /data/.snapshots/monday/train.
    #[arg(required = true, num_args = 2..=3, value_name = "ARG", value_parser = nonempty_path())]
    operands: Vec<OsString>,
}

pub(super) async fn print_differences(context: &VerbContext, args: DiffArgs) -> VerbResult {
    let (old, new) = match &args.operands[..] {
        [dir, old, new] => ((dir, Some(&**old)), (dir, Some(&**new))),
        [old, new] => ((old, None), (new, None)),
        _ => return Err(VerbFailure::usage("give DIR OLD NEW, or two paths")),
    };
    let (old, _) = resolve_frozen(context, old.0, old.1, "compare").await?;
    let (new, path) = resolve_frozen(context, new.0, new.1, "compare").await?;
    let (output, bar) = VerbOutput::for_search();
    let mut printer = ListingPrinter::new(context.format, output);
    let listing = list_differences(
        &context.client,
        ComparedTrees { old, new },
        || bar.inc(1),
        |difference| printer.print_item(&difference),
        |error| VerbFailure::remote("compare", path.display(), &error),
    );
    Box::pin(listing).await?;
    bar.finish_and_clear();
    printer.finish()
}
