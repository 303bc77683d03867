//! Two mounts of a real cluster: locks between them, the policy `edit`, and moved files.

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

const KINDS_OF_LOCKS: &str = "flock -s $A/lock flock -n -s $B/lock true
    refused flock -s $A/lock flock -n -x $B/lock true
    refused flock -x $A/lock flock -n -s $B/lock true
    refused flock -x $A/lock flock -w 0.2 $B/lock true
    flock -x $A/lock flock -n -x $B/another true
    echo content > $A/lock
    refused flock $A/lock sh -c \"echo new > $B/lock; flock -n $A/lock true\"";

const EDITS: &str = r#"mkdir -p $A/d; echo one > $A/d/f
    refused sh -c "echo no >> $A/d/f"
    $CLI policy set / edit on
    for dir in $A $B; do timeout 60 bash -c "until echo more >> $dir/d/f; do sleep 0.2; done"; done
    test "$(wc -l < $A/d/f)" = 3"#;

/// Python reports the errors of `close`.
const MOVES: &str = r#"change="import os, sys
with open('$A/d/f', 'a') as file: file.write('x'); file.flush(); exec(sys.argv[1])"
    refused python3 -c "$change" "os.rename('$B/d/f', '$B/moved')"
    mv $A/moved $A/d/f
    refused python3 -c "$change" "os.system('echo B >> $B/d/f; mv $B/d/f $B/d/g')"
    mv $A/d/g $A/d/f
    refused python3 -c "$change" "os.system('ln $B/d/f $B/d/backup; echo B >> $B/d/f')"
    python3 -c "$change" "os.system('mv $B/d/f $B/d/rotated; touch $B/d/f')"
    test "$(tail -qc1 $A/d/rotated $A/d/backup $A/d/f)" = x
    python3 -c "$change" "os.unlink('$B/d/f')"
    test ! -e $A/d/f"#;

#[test]
fn mounts_share_locks_and_policies() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let (client, identity) = (
        cluster.dir().join("secret/client"),
        cluster.scratch()?.join("one"),
    );
    cluster.shell("bash", "mkdir team")?.ok()?;
    cluster.operate(&format!(
        "identity issue one --root=/team {}",
        identity.display()
    ))?;
    let a = ExtraMount::start(&cluster, &client, &["--flock=cluster"])?;
    let b = ExtraMount::start(&cluster, &identity, &["--flock=cluster"])?;
    let prelude = format!(
        "set -eux; A={}/team B={}; CLI='{} --registry={} --secret-file={}'
        refused() {{ status=0; \"$@\" || status=$?; test $status = 1 -o $status = 2; }}",
        a.point().display(),
        b.point().display(),
        cluster.program("eggscli").get_program().display(),
        cluster.registry(),
        client.display(),
    );
    let run = |script: &str| cluster.shell("bash", &format!("{prelude}\n{script}"))?.ok();
    for script in [COUNTING, KINDS_OF_LOCKS, EDITS, MOVES] {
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
