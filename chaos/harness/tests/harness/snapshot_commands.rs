//! Promise T4, and the commands for snapshots: equal trees have equal digests, and clone and
//! restore give the tree of the snapshot without new blocks.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_client::{FollowLast, InodeKind};
use eggs_harness::{ClusterOptions, ProgramOutput, TestCluster, eventually, program_dir};
use eggs_proto::{BlockId, ExtentBody, SHARERS_MAX};
use serde_json::{Value, json};

const BOUND: Duration = Duration::from_secs(120);

const LOCAL_TREE: &str = r"
    mkdir -p local/{dir/empty,dir/deep,closed,sticky}; cd local
    head -c 300000 /dev/urandom >large; head -c 9000 /dev/urandom >dir/deep/medium
    echo small >dir.txt; echo inside >closed/file; : >$'odd\xff'; ln -s dir/deep link
    chmod 751 large; chmod 555 closed; chmod 1777 sticky";

/// What a mount adds: files from other shards, hard links, holes, special files, owners.
const OTHER_ENTRIES: &str = r"
    cd $MOUNT/data; mkdir in; head -c 70000 /dev/urandom >in/moved; mv in/moved dir
    head -c 20000 /dev/urandom >linked; ln linked dir/linked; mkfifo pipe
    head -c 8192 /dev/urandom >sparse; truncate -s 8M sparse; head -c 5000 /dev/urandom >log
    if [ $(id -u) = 0 ]; then chown 7:8 dir.txt dir/deep; mknod null c 1 3; fi
    eggscli xattr set /data/large user.origin test; eggscli xattr set /data/dir user.kind folder";

/// Prints what a digest does not cover.
const DESCRIBE: &str = r"describe() {
    (cd $1; find . -printf '%p %U:%G %T@' \( -type d -o -printf ' %n %s' \) -printf '\n' | sort)
}";

struct Shell<'a>(&'a TestCluster);

impl Shell<'_> {
    fn try_script(&self, script: &str) -> Result<ProgramOutput> {
        let path = format!("{}:{}", program_dir()?.display(), std::env::var("PATH")?);
        let mut bash = self.0.program("/bin/bash");
        bash.arg("-euc")
            .arg(format!("umask 022; {DESCRIBE}; {script}"))
            .current_dir(self.0.scratch()?)
            .env("PATH", path)
            .env("MOUNT", self.0.mount());
        Ok(bash.output()?.into())
    }

    fn run(&self, script: &str) -> Result<String> {
        let printed = self.try_script(script)?.ok().context(script.to_owned())?;
        Ok(printed.trim_end().into())
    }

    fn json(&self, words: &str) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.run(&format!("eggscli --json {words}"))?,
        )?)
    }

    /// Compares the lines of a command in any order.
    fn check_lines(&self, script: &str, expected: &[&str]) -> Result<()> {
        let printed = self.run(script)?;
        let mut lines = Vec::from_iter(printed.lines());
        lines.sort_unstable();
        ensure!(lines == expected, "{script}: {lines:?}");
        Ok(())
    }

    fn check_refused(&self, words: &str, code: i32, advice: &str) -> Result<()> {
        let output = self.try_script(&format!("eggscli {words}"))?;
        let is_refused = output.status.code() == Some(code) && output.stderr.contains(advice);
        ensure!(is_refused, "{words}: {output:?}");
        Ok(())
    }

    /// Checks that a tree is equal to a snapshot of `/data`, and has the same blocks.
    fn check_equal(&self, tree: &str, name: &str) -> Result<()> {
        let snapshot = format!("/data/.snapshots/{name}");
        let digest = self.run(&format!("eggscli snapshot digest /data {name}"))?;
        self.check_lines(
            &format!("eggscli snapshot digest --local $MOUNT{tree}"),
            &[&digest],
        )?;
        self.run(&format!(
            "diff <(describe $MOUNT{snapshot}) <(describe $MOUNT{tree})"
        ))?;
        self.check_lines(
            &format!("eggscli xattr get {tree}/large user.origin"),
            &["test"],
        )?;
        self.check_lines(
            &format!("eggscli xattr get {tree}/dir user.kind"),
            &["folder"],
        )?;
        self.run(&format!("cd $MOUNT{tree}; test linked -ef dir/linked"))?;
        let blocks = self.blocks_below(tree)?;
        ensure!(
            !blocks.is_empty() && blocks == self.blocks_below(&snapshot)?,
            "{tree} has other blocks"
        );
        Ok(())
    }

    #[tokio::main(flavor = "current_thread")]
    async fn blocks_below(&self, path: &str) -> Result<BTreeSet<BlockId>> {
        let (client, mut found) = (self.0.client().await?, BTreeSet::new());
        let mut walk = client.walk_tree(client.resolve(path, FollowLast::No).await?.inode);
        while let Some(next) = walk.next().await? {
            let inode = next.entry.dentry.inode;
            if inode.kind() != InodeKind::File {
                continue;
            }
            for extent in client.extents(inode).await? {
                if let ExtentBody::Blocks { blocks, .. } = extent.body {
                    found.extend(blocks.iter().map(|block| block.block));
                }
            }
        }
        Ok(found)
    }
}

