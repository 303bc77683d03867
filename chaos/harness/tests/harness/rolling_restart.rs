//! Servers are restarted one by one while applications use the mount. No call fails.
//!
//! In `make upgrade-test`, each restart also changes the version. That target names two folders of
//! programs in `EGGS_OLDER_PROGRAMS` and `EGGS_NEWER_PROGRAMS`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eggs_harness::nemesis::outrun_log;
use eggs_harness::{
    BackgroundLoad, ClusterOptions, ProgramFolder, SeededContent, TestCluster, check_moved,
    eventually, meta, meta_status, program_dir, until,
};
use rustix::process::{Signal, kill_process};
use serde_json::Value;

const BOUND: Duration = Duration::from_secs(120);
/// Large enough for blocks on the disks.
const FILE_BYTES: usize = 400_000;
/// The servers by name, in the order in which an operator restarts them.
const SERVERS: [(&str, &str); 5] = [
    ("shuckle", "eggsshuckle"),
    ("shard", "eggsshard"),
    ("cdc", "eggscdc"),
    ("blocks", "eggsblocks"),
    ("gc", "eggsgc"),
];

/// A process of a mixed cluster must win at least so many shards by hand-over.
const HANDED_OVER_MIN: usize = 16;

/// The leader and the term of each shard, by its number.
type ShardLeaders = BTreeMap<u8, (String, u64)>;

/// A cluster whose servers are replaced one by one.
pub struct RollingCluster {
    pub cluster: TestCluster,
    programs: ProgramFolder,
}

pub fn folder_in(variable: &str) -> Result<PathBuf> {
    let folder = std::env::var_os(variable).map(PathBuf::from);
    folder.with_context(|| format!("{variable} is not set: run `make upgrade-test`"))
}

#[test]
fn servers_restart_one_by_one_and_no_call_fails() -> Result<()> {
    let programs = program_dir()?;
    let rolling = RollingCluster::start(&programs)?;
    let mut count = 0;
    for _ in 0..3 {
        count = rolling.under_load(count, |rolling| rolling.replace_all(&programs))?;
    }
    let said = rolling.upgrade(&["finish"])?;
    ensure!(said.contains("there is no upgrade to finish"), "{said}");
    rolling.cluster.cli(&["fsck"])?.ok().map(drop)
}

#[test]
#[ignore = "needs the programs of two versions: make upgrade-test"]
fn servers_upgrade_and_downgrade_one_by_one_and_no_call_fails() -> Result<()> {
    let older = folder_in("EGGS_OLDER_PROGRAMS")?;
    let newer = folder_in("EGGS_NEWER_PROGRAMS")?;
    let rounds = std::env::var("EGGS_UPGRADE_ROUNDS").map_or(Ok(2), |text| text.parse());
    let upgraded = RollingCluster::start(&older)?;
    let mut count = 0;
    for round in 1..=rounds.context("EGGS_UPGRADE_ROUNDS is a number")? {
        let begin = Instant::now();
        let to = if round % 2 == 1 { &newer } else { &older };
        count = upgraded.under_load(count, |upgraded| upgraded.replace_all(to))?;
        println!("round {round}: {:?}", begin.elapsed());
    }
    upgraded.under_load(count, |upgraded| {
        upgraded.replace_all(&newer)?;
        upgraded.finish(&older, &newer)
    })?;
    upgraded.cluster.cli(&["fsck"])?.ok().map(drop)
}

