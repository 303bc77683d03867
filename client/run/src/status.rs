//! `status`: prints processes and health.

use std::io::Write;

use anyhow::Result;
use eggs_proto::registry::{HealthReport, Severity};
use serde_json::json;

use crate::process::{self, ProcessCondition};
use crate::{layout::ClusterLayout, ready, running_cluster::RunningCluster};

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
pub async fn status(layout: &ClusterLayout, format: OutputFormat) -> Result<u8> {
    let current = RunningCluster::read_supervised(layout)?;
    let rows: Vec<ProcessRow> = current.names.iter().map(|name| row(layout, name)).collect();
    let health = match ready::connect(layout, current.registry.clone()).await {
        Ok(client) => client.health().await.ok(),
        Err(_) => None,
    };
    match format {
        OutputFormat::Text => show(&text(layout, &current, &rows, health.as_ref())),
        OutputFormat::Json => show(&format!(
            "{:#}\n",
            document(&current, &rows, health.as_ref())
        )),
    }
    Ok(match health {
        None => UNREACHABLE,
        Some(health) if health.severity == Severity::Ok => 0,
        Some(_) => DEGRADED,
    })
}

fn row(layout: &ClusterLayout, name: &str) -> ProcessRow {
    let pid = process::living(layout, name);
    let condition = pid.map_or(ProcessCondition::Dead, process::condition_of);
    ProcessRow {
        name: name.to_string(),
        pid: pid.map(|pid| pid.as_raw_nonzero().get()),
        state: condition.name(),
        kept_down: layout.down(name).exists(),
    }
}

fn word(health: Option<&HealthReport>) -> &'static str {
    match health.map(|health| health.severity) {
        None => "unreachable",
        Some(Severity::Ok) => "healthy",
        Some(Severity::Degraded) => "degraded",
        Some(Severity::Down) => "down",
    }
}

/// Prints text. A closed pipe is no error.
fn show(text: &str) {
    std::io::stdout().write_all(text.as_bytes()).ok();
}

fn text(
    layout: &ClusterLayout,
    current: &RunningCluster,
    rows: &[ProcessRow],
    health: Option<&HealthReport>,
) -> String {
    let mut lines = Vec::new();
    lines.push(format!(
        "cluster    {}: {}",
        layout.dir().display(),
        word(health)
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

fn document(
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
        "health": word(health),
        "findings": findings,
        "registry": current.registry,
        "http": current.http,
        "mount": current.mount,
        "processes": rows,
    })
}
