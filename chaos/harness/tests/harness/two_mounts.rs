//! Locks exclude a mount with another identity and root, and outlast the leader of their shard.

use anyhow::Result;
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};

/// Four processes on two mounts increment a counter under a lock.
const COUNTING: &str = r#"echo 0 > $A/count
    for dir in $A $A $B $B; do (
        for _ in $(seq 10); do
            ( exec 9> $dir/lock; flock 9; n=$(cat $dir/count); echo $((n + 1)) > $dir/count )
        done
    ) & done
    wait; test "$(cat $A/count)" = 40"#;

/// Both mounts create a lock file. One file is dropped, and its kernel opens it for a moment more.
const CREATED_TWICE: &str = "for name in $(seq 20); do
        exec 8> $B/$name; flock $A/$name true; flock 8; exec 8>&-
        for _ in $(seq 5); do flock 7 7> $B/$name; done
    done";

const KINDS_OF_LOCKS: &str = "flock -s $A/lock flock -n -s $B/lock true
    refused flock -s $A/lock flock -n -x $B/lock true
    refused flock -x $A/lock flock -n -s $B/lock true
    refused flock -x $A/lock flock -w 0.2 $B/lock true
    flock -x $A/lock flock -n -x $B/another true
    echo content > $A/lock
    refused flock $A/lock sh -c \"echo new > $B/lock; flock -n $A/lock true\"";

#[test]
fn locks_exclude_other_identities_and_outlast_their_leader() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let (client, identity) = (
        cluster.dir().join("secret/client"),
        cluster.scratch()?.join("one"),
    );
    cluster.shell("bash", "mkdir team")?.ok()?;
    cluster.operate(&format!(
        "access identity issue one --root=/team {}",
        identity.display()
    ))?;
    let a = ExtraMount::start(&cluster, &client, &[])?;
    let b = ExtraMount::start(&cluster, &identity, &[])?;
    let prelude = format!(
        "set -eux; A={}/team B={}
        refused() {{ status=0; \"$@\" || status=$?; test $status = 1 -o $status = 2; }}",
        a.point().display(),
        b.point().display(),
    );
    let run = |script: &str| cluster.shell("bash", &format!("{prelude}\n{script}"))?.ok();
    for script in [CREATED_TWICE, COUNTING, KINDS_OF_LOCKS] {
        run(script)?;
    }
    // The lock is in the log, so it outlasts its leader.
    let servers = ["shard0", "shard1", "shard2"].map(|name| cluster.pid(name));
    let mut script = "exec 9> $A/lock; flock 9".to_owned();
    for pid in servers {
        let pid = pid?.as_raw_nonzero();
        script += &format!("\nkill -9 {pid}; refused flock -n $B/lock true; test -e $B/lock");
    }
    run(&format!("{script}\nflock -u 9; flock -n $B/lock true"))?;
    Ok(())
}