#[test]
#[ignore = "needs the programs of two versions: make upgrade-test"]
fn two_versions_hand_over_elect_replicate_and_send_checkpoints() -> Result<()> {
    let older = folder_in("EGGS_OLDER_PROGRAMS")?;
    let newer = folder_in("EGGS_NEWER_PROGRAMS")?;
    let mixed = RollingCluster::start(&older)?;
    let mut count = 0;
    for (of_shard0, of_others) in [(&older, &newer), (&newer, &older)] {
        println!("shard0 runs {}", of_shard0.display());
        count = mixed.under_load(count, |mixed| {
            mixed.programs.replace("eggsshard", of_others)?;
            mixed.restart("shard1")?;
            mixed.restart("shard2")?;
            mixed.programs.replace("eggsshard", of_shard0)?;
            mixed.restart("shard0")?;
            mixed.programs.replace("eggsshard", of_others)?;
            mixed.check_hand_over()?;
            mixed.check_elections()?;
            mixed.check_checkpoint()
        })?;
    }
    Ok(())
}

/// The steps of a cluster in which `shard0` has another version than `shard1` and `shard2`. Each
/// shard prefers the process whose number is its own number modulo three.
impl RollingCluster {
    /// Fails while a shard has no leader.
    fn shard_leaders(&self) -> Result<ShardLeaders> {
        let status = meta_status(&self.cluster)?;
        let mut leaders = ShardLeaders::new();
        for group in status["groups"].as_array().context("groups")? {
            let name = group["group"].as_str().context("a name")?;
            if let Some(number) = name.strip_prefix("shard-") {
                let leader = group["leader"]
                    .as_str()
                    .with_context(|| format!("{name} has no leader"))?;
                let term = group["term"].as_u64().context("a term")?;
                leaders.insert(number.parse()?, (leader.to_owned(), term));
            }
        }
        Ok(leaders)
    }

    /// `shard0` has just restarted, and the other version hands its shards back.
    fn check_hand_over(&self) -> Result<()> {
        let before = eventually(BOUND, || self.shard_leaders())?;
        let terms_taken: Vec<u64> = eventually(BOUND, || {
            let now = self.shard_leaders()?;
            let moved = before.values().zip(now.values());
            let moved = moved.filter(|(old, new)| old.0 != "shard0" && new.0 == "shard0");
            let terms: Vec<u64> = moved.map(|(old, new)| new.1 - old.1).collect();
            ensure!(
                terms.len() >= HANDED_OVER_MIN,
                "shard0 got {} shards back",
                terms.len()
            );
            Ok(terms)
        })?;
        // A hand-over takes one term. If it fails, an election follows, which any replica may win.
        let direct = terms_taken.iter().filter(|terms| **terms == 1).count();
        ensure!(
            direct * 4 >= terms_taken.len() * 3,
            "hand-overs took {terms_taken:?} terms"
        );
        Ok(())
    }

    /// Kills `shard1`. Each of the two that are left must win some of its shards, which takes the
    /// vote of the other version.
    fn check_elections(&self) -> Result<()> {
        let orphans: Vec<u8> = eventually(BOUND, || {
            let mut leaders = self.shard_leaders()?;
            ensure!(
                leaders[&0].0 == "shard0",
                "shard0 does not lead the first shard"
            );
            leaders.retain(|shard, (leader, _)| shard % 3 == 1 && leader == "shard1");
            ensure!(leaders.len() >= HANDED_OVER_MIN, "shard1 leads {leaders:?}");
            Ok(leaders.into_keys().collect())
        })?;
        self.cluster.eggsrun(&["kill", "shard1"])?.ok()?;
        let leaders = eventually(BOUND, || self.shard_leaders())?;
        for winner in ["shard0", "shard2"] {
            let has_won = orphans.iter().any(|shard| leaders[shard].0 == winner);
            ensure!(has_won, "{winner} has won none of {orphans:?}: {leaders:?}");
        }
        Ok(())
    }

