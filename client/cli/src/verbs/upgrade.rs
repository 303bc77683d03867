//! `upgrade status|finish`: follows an upgrade of the servers, and finishes it.

use eggs_client::ClientError;
use eggs_proto::registry::{GetUpgradeStatus, RaiseLevel, RetireNode};
use eggs_proto::upgrade::{ProcessVersion, UpgradeStatus, UpgradeStep};
use eggs_proto::{FeatureLevel, LEVELS, NodeId, Refusal};
use serde_json::{Value, json};

use super::args::UpgradeVerb;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::table::{ColumnAlign, lines};
use crate::output::{OutputFormat, VerbOutput};

pub(crate) async fn run(
    context: &VerbContext,
    verb: UpgradeVerb,
) -> Result<ExitStatus, VerbFailure> {
    match verb {
        UpgradeVerb::Status => {
            let status = fetch(context).await?;
            let text = as_lines(&status);
            print(context, as_json(&status), &text)
        }
        UpgradeVerb::Finish { yes, gone, .. } => finish(context, &gone, yes.into()).await,
    }
}

/// Whether the operator has confirmed the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FinishConsent {
    Given,
    Missing,
}

impl From<bool> for FinishConsent {
    fn from(yes: bool) -> Self {
        if yes { Self::Given } else { Self::Missing }
    }
}

async fn finish(
    context: &VerbContext,
    gone: &[NodeId],
    consent: FinishConsent,
) -> Result<ExitStatus, VerbFailure> {
    let mut status = fetch(context).await?;
    status
        .processes
        .retain(|process| !gone.contains(&process.node));
    let level = match status.next_step() {
        UpgradeStep::Finish(level) => level,
        UpgradeStep::Finished => {
            let done = format!("there is no upgrade to finish: {}", summary(&status));
            return print(context, as_json(&status), &[done]);
        }
        UpgradeStep::Install(behind) => {
            let sentence = format!(
                "the upgrade cannot be finished: {} do not support the next level; install the new version there, or \
                 name those that are gone for good with --gone",
                named(&status, &behind)
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
    };
    if consent == FinishConsent::Missing {
        let sentence = format!(
            "this raises the feature level from {} to {level}. Older versions cannot return after that, except with a \
             backup; repeat the command with --yes to do it",
            status.level
        );
        return Err(VerbFailure::usage(sentence));
    }
    for node in gone {
        retire(context, *node).await?;
    }
    let request = RaiseLevel { level };
    match context.client.registry(request).await {
        Ok(()) => {}
        Err(ClientError::Refused(Refusal::Unsupported)) => {
            let sentence = "the upgrade is not finished: a process with an older version has started meanwhile; see \
                            `eggscli upgrade status`";
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
        Err(error) => return Err(VerbFailure::remote("finish", "the upgrade", &error)),
    }
    let status = fetch(context).await?;
    let done = format!("the upgrade is finished: {}", summary(&status));
    print(context, as_json(&status), &[done])
}

/// Removes a process for ever.
async fn retire(context: &VerbContext, node: NodeId) -> Result<(), VerbFailure> {
    let request = RetireNode { node };
    match context.client.registry(request).await {
        Ok(()) | Err(ClientError::Refused(Refusal::NotFound)) => Ok(()),
        Err(ClientError::Refused(Refusal::NotEmpty)) => {
            let sentence =
                format!("{node} still has replicas: replace it first with `eggscli meta replace`");
            Err(VerbFailure::new(ExitStatus::Failed, sentence))
        }
        Err(error) => Err(VerbFailure::remote("remove", node, &error)),
    }
}

async fn fetch(context: &VerbContext) -> Result<UpgradeStatus, VerbFailure> {
    let status = context.client.registry(GetUpgradeStatus).await;
    status.map_err(|error| VerbFailure::remote("ask", "the registry", &error))
}

fn print(context: &VerbContext, json: Value, text: &[String]) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&json)?,
        OutputFormat::Text => output.lines(text)?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

fn summary(status: &UpgradeStatus) -> String {
    format!("the cluster uses feature level {}", status.level)
}

/// Names processes, and says which of them do not run.
fn named(status: &UpgradeStatus, nodes: &[NodeId]) -> String {
    let down = |node: &NodeId| {
        let mut all = status.processes.iter();
        all.any(|process| process.node == *node && process.down)
    };
    let name = |node: &NodeId| match down(node) {
        true => format!("{node} (down)"),
        false => node.to_string(),
    };
    nodes.iter().map(name).collect::<Vec<_>>().join(", ")
}

/// What this level adds, if this program knows it.
fn additions(level: FeatureLevel) -> Option<&'static str> {
    let at = usize::try_from(level.0).ok()?.checked_sub(1)?;
    LEVELS.get(at).map(|change| change.adds)
}

/// The next step as a sentence.
fn next(status: &UpgradeStatus) -> String {
    match status.next_step() {
        UpgradeStep::Finished => "next: nothing, every new format is in use".into(),
        UpgradeStep::Install(behind) => format!(
            "next: install the new version for {}; until the upgrade is finished, every process can return to the old one",
            named(status, &behind)
        ),
        UpgradeStep::Finish(level) => {
            let adds = additions(level).map_or(String::new(), |adds| format!(" It brings {adds}."));
            format!(
                "next: when you do not want to return to an older version, `eggscli upgrade finish --yes` raises the level \
                 to {level}.{adds}"
            )
        }
    }
}

fn as_lines(status: &UpgradeStatus) -> Vec<String> {
    let heading = ["PROCESS", "VERSION", "SUPPORTS", ""].map(String::from);
    let row = |process: &ProcessVersion| {
        vec![
            process.node.to_string(),
            process.program.version.clone(),
            process.program.levels.to_string(),
            if process.down { "down" } else { "" }.to_owned(),
        ]
    };
    let rows: Vec<Vec<String>> = std::iter::once(heading.to_vec())
        .chain(status.processes.iter().map(row))
        .collect();
    let mut all = vec![summary(status), String::new()];
    all.extend(lines(&[ColumnAlign::Left; 4], &rows));
    all.extend([String::new(), next(status)]);
    all
}

fn as_json(status: &UpgradeStatus) -> Value {
    let process = |process: &ProcessVersion| {
        json!({
            "process": process.node.to_string(),
            "version": process.program.version,
            "level_min": process.program.levels.oldest.0,
            "level_max": process.program.levels.newest.0,
            "down": process.down,
        })
    };
    let (step, finish) = match status.next_step() {
        UpgradeStep::Finished => ("none", None),
        UpgradeStep::Install(_) => ("install", None),
        UpgradeStep::Finish(level) => ("finish", Some(level.0)),
    };
    json!({
        "level": status.level.0,
        "processes": status.processes.iter().map(process).collect::<Vec<_>>(),
        "next": step,
        "next_level": finish,
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::upgrade::ProgramVersion;
    use eggs_proto::{LevelRange, ProcessRole};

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
        let text = as_lines(&status);
        assert_eq!(text[0], "the cluster uses feature level 1");
        assert_eq!(text[4], "blocks1  0.1.0    level 1        down");
        let last = text.last().unwrap();
        assert!(
            last.starts_with("next: install the new version for blocks1 (down);"),
            "{last}"
        );
        assert_eq!(as_json(&status)["next"], "install");
        status.processes.pop();
        assert!(next(&status).contains("`eggscli upgrade finish --yes` raises the level to 2"));
        assert_eq!(as_json(&status)["next_level"], 2);
    }
}
