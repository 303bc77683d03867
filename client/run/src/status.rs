//! `status`: prints processes and health.

use std::io::Write;

use anyhow::Result;
use eggs_proto::registry::{HealthReport, Severity};
use serde_json::json;

use crate::layout::ClusterLayout;
use crate::process::{self, ProcessCondition};
use crate::ready;
use crate::running_cluster::RunningCluster;

/// Exit code, as in `eggscli`.
const DEGRADED: u8 = 4;
const UNREACHABLE: u8 = 5;

/// How the result is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputFormat {
    Text,
    Json,
}

#[derive(serde::Serialize)]
struct ProcessRow {
    name: String,
    pid: Option<i32>,
    state: &'static str,
    kept_down: bool,
}

/// Prints the status. Returns the exit code.
pub async fn print_status(layout: &ClusterLayout, format: OutputFormat) -> Result<u8> {
    let current = RunningCluster::read_supervised(layout)?;
    let rows: Vec<ProcessRow> = current
        .names
        .iter()
        .map(|name| process_row(layout, name))
        .collect();
    let health = match ready::connect(layout, current.registry.clone()).await {
        Ok(client) => client.health().await.ok(),
        Err(_) => None,
    };
    match format {
        OutputFormat::Text => print_text(&render_text(layout, &current, &rows, health.as_ref())),
        OutputFormat::Json => print_text(&format!(
            "{:#}\n",
            render_json(&current, &rows, health.as_ref())
        )),
    }
    Ok(match health {
        None => UNREACHABLE,
        Some(health) if health.severity == Severity::Ok => 0,
        Some(_) => DEGRADED,
    })
}

fn process_row(layout: &ClusterLayout, name: &str) -> ProcessRow {
    let pid = process::live_pid(layout, name);
    let condition = pid.map_or(ProcessCondition::Dead, process::condition_of);
    ProcessRow {
        name: name.to_string(),
        pid: pid.map(|pid| pid.as_raw_nonzero().get()),
        state: condition.name(),
        kept_down: layout.down_marker(name).exists(),
    }
}

fn health_label(health: Option<&HealthReport>) -> &'static str {
    match health.map(|health| health.severity) {
        None => "unreachable",
        Some(Severity::Ok) => "healthy",
        Some(Severity::Degraded) => "degraded",
        Some(Severity::Down) => "down",
    }
}

/// Prints text. A closed pipe is no error.
fn print_text(text: &str) {
    std::io::stdout().write_all(text.as_bytes()).ok();
}

fn render_text(
    layout: &ClusterLayout,
    current: &RunningCluster,
    rows: &[ProcessRow],
    health: Option<&HealthReport>,
) -> String {
    let mut lines = Vec::new();
    lines.push(format!(
        "cluster    {}: {}",
        layout.dir().display(),
        health_label(health)
    ));
    for finding in health.iter().flat_map(|health| &health.findings) {
        lines.push(format!(
            "           {}: {} ({})",
            finding.code, finding.what, finding.remedy
        ));
    }
    if let Some(address) = current.http.first() {
        lines.push(format!("dashboard  http://{address}/"));
    }
    if let Some(mount) = &current.mount {
        lines.push(format!("mount      {}", mount.display()));
    }
    lines.push(String::new());
    lines.push(format!("{:<10} {:>8}  STATE", "NAME", "PID"));
    for row in rows {
        let pid = row.pid.map_or("-".to_string(), |pid| pid.to_string());
        let note = if row.kept_down {
            " (killed; 'start' brings it back)"
        } else {
            ""
        };
        lines.push(format!("{:<10} {pid:>8}  {}{note}", row.name, row.state));
    }
    lines.push(String::new());
    lines.join("\n")
}

fn render_json(
    current: &RunningCluster,
    rows: &[ProcessRow],
    health: Option<&HealthReport>,
) -> serde_json::Value {
    let findings: Vec<_> = health
        .iter()
        .flat_map(|health| &health.findings)
        .map(|f| json!({"code": f.code, "what": f.what, "affects": f.affects, "remedy": f.remedy}))
        .collect();
    json!({
        "health": health_label(health),
        "findings": findings,
        "registry": current.registry,
        "http": current.http,
        "mount": current.mount,
        "processes": rows,
    })
}