    /// While `shard1` is down, each change needs both versions. When it returns, the log of the
    /// first shard is purged, and `shard0` has to send a checkpoint.
    fn check_checkpoint(&self) -> Result<()> {
        let log = self.cluster.dir().join("log/shard0.log");
        let count_sent = || -> Result<usize> {
            let sent = "has installed the state group=shard-000 peer=shard1";
            Ok(fs::read_to_string(&log)?.matches(sent).count())
        };
        let before = count_sent()?;
        let writing = async { outrun_log(&self.cluster.client().await?).await };
        tokio::runtime::Runtime::new()?.block_on(writing)?;
        self.cluster.eggsrun(&["start", "shard1"])?.ok()?;
        eventually(BOUND, || {
            ensure!(count_sent()? > before, "shard0 has sent no checkpoint");
            meta(&self.cluster, &["status"])?.ok().map(drop)
        })
    }
}

impl RollingCluster {
    fn start(programs_of: &Path) -> Result<Self> {
        let options = ClusterOptions {
            args: &["--failure-domains=4", "--hdd-per-domain=0"],
            ..ClusterOptions::default()
        };
        Self::start_with(programs_of, options)
    }

    /// The cluster needs four failure domains, so that it can write while one of them restarts.
    pub fn start_with(programs_of: &Path, options: ClusterOptions<'_>) -> Result<Self> {
        let programs = ProgramFolder::new()?;
        for (_, program) in SERVERS {
            programs.replace(program, programs_of)?;
        }
        // The mount stays old to the end.
        programs.replace("eggsfuse", programs_of)?;
        let cluster = TestCluster::start_in(programs.path(), options)?;
        for policy in [["extent", "20M=2+1"], ["class", "1G"]] {
            let set = [&["policy", "set", "/"], &policy[..]].concat();
            cluster.cli(&set)?.ok()?;
        }
        cluster.wait_healthy()?;
        Ok(Self { cluster, programs })
    }

