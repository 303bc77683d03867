//! Keeps the shape of the workspace: dependencies between crates, purity, length of files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cargo_metadata::{Dependency, DependencyKind, MetadataCommand, TargetKind};

use crate::root;

/// What each crate of ours may depend on (`docs/design/architecture.md`); tests may use more.
const ALLOWED: &[(&str, &[&str])] = &[
    ("eggs-proto", &[]),
    ("eggs-machine", &["eggs-proto"]),
    ("eggs-trace", &["eggs-proto"]),
    ("eggs-rpc", &["eggs-proto", "eggs-trace"]),
    (
        "eggs-cluster",
        &["eggs-proto", "eggs-machine", "eggs-rpc", "eggs-trace"],
    ),
    ("eggs-obs", &["eggs-proto", "eggs-rpc", "eggs-trace"]),
    ("eggs-durable", &[]),
    (
        "eggs-authorize",
        &["eggs-proto", "eggs-cluster", "eggs-rpc", "eggs-trace"],
    ),
    (
        "eggs-raft",
        &[
            "eggs-durable",
            "eggs-proto",
            "eggs-machine",
            "eggs-rpc",
            "eggs-trace",
        ],
    ),
    (
        "eggs-host",
        &[
            "eggs-durable",
            "eggs-obs",
            "eggs-proto",
            "eggs-raft",
            "eggs-cluster",
            "eggs-rpc",
        ],
    ),
    ("eggs-collections", &["eggs-proto"]),
    ("eggs-fsck", &["eggs-proto", "eggs-collections"]),
    ("eggs-shard", &["eggs-proto", "eggs-machine", "eggs-fsck"]),
    ("eggs-cdc", &["eggs-proto", "eggs-machine"]),
    (
        "eggs-meta-server",
        &[
            "eggs-durable",
            "eggs-proto",
            "eggs-machine",
            "eggs-rpc",
            "eggs-trace",
            "eggs-raft",
            "eggs-obs",
            "eggs-shard",
            "eggs-cdc",
            "eggs-cluster",
            "eggs-authorize",
            "eggs-host",
        ],
    ),
    ("eggs-erasure", &["eggs-proto"]),
    ("eggs-block-store", &["eggs-durable", "eggs-proto"]),
    (
        "eggs-blob-server",
        &[
            "eggs-durable",
            "eggs-proto",
            "eggs-rpc",
            "eggs-trace",
            "eggs-obs",
            "eggs-block-store",
            "eggs-cluster",
            "eggs-authorize",
        ],
    ),
    ("eggs-registry-state", &["eggs-proto", "eggs-machine"]),
    (
        "eggs-admin",
        &[
            "eggs-proto",
            "eggs-rpc",
            "eggs-cluster",
            "eggs-client",
            "eggs-fsck",
            "eggs-shard",
        ],
    ),
    (
        "eggs-dashboard",
        &["eggs-admin", "eggs-proto", "eggs-client", "eggs-rpc"],
    ),
    (
        "eggs-registry-server",
        &[
            "eggs-admin",
            "eggs-client",
            "eggs-dashboard",
            "eggs-durable",
            "eggs-proto",
            "eggs-machine",
            "eggs-rpc",
            "eggs-trace",
            "eggs-raft",
            "eggs-obs",
            "eggs-registry-state",
            "eggs-cluster",
            "eggs-authorize",
            "eggs-host",
        ],
    ),
    (
        "eggs-client",
        &[
            "eggs-collections",
            "eggs-proto",
            "eggs-rpc",
            "eggs-trace",
            "eggs-cluster",
            "eggs-erasure",
        ],
    ),
    (
        "eggs-gc",
        &[
            "eggs-proto",
            "eggs-machine",
            "eggs-rpc",
            "eggs-obs",
            "eggs-client",
            "eggs-cluster",
        ],
    ),
    ("eggs-open-file", &["eggs-proto"]),
    (
        "eggs-fuse",
        &[
            "eggs-collections",
            "eggs-proto",
            "eggs-open-file",
            "eggs-rpc",
            "eggs-trace",
            "eggs-obs",
            "eggs-client",
        ],
    ),
    ("eggs-object-store", &["eggs-client"]),
    (
        "eggs-s3",
        &[
            "eggs-proto",
            "eggs-rpc",
            "eggs-trace",
            "eggs-obs",
            "eggs-client",
            "eggs-object-store",
        ],
    ),
    (
        "eggs-sync",
        &["eggs-collections", "eggs-proto", "eggs-rpc", "eggs-client"],
    ),
    (
        "eggs-mirror",
        &["eggs-sync", "eggs-proto", "eggs-rpc", "eggs-client"],
    ),
    (
        "eggs-csi",
        &[
            "eggs-sync",
            "eggs-proto",
            "eggs-rpc",
            "eggs-obs",
            "eggs-client",
            "eggs-admin",
        ],
    ),
    (
        "eggs-cli",
        &[
            "eggs-sync",
            "eggs-mirror",
            "eggs-obs",
            "eggs-admin",
            "eggs-proto",
            "eggs-rpc",
            "eggs-trace",
            "eggs-cluster",
            "eggs-client",
        ],
    ),
    (
        "eggs-run",
        &[
            "eggs-obs",
            "eggs-durable",
            "eggs-proto",
            "eggs-rpc",
            "eggs-client",
        ],
    ),
    ("eggs-generator", &["eggs-proto"]),
    ("eggs-model", &["eggs-proto"]),
    (
        "eggs-mount-sim",
        &[
            "eggs-fixture",
            "eggs-proto",
            "eggs-machine",
            "eggs-shard",
            "eggs-open-file",
            "eggs-rpc",
            "eggs-client",
            "eggs-fuse",
            "eggs-seeds",
        ],
    ),
    ("eggs-crashfs", &[]),
    (
        "eggs-sim",
        &[
            "eggs-generator",
            "eggs-model",
            "eggs-proto",
            "eggs-machine",
            "eggs-shard",
            "eggs-cdc",
            "eggs-registry-state",
            "eggs-gc",
            "eggs-client",
            "eggs-cluster",
            "eggs-authorize",
        ],
    ),
    (
        "eggs-harness",
        &["eggs-proto", "eggs-rpc", "eggs-client", "eggs-object-store"],
    ),
    (
        "eggs-bench",
        &[
            "eggs-admin",
            "eggs-cluster",
            "eggs-proto",
            "eggs-rpc",
            "eggs-client",
            "eggs-harness",
        ],
    ),
    ("eggs-lint", &[]),
    (
        "eggs-fixture",
        &["eggs-proto", "eggs-machine", "eggs-shard", "eggs-cdc"],
    ),
    ("eggs-seeds", &[]),
    (
        "eggs-fuzz",
        &[
            "eggs-fixture",
            "eggs-proto",
            "eggs-machine",
            "eggs-shard",
            "eggs-cdc",
            "eggs-registry-state",
        ],
    ),
];

