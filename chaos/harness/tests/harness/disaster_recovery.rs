//! Promise T6, and the commands of `docs/operate/disaster-recovery.md`.

use anyhow::{Context as _, Result, ensure};
use eggs_harness::{get, lose_all_metadata, until};

use crate::mirror_fixture::{BOUND, run_bash, start_cluster};

const PAGE: &str = include_str!("../../../../docs/operate/disaster-recovery.md");

/// What happens before each block of commands on the page, and what has to hold after it.
const STORY: [(&str, &str); 6] = [
    (
        "mkdir -p $M/data/books; echo 1 >$M/data/books/ledger",
        "exits 0 monday on_far snapshot list /far",
    ),
    (
        "eggscli rm /data/books/ledger",
        "exits 0 1 eggscli cat /data/books/ledger",
    ),
    (
        "echo junk | tee $M/data/books/{ledger,note}",
        "soon same $M/data/.snapshots/monday $M/data
         echo 2 >$M/data/later; eggscli snapshot create /data tuesday; to_far /data",
    ),
    ("", "exits 0 2 eggscli cat /data/later"),
    (
        "eggscli rm /data/books/ledger",
        "exits 0 1 eggscli cat /data/books/ledger",
    ),
    (
        "eggscli mv /data /gone",
        "exits 0 1 eggscli --secret-file team.secret cat /books/ledger",
    ),
];

