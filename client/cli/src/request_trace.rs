//! `--trace`: prints where the time of a command went.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use eggs_admin::format::table::TextTable;
use eggs_proto::{ClusterMap, NodeInfo, TraceId, TraceStep};
use eggs_trace::{StepRecorder, TraceContext};
use serde_json::{Value, json};

use crate::output::OutputFormat;

/// Most steps of a command that are recorded.
const STEPS_MAX: usize = 20_000;
/// Most steps of one kind that are printed next to each other. The longest are the most
/// interesting.
const ALIKE_MAX: usize = 3;

/// Whether a command records its steps.
pub(crate) struct CommandTrace {
    id: TraceId,
    recorder: Option<StepRecorder>,
}

impl CommandTrace {
    /// Returns the trace of a command, and the context to run it in.
    pub(crate) fn begin(wanted: bool) -> (Self, TraceContext) {
        let id = eggs_trace::new_id();
        if !wanted {
            let recorder = None;
            return (Self { id, recorder }, TraceContext::sampled(id, "command"));
        }
        let (context, recorder) = TraceContext::recording(id, None, STEPS_MAX);
        let recorder = Some(recorder);
        (Self { id, recorder }, context)
    }

    /// Prints the steps to standard error, if they are wanted. `map` names the processes.
    pub(crate) fn print_steps(&self, map: &ClusterMap, took: Duration, format: OutputFormat) {
        let Some(recorder) = &self.recorder else {
            return;
        };
        let mut steps = recorder.steps();
        steps.iter_mut().for_each(|step| name_process(step, map));
        let took_us = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        match format {
            OutputFormat::Text => {
                eprintln!("trace {}: {}", self.id, show_ms(took_us));
                for line in render_text(&steps, took_us) {
                    eprintln!("{line}");
                }
            }
            OutputFormat::Json => {
                let trace = json!({
                    "trace": self.id.to_string(),
                    "took_us": took_us,
                    "steps": render_json(&steps),
                });
                eprintln!("{trace:#}");
            }
        }
    }
}

/// Replaces an address at the end of a name by the process that serves there.
fn name_process(step: &mut TraceStep, map: &ClusterMap) {
    let start = step.name.rfind(' ').map_or(0, |space| space + 1);
    let Ok(address) = step.name[start..].parse::<SocketAddr>() else {
        return;
    };
    let serves = |node: &&NodeInfo| node.address.parse() == Ok(address);
    if let Some(node) = map.nodes.iter().find(serves) {
        step.name.replace_range(start.., &node.node.to_string());
    }
}

/// Splits a list of steps after each one with its parts.
fn split_trees(steps: &[TraceStep]) -> Vec<&[TraceStep]> {
    let top = steps.first().map_or(0, |step| step.depth);
    steps.chunk_by(|_, next| next.depth > top).collect()
}

fn render_json(steps: &[TraceStep]) -> Value {
    let each = |tree: &[TraceStep]| {
        let (step, parts) = tree.split_first()?;
        Some(json!({
            "name": step.name,
            "began_us": step.began_us,
            "took_us": step.took_us,
            "failure": step.failure,
            "steps": render_json(parts),
        }))
    };
    split_trees(steps).into_iter().filter_map(each).collect()
}

fn render_text(steps: &[TraceStep], total_us: u32) -> Vec<String> {
    let mut rows = TextTable::new(">|>|");
    add_rows(&mut rows, steps, total_us);
    let own = total_us.saturating_sub(covered_us(steps));
    add_row(&mut rows, own, total_us, "eggscli itself");
    rows.to_string().lines().map(String::from).collect()
}

