//! Alert rules and Grafana boards: their metrics are documented, and each alert is described.
//! `packages/test/alerts.py` runs them in Prometheus.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use expect_test::expect_file;

const HEAD: &str = "# Alerts

The Debian package `eggsfs-server` brings [rules for Prometheus](monitor.md). This page has one section for each alert.
Commands that begin with `eggscli` work on any server, as root.

Generated from `packages/monitoring/rules.yml`. `make reference` regenerates it.
";

fn root() -> PathBuf {
    // As it is now: a program that was built in another checkout may be the one that runs.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs this");
    Path::new(&package).join("../..")
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(root().join(path)).with_context(|| path.to_owned())
}

/// The text of each alert, from its name on.
fn alerts(rules: &str) -> Vec<(&str, &str)> {
    let alerts = rules.split("- alert: ").skip(1);
    let named = alerts.filter_map(|text| Some((text.lines().next()?, text)));
    named.collect()
}

/// A value of an alert that has a line for itself.
fn value<'a>(alert: &'a str, key: &str) -> Result<&'a str> {
    let mut lines = alert.lines().map(str::trim);
    let value = lines.find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
    value.with_context(|| format!("{key} is missing in {alert}"))
}

#[test]
fn the_page_of_alerts_is_current() -> Result<()> {
    let rules = read("packages/monitoring/rules.yml")?;
    let mut page = HEAD.to_owned();
    for (name, alert) in alerts(&rules) {
        let anchor = format!("/docs/operate/alerts.md#{}", name.to_lowercase());
        ensure!(value(alert, "runbook_url")?.ends_with(&anchor), "{name}");
        page += &format!(
            "\n## {name}\n\n{}\n\n- Severity: {}\n- Cause: {}\n- Effect: {}\n\n```sh\n{}\n```\n\n{}\n",
            value(alert, "summary")?,
            value(alert, "labels")?
                .trim_matches(['{', '}'])
                .trim_start_matches("severity: "),
            value(alert, "cause")?,
            value(alert, "effect")?,
            value(alert, "command")?,
            value(alert, "advice")?,
        );
    }
    expect_file![root().join("docs/operate/alerts.md")].assert_eq(&page);
    Ok(())
}

#[test]
fn each_health_code_raises_an_alert() -> Result<()> {
    let rules = read("packages/monitoring/rules.yml")?;
    let health = read("docs/operate/health.md")?;
    let codes = health.lines().filter_map(|line| line.strip_prefix("## "));
    let silent: Vec<&str> = codes.filter(|code| !rules.contains(code)).collect();
    assert!(silent.is_empty(), "no alert mentions {silent:?}");
    Ok(())
}

/// All words that begin like a metric of ours, or of a process.
fn metrics_in(expression: &str) -> BTreeSet<&str> {
    let words = expression.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c));
    let known = ["eggs_", "process_", "cluster_"];
    let metrics = words.filter(|word| known.iter().any(|start| word.starts_with(start)));
    metrics.collect()
}

#[test]
fn rules_and_boards_ask_for_metrics_that_exist() -> Result<()> {
    let rules = read("packages/monitoring/rules.yml")?;
    let page = read("docs/operate/metrics.md")?;
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
    let mut exist: BTreeSet<String> = BTreeSet::new();
    for row in rows {
        let (name, rest) = row.split_once('`').context("a name")?;
        if rest.starts_with(" | histogram") {
            exist.extend(["bucket", "sum", "count"].map(|part| format!("{name}_{part}")));
        } else {
            exist.insert(name.to_owned());
        }
    }
    let recorded = rules.split("- record: ").skip(1);
    exist.extend(recorded.filter_map(|text| text.lines().next().map(str::to_owned)));

    let boards = tempfile::tempdir()?;
    let written = Command::new("python3")
        .arg(root().join("packages/monitoring/boards.py"))
        .arg(boards.path())
        .status()?;
    ensure!(written.success(), "boards.py failed");
    let mut expressions: Vec<String> = rules
        .lines()
        .filter_map(|line| line.trim().strip_prefix("expr: ").map(str::to_owned))
        .collect();
    let (mut panels, mut uids) = (0, BTreeSet::new());
    for board in fs::read_dir(boards.path())? {
        let board: serde_json::Value = serde_json::from_slice(&fs::read(board?.path())?)?;
        uids.insert(board["uid"].to_string());
        for panel in board["panels"].as_array().context("panels")? {
            panels += 1;
            for target in panel["targets"].as_array().context("targets")? {
                expressions.push(target["expr"].as_str().context("a query")?.to_owned());
            }
        }
    }
    assert!(uids.len() == 4 && panels > 30, "{uids:?}, {panels} panels");
    for expression in &expressions {
        let metrics = metrics_in(expression);
        let unknown: Vec<_> = metrics
            .iter()
            .filter(|name| !exist.contains(**name))
            .collect();
        assert!(unknown.is_empty(), "{unknown:?} in {expression}");
        assert!(!metrics.is_empty() || expression.contains("ALERTS") || expression.contains("up{"));
    }
    Ok(())
}