/// A second cluster stands for the bucket. `mirror_to_bucket` has a real one.
const FAR_SITE: &str = r#"
on_far() { eggscli --registry $FAR --secret-file $FAR_SECRET "$@"; }
to_far() { operator mirror $1 eggsfs://$FAR/far --target-secret-file $FAR_SECRET; }
from_far() { on_far mirror /far eggsfs://$EGGS_REGISTRY"$@" --target-secret-file $CLUSTER/secret/client; }
"#;

#[test]
fn each_loss_on_the_page_is_recovered() -> Result<()> {
    let (cluster, far) = (start_cluster()?, start_cluster()?);
    let functions = format!(
        "FAR={} FAR_SECRET={}/secret/client {FAR_SITE}",
        far.registry(),
        far.dir().display()
    );
    let blocks = Vec::from_iter(
        PAGE.split("```sh\n")
            .skip(1)
            .filter_map(|it| it.split("```").next()),
    );
    ensure!(blocks.len() == STORY.len(), "the page has other steps");
    for (block, (before, after)) in blocks.into_iter().zip(STORY) {
        if block.contains("meta restore") {
            lose_all_metadata(&cluster)?;
            cluster.start_with(&["--force-new-registry"])?;
            let has_all_disks =
                "soon eval 'test $(eggscli disk list | grep -ciE hdd\\|flash) = 10'";
            run_bash(&cluster, has_all_disks)?;
        }
        let commands = block
            .replace("eggscli mirror /data s3://backup/data", "to_far /data")
            .replace("eggscli mirror s3://backup/data", "from_far")
            .replace("/backups/eggsfs", "backups")
            .replace("eggscli", "operator");
        run_bash(&cluster, &format!("{functions}{before}\n{commands}{after}")).context(block)?;
    }
    Ok(())
}

const ROLLBACK: &str = r#"
    mkdir $M/a; day() { echo $2 >$M$1/day; eggscli snapshot create $1 day$2; }
    for n in 1 2 3 4; do day /a $n; done
    eggscli mirror /a /b --latest; eggscli mirror /a /b; exits 0 4 eggscli cat /b/day
    exits 0 'up to date' eggscli mirror /a /b
    eggscli snapshot delete /a day3 day4; exits 1 'newer than all' operator mirror /a /b --keep 1 --min-age 0s
    mv $M/a $M/lost; eggscli mirror /lost /a; soon test -d $M/a; day /a 5
    exits 1 'does not know' operator mirror /a /b --keep 1 --min-age 0s
    operator mirror /a /b --keep 1 --min-age 0s --adopt
    test "$(eggscli ls /b/.snapshots | sort | xargs)" = 'day3 day4 day5'
    eggscli snapshot delete /a day5; day /a 5; exits 0 'sent day5@' eggscli mirror /a /b
"#;

const FAILOVER: &str = r#"
    mkdir $M/here; head -c 1M /dev/urandom >$M/here/large; eggscli snapshot create /here 1; eggscli mirror /here /there
    echo unsent >$M/here/late; eggscli snapshot create /here 2; echo work | eggscli put - /there/new
    exits 1 'has changed "new"' eggscli mirror /here /there; exits 1 '' eggscli stat /there/late
    eggscli snapshot create /there 3; exits 1 'has changed "late"' eggscli mirror /there /here
    exits 0 'sent 3: 1 files, 5B' eggscli mirror /there /here --adopt
    soon same $M/there $M/here; grep unsent $M/here/.snapshots/before-mirror-*/late
    eggscli mirror /here /there; exits 0 'up to date' eggscli mirror /there /here; eggscli cat /there/new
"#;

/// A schedule at a target takes snapshots of a state that is about to be replaced.
const STALE_SNAPSHOTS: &str = r#"
    mkdir $M/{x,y,z}; echo mine >$M/z/own
    for state in 1 2 3; do
        echo $state >$M/x/f; eggscli snapshot create /x $state; eggscli snapshot create /y stale$state; eggscli mirror /x /y
    done
    exits 1 'is no mirror' eggscli mirror /y /z; eggscli mirror /y /z --latest --adopt; eggscli mirror /y /x
    for dir in x y z; do test $(eggscli cat /$dir/f) = 3; done
    test $(eggscli ls /y/.snapshots | grep -c after) = 1; soon eval 'grep mine $M/z/.snapshots/before*/own'
"#;

#[test]
fn mirror_never_destroys_the_better_copy() -> Result<()> {
    let cluster = start_cluster()?;
    [ROLLBACK, FAILOVER, STALE_SNAPSHOTS]
        .iter()
        .try_for_each(|script| run_bash(&cluster, script).map(drop))
}

const HOSTILE_CLIENT: &str = r#"
    mkdir -p $M/data/{in,out}; echo books >$M/data/in/ledger; echo 1 >$M/moved; mv $M/moved $M/data; ln $M/data/{moved,out}
    operator snapshot create /data good; eggscli snapshot create --no-digest /data own
    operator access identity issue reader --root /data:ro reader
    mirror() { eggscli --secret-file reader mirror / eggsfs://$EGGS_REGISTRY/copy --target-secret-file $CLUSTER/secret/"$@"; }
    mirror client; soon same $M/data $M/copy
    mv $M/data/in/ledger $M/data/in/renamed; echo junk | eggscli put - /data/in/renamed
    for n in 1 2 3; do eggscli snapshot create --no-digest /data junk$n; done
    mirror cluster --keep 1; exits 3 'old snapshots stay' mirror client --keep 1 --min-age 0s
    exits 0 'deleted junk1' mirror cluster --keep-weekly 2 --min-age 0s
    for dir in /data /copy; do exits 1 'cluster secret' eggscli snapshot delete $dir good; done
    exits 0 /data/.snapshots/good/in/ledger operator retention purge /data/in/renamed
    operator retention lock /data --keep 30d --yes
    soon exits 1 'retention' eval 'operator snapshot create /data new; operator snapshot delete --force /data new'
    exits 1 'retention' eggscli snapshot delete /data own
    mkdir $M/timed; eggscli policy set /timed snapshots --every 1h --keep 9; soon eggscli ls /timed/.snapshots
    exits 1 'cluster secret' eggscli policy set /timed snapshots --every 1s --keep 1
    operator policy set /timed snapshots --every 1h --keep 9 --keep-daily 30 --keep-monthly 12
    exits 1 'cluster secret' eggscli policy set /timed snapshots --every 1h --keep 9
    exits 0 'keep 9, 30 daily, 12 monthly' eggscli snapshot list /timed
    exits 1 'cluster secret' eggscli snapshot delete /timed $(eggscli ls /timed/.snapshots)
"#;

#[test]
fn client_secret_cannot_reach_the_copies() -> Result<()> {
    let cluster = start_cluster()?;
    run_bash(&cluster, HOSTILE_CLIENT)?;
    let are_events = || {
        get(cluster.http(), "/api/v1/events")
            .is_ok_and(|(_, page)| page.matches("snapshot deleted").count() >= 2)
    };
    until("the deletions are events", BOUND, are_events).map(drop)
}
