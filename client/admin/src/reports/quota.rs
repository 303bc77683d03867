//! The space that a tree uses, and the quotas that limit it.

use std::fmt::{self, Display};

use eggs_client::{Client, ClientError};
use eggs_proto::tree::{TreeSums, TreeTotals};
use eggs_proto::{Attributes, InodeId, InodeKind, QuotaCharge, QuotaLimits, QuotaUse, Refusal};
use serde::Serialize;

use super::rows::ReportRow;
use crate::format::show_optional;
use crate::format::size::show_size;
use crate::format::table::TextTable;

/// The totals of a tree.
#[derive(Serialize)]
pub struct UsageReport {
    current: TreeSums,
    old_versions: TreeSums,
    /// The content that only snapshots hold, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshots: Option<TreeSums>,
}

impl From<TreeTotals> for UsageReport {
    fn from(totals: TreeTotals) -> Self {
        Self {
            current: clamp_sums(totals.current),
            old_versions: clamp_sums(totals.old),
            snapshots: None,
        }
    }
}

impl UsageReport {
    /// Finds the totals of a file or directory. Only unrestricted clients learn what snapshots
    /// hold, because that asks all shards.
    pub async fn fetch(client: &Client, of: &Attributes) -> Result<Self, ClientError> {
        let (dir, mut totals) = (of.inode, TreeTotals::default());
        if !dir.is_directory() {
            totals.current = sums_of_file(of);
            return Ok(totals.into());
        }
        match client.tree_totals(dir).await {
            // Only the root of a snapshot has totals.
            Err(ClientError::Refused(Refusal::Unsupported)) if dir.is_frozen() => {
                totals.current = add_up_tree(client, dir).await?;
            }
            known => totals = known?,
        }
        let mut report = Self::from(totals);
        if client.identity().is_none() && !dir.is_frozen() {
            let held = client.held_space(dir.catalog_owner().unwrap_or(dir));
            report.snapshots = Some(clamp_sums(held.await?));
        }
        Ok(report)
    }
}

fn sums_of_file(file: &Attributes) -> TreeSums {
    let has_content = file.inode.kind() == InodeKind::File;
    TreeSums {
        files: 1,
        directories: 0,
        bytes: if has_content { file.size.into() } else { 0 },
        physical_bytes: file.physical_bytes.into(),
    }
}

async fn add_up_tree(client: &Client, dir: InodeId) -> Result<TreeSums, ClientError> {
    let (mut sums, mut walk) = (TreeSums::default(), client.walk_tree(dir));
    while let Some(found) = walk.next().await? {
        let dentry = found.entry.dentry;
        if dentry.inode.is_directory() {
            sums.directories += 1;
        } else {
            sums = sums.plus(sums_of_file(&client.dentry_attributes(dentry).await?));
        }
    }
    Ok(sums)
}

/// Few JSON parsers read more than 64 bits.
fn clamp_sums(sums: TreeSums) -> TreeSums {
    TreeSums {
        bytes: saturating_u64(sums.bytes).into(),
        physical_bytes: saturating_u64(sums.physical_bytes).into(),
        ..sums
    }
}

impl Display for UsageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show_sizes = |sums: TreeSums| {
            [sums.bytes, sums.physical_bytes].map(|bytes| show_size(saturating_u64(bytes)))
        };
        let (current, old) = (self.current, self.old_versions);
        for (label, sums) in [("current", current), ("old versions", old)] {
            let [bytes, physical] = show_sizes(sums);
            write!(f, "{label}: {bytes} in {} files and ", sums.files)?;
            writeln!(f, "{} directories, {physical} on disks", sums.directories)?;
        }
        if let Some(sums) = self.snapshots.filter(|sums| sums.files > 0) {
            let ([bytes, physical], files) = (show_sizes(sums), sums.files);
            writeln!(
                f,
                "only in snapshots: {bytes} in {files} files, {physical} on disks"
            )?;
        }
        Ok(())
    }
}

