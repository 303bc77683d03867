//! Describes findings and their fixes.

use std::fmt::{self, Display};

use eggs_client::ClientError;
use eggs_proto::ShardId;
use eggs_proto::fsck::{Finding, FixStep, ShardFix};
use serde::Serialize;

use super::pass::{CheckResult, CheckedCounts};
use crate::format::{show_list, show_name, to_strings};
use crate::outcome::ReportVerdict;

/// What to do with findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FsckMode {
    Report,
    /// Also list the steps that would fix them.
    DryRun,
    /// Fix them. This needs the cluster secret.
    Fix,
}

/// The confirmed inconsistencies of the metadata.
#[derive(Debug, Serialize)]
pub struct FsckReport {
    clean: bool,
    pub(super) findings: Vec<FindingReport>,
    unverified_shards: Vec<ShardId>,
    checked: CheckedCounts,
    /// What a recovery has fixed before this check.
    pub(super) settled: Vec<String>,
    pub(super) unreadable_files: Option<u64>,
    #[serde(skip)]
    mode: FsckMode,
}

#[derive(Debug, Serialize)]
pub(super) struct FindingReport {
    code: &'static str,
    affects: &'static str,
    detail: String,
    inode: Option<String>,
    shard: Option<ShardId>,
    dir: Option<String>,
    name: Option<String>,
    block: Option<String>,
    disk_id: Option<String>,
    fixable: bool,
    fix: Vec<String>,
    fixed: bool,
    fix_error: Option<String>,
    #[serde(skip)]
    location: String,
}

impl FsckReport {
    pub(super) fn new(result: &CheckResult, mode: FsckMode) -> Self {
        Self {
            clean: result.findings.is_empty(),
            findings: result.findings.iter().map(FindingReport::new).collect(),
            unverified_shards: result.unverified.clone(),
            checked: result.checked,
            settled: Vec::new(),
            unreadable_files: None,
            mode,
        }
    }

    /// Returns `Degraded` if a finding was not fixed.
    pub fn verdict(&self) -> ReportVerdict {
        ReportVerdict::Degraded.when(self.findings.iter().any(|finding| !finding.fixed))
    }
}

impl FindingReport {
    fn new(finding: &Finding) -> Self {
        let ((code, affects), entry) = (finding.code.words(), finding.name.as_ref());
        let (inode, block, disk_id) = (finding.inode, finding.block, finding.disk_id);
        let location = [
            entry.map(|entry| format!("{} in {}", show_name(&entry.name), entry.dir)),
            inode.map(|inode| format!("inode {inode} on shard {}", inode.shard())),
            block.map(|block| format!("block {block}")),
            disk_id.map(|disk_id| format!("disk {disk_id}")),
        ];
        Self {
            code,
            affects,
            detail: finding.detail.clone(),
            inode: inode.map(|inode| inode.to_string()),
            shard: inode.map(|inode| inode.shard()),
            dir: entry.map(|entry| entry.dir.to_string()),
            name: entry.map(|entry| entry.name.to_string()),
            block: block.map(|block| block.to_string()),
            disk_id: disk_id.map(|disk_id| disk_id.to_string()),
            fixable: !finding.fix.is_empty(),
            fix: finding.fix.iter().map(show_step).collect(),
            fixed: false,
            fix_error: None,
            location: show_list(location.iter().flatten()),
        }
    }

    pub(super) fn record_fix(&mut self, result: Result<(), ClientError>) {
        self.fixed = result.is_ok();
        self.fix_error = result.err().map(|error| error.to_string());
    }
}

impl Display for FsckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settled.iter().try_for_each(|it| writeln!(f, "{it}"))?;
        for finding in &self.findings {
            match finding.location.as_str() {
                "" => writeln!(f, "{}: a whole group", finding.code)?,
                location => writeln!(f, "{}: {location}", finding.code)?,
            }
            if !finding.detail.is_empty() {
                writeln!(f, "    found: {}", finding.detail)?;
            }
            writeln!(f, "    affects: {}", finding.affects)?;
            match &finding.fix_error {
                Some(why) => writeln!(f, "    not fixed: {why}")?,
                None if finding.fixed => writeln!(f, "    fixed")?,
                None if !finding.fixable => writeln!(f, "    cannot be fixed automatically")?,
                None if self.mode == FsckMode::DryRun => {
                    for step in &finding.fix {
                        writeln!(f, "    would {step}")?;
                    }
                }
                None => writeln!(f, "    next: eggscli fsck --dry-run, then --fix")?,
            }
        }
        let (findings, checked) = (self.findings.len(), self.checked);
        writeln!(
            f,
            "{findings} findings; {} shards, {} inodes, {} names, {} blocks checked",
            checked.shards, checked.inodes, checked.names, checked.blocks
        )?;
        if !self.unverified_shards.is_empty() {
            f.write_str("usage counters not compared, because these shards kept changing: ")?;
            writeln!(f, "{}", to_strings(&self.unverified_shards).join(" "))?;
        }
        if let Some(lost @ 1..) = self.unreadable_files {
            writeln!(
                f,
                "unreadable files: {lost}; `eggscli gc damaged` lists them"
            )?;
        }
        Ok(())
    }
}

