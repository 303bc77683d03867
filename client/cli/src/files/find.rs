//! The verb `eggscli find`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::SystemTime;

use eggs_admin::format::encode_path;
use eggs_admin::format::time::{PointInTime, parse_when};
use eggs_client::{OptionalResult as _, PathContext as _, TreeEntry};
use eggs_proto::units::parse_size;
use eggs_proto::{Attributes, InodeKind};
use glob::Pattern;
use serde::Serialize;

use crate::context::VerbContext;
use crate::failure::ExitStatus;
use crate::output::{VerbOutput, VerbResult};

/// Print the paths below a directory that match all given conditions.
#[derive(Debug, clap::Args)]
pub(crate) struct FindArgs {
    /// Match names against a glob pattern: `*` matches any text, `?` any character.
    #[arg(long, value_name = "PATTERN", value_parser = Pattern::new)]
    name: Option<Pattern>,
    /// Match files (`f`), directories (`d`) or symlinks (`l`).
    #[arg(long = "type", value_name = "KIND", value_parser = parse_kind)]
    kind: Option<InodeKind>,
    /// Match entries of at least SIZE, such as 100M.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    size_min: Option<u64>,
    /// Match entries modified at or after TIME. `cat --help` shows the formats.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    since: Option<PointInTime>,
    /// The directory to search.
    #[arg(default_value = "/")]
    path: OsString,
}

fn parse_kind(text: &str) -> Result<InodeKind, &'static str> {
    match text {
        "f" => Ok(InodeKind::File),
        "d" => Ok(InodeKind::Directory),
        "l" => Ok(InodeKind::Symlink),
        _ => Err("give f, d or l"),
    }
}

#[derive(Serialize)]
struct FoundPath {
    path: String,
    encoded_path: String,
    inode: String,
}

pub(super) async fn run(context: &VerbContext, args: FindArgs) -> VerbResult {
    let top = context.resolve_directory(&args.path, "list").await?;
    let since_ms = args.since.map(|when| when.to_time(SystemTime::now()).0);
    let is_wanted = |attributes: Attributes| {
        let mtime_ms = u64::try_from(attributes.mtime.0 / 1_000_000).unwrap_or(0);
        Some(attributes.size) >= args.size_min && Some(mtime_ms) >= since_ms
    };
    let (mut output, bar) = VerbOutput::for_search();
    let mut walk = context.client.walk_tree(top.inode);
    while let Some(TreeEntry { path, entry }) = walk.next().await.with_path("list", &args.path)? {
        bar.inc(1);
        let inode = entry.dentry.inode;
        let has_name = |pattern: &Pattern| pattern.matches(&entry.name.to_string());
        if args.kind.is_some_and(|kind| kind != inode.kind()) || !args.name.iter().all(has_name) {
            continue;
        }
        let path = Path::new(&args.path).join(OsStr::from_bytes(&path));
        if args.size_min.is_some() || since_ms.is_some() {
            let found = context.client.dentry_attributes(entry.dentry).await;
            let found = found.if_found().with_path("read", &path)?;
            if !found.is_some_and(is_wanted) {
                continue;
            }
        }
        let found = FoundPath {
            path: path.display().to_string(),
            encoded_path: encode_path(path.as_os_str().as_bytes()),
            inode: inode.to_string(),
        };
        output.print_record(context.format, path.as_os_str().as_bytes(), &found)?;
    }
    output.finish().map(|()| ExitStatus::Fine)
}
