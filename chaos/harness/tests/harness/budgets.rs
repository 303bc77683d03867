//! The commits and requests that programs cost: `chaos/bench/jobs/budgets.py`.

use std::net::TcpListener;
use std::path::Path;

use anyhow::Result;
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};

#[test]
fn programs_keep_their_budgets() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let metrics = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let secret = cluster.dir().join("secret/client");
    let mount = ExtraMount::start(&cluster, &secret, &["--http", &metrics])?;
    let script = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../bench/jobs/budgets.py");
    let (script, point, dashboard) = (script.display(), mount.point().display(), cluster.http());
    let cli = cluster.program("eggscli");
    let programs = Path::new(cli.get_program()).with_file_name("");
    let (programs, registry, secret) = (programs.display(), cluster.registry(), secret.display());
    let dir = cluster.dir().display().to_string();
    let packages = concat!(env!("CARGO_TARGET_TMPDIR"), "/../jobs/packages"); // from `make test STAGES=deps-test`
    let line = format!(
        "PATH={programs}:$PATH EGGS_REGISTRY={registry} EGGS_SECRET_FILE={secret} \
         python3 -B {script} {point} {dashboard} {metrics} {dir} {packages}"
    );
    cluster.shell("bash", &line)?.ok()?;
    cluster.check_metadata()
}