pub(super) fn describe_fix(finding: &Finding) -> String {
    let report = FindingReport::new(finding);
    format!("settled {}: {}", report.code, report.fix.join("; "))
}

fn show_step(step: &FixStep) -> String {
    match step {
        FixStep::Shard(step) => show_shard_step(step),
        FixStep::Parent { dir, parent, .. } => match parent {
            Some(parent) => format!("set the parent of {dir} to {parent} in the coordinator"),
            None => format!("remove {dir} from the coordinator"),
        },
        FixStep::Adopt { inode, .. } => format!("give {inode} a name in /lost+found"),
        FixStep::Unlock { name, transaction } => {
            let (dir, name) = (name.dir, show_name(&name.name));
            format!("release the lock of transaction {transaction} on {name} in {dir}")
        }
        FixStep::Revive { dir } => format!("undo the removal of {dir}"),
        FixStep::Unbar { dir, transaction } => {
            format!("release the directory lock of transaction {transaction} on {dir}")
        }
    }
}

fn show_shard_step(step: &ShardFix) -> String {
    match step {
        ShardFix::Directory { dir } => format!("recount the entries of {dir}"),
        ShardFix::File { file } => format!("recount the extents of {file}"),
        ShardFix::DiskIndex { disk_id, file } => format!("reindex {file} for disk {disk_id}"),
        ShardFix::DeadlineIndex { file, .. } => format!("reindex the deadline of {file}"),
        ShardFix::Owners { file, owners } => format!("record {} names of {file}", owners.len()),
        ShardFix::Parent { dir, parent, .. } => format!("set the parent of {dir} to {parent}"),
        ShardFix::Adopt { inode, dir, .. } => format!("give {inode} a name in {dir}"),
        ShardFix::Recount { shard, .. } => format!("recount the usage of shard {shard}"),
        ShardFix::GoOn { inode } => format!("continue the recount of {inode}"),
        ShardFix::ForgetReport { dir, child } => format!("reset the report of {child} in {dir}"),
        ShardFix::InodeDates { inode } => format!("reset the future timestamps of {inode}"),
        ShardFix::NameDates { dir, name } => {
            format!("reset the future dates of {} in {dir}", show_name(name))
        }
        ShardFix::NameIndex { shard, .. } => format!("reindex a name on shard {shard}"),
        ShardFix::ReportAgain { dir } => format!("resend the totals of {dir} to its parent"),
        ShardFix::Carry { dir, name } => {
            format!("refresh the attributes of {} in {dir}", show_name(name))
        }
        ShardFix::EndName { owner, .. } => {
            format!("remove {} from {}", show_name(owner.name()), owner.dir())
        }
        ShardFix::References { file, foreign, .. } => {
            format!("record {} names of {file} on other shards", foreign.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::fsck::FindingCode;
    use eggs_proto::{InodeId, InodeKind};
    use serde_json::json;

    use super::*;

    fn report(mode: FsckMode) -> FsckReport {
        let file = InodeId::new(InodeKind::File, ShardId(3), 1);
        let fix = FixStep::Shard(ShardFix::File { file });
        let derived = Finding::new(FindingCode::FileCounts, "1 kept, 2 found").with_inode(file);
        let lost = Finding::new(FindingCode::ExtentGap, "").with_inode(file);
        let result = CheckResult {
            findings: [derived.with_fix(fix), lost].into(),
            unverified: vec![ShardId(9)],
            ..CheckResult::default()
        };
        let mut report = FsckReport::new(&result, mode);
        report.findings.sort_by_key(|finding| !finding.fixable);
        report
    }

    #[test]
    fn each_finding_is_one_object_with_stable_keys() {
        let mut report = report(FsckMode::Fix);
        report.findings[0].record_fix(Ok(()));
        let shown = serde_json::to_value(report).unwrap();
        assert_eq!(shown["clean"], false);
        let first = &shown["findings"][0];
        assert_eq!(first["code"], "file-counts");
        assert_eq!(first["inode"], "0x10000000000103");
        assert_eq!(
            (&first["fixable"], &first["fixed"]),
            (&json!(true), &json!(true))
        );
        assert_eq!(shown["findings"][1]["fixable"], false);
        assert_eq!(shown["unverified_shards"], json!([9]));
    }

    #[test]
    fn dry_run_lists_the_planned_fixes() {
        let lines = report(FsckMode::DryRun).to_string();
        assert!(lines.contains("would recount the extents of 0x10000000000103"));
        assert!(lines.contains("cannot be fixed automatically"));
        assert!(lines.contains("2 findings"));
    }
}
