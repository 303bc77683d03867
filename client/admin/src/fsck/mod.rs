//! Checks the metadata while the file system is in use, and fixes derived data.
//!
//! One *pass* reads every shard page by page, and then the coordinator. Findings within one page
//! are certain. Findings that span pages or shards count only if several passes report exactly the
//! same (`eggs-fsck`).

mod fix;
mod pass;
mod report;
mod snapshots;

use eggs_client::Client;
use eggs_proto::ShardId;

use crate::error::AdminResult;
pub use fix::fix_finding;
use pass::check_metadata;
pub use report::{FsckMode, FsckReport};

/// A fix may uncover the next finding, as when a lock hides a second name.
const FIX_ROUNDS_MAX: usize = 12;

/// Checks all metadata, or one shard without its references to others. It sorts in `$TMPDIR`.
///
/// # Errors
/// Fails if a group is unreachable, or temporary files cannot be written. The report lists the
/// fixes that failed. A retry is safe.
pub async fn check_file_system(
    client: &Client,
    only_shard: Option<ShardId>,
    mode: FsckMode,
) -> AdminResult<FsckReport> {
    let result = check_metadata(client, only_shard).await?;
    let mut report = FsckReport::new(&result, mode);
    for (finding, entry) in result.findings.iter().zip(&mut report.findings) {
        if mode == FsckMode::Fix && !finding.fix.is_empty() {
            entry.record_fix(fix_finding(client, finding).await);
        }
    }
    // Consistent metadata says nothing about the content.
    report.unreadable_files = client
        .maintenance()
        .data_status()
        .await
        .ok()
        .map(|data| data.unreadable);
    Ok(report)
}

/// Checks and fixes until no fix succeeds. Reports the fixes and the last check.
pub(crate) async fn fix_until_clean(client: &Client) -> AdminResult<FsckReport> {
    let (mut fixed, mut rounds) = (Vec::new(), 0);
    loop {
        let (result, fixed_before) = (check_metadata(client, None).await?, fixed.len());
        for finding in result.findings.iter().filter(|it| !it.fix.is_empty()) {
            // A fix may fail until another one is done. The last check shows what is left.
            if rounds < FIX_ROUNDS_MAX && fix_finding(client, finding).await.is_ok() {
                fixed.push(report::describe_fix(finding));
            }
        }
        if fixed.len() == fixed_before {
            let mut report = FsckReport::new(&result, FsckMode::Report);
            report.settled = fixed;
            return Ok(report);
        }
        rounds += 1;
    }
}
