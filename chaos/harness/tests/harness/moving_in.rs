//! What a team needs in its first week: a cache for training, ACLs, and the sources of the load.

use anyhow::Result;

use crate::mirror_fixture::{run_bash, start_cluster};

/// `attach NAME OPTION...` makes a further mount.
const MOUNTS: &str = r#"
    trap 'kill $(jobs -p) || :; wait' EXIT
    attach() { mkdir $1; eggsfuse --mount $PWD/$1 --ready-file $1.pid "${@:2}" &>$1.log & soon test -s $1.pid; }
"#;

const CACHE: &str = r#"
    mkdir -p $M/sets/{kept,old,new}
    for set in kept old new; do head -c 12M /dev/urandom | tee $set | split -b 1100000 - $M/sets/$set/; done
    attach a --cache cache --cache-size 32M; attach b --cache cache --subdirectory /sets
    exits 1 'has no cache' eggscli cache warm $M; exits 1 'not on a mount' eggscli cache warm .
    exits 1 'raise --cache-size' eggscli cache warm --pin a/sets; exits 0 'holds 0B' eggscli cache status b
    eggscli cache warm --pin a/sets/kept; eggscli cache warm a/sets/old; eggscli cache warm b/new
    exits 0 '(100 %), 12' eggscli cache status b/kept; exits 3 'cache is full' eggscli cache warm b
    eggscli cache warm --pin b/new; exits 1 'has room for' eggscli cache warm --pin b/old
    eggscli cache unpin a/sets/new; eggscli cache warm --pin b/old
    for n in 0 1 2 3 4; do eggsrun --dir $CLUSTER kill blocks$n; done
    attach c --cache cache; for set in kept old; do cat c/sets/$set/* | cmp - $set; done
    exits 0 ' 0B pinned' eggscli cache unpin --all c
"#;

#[test]
fn mounts_share_a_cache_that_serves_pinned_trees_without_block_servers() -> Result<()> {
    run_bash(&start_cluster()?, &[MOUNTS, CACHE].concat()).map(drop)
}

const ACLS: &str = r#"
    mkdir team $M/team; setfacl -m d:u:11:rwx,d:u:12:-,d:o::rx,u:11:rwx team $M/team
    mkdir team/sub; echo 1 >team/sub/file; eggscli mkdir /team/sub; echo 1 | eggscli put - /team/sub/file
    soon eval 'diff <(getfacl -R team) <(cd $M; getfacl -R team)'
    eggscli snapshot create /team kept
    for uid in 11 12 13; do operator access identity issue user$uid --root /team --uid $uid --gid 99 $uid; done
    as() { eggscli --secret-file "$@"; }
    for dir in /sub /.snapshots/kept/sub; do as 13 cat $dir/file; exits 1 denied as 12 cat $dir/file; done
    exits 1 denied as 13 rm /sub/file
    setfacl -m u:13:- $M/team/sub/file; soon exits 1 denied as 13 cat /sub/file; as 11 rm /sub/file
    eggscli undelete /team/sub/file; exits 1 denied as 13 cat /sub/file
    eggscli cp /team/sub/file /single; eggscli get /single single; exits 0 user:13:--- getfacl -n single
    mkdir plain; exits 0 600 unshare -rm sh -c 'mount -t ramfs none plain && ! eggscli get /single plain/f && stat -c %a plain/f'
    exits 0 'r--+' eggscli ls -l /single
    attach nfs --gateway --read-only; exits 0 600 stat -c %a nfs/team/sub/file
    setfacl -Rb $M/team; eggscli snapshot restore /team kept; soon same $M/team/.snapshots/kept $M/team
"#;

#[test]
fn acls_are_inherited_by_commands_and_bind_identities() -> Result<()> {
    run_bash(&start_cluster()?, &[MOUNTS, ACLS].concat()).map(drop)
}

const LOAD: &str = r#"
    mkdir $M/busy; cp /bin/dd hog
    while :; do ./hog if=/dev/urandom of=$M/busy/out bs=1M count=2; sleep 0.2; done &>/dev/null &
    shows() { operator top -n 1 >top; for name in "127.0.0.1 +$UID +hog" '/busy$'; do grep -E "[KM]/s +$name" top || return; done; }
    soon shows; exits 2 'cluster secret' eggscli top
"#;

#[test]
fn top_names_the_program_and_the_directory() -> Result<()> {
    run_bash(&start_cluster()?, &[MOUNTS, LOAD].concat()).map(drop)
}
