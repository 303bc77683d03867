//! `eggscli mirror` to a second cluster, while the mirror and servers on both sides are killed.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use eggs_harness::{SeededContent, TestCluster, eventually, until};
use serde_json::Value;

use crate::mirror_fixture::{
    BOUND, CHANGES, RunningMirror, check_copy, check_refusal, list_snapshots, run_mirror,
    run_script, start_cluster, take_snapshot, write_tree,
};

const FILES: u64 = 40;
const FILE_BYTES: u64 = 100_000;
const PART_BYTES: u64 = 4 << 20;

struct TwoClusters {
    source: TestCluster,
    target: TestCluster,
}

#[test]
fn target_shows_each_snapshot_whole_or_not_at_all() -> Result<()> {
    let both = TwoClusters {
        source: start_cluster()?,
        target: start_cluster()?,
    };
    write_tree(&both.source, FILES, FILE_BYTES as usize)?;
    check_refusal(both.mirror("/data", "/copy", ""), "has no snapshots")?;
    take_snapshot(&both.source, "first")?;
    both.resume_after_kills()?;
    both.send_only_changes()?;
    both.adopt_changed_target()?;
    both.resume_large_file()?;
    both.refuse_bad_input()?;
    both.follow_and_report_lag()?;
    both.target.cli(&["fsck"])?.ok().map(drop)
}

impl TwoClusters {
    fn address(&self, dir: &str) -> String {
        format!("eggsfs://{}{dir}", self.target.registry())
    }

    fn mirror(&self, source: &str, dir: &str, options: &str) -> Command {
        let mut command = self.source.program("eggscli");
        command.args(["mirror", source, &self.address(dir), "--target-secret-file"]);
        let secret = if options.contains("--keep") {
            "secret/cluster"
        } else {
            "secret/client"
        };
        command
            .arg(self.target.dir().join(secret))
            .args(options.split_whitespace());
        command
    }

    fn check_all_arrived(&self, newest: &str) -> Result<()> {
        let mut arrived = list_snapshots(&self.target, "/copy")?;
        arrived.retain(|(name, _)| !name.contains("-mirror-"));
        assert_eq!(arrived, list_snapshots(&self.source, "/data")?);
        check_copy(&self.source, &self.target, "copy", newest)
    }

    fn count_arrived(&self, pattern: &str) -> u64 {
        let found = self.target.cli(&["find", "/copy", "--name", pattern]);
        found.map_or(0, |found| found.stdout.lines().count() as u64)
    }

    fn resume_after_kills(&self) -> Result<()> {
        // At this rate, the mirror is far from its end when the test kills it.
        let slow = self.mirror("/data", "/copy", "--bandwidth=400K");
        let mut first = RunningMirror::start(&slow)?;
        first.run_until("some files have arrived", || {
            self.count_arrived("[0-9][0-9]") >= 3
        })?;
        drop(first);
        assert_eq!(list_snapshots(&self.target, "/copy")?, []);

        let arrived = self.count_arrived("[0-9][0-9]");
        let mut second = RunningMirror::start(&slow)?;
        second.run_until("more files have arrived", || {
            self.count_arrived("[0-9][0-9]") > arrived
        })?;
        for cluster in [&self.source, &self.target] {
            for process in ["shard0", "cdc0", "blocks0"] {
                cluster.kill_unseen(process)?;
            }
        }
        ensure!(second.is_running(), "the servers were killed too late");
        second.finish()?;
        self.check_all_arrived("first")?;
        let facts = run_script(
            &self.target,
            "copy/odd",
            "stat -c %h one; du -k sparse | cut -f1",
        )?;
        let facts: Vec<u64> = facts.lines().map(str::parse).collect::<Result<_, _>>()?;
        assert!(facts[0] == 3 && facts[1] < 1000, "links and KiB: {facts:?}");
        assert_eq!(run_mirror(self.mirror("/data", "/copy", ""))?, [0; 0]);
        Ok(())
    }

    fn send_only_changes(&self) -> Result<()> {
        run_script(&self.source, "data", CHANGES)?;
        take_snapshot(&self.source, "second")?;
        let sent = run_mirror(self.mirror("/data", "/copy", ""))?;
        assert!(sent.len() == 1 && sent[0] < FILE_BYTES, "{sent:?}");
        self.check_all_arrived("second")?;
        check_copy(&self.source, &self.target, "copy", "first")
    }

    fn adopt_changed_target(&self) -> Result<()> {
        let content = "touch -r moved/0/0 time; head -c 100000 /dev/zero >moved/0/0; \
                       touch -r time moved/0/0; rm -r odd/deep; mkdir -p extra/dir";
        // No digest covers these.
        let attributes = "touch moved/1/1; setfattr -n user.stray -v 1 moved/2";
        for (name, tampering) in [("third", content), ("fourth", attributes)] {
            run_script(&self.target, "copy", tampering)?;
            run_script(
                &self.source,
                "data",
                &format!("echo {name} >odd/deep/{name}"),
            )?;
            take_snapshot(&self.source, name)?;
            check_refusal(
                self.mirror("/data", "/copy", ""),
                "another program has changed",
            )?;
            if name == "third" {
                // Two mirrors may stop each other, but not publish a wrong snapshot.
                for rival in [(); 2]
                    .map(|()| RunningMirror::start(&self.mirror("/data", "/copy", "--adopt")))
                {
                    rival?.finish().ok();
                }
            }
            let sent = run_mirror(self.mirror("/data", "/copy", "--adopt"))?;
            assert!(sent.iter().sum::<u64>() < 4 * FILE_BYTES, "{sent:?}");
            self.check_all_arrived(name)?;
        }
        Ok(())
    }

