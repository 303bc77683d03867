//! The tools that most users begin with work as `docs/use/applications.md` says.
//! `make applications` runs all others.

use anyhow::Result;
use eggs_harness::{ClusterOptions, TestCluster};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../applications/run.py");
/// Debian's Python, which finds the libraries that `scripts/deps.sh` installs.
const PYTHON: &str = "/usr/bin/python3 -B";

#[test]
fn common_tools_work_as_documented() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    cluster.wait_healthy()?;
    cluster.operate("mkdir /append /on")?;
    cluster.operate("policy set /on edit on")?;
    let tools = "numpy,h5py,git,rsync,sqlite";
    let options = "--check --python /usr/bin/python3";
    let line = format!("{PYTHON} {SCRIPT} {options} --mount $PWD --tools {tools}");
    println!("{}", cluster.shell("bash", &line)?.ok()?);
    Ok(())
}