#[test]
fn snapshots_are_digested_compared_cloned_and_restored() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let shell = Shell(&cluster);
    let steps = [
        compare_digests,
        clone_snapshot,
        compare_snapshots,
        restore_snapshot,
        refuse_bad_input,
        restore_as_tenant,
        clone_crowded_file,
        delete_snapshots,
    ];
    let result = steps.iter().try_for_each(|step| step(&shell));
    shell.run("chmod -R u+w .")?;
    result.and_then(|()| cluster.operate("fsck").map(drop))
}

fn compare_digests(shell: &Shell<'_>) -> Result<()> {
    shell.run(LOCAL_TREE)?;
    let digest = shell.run("eggscli --registry 127.0.0.1:1 snapshot digest --local local")?;
    shell.run("eggscli put -r local /data")?;
    let created = shell.json("snapshot create /data plain")?;
    ensure!(
        created["digest"] == *digest && created["files"] == 6,
        "{created}"
    );
    shell.run(&format!(
        "umask 077; eggscli get -r /data/.snapshots/{digest} fetched"
    ))?;
    shell.check_lines("eggscli snapshot digest --local fetched", &[&digest])?;
    shell.run("chmod g+w fetched/dir/empty")?;
    ensure!(
        shell.run("eggscli snapshot digest --local fetched")? != digest,
        "modes do not count"
    );

    shell.run("eggscli cp -r /data/.snapshots/plain /copy")?;
    let lazy = shell.json("snapshot create --no-digest /copy lazy")?;
    ensure!(lazy["digest"].is_null(), "{lazy}");
    shell.check_lines("eggscli snapshot digest /copy lazy", &[&digest])?;
    let part = shell.run("eggscli snapshot digest --local local/dir")?;
    shell.check_lines(
        "eggscli snapshot digest /copy/.snapshots/lazy/dir",
        &[&part],
    )?;

    shell.run("echo 12345 | eggscli put - /copy/dir/new")?;
    let second = shell.json("snapshot create /copy second")?;
    ensure!(
        second["hashed_bytes"] == 6 && second["digest"] != *digest,
        "{second}"
    );
    let listed = shell.json("snapshot list /copy")?;
    let digests = [0, 1].map(|at| &listed["snapshots"][at]["digest"]);
    ensure!(digests == [&json!(digest), &second["digest"]], "{listed}");

    let inside = "/data/.snapshots/plain";
    shell.check_lines("eggscli ls /copy/.snapshots", &["lazy", "second"])?;
    shell.check_lines(
        &format!("eggscli cat {inside}/link/../../dir.txt"),
        &["small"],
    )?;
    shell.run(&format!(
        "for verb in stat find 'ls --tree' du; do eggscli $verb {inside}; done"
    ))?;
    shell.run(&format!(
        "eggscli stat {inside}/large; eggscli stat /data/.snapshots"
    ))?;
    let usage = shell.json(&format!("du {inside}/dir"))?;
    let sums = ["files", "directories", "bytes"].map(|key| &usage["current"][key]);
    ensure!(sums == [1, 2, 9000], "{usage}");
    Ok(())
}

fn clone_snapshot(shell: &Shell<'_>) -> Result<()> {
    shell.run(OTHER_ENTRIES)?;
    shell.run("eggscli snapshot create /data full; echo appended >>$MOUNT/data/log")?;
    let cloned = shell.json("snapshot clone /data full /clone")?;
    ensure!(cloned["copied_bytes"] == 0, "{cloned}");
    shell.check_equal("/clone", "full")?;
    shell.run(
        "eggscli snapshot clone /data/.snapshots/full/dir/deep /part; echo 1 >$MOUNT/part/new",
    )?;
    shell.check_lines("eggscli ls /part", &["medium", "new"])
}

