//! Mounts of a subdirectory, of a snapshot, and read-only ones.

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};

const CHECKS: &str = r#"refused() { ! error=$("$@" 2>&1) && [[ $error = *'Read-only file system'* ]]; }
    echo new > $PART/file; mkdir $PART/made
    test "$(cat team/part/file)" = new -a -d team/part/made
    test "$(ls $PART/inner/../..)" = "$(ls $PART/..)" -a ! -e $PART/../secret
    test "$(cat $PART/.snapshots/first/file $SNAPSHOT/file $READ_ONLY/file | xargs)" = 'old old new'
    test "$(ls $SNAPSHOT | xargs)" = 'file inner'
    for point in $PART $READ_ONLY; do test $(df -B1 --output=size $point | tail -n 1) = 7340032; done
    df $SNAPSHOT
    for point in $SNAPSHOT $READ_ONLY; do
        findmnt -no OPTIONS $point | grep -w ro
        refused touch $point/other
        mount -i -o remount,rw $point
        refused touch $point/other
        refused rm $point/file
        refused rmdir $point/inner
        refused mv $point/file $point/inner
        refused chmod 600 $point/file
        refused tee -a $point/file < /dev/null
        refused python3 -c "import os; os.setxattr('$point/file', 'user.a', b'')"
    done"#;

#[test]
fn mount_shows_only_its_directory_and_refuses_changes_if_asked() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let tree = "mkdir -p team/part/inner; echo old > team/part/file; touch team/secret";
    cluster.shell("bash", tree)?.ok()?;
    cluster.operate("quota set /team/part --bytes 7M")?;
    cluster.operate("snapshot create /team/part first")?;
    let secret = cluster.dir().join("secret/client");
    let mount = |options: &[&str]| ExtraMount::start(&cluster, &secret, options);
    let mounts = [
        mount(&["--subdirectory=team/part"])?,
        mount(&["--subdirectory=/team/part/.snapshots/first"])?,
        mount(&["--subdirectory=/team/part/", "--read-only"])?,
    ];
    let [part, snapshot, read_only] = [0, 1, 2].map(|at| mounts[at].point().display());
    let prelude = format!("set -eux; PART={part} SNAPSHOT={snapshot} READ_ONLY={read_only}");
    cluster
        .shell("bash", &format!("{prelude}\n{CHECKS}"))?
        .ok()?;
    for path in ["/team/missing", "/team/secret"] {
        let mut command = cluster.program("eggsfuse");
        command.arg("--mount").arg(cluster.scratch()?);
        let refused = command.args(["--subdirectory", path]).output()?;
        let said = String::from_utf8_lossy(&refused.stderr);
        let sentence = format!("cannot mount the subdirectory {path}");
        ensure!(said.contains(&sentence), "{said}");
    }
    Ok(())
}
