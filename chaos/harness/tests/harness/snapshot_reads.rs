//! A snapshot reads like any tree, refuses each change, and stays in the caches of clients.

use anyhow::{Context, Result, ensure};
use eggs_client::snapshot::{SnapshotProgress, digest_local};
use eggs_client::{Client, FollowLast, Name};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{MerkleDigest, SnapshotOrigin};
use tokio::runtime::Runtime;

/// Shell functions for all scripts. `fails TEXT COMMAND` expects an error with this text.
const PRELUDE: &str = r#"
    set -euo pipefail; export LC_ALL=C
    trap 'echo "failed: $BASH_COMMAND" >&2' ERR
    fails() {
        local said
        if said=$(bash -c "$2" 2>&1) || [[ $said != *"$1"* ]]; then
            echo "expected '$1' from '$2', got '$said'" >&2; exit 1
        fi
    }
    describe() (
        cd "$1"
        find . -not -type d -printf '%p %y %s %m %U %G %n %T@ %l\n' | sort
        find . -type d -printf '%p %m %U %T@\n' | sort
        find . -type f | sort | xargs sha256sum
        getfattr -d small
    )
"#;

/// Directories are on different shards, so `moved` and `linked` have their inodes elsewhere.
const FILL: &str = "
    mkdir -p outer/data/{a/deep,b,empty,many,opened} outer/secret; cd outer/data
    echo hidden > ../secret/file; echo old > small; setfattr -n user.color -v green small
    head -c 3000000 /dev/urandom > a/deep/large; ln -s a/deep/large link; mkfifo pipe
    echo moved > a/moved; mv a/moved b/; echo linked > a/linked; ln a/linked b/linked
    echo private > private; chmod 600 private; echo shared > opened/file; chmod 700 opened
    seq -f many/%g 1100 | xargs touch
    describe . > $SCRATCH/monday; cp -a . $SCRATCH/local
    for _ in $(seq 20); do test ! -e .snapshots; done";

const READ: &str = r#"
    cd outer/data; snapshot=$PWD/.snapshots/monday
    test -d $snapshot
    echo more >> a/deep/large; echo new > small; rm -r b; chmod 755 opened
    test "$(ls -a | grep -c snapshots)" = 0; test "$(ls .snapshots)" = monday
    describe $snapshot | diff - $SCRATCH/monday
    cp -a $snapshot $SCRATCH/cp; describe $SCRATCH/cp | diff - $SCRATCH/monday
    rsync -aHX $snapshot/ $SCRATCH/rsync; diff -r -x pipe $SCRATCH/rsync $SCRATCH/local
    tar -C $snapshot -c . | tar -C $SCRATCH/local -d
    diff -r -x pipe .snapshots/$DIGEST $SCRATCH/local
    test $(du -sk $snapshot | cut -f1) -gt 2900; df $snapshot
    cp $snapshot/a/deep/large a/deep/back; cmp a/deep/back $SCRATCH/local/link
    python3 -c 'import mmap; f = open(".snapshots/monday/link", "rb")
assert mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)[:] == f.read()'
    flock $snapshot/small bash -c "! flock -n $snapshot/small true"
    # Both names lead to one directory, also while a shell is in it and programs use both at once.
    test $snapshot -ef .snapshots/$DIGEST; test $snapshot/../.. -ef .
    cd $snapshot/a
    printf '%s/small\n' $(yes $snapshot ../../$DIGEST | head -100) | xargs -n 20 -P 4 cat | uniq |
        diff - ../small"#;

/// The directory has the policy `durability fsync`, so the mount could defer these changes.
const REFUSE: &str = r#"
    cd outer/data/.snapshots/monday
    for change in 'exec 3>> small' 'exec 3<> small' 'exec 3> new' 'exec 3> ../new' 'mkdir new' \
        'mkdir ../new' 'mkfifo new' 'ln -s a new' 'ln small new' 'ln ../../small new' 'rm small' \
        'rmdir empty' 'rmdir ../monday' 'rmdir ../../.snapshots' 'mv small new' \
        'mv small ../../new' 'mv ../../small new' 'mv ../../.snapshots ../../new' 'chmod 0 small' \
        'chown 1 .' 'touch -h link' 'truncate -s 0 small' 'setfattr -n user.a small' \
        'setfattr -x user.color small'
    do fails 'Read-only file system' "$change"; done
    fails 'cross-device' 'ln small ../../new'
    fails 'File exists' 'mkdir ../../.snapshots'; fails 'Is a directory' ': > ../../.snapshots'
    describe . | diff - $SCRATCH/monday"#;

/// Stopped shards answer no request. `dd` bypasses the page cache, so it needs the layout.
const READ_AGAIN: &str = r#"
    cd outer/data/.snapshots/monday
    unset PWD OLDPWD # a new shell would look these paths up
    look='ls -lR; cat small link b/*; getfattr -d small; dd if=link iflag=direct bs=1M status=none
        test ! -e missing'
    first=$(bash -ec "$look" | sha256sum)
    trap "kill -CONT $SHARDS" EXIT; kill -STOP $SHARDS
    test "$(timeout -s KILL 20 bash -ec "$look" | sha256sum)" = "$first""#;

/// Root may do anything on its own mount, so only the servers refuse. Monday and Tuesday share the
/// file in `opened`, which had another mode on Monday.
const AS_AN_IDENTITY: &str = r#"
    cd $RESTRICTED/.snapshots
    for file in small link b/moved b/linked a/linked; do cmp monday/$file $SCRATCH/local/$file; done
    cmp $DIGEST/a/deep/large $SCRATCH/local/link
    fails 'Permission denied' 'cat monday/private'; fails 'Permission denied' 'ls monday/opened'
    fails 'Permission denied' 'cat monday/opened/file'; grep shared tuesday/opened/file
    fails 'Read-only file system' ': > monday/new'; flock monday/b/moved true"#;

