//! The verb `eggscli ls --tree`.

use std::ffi::OsStr;
use std::pin::pin;

use eggs_admin::format::size::show_size;
use eggs_admin::format::{encode_path, show_printable};
use eggs_client::{ClientError, PathContext as _};
use eggs_proto::{InodeId, InodeKind};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use serde::Serialize;

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{VerbOutput, VerbResult};

/// Larger directories are sorted in chunks of this many entries, which bounds the memory.
const SORTED_MAX: usize = 100_000;

#[derive(Serialize)]
struct TreeLine {
    path: String,
    encoded_name: String,
    level: u32,
    bytes: Option<u64>,
}

struct TreeDrawing<'a> {
    context: &'a VerbContext,
    output: VerbOutput,
    bar: ProgressBar,
    depth: u32,
    directories: u64,
    files: u64,
    bytes: u64,
}

pub(super) async fn run(context: &VerbContext, path: &OsStr, depth: u32) -> VerbResult {
    let top = context.resolve_directory(path, "list").await?.inode;
    let (output, bar) = VerbOutput::for_search();
    let mut tree = TreeDrawing {
        context,
        output,
        bar,
        depth,
        directories: 0,
        files: 0,
        bytes: 0,
    };
    tree.output.print_note(context.format, &show_path(path))?;
    tree.draw_directory(top, &show_path(path), "", 1).await?;
    let (directories, files, bytes) = (tree.directories, tree.files, show_size(tree.bytes));
    let totals = format!("{directories} directories, {files} files, {bytes}");
    tree.output.print_note(context.format, &totals)?;
    tree.output.finish().map(|()| ExitStatus::Fine)
}

impl TreeDrawing<'_> {
    /// Prints the entries of a directory. `margin` is the prefix of each line.
    async fn draw_directory(
        &mut self,
        dir: InodeId,
        path: &str,
        margin: &str,
        level: u32,
    ) -> Result<(), VerbFailure> {
        let (context, bar) = (self.context, self.bar.clone());
        let entries = context.client.stream_with_attributes(dir);
        let chunks = entries.inspect(|_| bar.inc(1)).try_chunks(SORTED_MAX);
        let sorted = chunks.map_err(|error| error.1).map_ok(|mut chunk| {
            chunk.sort_by(|one, other| one.name.cmp(&other.name));
            stream::iter(chunk).map(Ok::<_, ClientError>)
        });
        let mut entries = pin!(sorted.try_flatten().peekable());
        while let Some(entry) = entries.try_next().await.with_path("list", path)? {
            let (branch, indent) = match entries.as_mut().peek().await {
                Some(_) => ("├── ", "│   "),
                None => ("└── ", "    "),
            };
            let (inode, name) = (entry.dentry.inode, show_printable(entry.name.as_bytes()));
            let path = format!("{}/{name}", path.trim_end_matches('/'));
            let bytes = entry.dentry.attributes.map(|known| known.size);
            let suffix = match inode.kind() {
                InodeKind::Directory => "/".to_owned(),
                InodeKind::Symlink => "@".to_owned(),
                InodeKind::File => format!("  ({})", show_size(bytes.unwrap_or(0))),
            };
            let text = format!("{margin}{branch}{name}{suffix}");
            let line = TreeLine {
                path,
                encoded_name: encode_path(entry.name.as_bytes()),
                level,
                bytes,
            };
            self.output.print_record(context.format, text, &line)?;
            if !inode.is_directory() {
                self.files += 1;
                self.bytes += bytes.unwrap_or(0);
                continue;
            }
            self.directories += 1;
            if level < self.depth {
                let margin = format!("{margin}{indent}");
                Box::pin(self.draw_directory(inode, &line.path, &margin, level + 1)).await?;
            }
        }
        Ok(())
    }
}