/// Servers that are wrong on purpose are part of the harness, and in no other build of it.
fn is_wrong_on_purpose(name: &str, dependency: &Dependency) -> bool {
    name == "eggs-harness" && dependency.optional
}

/// Only this crate knows consensus and storage.
const ONLY_IN_RAFT: [&str; 2] = ["openraft", "rocksdb"];

/// Crates whose behaviour is a function of their arguments.
const PURE: &[&str] = &[
    "common/proto",
    "common/machine",
    "common/collections",
    "meta/fsck",
    "meta/shard",
    "meta/cdc",
    "registry/state",
    "blob/erasure",
    "client/open-file",
    "chaos/generator",
    "chaos/model",
    "chaos/sim",
];

/// What a pure crate may not even mention. Iteration over hash maps has no order; the rest is the
/// world.
const IMPURE: &[&str] = &[
    "HashMap",
    "HashSet",
    "SystemTime",
    "std::time::Instant",
    "tokio",
    "getrandom",
    "std::fs",
    "TcpStream",
    "TcpListener",
    "UdpSocket",
    "ToSocketAddrs",
];

/// The leader's rules take an `Instant`, and only the clock can make one. The simulator reads it
/// once, here, as its time 0. Its test of determinism shows that the value has no effect.
const TIME_ORIGIN: &str = "chaos/sim/src/world.rs";

const FILE_LINES_MAX: usize = 800;

/// Folders with Rust code.
pub const CODE: [&str; 8] = [
    "common", "meta", "blob", "registry", "gc", "client", "chaos", "packages",
];

