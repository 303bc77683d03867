//! Directories with the policy `durability fsync` (ADR 85).

use anyhow::Result;
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster, until};
use std::time::Duration;

/// `$A` and `$B` are one directory on two mounts, and `$PID` is the process of the first.
struct TwoHosts {
    prelude: String,
    _mounts: [ExtraMount; 2],
    cluster: TestCluster,
}

impl TwoHosts {
    fn start() -> Result<Self> {
        let cluster = TestCluster::start(ClusterOptions::default())?;
        cluster.shell("bash", "mkdir delegated")?.ok()?;
        cluster.operate("policy set /delegated durability fsync")?;
        let client = cluster.dir().join("secret/client");
        let mount = || ExtraMount::start(&cluster, &client, &[]);
        let mounts = [mount()?, mount()?];
        let [a, b] = [0, 1].map(|host| mounts[host].point().display());
        let pid = mounts[0].pid();
        Ok(Self {
            prelude: format!("set -eu; A={a}/delegated B={b}/delegated PID={pid}"),
            _mounts: mounts,
            cluster,
        })
    }

    fn run(&self, script: &str) -> Result<()> {
        let script = format!("{}\n{script}", self.prelude);
        self.cluster.shell("bash", &script)?.ok().map(drop)
    }
}

#[test]
fn another_host_sees_each_change_at_once() -> Result<()> {
    TwoHosts::start()?.run(
        r#"head -c 300000 /dev/urandom > $B/source
        for round in $(seq 12); do
            mkdir $A/$round; cd $A/$round
            for n in $(seq 20); do head -c $((n * n * 500)) $A/source > tmp; mv tmp $n; done
            rm 1; mv 2 3; rm 4; echo again > 4; echo more >> 5; chmod 600 6; ln 7 link; rm 7
            mv 9 nine; ln nine ../linked; rm ../linked; mv nine 9
            case $((round % 4)) in
                0) test $(ls $B/$round | wc -l) = 18 ;;
                1) rm 8; test ! -e $B/$round/8 ;;
                2) echo last > last; test $(cat $B/$round/last) = last ;;
                3) mv 8 moved; rm $B/$round/moved; test ! -e moved ;;
            esac
            cmp $B/$round/3 <(head -c 2000 $A/source)
            cmp $B/$round/20 <(head -c 200000 $A/source)
            test $(cat $B/$round/4) = again -a $(stat -c %a%h $B/$round/6) = 6001
            diff -r $A/$round $B/$round
        done
        cd /; rm -r $A/[0-9]*; test $(ls $B) = source"#,
    )
}

#[test]
fn one_host_wins_each_exclusive_creation() -> Result<()> {
    TwoHosts::start()?.run(
        r#"set -o noclobber
        for dir in $(seq 6); do
            mkdir $A/$dir
            exec 8> $A/$dir/open
            if (: > $B/$dir/open) 2>/dev/null; then exit 1; fi
            exec 8>&-
            mkdir $A/$dir/race
            won=$(for host in $A $B; do
                for n in $(seq 30); do (: > $host/$dir/race/$n) 2>/dev/null && echo $n || true; done &
            done; wait)
            test "$(sort -n <<< "$won")" = "$(seq 30)"
        done"#,
    )
}

/// The holder stands still while it has a delegation, and another host takes the directory.
#[test]
fn silent_holder_loses_only_a_suffix_and_fsync_reports_the_loss() -> Result<()> {
    let hosts = TwoHosts::start()?;
    hosts.run(
        r#"trap 'kill -CONT $PID' EXIT
        for round in $(seq 50); do
            mkdir $A/$round
            echo synced > $A/$round/0; sync $A/$round
            for n in $(seq 40); do printf %9000d $n > $A/$round/$n; done
            kill -STOP $PID
            echo other > $B/$round/other
            kept=$(($(ls $B/$round | wc -l) - 2))
            kill -CONT $PID
            test $(cat $B/$round/0) = synced
            for n in $(seq $kept); do cmp $B/$round/$n <(printf %9000d $n); done
            if [ $kept -lt 40 ]; then
                if sync $A/$round; then exit 1; fi
                sync $A/$round
                test $(ls $A/$round | wc -l) = $((kept + 2))
                exit
            fi
        done
        echo 'the mount had sent all changes each time' >&2; exit 1"#,
    )?;
    let is_shown = || {
        hosts
            .cluster
            .cli(&["status"])
            .is_ok_and(|it| it.stdout.contains("could not store changes"))
    };
    until("health shows the loss", Duration::from_secs(60), is_shown).map(drop)
}
