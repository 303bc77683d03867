//! Generates the page of metrics from the metric tables of all programs. `UPDATE_EXPECT=1` writes
//! it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use expect_test::expect_file;

const HEAD: &str = "# Metrics

Every server and every mount with `--http ADDRESS` serves these metrics at `/metrics`, for
[Prometheus](https://prometheus.io/docs/introduction/overview/). Histograms are of seconds.
[Monitoring](monitor.md) says which ones to watch.

Generated from the metric tables in the code by a test. `make reference` regenerates it.

## All programs

| metric | type | meaning |
|---|---|---|
| `eggs_build_info` | info | Name and version of the program |
| `process_start_time_seconds` | gauge | Start of the process, seconds since 1970 |
| `eggs_process_clock_seconds` | gauge | Clock of the host, seconds since 1970 |
| `process_cpu_seconds_total` | counter | CPU time used |
| `process_threads` | gauge | Threads |
| `process_resident_memory_bytes` | gauge | Memory in use |
| `process_open_fds` | gauge | Open files |
";
/// Where programs have their metric tables.
const FOLDERS: [&str; 5] = ["registry", "meta", "blob", "gc", "client"];
/// The programs of a crate, if they are not called like its folder.
const PROGRAMS: [(&str, &str); 6] = [
    ("registry/server", "eggsshuckle"),
    ("meta/server", "eggsshard and eggscdc"),
    ("blob/server", "eggsblocks"),
    ("gc", "eggsgc"),
    ("client/csi", "eggscsi"),
    ("client/fuse", "eggsfuse"),
];

/// All sources with metric tables below a folder.
fn find(folder: &Path, found: &mut BTreeMap<PathBuf, String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            find(&path, found);
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            if text.contains("metric_table! {") {
                found.insert(path, text);
            }
        }
    }
}

/// A line of the page for `field: Kind = "name", "help"`.
fn row(entry: &str) -> Option<String> {
    let (field, texts) = entry.split_once(" = \"")?;
    let kind = field.rsplit(": ").next()?;
    let mut texts = texts.split('"');
    let (name, help) = (texts.next()?, texts.nth(1)?);
    let (kind, by) = match kind.strip_suffix("By") {
        Some(kind) => (kind, ", labelled"),
        None => (kind, ""),
    };
    let kind = kind.trim_start_matches("Float").to_lowercase();
    Some(format!("| `{name}` | {kind}{by} | {help} |\n"))
}

#[test]
fn the_page_of_metrics_is_current() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut sources = BTreeMap::new();
    for folder in FOLDERS {
        find(&root.join(folder), &mut sources);
    }
    let mut page = HEAD.to_owned();
    for (path, text) in &sources {
        let path = path.strip_prefix(&root).unwrap().to_string_lossy();
        let package = path.split("/src/").next().unwrap();
        let program = PROGRAMS.iter().find(|(folder, _)| *folder == package);
        let program = program.map_or(package, |(_, program)| program);
        let heading = format!("\n## {program}\n\n| metric | type | meaning |\n|---|---|---|\n");
        if !page.contains(&heading) {
            page += &heading;
        }
        for table in text.split("metric_table! {").skip(1) {
            let table = table.split("\n}").next().unwrap();
            let rows: Vec<String> = table.split("\";").filter_map(row).collect();
            assert_eq!(rows.len(), table.matches("\"eggs_").count(), "{path}");
            page.extend(rows);
        }
    }
    expect_file!["../../../../docs/operate/metrics.md"].assert_eq(&page);
}