#[test]
fn dependencies_point_one_way() -> Result<()> {
    let metadata = MetadataCommand::new()
        .manifest_path(root().join("Cargo.toml"))
        .no_deps()
        .exec()
        .context("ask cargo for the workspace")?;
    let allowed: BTreeMap<&str, BTreeSet<&str>> = ALLOWED
        .iter()
        .map(|(name, list)| (*name, list.iter().copied().collect()))
        .collect();
    let mut problems = Vec::new();
    for package in &metadata.packages {
        let name = package.name.as_str();
        let Some(may) = allowed.get(name) else {
            problems.push(format!("{name} is not in the table of this test"));
            continue;
        };
        for dependency in package
            .dependencies
            .iter()
            .filter(|d| d.kind == DependencyKind::Normal && !is_wrong_on_purpose(name, d))
        {
            let other = dependency.name.as_str();
            if other.starts_with("eggs-") && !may.contains(other) {
                problems.push(format!("{name} may not depend on {other}"));
            }
            if ONLY_IN_RAFT.contains(&other) && name != "eggs-raft" {
                problems.push(format!("{name} may not name {other}"));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

/// Lists each crate with its features, as cargo builds it along these kinds of dependencies.
fn list_built_crates(edges: &str) -> Result<BTreeSet<String>> {
    let tree = Command::new("cargo")
        .args(["tree", "--locked", "--workspace", "--edges", edges])
        .args(["--prefix=none", "--format={p} [{f}]"])
        .current_dir(root())
        .output()?;
    ensure!(tree.status.success(), "{}", tree.stderr.escape_ascii());
    let tree = String::from_utf8(tree.stdout)?;
    let crates = tree.lines().map(|line| line.trim_end_matches(" (*)"));
    Ok(crates.map(str::to_owned).collect())
}

/// If a test turns on one more feature of a crate, `make test` after `make run` compiles that crate
/// again, and all crates that depend on it.
#[test]
fn programs_and_tests_share_their_dependencies() -> Result<()> {
    let of_programs = list_built_crates("normal,build")?;
    let of_tests = list_built_crates("normal,build,dev")?;
    let built_twice: Vec<_> = of_programs.difference(&of_tests).collect();
    assert!(
        built_twice.is_empty(),
        "tests need more features of {built_twice:#?}: add them to chaos/harness/Cargo.toml"
    );
    Ok(())
}

/// Each is linked by itself, which takes up to a minute; nextest runs every test in its own process
/// anyway.
#[test]
fn integration_tests_of_a_crate_are_one_program() -> Result<()> {
    let metadata = MetadataCommand::new()
        .manifest_path(root().join("Cargo.toml"))
        .no_deps()
        .exec()
        .context("ask cargo for the workspace")?;
    for package in &metadata.packages {
        let programs = package.targets.iter().filter(|target| {
            target.kind.contains(&TargetKind::Test) && target.required_features.is_empty()
        });
        let names: Vec<&str> = programs.map(|target| target.name.as_str()).collect();
        assert!(names.len() <= 1, "{} has {names:?}", package.name);
    }
    Ok(())
}

#[test]
fn pure_crates_do_no_io() -> Result<()> {
    let mut problems = Vec::new();
    for dir in PURE {
        for file in sources(&root().join(dir).join("src"))? {
            let text = fs::read_to_string(&file)?;
            let code = text
                .split("#[cfg(test)]\nmod tests {")
                .next()
                .unwrap_or_default();
            for line in code
                .lines()
                .filter(|line| !line.trim_start().starts_with("//"))
                .filter(|line| !(file.ends_with(TIME_ORIGIN) && *line == "use std::time::Instant;"))
            {
                problems.extend(
                    IMPURE
                        .iter()
                        .filter(|word| line.contains(*word))
                        .map(|word| format!("{} mentions {word}: {}", file.display(), line.trim())),
                );
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

#[test]
fn parts_of_the_client_do_not_know_the_client() -> Result<()> {
    for part in ["disks", "leases", "metadata", "shards"] {
        for file in sources(&root().join("client/core/src").join(part))? {
            let names_client = fs::read_to_string(&file)?.contains("crate::client");
            ensure!(!names_client, "{} uses the whole client", file.display());
        }
    }
    Ok(())
}

#[test]
fn files_stay_small() -> Result<()> {
    let mut long = Vec::new();
    for part in CODE {
        for file in sources(&root().join(part))? {
            let lines = fs::read_to_string(&file)?.lines().count();
            if lines > FILE_LINES_MAX {
                long.push(format!("{} has {lines} lines", file.display()));
            }
        }
    }
    assert!(long.is_empty(), "{long:#?}");
    Ok(())
}

pub fn sources(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(sources(&path)?);
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            found.push(path);
        }
    }
    Ok(found)
}
