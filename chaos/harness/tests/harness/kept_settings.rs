//! Promises T9 and T10: no setting of a directory ends by accident, and a restore gives it back.

use anyhow::{Result, ensure};
use eggs_client::{ClientError, FollowLast, InodeId, Name, Refusal, RemovalCondition};

use crate::mirror_fixture::{run_bash, start_cluster};

/// Gives each directory in `/all` the setting after which it is named.
const SETTINGS: &str = r#"
    mkdir -p all/{plain,lock,audit,identity,quota,policy,schedule}; eggscli put -r all /all
    operator retention lock /all/lock --keep 1h --yes; operator access audit watch /all/audit
    operator quota set /all/quota --files 100; eggscli policy set /all/policy edit on
    eggscli policy set /all/schedule snapshots --every 1d --keep 2
    operator access identity issue team --root /all/identity team.secret
"#;

const REMOVALS: &str = r#"
    mkdir nothing; eggscli mkdir /other; echo 1 >$M/all/quota/file
    for run in --dry-run ''; do exits 3 'has a quota, so it stays' eggscli put -r --delete $run nothing /all; done
    test "$(eggscli ls /all | xargs) $(eggscli ls /all/quota)" = 'audit identity lock policy quota schedule file'
    for name in lock audit; do
        exits 1 'not permitted' rmdir $M/all/$name; exits 1 'not permitted' mv -T $M/other $M/all/$name
        operator rm -r /all/$name
    done
    rmdir $M/all/policy
    eggscli mkdir /fast; eggscli policy set /fast durability fsync; mkdir $M/fast/lock; sync $M/fast
    operator retention lock /fast/lock --keep 1h --yes; echo 1 >$M/fast/lock/file; rm $M/fast/lock/file
    exits 1 'not permitted' rmdir $M/fast/lock
"#;

#[tokio::test(flavor = "multi_thread")]
async fn no_program_tidies_a_directory_with_a_setting_away() -> Result<()> {
    let cluster = start_cluster()?;
    run_bash(&cluster, SETTINGS)?;
    for client in [cluster.client().await?, cluster.server_client().await?] {
        let all = client
            .lookup(InodeId::ROOT, &Name::new("all")?)
            .await?
            .inode;
        for name in ["lock", "audit", "identity", "quota", "policy", "schedule"] {
            let found = client
                .resolve(format!("/all/{name}").as_bytes(), FollowLast::No)
                .await?;
            let condition = Some(RemovalCondition::of_directory(found.inode));
            let removed = client
                .remove_directory_if(all, &Name::new(name)?, condition)
                .await;
            ensure!(
                removed == Err(ClientError::Refused(Refusal::Changed)),
                "{name}: {removed:?}"
            );
        }
    }
    run_bash(&cluster, REMOVALS).map(drop)
}

/// Each mistake ends with a restore, after which the team has its file, its quota and its policy.
const MISTAKES: &str = r#"
    mkdir -p $M/data/teams/a $M/data/other $M/outside; echo report >$M/data/teams/a/file
    operator access identity issue a --root /data/teams/a a.secret; operator quota set /data/teams/a --files 90
    eggscli policy set /data/teams/a edit on; eggscli snapshot create /data monday
    operator quota set /data/teams/a --files 50
    check() {
        soon exits 0 report eggscli --secret-file a.secret cat /file; soon same $M/data/.snapshots/monday $M/data
        exits 0 ' 50 ' eggscli quota show /data/teams/a; exits 0 /data/teams/a eggscli policy list
    }
    for mistake in 'rm -r teams/a' 'rm -r teams' 'mv teams/a other/b' 'mv teams old' 'mv teams/a other/b; rm -r other/b' \
        'rm -r teams/a; mkdir teams/a; touch teams/a/new' 'mv teams/a teams/b; mkdir teams/a' \
        'rm -r teams; mkdir -p teams/a' 'mv teams ../outside/gone; rm -r ../outside/gone'; do
        (cd $M/data; eval "$mistake"); eggscli snapshot restore --dry-run /data monday
        eggscli snapshot restore /data monday; check
    done
    rm -r $M/data/teams; eggscli snapshot restore /data monday teams/a/file; eggscli snapshot restore /data monday; check
    operator access identity issue user --root /data --uid 11 user.secret; chown -R 11:11 $M/data; eggscli snapshot create /data owned
    rm -r $M/data/teams; eggscli --secret-file user.secret snapshot restore / owned; exits 0 /data/teams/a eggscli policy list

    # The collector removes other old directories, but keeps this one for the snapshot.
    operator policy set /data retention --keep 1s; rm -r $M/data/{teams,other}
    is_collected() { ! eggscli history --entries /data | grep other; }
    soon is_collected; sleep 5; eggscli snapshot restore /data monday; check

    operator mv /data/teams/a /outside/a
    exits 3 'also had an identity, a quota and a policy' eggscli snapshot restore /data monday
    test $(eggscli cat /data/teams/a/file) = report