    fn resume_large_file(&self) -> Result<()> {
        let bytes = 3 * PART_BYTES + 1000;
        let content = SeededContent {
            seed: 99,
            bytes: bytes as usize,
        }
        .make();
        fs::write(self.source.mount().join("data/large"), content)?;
        take_snapshot(&self.source, "fifth")?;
        let mut first = RunningMirror::start(&self.mirror(
            "/data",
            "/copy",
            "--part-size=4M --bandwidth=100K",
        ))?;
        first.run_until("a part has arrived", || {
            self.count_arrived(".eggscli-*") > 0
        })?;
        drop(first);
        let sent = run_mirror(self.mirror("/data", "/copy", "--part-size=4M"))?;
        assert!(sent[0] <= bytes - PART_BYTES, "{sent:?}");
        self.check_all_arrived("fifth")
    }

    fn refuse_bad_input(&self) -> Result<()> {
        run_script(
            &self.target,
            ".",
            "mkdir foreign small; echo mine >foreign/file",
        )?;
        run_script(&self.source, ".", "mkdir other")?;
        self.source
            .cli(&["snapshot", "create", "/other", "first"])?
            .ok()?;
        let describe = || run_script(&self.target, ".", "find . -printf '%p %C@\n' | sort");
        let before = describe()?;
        for (source, dir, options, expected) in [
            ("/data", "/foreign", "", "is not empty, and is no mirror"),
            (
                "/data",
                "/new",
                "--snapshot=missing",
                "has no snapshot \"missing\"",
            ),
            ("/data", "/no/parent", "", "eggscli mkdir -p"),
            ("/data", "/new", "--key-file=key", "are for buckets"),
            ("/other", "/copy", "", "is the mirror of another directory"),
        ] {
            check_refusal(self.mirror(source, dir, options), expected)?;
        }
        assert_eq!(describe()?, before);

        self.target.operate("quota set /small --bytes 1M")?;
        eventually(BOUND, || {
            let probe = run_script(
                &self.target,
                "small",
                "truncate -s 2M probe || echo full; rm -f probe",
            )?;
            ensure!(probe.contains("full"), "the quota is not in force yet");
            Ok(())
        })?;
        check_refusal(
            self.mirror("/data", "/small", "--snapshot=first"),
            "the target is full",
        )?;
        assert_eq!(list_snapshots(&self.target, "/small")?, []);
        Ok(())
    }

    fn follow_and_report_lag(&self) -> Result<()> {
        let is_behind = || -> Result<bool> {
            let status = self.source.cli(&["mirror", "status", "--json"])?;
            let mirrors: Vec<Value> = serde_json::from_str(&status.stdout)?;
            Ok(mirrors.iter().any(|mirror| mirror["is_behind"] == true))
        };
        let has_finding = || {
            self.source
                .cli(&["status"])
                .is_ok_and(|it| it.stdout.contains("MIRROR_BEHIND"))
        };
        let names = |cluster, dir| -> Result<Vec<String>> {
            Ok(list_snapshots(cluster, dir)?
                .into_iter()
                .map(|(name, _)| name)
                .collect())
        };
        // A round of the mirror has to fit into this, also on a starved machine.
        const LAG_SECONDS: u64 = 15;
        let options = format!("--every=1s --keep=2 --min-age=0s --max-lag={LAG_SECONDS}s");
        let mirror = RunningMirror::start(&self.mirror("/data", "/copy", &options))?;
        let started = std::time::Instant::now();
        eventually(BOUND, || {
            let (mut kept, own) = (names(&self.target, "/copy")?, names(&self.source, "/data")?);
            kept.retain(|name| !name.contains("-mirror-"));
            let is_pruned = kept.len() == 2 && kept.iter().all(|name| name.starts_with("mirror-"));
            ensure!(
                is_pruned && own.len() == 6 && own[0] == "first",
                "{kept:?} {own:?}"
            );
            Ok(())
        })?;
        until("the mirror keeps up for longer than its lag", BOUND, || {
            started.elapsed().as_secs() > LAG_SECONDS && matches!(is_behind(), Ok(false))
        })?;
        drop(mirror);
        until("the dead mirror is behind", BOUND, has_finding)?;
        assert!(is_behind()?);
        self.source
            .cli(&["mirror", "forget", "/data", &self.address("/copy")])?
            .ok()?;
        until("the finding is gone", BOUND, || !has_finding()).map(drop)
    }
}