fn add_rows(rows: &mut TextTable, steps: &[TraceStep], total_us: u32) {
    let trees = split_trees(steps);
    let mut kinds: BTreeMap<&str, Vec<&TraceStep>> = BTreeMap::new();
    for tree in &trees {
        kinds.entry(step_kind(&tree[0])).or_default().push(&tree[0]);
    }
    // Failures come first, then the longest.
    let weight = |step: &&TraceStep| Reverse((step.failure.is_some(), step.took_us));
    kinds
        .values_mut()
        .for_each(|alike| alike.sort_by_key(weight));
    for tree in trees {
        let step = &tree[0];
        let alike = &kinds[step_kind(step)];
        let rank = alike.iter().position(|other| std::ptr::eq(*other, step));
        if rank.is_none_or(|rank| rank > ALIKE_MAX) {
            continue;
        }
        let indent = "  ".repeat(step.depth.into());
        if rank == Some(ALIKE_MAX) {
            let more = alike.len() - ALIKE_MAX;
            let name = format!("{indent}the longest of {more} more {}", step_kind(step));
            add_row(rows, step.took_us, total_us, &name);
            continue;
        }
        let failure = step.failure.as_ref().map(|why| format!(": {why}"));
        let name = format!("{indent}{}{}", step.name, failure.unwrap_or_default());
        add_row(rows, step.took_us, total_us, &name);
        add_rows(rows, &tree[1..], total_us);
    }
}

/// Steps of the same kind have names with the same end, as in `disk 0249dd2399419387 Write`.
fn step_kind(step: &TraceStep) -> &str {
    step.name.rsplit(' ').next().unwrap_or_default()
}

fn add_row(rows: &mut TextTable, took_us: u32, total_us: u32, name: &str) {
    let percent = f64::from(took_us) * 100.0 / f64::from(total_us.max(1));
    rows.add_row(&[&show_ms(took_us), &format!("{percent:.0}%"), &name]);
}

fn show_ms(us: u32) -> String {
    format!("{:.1} ms", f64::from(us) / 1e3)
}

/// The time in which at least one of the top steps ran.
fn covered_us(steps: &[TraceStep]) -> u32 {
    let (mut covered, mut end) = (0, 0);
    for tree in split_trees(steps) {
        let step = &tree[0];
        let ends = step.began_us.saturating_add(step.took_us);
        covered += ends.saturating_sub(end.max(step.began_us));
        end = end.max(ends);
    }
    covered
}

#[cfg(test)]
mod tests {
    use eggs_proto::{NodeId, ProcessRole, Time};

    use super::*;

    fn step(depth: u8, name: &str, began_us: u32, took_us: u32) -> TraceStep {
        TraceStep {
            depth,
            name: name.to_owned(),
            began_us,
            took_us,
            failure: None,
        }
    }

    #[test]
    fn the_tree_has_times_and_shares() {
        let mut steps = vec![
            step(0, "shard-001 CreateFile", 1_000, 3_000),
            step(1, "connect to 127.0.0.1:7", 1_000, 500),
            step(1, "127.0.0.1:8", 1_500, 2_500),
            step(0, "encode", 3_000, 2_000),
        ];
        steps[1].failure = Some("connection refused".to_owned());
        let node = NodeInfo {
            node: NodeId::new(ProcessRole::Shard, 2),
            address: "127.0.0.1:8".to_owned(),
            last_seen: Time(0),
            started: Time(0),
        };
        let map = ClusterMap {
            nodes: vec![node],
            ..ClusterMap::default()
        };
        steps.iter_mut().for_each(|step| name_process(step, &map));
        let expected = [
            "3.0 ms  30%  shard-001 CreateFile",
            "0.5 ms   5%    connect to 127.0.0.1:7: connection refused",
            "2.5 ms  25%    shard2",
            "2.0 ms  20%  encode",
            "6.0 ms  60%  eggscli itself",
        ];
        assert_eq!(render_text(&steps, 10_000), expected);
        let json = render_json(&steps);
        assert_eq!(json[0]["steps"][1]["name"], "shard2");
        assert_eq!(json[1]["took_us"], 2_000);
    }

    #[test]
    fn long_trace_shows_only_the_slowest_steps() {
        let step = |number: u32| {
            step(
                0,
                &format!("disk {number} Write"),
                number * 1_000,
                number * 1_000,
            )
        };
        let steps: Vec<_> = (0..100).map(step).collect();
        let expected = [
            " 96.0 ms  10%  the longest of 97 more Write",
            " 97.0 ms  10%  disk 97 Write",
            " 98.0 ms  10%  disk 98 Write",
            " 99.0 ms  10%  disk 99 Write",
        ];
        let shown = render_text(&steps, 1_000_000);
        assert_eq!(shown[..4], expected[..4]);
    }
}