pub(super) fn saturating_u64(bytes: u128) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

#[derive(Serialize)]
pub struct QuotaReport {
    path: Option<String>,
    inode: String,
    bytes: u64,
    files: u64,
    #[serde(flatten)]
    limits: QuotaLimits,
}

impl QuotaReport {
    /// Describes a quota. Without a path, the text calls its directory removed.
    pub fn new(quota: &QuotaUse, path: Option<&[u8]>) -> Self {
        let used = QuotaCharge::from(quota.used);
        Self {
            path: path.map(|path| String::from_utf8_lossy(path).into()),
            inode: quota.quota.dir.to_string(),
            bytes: saturating_u64(used.bytes),
            files: used.files,
            limits: quota.quota.limits,
        }
    }
}

impl ReportRow for QuotaReport {
    const TITLES: &str = "DIRECTORY|>BYTES|>LIMIT|>USED|>FILES|>LIMIT|>USED";
    const IF_EMPTY: &str = "no quota";

    fn add_to(&self, table: &mut TextTable) {
        let removed = || format!("{} (removed)", self.inode);
        let mut path = self.path.clone().unwrap_or_else(removed);
        if self.limits.counts_old {
            path += " (with old versions)";
        }
        table.add_row(&[
            &path,
            &show_size(self.bytes),
            &show_optional(self.limits.bytes_max.map(show_size)),
            &show_percent(self.bytes, self.limits.bytes_max),
            &self.files,
            &show_optional(self.limits.files_max),
            &show_percent(self.files, self.limits.files_max),
        ]);
    }
}

fn show_percent(used: u64, limit: Option<u64>) -> String {
    let percent = limit.map(|limit| u128::from(used) * 100 / u128::from(limit.max(1)));
    show_optional(percent.map(|percent| format!("{percent}%")))
}

#[cfg(test)]
mod tests {
    use eggs_proto::Quota;
    use serde_json::{Value, json};

    use super::*;
    use crate::reports::rows::TableReport;

    #[test]
    fn use_and_limits_are_side_by_side() {
        let quota = |bytes_max, files_max| QuotaUse {
            quota: Quota {
                dir: InodeId::ROOT,
                limits: QuotaLimits {
                    bytes_max,
                    files_max,
                    counts_old: false,
                },
            },
            used: TreeSums {
                files: 8,
                directories: 1,
                bytes: 512,
                physical_bytes: 4096,
            },
        };
        let row = |bytes, files| QuotaReport::new(&quota(bytes, files), Some(b"/a"));
        let shown = TableReport(vec![row(Some(1024), None), row(None, Some(10))]).to_string();
        assert_eq!(
            Vec::from_iter(shown.lines()),
            [
                "DIRECTORY  BYTES  LIMIT  USED  FILES  LIMIT  USED",
                "/a          512B     1K   50%      9      -     -",
                "/a          512B      -     -      9     10   90%",
            ]
        );
        let removed = TableReport(vec![QuotaReport::new(&quota(Some(0), None), None)]).to_string();
        assert!(removed.contains("(removed)") && removed.contains("51200%"));
        let json = json!(row(Some(1024), None));
        assert_eq!(
            (&json["path"], &json["bytes_max"]),
            (&json!("/a"), &json!(1024))
        );
        assert_eq!(json["files_max"], Value::Null);
    }

    #[test]
    fn usage_separates_current_files_from_old_versions() {
        let current = TreeSums {
            files: 2,
            directories: 1,
            bytes: 4096,
            physical_bytes: u128::MAX,
        };
        let old = TreeSums::default();
        let totals = UsageReport::from(TreeTotals { current, old });
        let shown = json!(totals);
        assert_eq!(shown["current"]["files"], 2);
        assert_eq!(shown["current"]["physical_bytes"], u64::MAX);
        assert_eq!(shown["old_versions"]["bytes"], 0);
        assert_eq!(totals.to_string().lines().count(), 2);
    }
}
