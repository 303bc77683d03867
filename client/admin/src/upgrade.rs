//! Follows a rolling upgrade of the servers, and finishes it.

use std::fmt::{self, Display};

use eggs_client::{Client, ClientError, RunMode};
use eggs_proto::registry::{GetUpgradeStatus, RaiseLevel};
use eggs_proto::upgrade::{UpgradeStatus, UpgradeStep};
use eggs_proto::{
    FeatureLevel, InodeId, LEVELS, LevelRange, NodeId, Policy, PolicyKind, PolicySet, Refusal,
    SHARED_DOMAINS,
};
use serde::Serialize;

use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::show_list;
use crate::format::table::TextTable;
use crate::replicas::membership::{Retirement, try_retire};

/// The feature level of the cluster, the versions of its processes, and the next step.
#[derive(Debug, Serialize)]
pub struct UpgradeReport {
    level: FeatureLevel,
    processes: Vec<InstalledVersion>,
    next: &'static str,
    next_level: Option<FeatureLevel>,
    /// The processes that do not support the next level.
    #[serde(skip)]
    behind: String,
    /// What [`finish_upgrade`] has done. It replaces the table in the text.
    #[serde(skip)]
    result: Option<&'static str>,
}

#[derive(Debug, Serialize)]
struct InstalledVersion {
    process: String,
    version: String,
    level_min: FeatureLevel,
    level_max: FeatureLevel,
    down: bool,
}

/// Reports the versions of all processes, as if the `ignored` ones did not exist.
///
/// # Errors
/// Fails if the registry is unreachable.
pub async fn fetch_versions(client: &Client, ignored: &[NodeId]) -> AdminResult<UpgradeReport> {
    let status = client.call_registry(GetUpgradeStatus).await;
    let mut status: UpgradeStatus = status.context("fetch the versions")?;
    status.processes.retain(|it| !ignored.contains(&it.node));
    Ok(UpgradeReport::new(&status))
}

/// Retires the processes that are `gone`, and raises the feature level. This cannot be undone.
///
/// # Errors
/// `Rejected` if a process has an older version, or one that is gone is unknown or has replicas.
/// In a dry run, `InvalidArgument` describes the step that needs confirmation. A retry is safe.
pub async fn finish_upgrade(
    client: &Client,
    gone: &[NodeId],
    mode: RunMode,
) -> AdminResult<UpgradeReport> {
    let report = fetch_versions(client, gone).await?;
    if !report.behind.is_empty() {
        reject!(
            "the upgrade cannot be finished: {} do not support the next level; install the new \
             version there, or name permanently removed processes with --gone",
            report.behind
        );
    }
    let Some(level) = report.next_level else {
        let result = Some("there is no upgrade to finish");
        return Ok(UpgradeReport { result, ..report });
    };
    if mode == RunMode::Plan {
        return Err(AdminError::InvalidArgument(format!(
            "this raises the feature level from {} to {level}. After that, a downgrade needs a \
             restore from a backup; repeat the command with --yes to confirm",
            report.level
        )));
    }
    for &node in gone {
        match try_retire(client, node).await? {
            Retirement::Done => {}
            Retirement::Unknown => {
                reject!("the cluster has no process {node}: see `eggscli meta upgrade status`");
            }
            Retirement::HasReplicas => {
                reject!("{node} still has replicas: replace it first with `eggscli meta replace`");
            }
        }
    }
    if !report.level.permits(&SHARED_DOMAINS) && level.permits(&SHARED_DOMAINS) {
        keep_default_schemes(client)
            .await
            .context("keep the schemes of /")?;
    }
    match client.call_registry(RaiseLevel { level }).await {
        Err(ClientError::Refused(Refusal::Unsupported)) => reject!(
            "the upgrade is not finished: a process with an older version has started meanwhile; \
             see `eggscli meta upgrade status`"
        ),
        result => result.context("finish the upgrade")?,
    }
    let report = fetch_versions(client, &[]).await?;
    let result = Some("the upgrade is finished");
    Ok(UpgradeReport { result, ..report })
}