fn compare_snapshots(shell: &Shell<'_>) -> Result<()> {
    shell.run(
        "cd $MOUNT/data; ln large ../outside; chmod 600 large; rm -r dir/deep dir/linked pipe
         mkdir -p pipe/new; chmod 700 sticky
         cp -p dir.txt ../saved; echo SMALL >dir.txt; touch -r ../saved dir.txt
         eggscli snapshot create /data later",
    )?;
    let expected = [
        "+ pipe/",
        "+ pipe/new/",
        "- dir/deep/",
        "- dir/deep/medium",
        "- dir/linked",
        "- pipe",
        "M dir.txt",
        "M large",
        "M log",
        "M sticky/",
    ];
    shell.check_lines("eggscli snapshot diff /data full later", &expected)?;
    let part = shell.json("snapshot diff /data/.snapshots/{plain,full}/dir")?;
    let moved = json!({"change": "added", "path": "moved", "encoded_path": "moved"});
    ensure!(
        part.as_array().is_some_and(|all| all.contains(&moved)),
        "{part}"
    );
    shell.check_lines("eggscli snapshot diff /data full full", &[])
}

fn restore_snapshot(shell: &Shell<'_>) -> Result<()> {
    let planned = [
        "+ /data/dir/deep",
        "+ /data/dir/deep/medium",
        "+ /data/dir/linked",
        "+ /data/pipe",
        "- /data/pipe",
        "M /data/dir.txt",
        "M /data/large",
        "M /data/log",
        "M /data/sticky",
    ];
    shell.run("eggscli snapshot create /data/pipe/new inner")?;
    shell.check_refused(
        "snapshot restore /data full",
        1,
        "/data/pipe/new: the directory has snapshots",
    )?;
    shell.run("eggscli snapshot delete /data/pipe/new inner")?;
    shell.check_lines("eggscli snapshot restore --dry-run /data full", &planned)?;
    let later = shell.run("eggscli snapshot digest /data later")?;
    shell.check_lines("eggscli snapshot digest --local $MOUNT/data", &[&later])?;

    let one = shell.json("snapshot restore /data full dir/deep/medium")?;
    ensure!(
        one["created"] == 2 && one["changed"] == 0 && one["removed"] == 0,
        "{one}"
    );
    let rest = shell.json("snapshot restore /data full")?;
    let counts = ["created", "changed", "removed", "copied_bytes"].map(|key| &rest[key]);
    ensure!(counts == [2, 4, 1, 0], "{rest}");
    shell.check_equal("/data", "full")?;
    shell.check_lines("eggscli snapshot restore --dry-run /data full", &[])?;
    shell.check_lines("stat -c %a $MOUNT/outside", &["600"])?;
    shell.run("eggscli undelete --as replaced /data/dir.txt")?;
    shell.check_lines(
        "eggscli cat /data/replaced; eggscli rm /data/replaced",
        &["SMALL"],
    )
}

fn refuse_bad_input(shell: &Shell<'_>) -> Result<()> {
    let state = "eggscli snapshot list /data; eggscli ls /; describe $MOUNT/data";
    let before = shell.run(state)?;
    let like_digest = format!("snapshot create /data {}", "0".repeat(64));
    for (words, code, advice) in [
        ("snapshot create /data full", 1, "choose another name"),
        (&like_digest, 1, "choose another name"),
        (
            "snapshot create /data/large new",
            1,
            "give the path of a directory",
        ),
        (
            "snapshot create /data/.snapshots/full new",
            1,
            "give the directory above",
        ),
        (
            "snapshot delete /data full missing",
            1,
            "`eggscli snapshot list`",
        ),
        (
            "snapshot diff /data full missing",
            1,
            "`eggscli snapshot list`",
        ),
        ("snapshot diff /data /copy", 2, "not in a snapshot"),
        (
            "snapshot restore /data missing",
            1,
            "`eggscli snapshot list`",
        ),
        (
            "snapshot restore /data plain log",
            1,
            "cannot read /data/log",
        ),
        (
            "snapshot restore /data plain ../copy",
            2,
            "not a path within DIR",
        ),
        ("snapshot clone /data full /copy", 1, "choose another name"),
        (
            "snapshot clone /data full /data/.snapshots/new",
            1,
            "read-only",
        ),
        ("rm -r /data", 1, "`eggscli snapshot delete`"),
        ("rm -r /data/.snapshots/full", 1, "read-only"),
        (
            "put local/large /data/.snapshots/full/large",
            1,
            "read-only",
        ),
        ("snapshot digest --local missing", 1, "No such file"),
    ] {
        shell.check_refused(words, code, advice)?;
    }
    ensure!(
        shell.run(state)? == before,
        "a refused command has changed the tree"
    );
    Ok(())
}

