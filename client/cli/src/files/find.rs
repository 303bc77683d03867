//! `find`: prints paths below a directory.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::time::SystemTime;

use eggs_client::TreeEntry;
use eggs_proto::{Attributes, InodeKind};
use glob::Pattern;
use serde_json::json;

use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::PointInTime;
use crate::output::{OutputFormat, VerbOutput};

/// Conditions. A path must meet all of them.
#[derive(Debug)]
pub(crate) struct FindFilter {
    pub(crate) name: Option<Pattern>,
    pub(crate) kind: Option<InodeKind>,
    /// Smallest size in bytes.
    pub(crate) size_min: Option<u64>,
    /// Earliest time of the last change.
    pub(crate) since: Option<PointInTime>,
}

impl FindFilter {
    fn fits_without_attributes(&self, entry: &TreeEntry) -> bool {
        let name = &entry.entry.name;
        let kind = entry.entry.dentry.inode.kind();
        self.kind.is_none_or(|wanted| wanted == kind)
            && self
                .name
                .as_ref()
                .is_none_or(|pattern| pattern.matches(&name.to_string()))
    }

    const fn needs_attributes(&self) -> bool {
        self.size_min.is_some() || self.since.is_some()
    }

    fn fits(&self, attributes: &Attributes, since_ms: Option<u64>) -> bool {
        let mtime_ms = u64::try_from(attributes.mtime.0 / 1_000_000).unwrap_or(0);
        self.size_min.is_none_or(|least| attributes.size >= least)
            && since_ms.is_none_or(|since| mtime_ms >= since)
    }
}

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    wanted: &FindFilter,
) -> Result<ExitStatus, VerbFailure> {
    let top = context.directory(path, "list").await?;
    let since_ms = wanted.since.map(|when| when.time(SystemTime::now()).0);
    let beginning = path
        .as_bytes()
        .strip_suffix(b"/")
        .unwrap_or(path.as_bytes());
    let failed = |error| VerbFailure::remote("list", show(path), &error);
    let (mut output, bar) = VerbOutput::searching();
    let mut walk = context.client.walk_tree(top.inode);
    while let Some(entry) = walk.next().await.map_err(failed)? {
        bar.inc(1);
        if !wanted.fits_without_attributes(&entry) {
            continue;
        }
        let dentry = entry.entry.dentry;
        if wanted.needs_attributes() {
            let attributes = match dentry.attributes {
                Some(attributes) => attributes,
                None => match context.client.stat(dentry.inode).await {
                    Ok(attributes) => attributes,
                    Err(error) if error.is_not_found() => continue, // removed meanwhile
                    Err(error) => return Err(failed(error)),
                },
            };
            if !wanted.fits(&attributes, since_ms) {
                continue;
            }
        }
        let found = [beginning, b"/", &entry.path].concat();
        match context.format {
            OutputFormat::Text => output.line(&found)?,
            // One JSON document per line, because the number of results is unknown.
            OutputFormat::Json => output.line(
                json!({
                    "path": String::from_utf8_lossy(&found),
                    "inode": dentry.inode.to_string(),
                })
                .to_string(),
            )?,
        }
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}
