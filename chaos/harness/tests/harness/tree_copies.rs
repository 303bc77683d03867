//! Promise T8: each way to copy a tree keeps what `rsync -aAHXS` keeps, or says what it could not.

use anyhow::{Context as _, Result};
use eggs_seeds::SeededTest;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::mirror_fixture::{draw_changes, run_bash, start_cluster};

/// Each copy is killed once, and then repeated. Its last requests may still disturb the next run.
const ALL_WAYS: &str = r#"
    killed() { timeout -s KILL $delay eggscli "$@" || eggscli "$@" || :; eggscli "$@"; }
    killed put -r --delete --part-size 1M source $top/put; soon same source $M$top/put
    killed cp -r --delete $top/put $top/cp; soon same source $M$top/cp
    killed get -r --delete $top/cp back; same source back
    test -z "$(eggscli put -rnc --delete source $top/put; eggscli get -rnc --delete $top/cp back)"
    eggscli snapshot create $top/put $round; cp -a source state$round
    eggscli mirror $top/put $top/mirror; soon same source $M$top/mirror/.snapshots/$round
    killed snapshot restore $top/put $((round / 2)); soon same state$((round / 2)) $M$top/put
"#;

#[test]
fn rsync_finds_no_difference_in_copies_of_random_trees() -> Result<()> {
    let cluster = start_cluster()?;
    for seed in SeededTest::TreeCopies.list_seeds(0..2) {
        let mut random = StdRng::seed_from_u64(seed);
        for round in 0..4 {
            let (changes, delay_ms) = (
                draw_changes(&mut random, if round == 0 { 90 } else { 30 }),
                random.random_range(20..250),
            );
            let start = format!(
                "top=/{seed} round={round} delay=0.{delay_ms:03}; mkdir -p $M$top .$top/source; cd .$top"
            );
            run_bash(
                &cluster,
                &format!("{start}; (cd source\n{changes}){ALL_WAYS}"),
            )
            .with_context(|| format!("seed {seed}, round {round}"))?;
        }
    }
    run_bash(&cluster, "chmod -R u+w .; eggscli fsck").map(drop)
}

const OPTIONS: &str = r#"
    mkdir -p one/{a/cache,cache}; echo 1 | tee one/{f,x.tmp,a/y.tmp,a/cache/g,cache/g}
    exits 0 '+ /one/a/cache/g' eggscli put -rn one /one; exits 1 '' eggscli stat /one
    eggscli put -r one /one --exclude '*.tmp' --exclude /cache/
    test "$(eggscli find /one --type f | sort | xargs)" = '/one/a/cache/g /one/f'
    eggscli put -r one /one; rm -r one/a; eggscli put -r --delete one /one --exclude '*.tmp'
    test "$(eggscli ls /one/a)" = y.tmp
    touch -r one/f time; echo 2 >one/f; touch -r time one/f
    exits 0 'copied 0 files' eggscli put -r one /one; exits 0 'copied 1 files' eggscli put -rc one /one
    exits 2 'need a directory' eggscli put --dry-run one/f /f
    rm one/f; mkdir one/f; exits 3 'give --delete' eggscli put -r one /one
    truncate -s 1T one/huge; echo end >>one/huge; eggscli put -r --delete one /one; eggscli get -r /one two
    test $(du -k two/huge | cut -f1) -lt 100; exits 0 $(eggscli snapshot digest --local two) eggscli snapshot create /one all
"#;

const REFUSALS: &str = r#"
    for words in 'cp -r /one /one/cache/in' 'cp -r --delete /one/cache /one' "put -r $M/one /one/in" "get -r /one $M/one/in"; do
        soon exits 1 'contain each other' eggscli $words --dry-run
    done
    exits 1 'contain each other' eggscli mirror /one /one/in
    mkdir out busy; touch out/f; rm -r two/cache two/x.tmp; ln -s ../out two/cache; ln -s ../out/f two/x.tmp
    exits 3 two/cache eggscli get -r /one two; eggscli get -r --delete /one two; test $(ls out) = f -a ! -s out/f
    head -c 30M /dev/urandom >busy/log; echo 1 >busy/calm
    while echo line; do :; done >>busy/log 2>&1 & trap "kill $!" EXIT
    soon test busy/log -nt busy/calm
    exits 3 'busy/log: it has changed' eggscli put -r busy /busy; test $(eggscli ls /busy) = calm
    eggscli xattr set /busy/calm unknown.space 1; exits 3 unknown.space eggscli get -r /busy calm; test -s calm/calm
"#;

/// A last `/` means the same in each verb, and `--delete` spares the neighbours of the copy.
const TARGETS: &str = r#"
    mkdir -p data home/thesis $M/archive/neighbour $M/copies/neighbour; touch data/table
    eggscli put -r --delete data /archive/; eggscli cp -r --delete /archive/data /copies/; eggscli get -r --delete /copies/data home/
    test "$(eggscli ls /archive | xargs), $(eggscli ls /copies | xargs)" = 'data neighbour, data neighbour'
    test -d home/thesis -a -e home/data/table
    for words in 'get -r / home/' 'get -r /archive/data /' 'put -r . /archive/' 'put -r data /'; do
        exits 2 'would remove all other entries' eggscli $words --delete --dry-run
    done
    exits 0 '- /archive/neighbour' eggscli put -rn --delete data /archive/.
    exits 2 'check that this is set' eggscli put -r data /data --exclude ''
"#;

const SINGLE_FILES: &str = r#"
    echo new | eggscli put - /new; echo old >file; ln file before; ln -s file link; mkfifo pipe
    eggscli get /new link; test -L link -a $(cat file) = new -a $(cat before) = old
    eggscli get /new pipe & test $(cat pipe) = new
    eggscli get /new /dev/stdout >>file; test "$(xargs <file)" = 'new new'
    eggscli put /proc/version /version; eggscli cat /version | cmp - /proc/version
"#;

/// Modes stand in the way of this user, who cannot set owners.
const ORDINARY_USER: &str = r#"
    [ $(id -u) = 0 ] || exit 0
    mkdir -p home/tree/closed/in; cd home; install -m 600 $CLUSTER/secret/client secret; chown 4242 . secret
    user() { setpriv --reuid 4242 --regid 4242 --clear-groups /dev/fd/9 --secret-file secret "$@" 9<$(which eggscli); }
    for name in first second; do
        echo 1 >tree/closed/in/$name; setfattr -n user.a -v $name tree/closed{,/in/first}
        chmod 4555 tree/closed/in/*; chmod 555 tree/closed{,/in}
        exits 0 'that you may not set' user put -r tree /home; user get -r /home back
        test "$(stat --printf %a,%u, back/closed{,/in/$name})" = 555,4242,555,4242,
        soon same $M/home back
    done
    rm -r tree/closed; user put -r --delete tree /home; user get -r --delete /home back; test ! -e back/closed
"#;

#[test]
fn copies_follow_their_options_and_name_what_they_cannot_keep() -> Result<()> {
    let cluster = start_cluster()?;
    [OPTIONS, REFUSALS, TARGETS, SINGLE_FILES, ORDINARY_USER]
        .iter()
        .try_for_each(|script| run_bash(&cluster, script).map(drop))
}

#[test]
fn repeated_copies_bring_only_changes() -> Result<()> {
    run_bash(&start_cluster()?, include_str!("tree_copies/repeated.sh")).map(drop)
}

#[test]
fn copies_give_no_rights_that_the_source_lacks() -> Result<()> {
    run_bash(&start_cluster()?, include_str!("tree_copies/rights.sh")).map(drop)
}