/// A restricted identity uses other requests, and the servers check modes for it.
fn restore_as_tenant(shell: &Shell<'_>) -> Result<()> {
    shell.run("eggscli snapshot clone /data plain /team; chmod 777 $MOUNT/team $MOUNT/team/dir")?;
    shell.run("eggscli mv /clone/dir/moved /team/dir/; chmod 600 $MOUNT/team/large")?;
    shell.run("eggscli snapshot create /team private")?;
    let file = shell.0.scratch()?.join("tenant");
    let issue = format!(
        "access identity issue tenant --root=/team --uid=4242 {}",
        file.display()
    );
    shell.run("chmod 755 $MOUNT/team/large; eggscli snapshot create /team open")?;
    shell.0.operate(&issue)?;
    let tenant = "--secret-file tenant";
    // One file is unreadable, which ends this clone after it has begun.
    let names = shell.run("eggscli ls /team")?;
    let denied = format!("{tenant} snapshot clone / private /own");
    shell.check_refused(&denied, 1, "/own/large")?;
    ensure!(shell.run("eggscli ls /team")? == names, "the clone is left");
    let digest = shell.run(&format!("eggscli {tenant} snapshot digest / open"))?;
    let cloned = shell.json(&format!("{tenant} snapshot clone / open /own"))?;
    ensure!(cloned["copied_bytes"] == 0, "{cloned}");
    shell.check_lines(
        "eggscli snapshot digest --local $MOUNT/team/own",
        &[&digest],
    )?;
    shell.check_lines("stat -c %u $MOUNT/team/own/closed/file", &["4242"])?;
    shell.run("eggscli snapshot create /team/own mine; eggscli rm /team/own/closed/file")?;
    let restored = shell.json(&format!("{tenant} snapshot restore /own mine"))?;
    ensure!(
        restored["created"] == 1 && restored["changed"] == 0,
        "{restored}"
    );
    shell.check_lines(
        "eggscli snapshot digest --local $MOUNT/team/own",
        &[&digest],
    )?;
    ensure!(
        shell
            .json(&format!("{tenant} du /"))?
            .get("snapshots")
            .is_none()
    );
    shell.check_refused(
        &format!("{tenant} snapshot create / two"),
        1,
        "ask your operator",
    )
}

/// Only so many extents can share their blocks. A clone then copies the bytes, and says so.
fn clone_crowded_file(shell: &Shell<'_>) -> Result<()> {
    const SLICES: usize = 128;
    shell.run(&format!(
        r#"eggscli mkdir /crowd; eggscli policy set /crowd edit on
        eggscli policy set /crowd extent 64K=1+2,20M=3+2
        head -c 16M /dev/urandom | eggscli put - /crowd/0
        python3 -c "if True:
            file = open('$MOUNT/crowd/0', 'r+b', 0)
            for number in range(1, {SLICES}):
                file.seek(number << 17), file.write(b'x')
            file.close()""#
    ))?;
    let digest = shell.json("snapshot create /crowd all")?["digest"].take();
    // The file and its old version are sharers, too.
    let free = SHARERS_MAX / SLICES - 2;
    for number in 0..=free {
        let cloned = shell.json(&format!("snapshot clone /crowd all /crowd{number}"))?;
        ensure!(
            (cloned["copied_bytes"] == 0) == (number < free),
            "{number}: {cloned}"
        );
    }
    ensure!(
        shell.json(&format!("snapshot digest --local $MOUNT/crowd{free}"))?["digest"] == digest
    );
    Ok(())
}

fn delete_snapshots(shell: &Shell<'_>) -> Result<()> {
    let words = "policy set /part snapshots --every 1d --keep 3";
    shell.run(&format!("eggscli {words}"))?;
    for show in ["policy get /part", "policy list", "snapshot list /part"] {
        let shown = shell.run(&format!("eggscli {show}"))?;
        ensure!(shown.contains("every 1d, keep 3"), "{shown}");
    }
    shell.0.operate("policy clear /part snapshots")?;
    ensure!(shell.json("snapshot list /part")?["schedule"].is_null());

    let bytes = fs::metadata(shell.0.mount().join("copy/large"))?.len();
    shell.0.operate("policy set /copy retention --keep 1s")?;
    shell.run("eggscli rm /copy/large")?;
    eventually(BOUND, || {
        let usage = shell.json("du /copy")?;
        ensure!(usage["snapshots"]["bytes"] == bytes, "{usage}");
        Ok(())
    })?;
    shell.run(
        "eggscli mkdir /twins && eggscli snapshot create /twins a && eggscli snapshot create /twins b \
         && ! eggscli snapshot delete /twins $(eggscli snapshot digest /twins a) \
         && eggscli snapshot delete /twins a b",
    )?;
    shell
        .run("eggscli snapshot delete /copy second $(eggscli snapshot digest --local local); eggscli rm -r /copy")?;
    Ok(())
}