/// With [`SHARED_DOMAINS`], EggsFS chooses the schemes unless a policy lists them. So a cluster
/// that has relied on the old default gets that as its policy.
async fn keep_default_schemes(client: &Client) -> Result<(), ClientError> {
    let root = client.directory_info(InodeId::ROOT).await?;
    if root
        .policies
        .iter()
        .any(|it| it.kind() == PolicyKind::Extent)
    {
        return Ok(());
    }
    let schemes = Policy::Extent(PolicySet::default().extent);
    client.set_policy(InodeId::ROOT, schemes).await
}

impl UpgradeReport {
    fn new(status: &UpgradeStatus) -> Self {
        let (next, next_level, behind) = match status.next_step() {
            UpgradeStep::Finished => ("none", None, Vec::new()),
            UpgradeStep::Install(behind) => ("install", None, behind),
            UpgradeStep::Finish(level) => ("finish", Some(level), Vec::new()),
        };
        let is_down = |node| status.processes.iter().any(|it| it.node == node && it.down);
        let show_node = |node| format!("{node}{}", if is_down(node) { " (down)" } else { "" });
        let processes = status.processes.iter().map(|process| InstalledVersion {
            process: process.node.to_string(),
            version: process.program.version.clone(),
            level_min: process.program.levels.oldest,
            level_max: process.program.levels.newest,
            down: process.down,
        });
        Self {
            level: status.level,
            processes: processes.collect(),
            next,
            next_level,
            behind: show_list(behind.into_iter().map(show_node)),
            result: None,
        }
    }
}

impl Display for UpgradeReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = format!("the cluster uses feature level {}", self.level);
        if let Some(result) = self.result {
            return writeln!(f, "{result}: {summary}");
        }
        let mut table = TextTable::new("PROCESS|VERSION|SUPPORTS|");
        for row in &self.processes {
            let (oldest, newest) = (row.level_min, row.level_max);
            let levels = LevelRange { oldest, newest };
            let state = if row.down { "down" } else { "" };
            table.add_row(&[&row.process, &row.version, &levels, &state]);
        }
        write!(f, "{summary}\n\n{table}\nnext: ")?;
        match (self.next_level, self.behind.as_str()) {
            (None, "") => writeln!(f, "nothing, every new format is in use"),
            (None, behind) => writeln!(
                f,
                "install the new version for {behind}; until the upgrade is finished, every \
                 process can return to the old one"
            ),
            (Some(level), _) => {
                let change = LEVELS.get((level.0 as usize).wrapping_sub(1));
                let adds = String::from_iter(change.map(|it| format!(" It brings {}.", it.adds)));
                writeln!(
                    f,
                    "when you do not want to return to an older version, `eggscli meta upgrade finish \
                     --yes` raises the level to {level}.{adds}"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;
    use eggs_proto::upgrade::{ProcessVersion, ProgramVersion};

    use super::*;

    fn process(index: u32, newest: u32) -> ProcessVersion {
        ProcessVersion {
            node: NodeId::new(ProcessRole::Blocks, index),
            program: ProgramVersion {
                version: format!("0.{newest}.0"),
                levels: LevelRange {
                    oldest: FeatureLevel(1),
                    newest: FeatureLevel(newest),
                },
            },
            down: index == 1,
        }
    }

    #[test]
    fn the_status_names_the_processes_with_an_old_version() {
        let mut status = UpgradeStatus {
            level: FeatureLevel(1),
            processes: vec![process(0, 2), process(1, 1)],
        };
        let as_json = |status: &_| serde_json::to_value(UpgradeReport::new(status)).unwrap();
        let text = UpgradeReport::new(&status).to_string();
        let text = Vec::from_iter(text.lines());
        assert_eq!(text[0], "the cluster uses feature level 1");
        assert_eq!(text[4], "blocks1  0.1.0    level 1        down");
        let last = text.last().unwrap();
        assert!(
            last.starts_with("next: install the new version for blocks1 (down);"),
            "{last}"
        );
        assert_eq!(as_json(&status)["next"], "install");
        status.processes.pop();
        let text = UpgradeReport::new(&status).to_string();
        assert!(text.contains("`eggscli meta upgrade finish --yes` raises the level to 2"));
        assert_eq!(as_json(&status)["next_level"], 2);
    }
}
