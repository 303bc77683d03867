//! Promise A3: rights and audits also hold through copies, snapshots, hard links and caches.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_client::{Client, FollowLast, Name};
use eggs_harness::{ExtraMount, until};
use eggs_proto::shard::SnapshotUpdate;
use eggs_proto::snapshot::{IDENTITY_HOLDS_MAX, SNAPSHOT_HOLDS_MAX};

use crate::mirror_fixture::{run_bash, start_cluster};

/// The copy is slow, and is killed when its first new file has arrived.
const INTERRUPTED: &str = r#"
    [ $(id -u) = 0 ] || exit 0
    reads() { (cd $M; setpriv --reuid $1 --regid $1 --clear-groups cat $2); }
    mkdir -p $M/source/{mode/in,acl,owner,group}; cd $M/source; chmod 750 acl group; chmod 700 owner
    setfacl -m u:11:rx,u:12:rx acl; chown 11 owner; chgrp 11 group
    eggscli snapshot create /source monday; eggscli mirror /source /target
    chmod 700 mode; setfacl -x u:11 acl; chown 12 owner; chgrp 12 group
    for dir in mode/in acl owner group; do echo secret >$dir/note; head -c 900K /dev/urandom >$dir/scan; done
    eggscli snapshot create /source tuesday; eggscli mirror /source /target --bandwidth 100K & trap "kill $! || :" EXIT
    for dir in mode/in acl owner group; do soon test -e $M/target/$dir/note; done; kill -KILL $!; wait || :
    for dir in mode/in acl owner group; do exits 1 denied reads 11 target/$dir/note; done
    eggscli mirror /source /target; soon same $M/source $M/target; reads 12 target/owner/note
"#;

const NEW_FILES: &str = r#"
    [ $(id -u) = 0 ] || exit 0
    mkdir -m 2770 $M/team; chgrp 77 $M/team; echo 1 >$M/listed; chmod 640 $M/listed; setfacl -m u:5:r $M/listed
    eggscli cp /listed /team/copy; cp -p $M/listed listed; eggscli put listed /team/put
    test "$(stat --printf %g:%a, $M/team/{copy,put})" = 77:640,77:640,

    mkdir -p tree/closed $M/home; echo 1 >tree/tool; chown -R 11:11 tree $M/home; chgrp 9 tree/closed; chmod 750 tree/closed
    setfattr -n security.harmless -v 1 tree/tool; operator access identity issue user --root /home --uid 11 user.secret
    exits 3 'lacks the extended attribute' eggscli --secret-file user.secret put -r tree /tree
    test -z "$(eggscli xattr list /home/tree/tool)" -a $(stat -c %g:%a $M/home/tree/closed) = 11:700
"#;

#[test]
fn no_copy_opens_a_file_to_other_users() -> Result<()> {
    let cluster = start_cluster()?;
    [INTERRUPTED, NEW_FILES]
        .iter()
        .try_for_each(|script| run_bash(&cluster, script).map(drop))
}

const AUDIT: &str = r#"
    mkdir -p $M/data/{prices/deep,open}; echo 1 | tee $M/data/{prices/{deep/today,linked},open/other}
    ln $M/data/prices/linked $M/data/open/link; eggscli snapshot create /data monday
    for name in reader outsider; do operator access identity issue $name --root /data:ro $name.secret; done
    operator access audit watch --reads /data/prices
    eggscli --secret-file outsider.secret cat /.snapshots/monday/open/other
    eggscli --secret-file reader.secret cat /.snapshots/monday/prices/deep/today; echo 2 >$M/data/open/link
    logged() { cat $CLUSTER/log/*.log | operator access audit show | grep "$1"; }
    soon logged 'reader.* read /data/prices/deep/today  (in a snapshot)'; soon logged 'write /data/open/link'
    exits 1 '' logged outsider
"#;

#[test]
fn the_audit_log_has_snapshots_and_hard_links() -> Result<()> {
    run_bash(&start_cluster()?, AUDIT).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_identity_hinders_no_mirror_and_reads_no_snapshot_after_its_revocation() -> Result<()> {
    let cluster = start_cluster()?;
    let (tenant, own) = (
        Client::connect(cluster.tenant("data")?).await?,
        cluster.client().await?,
    );
    run_bash(
        &cluster,
        "echo 1 >$M/data/file; eggscli snapshot create /data monday",
    )?;
    let tree = own.resolve(b"/data", FollowLast::No).await?.inode;
    let id = own.find_snapshot(tree, &Name::new("monday")?).await?.id;
    let count_holds = async |client: &Client| {
        let mut count = 0;
        for holder in 0..100 {
            let hold = client.update_snapshot(id, SnapshotUpdate::Hold(holder << 40));
            count += usize::from(hold.await.is_ok());
        }
        count
    };
    ensure!(count_holds(&tenant).await == IDENTITY_HOLDS_MAX);
    ensure!(count_holds(&own).await == SNAPSHOT_HOLDS_MAX);
    tenant
        .update_snapshot(id, SnapshotUpdate::Release(1 << 40))
        .await?;
    let holds = own.find_snapshot(tree, &Name::new("monday")?).await?.holds;
    ensure!(holds.len() == SNAPSHOT_HOLDS_MAX + IDENTITY_HOLDS_MAX - 1);

    let mount = ExtraMount::start(&cluster, &cluster.scratch()?.join("data"), &[])?;
    let inside = fs::File::open(mount.point().join(".snapshots/monday"))?;
    let file = format!(
        "/proc/self/fd/{}/file",
        std::os::fd::AsRawFd::as_raw_fd(&inside)
    );
    fs::read(&file)?;
    cluster.operate("access identity revoke data")?;
    let is_refused = || fs::read(&file).is_err();
    until(
        "the cached file is refused",
        Duration::from_secs(60),
        is_refused,
    )?;
    for holder in 0..SNAPSHOT_HOLDS_MAX as u64 {
        own.update_snapshot(id, SnapshotUpdate::Release(holder << 40))
            .await?;
    }
    Ok(own.delete_snapshot(id).await?) // in spite of the holds of the identity
}
