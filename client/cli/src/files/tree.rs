//! `tree`: prints a directory as a tree.

use std::ffi::OsStr;

use eggs_proto::{InodeId, InodeKind, LIST_ENTRIES_MAX, shard::ListEntry};
use futures::future::BoxFuture;
use indicatif::ProgressBar;
use serde_json::json;

use crate::context::{VerbContext, show, show_name};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::output::{OutputFormat, VerbOutput};

/// Larger directories are sorted in parts.
const SORTED_MAX: usize = 100_000;

/// The output, with its totals.
struct TreeDrawing<'a> {
    context: &'a VerbContext,
    output: VerbOutput,
    bar: ProgressBar,
    depth: u32,
    directories: u64,
    files: u64,
    bytes: u64,
}

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    depth: u32,
) -> Result<ExitStatus, VerbFailure> {
    let top = context.directory(path, "list").await?;
    let (output, bar) = VerbOutput::searching();
    let mut drawing = TreeDrawing {
        context,
        output,
        bar,
        depth,
        directories: 0,
        files: 0,
        bytes: 0,
    };
    let shown = show(path);
    if context.format == OutputFormat::Text {
        drawing.output.line(&shown)?;
    }
    drawing
        .directory(top.inode, shown, String::new(), 1)
        .await?;
    let TreeDrawing {
        mut output,
        directories,
        files,
        bytes,
        ..
    } = drawing;
    if context.format == OutputFormat::Text {
        let bytes = show_size(bytes);
        output.line(format!("{directories} directories, {files} files, {bytes}"))?;
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

impl TreeDrawing<'_> {
    /// Prints the entries of a directory. `margin` is the prefix of each line.
    fn directory(
        &mut self,
        dir: InodeId,
        path: String,
        margin: String,
        level: u32,
    ) -> BoxFuture<'_, Result<(), VerbFailure>> {
        Box::pin(async move {
            let (mut after, mut listed) = (None, Vec::new());
            loop {
                let client = &self.context.client;
                let page = client.list_with_attributes(dir, after, LIST_ENTRIES_MAX);
                let page = page.await;
                let page = page.map_err(|error| VerbFailure::remote("list", &path, &error))?;
                after = page.cursor();
                let more = page.more;
                self.bar.inc(page.entries.len() as u64);
                listed.extend(page.entries);
                if more && listed.len() < SORTED_MAX {
                    continue;
                }
                listed.sort_by(|one, other| one.name.cmp(&other.name));
                let mut entries = listed.drain(..).peekable();
                while let Some(entry) = entries.next() {
                    let is_last = entries.peek().is_none() && !more;
                    let path = format!("{}/{}", path.trim_end_matches('/'), show_name(&entry.name));
                    self.entry(&entry, &path, (&margin, is_last), level)?;
                    if entry.dentry.inode.is_directory() && level < self.depth {
                        let margin = format!("{margin}{}", if is_last { "    " } else { "│   " });
                        self.directory(entry.dentry.inode, path, margin, level + 1)
                            .await?;
                    }
                }
                if !more {
                    return Ok(());
                }
            }
        })
    }

    fn entry(
        &mut self,
        entry: &ListEntry,
        path: &str,
        (margin, is_last): (&str, bool),
        level: u32,
    ) -> Result<(), VerbFailure> {
        let size = entry.dentry.attributes.map(|known| known.size);
        let kind = entry.dentry.inode.kind();
        match kind {
            InodeKind::Directory => self.directories += 1,
            InodeKind::File | InodeKind::Symlink => {
                self.files += 1;
                self.bytes += size.unwrap_or(0);
            }
        }
        if self.context.format == OutputFormat::Json {
            let line = json!({ "path": path, "level": level, "bytes": size });
            return self.output.line(line.to_string());
        }
        let branch = if is_last { "└── " } else { "├── " };
        let after = match (kind, size) {
            (InodeKind::Directory, _) => "/".to_owned(),
            (InodeKind::Symlink, _) => "@".to_owned(),
            (InodeKind::File, Some(size)) => format!("  ({})", show_size(size)),
            (InodeKind::File, None) => String::new(),
        };
        let name = show_name(&entry.name);
        self.output.line(format!("{margin}{branch}{name}{after}"))
    }
}