"#;

#[test]
fn a_restore_brings_directories_back_with_their_settings() -> Result<()> {
    run_bash(&start_cluster()?, MISTAKES).map(drop)
}

/// Two teams with a directory each, and a third one outside the restored tree.
const NEIGHBOURS: &str = r#"
    mkdir -p $M/data/{a/sub,b,z/c} $M/outside
    for dir in data/a data/b data/z/c outside; do
        team=${dir##*/}; echo $team >$M/$dir/file; operator access identity issue $team --root /$dir $team.secret
    done
    eggscli policy set /data/a edit on; eggscli snapshot create /data monday
    has_own_file() { test "$(eggscli --secret-file $1.secret cat /file)" = $1; }
    for mistake in 'mv a t; mv b a; mv t b' 'mv a t; mv b a; mv z/c b; mv t z/c' 'mv b t; mv a b; mv t b/sub/t' \
        'mv z/c c; rmdir z; mv b z' 'rm -r a; mkdir a; mv b a/b' 'mv z/c c; rmdir z; mv b z; mv c b'; do
        (cd $M/data; eval "$mistake"); eggscli snapshot restore /data monday
        soon same $M/data/.snapshots/monday $M/data; for team in a b c; do soon has_own_file $team; done
    done

    rm -r $M/data/a; mv $M/outside $M/data/a
    for run in --dry-run ''; do exits 1 'move it away first' eggscli snapshot restore $run /data monday; done
    soon has_own_file outside; mv $M/data/a $M/outside

    mkdir $M/data/a; eggscli policy set /data/a retention --keep 300d
    exits 3 'also had an identity and a policy' eggscli snapshot restore /data monday
    test $(eggscli cat /data/a/file) = a
"#;

#[test]
fn a_restore_gives_no_team_the_files_of_another() -> Result<()> {
    run_bash(&start_cluster()?, NEIGHBOURS).map(drop)
}

/// Each state fills 70 % of the quota.
const QUOTA: &str = r#"
    mkdir -p one/{a,z} two/{a,z}; for name in one/a/{1..7} two/z/{1..7}; do head -c 100K /dev/urandom >$name; done
    eggscli put -r one /tight; eggscli snapshot create /tight one; operator quota set /tight --bytes 1000K
    is_counted() { eggscli quota show /tight | grep 700K; }
    soon is_counted; eggscli put -r --delete two /tight; soon same two $M/tight
    soon is_counted; eggscli snapshot restore /tight one; soon same one $M/tight
    head -c 600K /dev/urandom >one/large; soon is_counted; exits 3 'quota' eggscli put -r one /tight

    mkdir three; head -c 700K /dev/urandom >three/large; eggscli put -r --delete three /tight
    head -c 700K /dev/urandom >three/large; touch -d 2001-01-01 three/large; soon is_counted
    eggscli put -r three /tight; eggscli put three/large /tight/large; soon cmp three/large $M/tight/large
"#;

const LINKS: &str = r#"
    mkdir -p $M/bin/sub; cd $M/bin; echo program >one; ln one two; ln one three; mv three four
    echo text >far; ln far near; ln far sub/far; cd $M; rm -r bin
    exits 0 'would restore /bin/two' eggscli undelete -rn /bin; eggscli undelete -r /bin
    test "$(eggscli ls /bin | xargs)" = 'far four near one sub two'; soon test bin/one -ef bin/two -a bin/one -ef bin/four
    rm bin/two; eggscli undelete -r /bin; soon test bin/two -ef bin/one
    rm bin/{one,two}; mv bin/four four; exits 1 'restore /bin/' eggscli undelete -r /bin
"#;

#[test]
fn a_restore_that_fits_succeeds_and_brings_back_each_name() -> Result<()> {
    let cluster = start_cluster()?;
    [QUOTA, LINKS]
        .iter()
        .try_for_each(|script| run_bash(&cluster, script).map(drop))
}