    /// Runs `act` while applications work on the mount. `count` files are there already. Returns
    /// how many there are now.
    pub fn under_load(&self, count: u64, act: impl FnOnce(&Self) -> Result<()>) -> Result<u64> {
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let copier = scope.spawn(|| self.copy_files(count, &stop));
            let moved = BackgroundLoad::beside(&self.cluster, |load| {
                act(self)?;
                load.goes_on()
            });
            stop.store(true, Ordering::Relaxed);
            let copied = copier.join().expect("the copier does not panic");
            check_moved(&self.cluster, moved?)?;
            self.remove_moved()?;
            copied.context("an error reached the application")
        })
    }

    /// Removes what [`BackgroundLoad`] made, so that it can begin again.
    fn remove_moved(&self) -> Result<()> {
        for entry in fs::read_dir(self.cluster.mount())? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with("dir-") {
                fs::remove_dir(&path).with_context(|| path.display().to_string())?;
            } else if name.starts_with("file-") {
                fs::remove_file(&path).with_context(|| path.display().to_string())?;
            }
        }
        Ok(())
    }

    /// Writes files with blocks, and reads each with the one before.
    fn copy_files(&self, mut count: u64, stop: &AtomicBool) -> Result<u64> {
        let path = |seed: u64| self.cluster.mount().join(format!("copy-{seed}"));
        let content = |seed| SeededContent {
            seed,
            bytes: FILE_BYTES,
        };
        while !stop.load(Ordering::Relaxed) {
            fs::write(path(count), content(count).make()).context("write")?;
            for seed in [count, count / 2] {
                let bytes = fs::read(path(seed))
                    .with_context(|| format!("read file {seed} after writing file {count}"))?;
                content(seed).check(&bytes).map_err(anyhow::Error::msg)?;
            }
            count += 1;
        }
        Ok(count)
    }

    /// Replaces all servers, one after the other.
    fn replace_all(&self, from: &Path) -> Result<()> {
        for (prefix, program) in SERVERS {
            self.programs.replace(program, from)?;
            let mut names = self.cluster.process_names()?;
            names.retain(|name| name.starts_with(prefix));
            for name in names {
                self.restart(&name)?;
            }
        }
        Ok(())
    }

    /// Replaces the servers host by host, as `docs/operate/upgrade.md` says. A host has the servers
    /// with its number.
    pub fn replace_hosts(&self, from: &Path) -> Result<()> {
        for (_, program) in SERVERS {
            self.programs.replace(program, from)?;
        }
        let running = self.cluster.process_names()?;
        for host in 0..self.cluster.domains()?.len() {
            let names = SERVERS.map(|(prefix, _)| format!("{prefix}{host}"));
            for name in names.iter().filter(|name| running.contains(name)) {
                self.cluster.restart_server(name)?;
            }
            self.wait_up_to_date(&format!("host {host}"))?;
        }
        Ok(())
    }

    /// Restarts a server, and waits until it serves and its replicas are up to date.
    fn restart(&self, name: &str) -> Result<()> {
        self.cluster.restart_server(name)?;
        self.wait_up_to_date(name)
    }

    fn wait_up_to_date(&self, name: &str) -> Result<()> {
        until(&format!("{name} is up to date"), BOUND, || {
            meta(&self.cluster, &["status"]).is_ok_and(|said| said.status.success())
        })
        .map(drop)
    }

    /// Runs `eggscli meta upgrade` and returns what it says.
    pub fn upgrade(&self, args: &[&str]) -> Result<String> {
        let secret = self.cluster.dir().join("secret/cluster");
        let mut command = self.cluster.program("eggscli");
        command.args(["meta", "upgrade"]).args(args);
        command.env("EGGS_CLUSTER_SECRET_FILE", secret);
        let output = command.output().context("run eggscli")?;
        let said = [output.stdout, output.stderr].concat();
        Ok(String::from_utf8_lossy(&said).into_owned())
    }

    /// Finishes the upgrade. The older servers are refused by name after that, and do no harm.
    fn finish(&self, older: &Path, newer: &Path) -> Result<()> {
        let status: Value = serde_json::from_str(&self.upgrade(&["status", "--json"])?)?;
        ensure!(status["next"] == "finish", "{status:#}");
        let set_policy = || {
            self.cluster
                .cli(&["policy", "set", "/", "hdd", "--after=1d"])?
                .ok()
        };
        set_policy()?;
        let said = self.upgrade(&["finish"])?;
        ensure!(said.contains("repeat the command with --yes"), "{said}");
        let said = self.upgrade(&["finish", "--yes", "--gone", "blocks999"])?;
        ensure!(said.contains("has no process blocks999"), "{said}");
        let said = self.upgrade(&["finish", "--yes"])?;
        ensure!(said.contains("the upgrade is finished"), "{said}");
        // Leaders learn of the new level within a second or two, and use new formats then.
        std::thread::sleep(Duration::from_secs(3));
        set_policy()?;
        // Clients may stay old.
        let mut old_client = self.cluster.program(older.join("eggscli"));
        let said = old_client
            .args(["write", "/by-old-client", "text"])
            .output()?;
        ensure!(said.status.success(), "{said:?}");
        for (name, program) in [
            ("shard0", "eggsshard"),
            ("blocks0", "eggsblocks"),
            ("shuckle1", "eggsshuckle"),
        ] {
            self.programs.replace(program, older)?;
            let log = self.cluster.dir().join("log").join(format!("{name}.log"));
            let before = fs::read_to_string(&log)?.len();
            kill_process(self.cluster.pid(name)?, Signal::TERM).context("stop a server")?;
            eventually(BOUND, || {
                let text = fs::read_to_string(&log)?;
                let news = text.get(before..).unwrap_or_default();
                let told = news.lines().find(|line| line.contains("install "));
                println!(
                    "{name}: {}",
                    told.context("the older program is not refused")?
                );
                Ok(())
            })?;
            self.programs.replace(program, newer)?;
            until(&format!("{name} returns"), BOUND, || {
                meta(&self.cluster, &["status"]).is_ok_and(|said| said.status.success())
            })?;
        }
        self.cluster.wait_healthy()
    }
}