fn take_snapshot(
    runtime: &Runtime,
    client: &Client,
    path: &str,
    name: &str,
) -> Result<MerkleDigest> {
    runtime.block_on(async {
        let request = BeginSnapshot::new(
            client.resolve(path, FollowLast::Yes).await?.inode,
            Name::new(name)?,
            SnapshotOrigin::Request,
        );
        let progress = SnapshotProgress::default();
        let info = client.create_snapshot(request, &progress).await?;
        Ok(client.digest_snapshot(info.id.root, &progress).await?)
    })
}

#[test]
fn a_directory_that_is_hashed_in_batches_has_the_digest_of_its_local_copy() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let local = cluster.scratch()?.join("wide");
    std::fs::create_dir_all(local.join("9/inner"))?;
    for number in 10..10_000 {
        std::fs::write(local.join(number.to_string()), number.to_string())?;
    }
    cluster
        .cli(&["put", "-r", &local.to_string_lossy(), "/wide"])?
        .ok()?;
    let runtime = Runtime::new()?;
    let client = runtime.block_on(cluster.client())?;
    let digest = take_snapshot(&runtime, &client, "/wide", "monday")?;
    ensure!(digest == runtime.block_on(digest_local(&local, &Default::default()))?);
    Ok(())
}

#[test]
fn snapshot_reads_like_any_tree_and_refuses_changes() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    cluster.operate("policy set / extent 64K=1+2,20M=3+2")?;
    let runtime = Runtime::new()?;
    let client = runtime.block_on(cluster.client())?;
    let scratch = cluster.scratch()?;
    let run = |variables: &str, script: &str| {
        let script = format!(
            "{PRELUDE}SCRATCH={} {variables}\n{script}",
            scratch.display()
        );
        cluster.shell("bash", &script)?.ok().map(drop)
    };
    run("", FILL)?;
    cluster.operate("policy set /outer/data durability fsync")?;
    let digest = take_snapshot(&runtime, &client, "/outer/data", "monday")?;
    let digest = format!("DIGEST={digest}");
    run(&digest, READ)?;
    run("", REFUSE)?;

    let mut shards = Vec::new();
    for name in cluster.process_names()? {
        if name.starts_with("shard") {
            shards.push(cluster.pid(&name)?.as_raw_nonzero().to_string());
        }
    }
    run(&format!("SHARDS='{}'", shards.join(" ")), READ_AGAIN)?;

    take_snapshot(&runtime, &client, "/outer/data", "tuesday")?;
    take_snapshot(&runtime, &client, "/outer", "above")?;
    let credential = scratch.join("reader");
    let issue = "access identity issue reader --root=/outer/data --uid=1000 --gid=100";
    cluster.operate(&format!("{issue} {}", credential.display()))?;
    let restricted = ExtraMount::start(&cluster, &credential, &[])?;
    let variables = format!("{digest} RESTRICTED={}", restricted.point().display());
    run(&variables, AS_AN_IDENTITY)?;
    runtime.block_on(identity_stays_within_its_root(&cluster, &client))?;

    let replace_monday = async {
        let tree = client.resolve("/outer/data", FollowLast::Yes).await?.inode;
        let monday = client.find_snapshot(tree, &Name::new("monday")?).await?;
        anyhow::Ok(client.delete_snapshot(monday.id).await?)
    };
    runtime.block_on(replace_monday)?;
    let gone = "cd outer/data/.snapshots; test ! -e monday; test ! -e $DIGEST";
    run(&digest, gone)?;
    take_snapshot(&runtime, &client, "/outer/data", "monday")?;
    let renewed = "grep new outer/data/.snapshots/monday/small
        fails 'Directory not empty' 'rm -r outer/data'
        grep new outer/data/.snapshots/monday/small";
    run("", renewed)
}

/// A hostile client knows the numbers of all inodes. A snapshot of the directory above its root is
/// not its own, although that has a copy of the root.
async fn identity_stays_within_its_root(cluster: &TestCluster, owner: &Client) -> Result<()> {
    let tenant = Client::connect(cluster.tenant("tenant")?).await?;
    let secret = cluster.scratch()?.join("reader");
    let config = eggs_client::ClientConfig::from_secret_file(
        vec![cluster.registry()],
        Some(&secret),
        "reader",
    )?;
    let reader = Client::connect(config).await?;
    let places = [
        (&reader, "/outer/.snapshots"),
        (&reader, "/outer/.snapshots/above/data"),
        (&reader, "/outer/.snapshots/above/secret/file"),
        (&tenant, "/outer/data/.snapshots/monday"),
        (&tenant, "/outer/data/.snapshots/monday/small"),
        (&tenant, "/outer/data/.snapshots/monday/b/moved"),
    ];
    for (client, path) in places {
        let inode = owner.resolve(path, FollowLast::Yes).await?.inode;
        let read = match inode.is_directory() {
            true => client.list(inode, None, 10).await.map(drop),
            false => client.open(inode).await.map(drop),
        };
        let error = read.err().with_context(|| format!("{path} is readable"))?;
        ensure!(
            error.errno() == eggs_proto::errno::EACCES,
            "{path}: {error}"
        );
    }
    let up = reader.resolve("/.snapshots/monday/../../..", FollowLast::Yes);
    ensure!(up.await?.inode == reader.root()?, "`..` leaves the root");
    Ok(())
}
