//! A cluster of the last release is upgraded to this build, with all that a site has in use: files,
//! old versions, snapshots, quotas and a continuous mirror. Its mount stays old to the end, and so
//! does the target of the mirror.
//!
//! `release_upgrade/steps.sh` has the commands of each step.

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, program_dir};

use crate::mirror_fixture::{RunningMirror, check_copy, run_bash, write_tree};
use crate::rolling_restart::{RollingCluster, folder_in};

struct UpgradedSite {
    /// The programs of the last release.
    older: PathBuf,
    near: RollingCluster,
    far: RollingCluster,
}

#[test]
#[ignore = "needs the programs of the last release: make upgrade-test"]
fn site_of_the_last_release_goes_forth_and_back_and_finishes() -> Result<()> {
    let site = UpgradedSite::start(folder_in("EGGS_OLDER_PROGRAMS")?)?;
    let (older, newer) = (&site.older, &program_dir()?);
    write_tree(&site.near.cluster, 40, 300_000)?;
    site.run_step(older, "fill_site")?;

    let mut mirror = site.start_mirror(older)?;
    let mut count = 0;
    for (name, programs) in [("forth", newer), ("back", older), ("again", newer)] {
        count = site.near.under_load(count, |near| {
            near.replace_hosts(programs)?;
            site.check_site(programs, name, &mut mirror)
        })?;
    }

    site.near.under_load(count, |near| {
        let said = near.upgrade(&["finish", "--yes"])?;
        ensure!(said.contains("the upgrade is finished"), "{said}");
        site.check_site(older, "finished", &mut mirror)?;
        drop(mirror);
        let mut mirror = site.start_mirror(newer)?;
        for step in ["index_flash", "index_versions", "convert_files"] {
            site.run_step(newer, step)?;
            site.check_site(newer, step, &mut mirror)?;
        }
        site.run_step(older, "check_site")
    })?;
    site.run_step(newer, "check_storage")?;
    site.far.cluster.check_metadata()
}

impl UpgradedSite {
    fn start(older: PathBuf) -> Result<Self> {
        let near = ClusterOptions {
            args: &["--failure-domains=4", "--hdd-per-domain=3"],
            variables: &[("EGGS_BALANCE_EVERY", "2s")],
            ..ClusterOptions::default()
        };
        let far = ClusterOptions {
            args: &["--failure-domains=4", "--meta-replicas=1"],
            ..ClusterOptions::default()
        };
        Ok(Self {
            near: RollingCluster::start_with(&older, near)?,
            far: RollingCluster::start_with(&older, far)?,
            older,
        })
    }

    /// Runs a function of the script with the `eggscli` of a folder.
    fn run_step(&self, programs: &Path, step: &str) -> Result<()> {
        let (steps, began) = (include_str!("release_upgrade/steps.sh"), Instant::now());
        let cli = programs.join("eggscli");
        let script = format!(
            "eggscli() {{ '{}' \"$@\"; }}\n{steps}\n{step}",
            cli.display()
        );
        run_bash(&self.near.cluster, &script)?;
        println!("{step}: {:.0?}", began.elapsed());
        Ok(())
    }

    fn start_mirror(&self, programs: &Path) -> Result<RunningMirror> {
        let far = &self.far.cluster;
        let mut command = self.near.cluster.program(programs.join("eggscli"));
        command
            .args([
                "mirror",
                "/data",
                &format!("eggsfs://{}/copy", far.registry()),
            ])
            .args(["--follow", "--target-secret-file"])
            .arg(far.dir().join("secret/client"));
        RunningMirror::start(&command)
    }

    /// Checks all that the last release has stored. Then the mirror has to deliver a new snapshot.
    fn check_site(&self, programs: &Path, name: &str, mirror: &mut RunningMirror) -> Result<()> {
        self.run_step(programs, "check_site")?;
        self.run_step(programs, &format!("change_and_snapshot {name}"))?;
        let (near, far) = (&self.near.cluster, &self.far.cluster);
        let copy = far.mount().join("copy/.snapshots").join(name);
        mirror.run_until(&format!("the snapshot {name} has arrived"), || {
            copy.exists()
        })?;
        check_copy(near, far, "copy", name)
    }
}
