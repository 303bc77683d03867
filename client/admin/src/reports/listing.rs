//! Inodes with their attributes, and the entries of a directory.

use eggs_client::{Client, ClientError, OptionalResult as _};
use eggs_proto::{Attributes, InodeKind, MODE_MASK, SpecialKind};
use serde::Serialize;

use super::rows::ReportRow;
use crate::format::mode::{show_kind, show_mode};
use crate::format::show_printable;
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::time::{self, show_precise};

#[derive(Serialize)]
pub struct InodeReport {
    #[serde(skip)]
    pub(super) attributes: Attributes,
    inode: String,
    kind: &'static str,
    size: u64,
    physical_bytes: u64,
    links: u32,
    mode: String,
    uid: u32,
    gid: u32,
    mtime: String,
    ctime: String,
    atime: String,
    created: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
}

impl InodeReport {
    /// Describes an inode, without the target of a symlink.
    pub fn new(attributes: Attributes) -> Self {
        let kind = attributes.inode.kind();
        Self {
            attributes,
            inode: attributes.inode.to_string(),
            kind: show_kind(kind, attributes.mode),
            size: attributes.size,
            physical_bytes: attributes.physical_bytes,
            links: attributes.links,
            mode: format!("{:04o}", attributes.mode & MODE_MASK),
            uid: attributes.uid,
            gid: attributes.gid,
            mtime: show_precise(attributes.mtime),
            ctime: show_precise(attributes.ctime),
            atime: show_precise(attributes.atime),
            created: show_precise(attributes.created),
            version: (kind == InodeKind::File).then(|| attributes.version.to_string()),
            target: None,
        }
    }

    /// Describes an inode, and reads the target of a symlink.
    pub async fn fetch(client: &Client, attributes: Attributes) -> Result<Self, ClientError> {
        let (mut report, inode) = (Self::new(attributes), attributes.inode);
        if inode.kind() == InodeKind::Symlink && SpecialKind::of_mode(attributes.mode).is_none() {
            let target = client.read_link(inode).await.if_found()?;
            report.target = target.map(|target| String::from_utf8_lossy(&target).into());
        }
        Ok(report)
    }

    /// Appends one row for each attribute.
    pub(super) fn add_facts(&self, table: &mut TextTable) {
        let Attributes { inode, mode, .. } = self.attributes;
        let [short, physical] = [self.size, self.physical_bytes].map(show_size);
        let size = format!("{} ({short}), {physical} on disks", self.size);
        let mode = format!("{} ({})", self.mode, show_mode(inode.kind(), mode));
        table.add_row(&[&"kind", &self.kind]);
        table.add_row(&[&"inode", &inode]);
        table.add_row(&[&"shard", &inode.shard()]);
        table.add_row(&[&"size", &size]);
        table.add_row(&[&"mode", &mode]);
        table.add_row(&[&"links", &self.links]);
        table.add_row(&[&"owner", &format!("{}:{}", self.uid, self.gid)]);
        table.add_row(&[&"mtime", &self.mtime]);
        table.add_row(&[&"ctime", &self.ctime]);
        table.add_row(&[&"atime", &self.atime]);
        table.add_row(&[&"created", &self.created]);
        if let Some(version) = &self.version {
            table.add_row(&[&"version", version]);
        }
        if let Some(target) = &self.target {
            table.add_row(&[&"target", target]);
        }
    }
}

/// An entry of a directory. As text, it is a line of `ls -l`.
#[derive(Serialize)]
pub struct EntryReport {
    /// The name. Bytes that are not UTF-8 are replaced.
    pub name: String,
    /// Its exact bytes, percent-encoded.
    pub encoded_name: String,
    #[serde(flatten)]
    pub inode: InodeReport,
}

impl ReportRow for EntryReport {
    const TITLES: &str = "|>|>|>||";

    fn add_to(&self, table: &mut TextTable) {
        let stat = &self.inode.attributes;
        let name = show_printable(match &self.inode.target {
            Some(target) => format!("{} -> {target}", self.name),
            None => self.name.clone(),
        });
        let mode = show_mode(stat.inode.kind(), stat.mode);
        let mtime = time::show_time(stat.mtime);
        table.add_row(&[&mode, &stat.uid, &stat.gid, &stat.size, &mtime, &name]);
    }
}
