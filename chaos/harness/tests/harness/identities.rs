//! A restricted client that is root on its host: what `eggscli access identity` promises, through
//! the command line, a mount, and requests that no program of ours sends.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use eggs_client::{Client, ClientConfig, ClientError, FollowLast};
use eggs_harness::{ClusterOptions, ExtraMount, SeededContent, TestCluster, until};
use eggs_proto::block::{BlockRequest, CheckBlock, PageChecksums, ReadBlock};
use eggs_proto::registry::GetKeys;
use eggs_proto::shard::{StatInode, UnlinkFile};
use eggs_proto::{Checksum, ExtentBlock, ExtentBody, Name, Time, errno};
use eggs_rpc::{CertifiedKey, Credentials, PeerRole};

/// Far above what it takes on a loaded machine.
const BOUND: Duration = Duration::from_secs(60);
const CONTENT: SeededContent = SeededContent {
    seed: 3,
    bytes: 300_000,
};

#[test]
fn a_restricted_client_reaches_only_its_directories() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        variables: &[("EGGS_CLEAR_CONTENT", "true")],
        ..ClusterOptions::default()
    })?;
    for dir in ["team/a", "team/b", "ref", "payroll"] {
        fs::create_dir_all(cluster.mount().join(dir))?;
    }
    for file in ["team/a/file", "ref/file", "payroll/file"] {
        fs::write(cluster.mount().join(file), CONTENT.make())?;
    }
    let scratch = cluster.scratch()?;
    let (one, two) = (scratch.join("one"), scratch.join("two"));
    identity(&cluster, &["issue", "one", "--root=/team"], &one)?;
    identity(
        &cluster,
        &["issue", "two", "--root=/team", "--root=/ref:ro"],
        &two,
    )?;
    command_line(&cluster, &one, &two)?;
    let runtime = tokio::runtime::Runtime::new().context("start a runtime")?;
    runtime.block_on(raw_requests(&cluster, &one))?;
    runtime.block_on(last_month(&cluster, &one))?;
    for program in ["shard", "blocks", "shuckle"] {
        ensure!(
            audited(&cluster, program)? > 0,
            "no audit line of {program}"
        );
    }
    open_pages(&cluster)?;
    let mount = ExtraMount::start(&cluster, &one, &[])?;
    through_the_mount(&cluster, mount.point())?;
    revoked(&cluster, &one, mount.point())
}

/// Daily work of user 1000, in a tree where other users have files, too.
const AS_A_USER: &str = "set -eux
    mkdir -p home/a/b; head -c 300000 /dev/urandom > home/a/b/large; echo one > home/small
    cp -a home/a home/copy; mv home/copy/b/large home/moved; ln home/moved home/a/linked
    cmp home/a/linked home/a/b/large; tar c home/a | tar x -C home/copy; chmod -R go= home
    ls -lR home; df home; rm -r home/copy
    echo own > logs/own; echo shared > logs/shared; echo tmp > tmp/own; rm tmp/own
    cat home/moved > logs/empty; cmp home/moved logs/empty
    cat logs/own logs/shared searchable/public";

#[test]
fn a_user_works_as_usual_and_root_on_that_host_gains_no_rights() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: other users need root");
        return Ok(());
    }
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let prepare = "set -e; mkdir team; cd team; mkdir home logs; mkdir -m 1777 tmp
        mkdir -m 711 searchable; mkdir -m 700 private
        for file in searchable/public private/file tmp/theirs secret logs/shared; do echo $file > $file; done
        touch logs/own logs/empty; chown 1000:100 home logs/own; chown :100 logs/shared logs/empty
        chmod 664 logs/shared logs/empty; chmod 600 secret";
    cluster.shell("bash", prepare)?.ok()?;
    let credential = cluster.scratch()?.join("one");
    let issue = ["issue", "one", "--root=/team", "--uid=1000", "--gid=100"];
    identity(&cluster, &issue, &credential)?;
    let mount = ExtraMount::start(&cluster, &credential, &[])?;
    let work = std::process::Command::new("setpriv")
        .args(["--reuid=1000", "--regid=100", "--clear-groups"])
        .args(["bash", "-c", AS_A_USER])
        .current_dir(mount.point())
        .output()?;
    ensure!(work.status.success(), "{work:?}");
    ensure!(work.stdout.ends_with(b"own\nshared\nsearchable/public\n"));

    let at = |path| mount.point().join(path);
    for (what, outcome) in [
        ("read", fs::read(at("secret")).map(drop)),
        ("search", fs::read(at("private/file")).map(drop)),
        ("remove", fs::remove_file(at("secret"))),
        ("sticky", fs::remove_file(at("tmp/theirs"))),
        ("create", fs::write(at("home/of-root"), "x")),
        ("replace", fs::write(at("secret"), "x")),
    ] {
        let errno = outcome.err().and_then(|error| error.raw_os_error());
        ensure!(errno == Some(errno::EACCES), "{what}: {errno:?}");
    }
    ensure!(audited(&cluster, "shard")? > 0, "no attempt was logged");
    Ok(())
}

/// Runs `eggscli access identity ARGS FILE` with the cluster secret.
fn identity(cluster: &TestCluster, args: &[&str], file: &Path) -> Result<String> {
    let secret = format!(
        "--cluster-secret-file={}",
        cluster_secret(cluster).display()
    );
    let file = file.display().to_string();
    let args = [&["access", "identity"], args, &[&file, &secret]].concat();
    cluster.cli(&args)?.ok()
}

fn cluster_secret(cluster: &TestCluster) -> PathBuf {
    cluster.dir().join("secret/cluster")
}

fn command_line(cluster: &TestCluster, one: &Path, two: &Path) -> Result<()> {
    let run = |secret: &Path, args: &[&str]| {
        let secret = format!("--secret-file={}", secret.display());
        cluster.cli(&[&[secret.as_str()], args].concat())
    };
    ensure!(run(one, &["ls", "/"])?.ok()? == "a\nb\n");
    ensure!(run(two, &["ls", "/ref"])?.ok()? == "file\n");
    ensure!(run(two, &["ls", "/team/a/.."])?.ok()? == "a\nb\n");
    let text = run(one, &["write", "/a/new", "text"])?;
    text.ok()?;
    ensure!(run(two, &["cat", "/team/a/new"])?.ok()? == "text");
    run(one, &["mv", "/a/new", "/b/new"])?.ok()?;
    ensure!(run(one, &["cat", "/b/new"])?.ok()? == "text");
    let refused = run(two, &["write", "/ref/new", "text"])?;
    ensure!(
        refused.stderr.contains("permission denied: identity two"),
        "{refused:?}"
    );
    let above = run(one, &["ls", "/../payroll"])?;
    ensure!(above.status.code() == Some(1), "{above:?}");
    let secret = format!(
        "--cluster-secret-file={}",
        cluster_secret(cluster).display()
    );
    let list = cluster
        .cli(&["access", "identity", "list", &secret])?
        .ok()?;
    ensure!(list.contains("/team /ref:ro"), "{list}");
    Ok(())
}

async fn connect(cluster: &TestCluster, credentials: Credentials) -> Result<Client, ClientError> {
    let config = ClientConfig::new(vec![cluster.registry()], credentials, "hostile");
    Client::connect(config).await
}

fn denied<T: std::fmt::Debug>(answer: Result<T, ClientError>, what: &str) -> Result<()> {
    match answer {
        Err(error) if error.errno() == errno::EACCES && error.to_string().contains("one") => Ok(()),
        other => bail!("{what}: {other:?}"),
    }
}

/// The client knows all inodes and blocks of the cluster, as a thief might.
async fn raw_requests(cluster: &TestCluster, credential: &Path) -> Result<()> {
    let operator = cluster.client().await?;
    let thief = Credentials::from_file(credential, PeerRole::Client)?;
    let thief = connect(cluster, thief).await?;
    let found = operator.resolve("/payroll/file", FollowLast::No).await?;
    let (dir, file) = (found.parent, found.inode);
    for inode in [dir, file] {
        let stat = StatInode { inode };
        denied(thief.shard_query(inode.shard(), stat).await, "stat")?;
    }
    denied(thief.extents(file).await, "extents")?;
    denied(thief.list(dir, None, 10).await, "list")?;
    let unlink = UnlinkFile::new(dir, Name::new("file")?);
    denied(thief.shard_change(dir.shard(), unlink).await, "unlink")?;
    denied(thief.cdc_status().await, "the coordinator")?;
    let keys = thief.call_registry(GetKeys { disks: Vec::new() }).await;
    denied(keys, "keys of disks")?;

    let extents = operator.extents(file).await?;
    let blocks = extents.iter().find_map(|extent| match &extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks.first(),
        ExtentBody::Inline(_) | ExtentBody::Hole => None,
    });
    let block = *blocks.context("a file of 300 kB has blocks")?;
    let (disk_id, name) = (block.disk_id, block.block);
    let (page, pages) = (0, 1);
    let read = BlockRequest::Read(ReadBlock {
        disk_id,
        block: name,
        page,
        pages,
        checksum: None,
    });
    denied(
        thief.block_request(disk_id, read, Bytes::new()).await,
        "a block",
    )?;
    let check = BlockRequest::Check(CheckBlock {
        disk_id,
        block: name,
    });
    denied(
        thief.block_request(disk_id, check, Bytes::new()).await,
        "its checksum",
    )?;
    let guess = read_known(&thief, &block, Checksum(block.checksum.0 ^ 1)).await;
    denied(guess, "a guess")?;
    read_known(&thief, &block, block.checksum).await?; // no client guesses 64 bits

    let own = thief.resolve("/a/file", FollowLast::No).await?;
    let reader = thief.open(own.inode).await?;
    let read = reader.read_at(0, CONTENT.bytes).await?;
    CONTENT.check(&read).map_err(anyhow::Error::msg)
}

async fn read_known(
    client: &Client,
    block: &ExtentBlock,
    checksum: Checksum,
) -> Result<(PageChecksums, Bytes), ClientError> {
    let request = ReadBlock {
        disk_id: block.disk_id,
        block: block.block,
        page: 0,
        pages: 1,
        checksum: Some(checksum),
    };
    client
        .block_request(block.disk_id, request, Bytes::new())
        .await
}

/// A credential with a correct signature that has expired, and one of another cluster.
async fn last_month(cluster: &TestCluster, credential: &Path) -> Result<()> {
    let valid = CertifiedKey::read_file(credential)?.claims().clone();
    let mut expired = valid.clone();
    expired.expires = Some(Time(eggs_rpc::clock::wall().0 - 30 * 24 * 3600 * 1000));
    let expired = CertifiedKey::read_file(&cluster_secret(cluster))?.issue_claims(expired)?;
    let foreign = CertifiedKey::found_cluster()?.issue_claims(valid)?;
    for (key, reason) in [(expired, "expired"), (foreign, "another cluster")] {
        let refused = connect(cluster, key.into()).await.err();
        let refused = refused.with_context(|| format!("accepted: {reason}"))?;
        ensure!(refused.errno() == errno::EACCES, "{refused}");
        ensure!(refused.to_string().contains(reason), "{refused}");
    }
    Ok(())
}

/// Lines of the audit log that name the identity, in all processes of a role.
fn audited(cluster: &TestCluster, program: &str) -> Result<usize> {
    let mut found = 0;
    for name in cluster.process_names()? {
        if name.starts_with(program) {
            let log = cluster.dir().join("log").join(format!("{name}.log"));
            let text = fs::read_to_string(log).context("read a log")?;
            let lines = text.lines().filter_map(|line| line.split_once("audit {"));
            for (_, line) in lines {
                let (line, _trace) = line.rsplit_once('}').context("an object")?;
                let line: serde_json::Value = serde_json::from_str(&format!("{{{line}}}"))?;
                found += usize::from(line["event"] == "denied" && line["identity"] == "one");
            }
        }
    }
    Ok(found)
}

/// Everybody who reaches a process reads its metrics, so these name no file.
fn open_pages(cluster: &TestCluster) -> Result<()> {
    let (_, targets) = eggs_harness::get_json(cluster.http(), "/api/v1/targets")?;
    let targets = targets.as_array().context("a list of processes")?;
    ensure!(targets.len() > 1, "{targets:?}");
    for target in targets {
        let address = target["targets"][0].as_str().context("an address")?;
        let (code, page) = eggs_harness::get(address.parse()?, "/metrics")?;
        ensure!(
            code == 200 && !page.contains("payroll"),
            "{address}: {page}"
        );
    }
    Ok(())
}

fn through_the_mount(cluster: &TestCluster, mount: &Path) -> Result<()> {
    let names = |dir: &Path| -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    };
    ensure!(names(mount)? == ["a", "b"], "{:?}", names(mount)?);
    CONTENT
        .check(&fs::read(mount.join("a/file"))?)
        .map_err(anyhow::Error::msg)?;
    fs::create_dir(mount.join("c"))?;
    fs::write(mount.join("top"), "in the root")?;
    fs::write(mount.join("a/moved"), CONTENT.make())?;
    let mut open = fs::File::open(mount.join("a/moved"))?;
    fs::rename(mount.join("a/moved"), mount.join("c/moved"))?;
    fs::hard_link(mount.join("c/moved"), mount.join("b/linked"))?;
    for file in ["c/moved", "b/linked"] {
        let read = fs::read(mount.join(file)).with_context(|| file.to_owned())?;
        CONTENT.check(&read).map_err(anyhow::Error::msg)?;
    }
    let mut read = Vec::new();
    open.read_to_end(&mut read)
        .context("read what was moved while open")?;
    CONTENT.check(&read).map_err(anyhow::Error::msg)?;
    ensure!(names(mount)? == ["a", "b", "c", "top"]);
    ensure!(fs::read_to_string(cluster.mount().join("team/top"))? == "in the root");
    let space = rustix::fs::statvfs(mount)?;
    ensure!(space.f_blocks > 0, "df shows nothing");
    Ok(())
}

fn revoked(cluster: &TestCluster, credential: &Path, mount: &Path) -> Result<()> {
    fs::metadata(mount.join("a"))?;
    let secret = format!(
        "--cluster-secret-file={}",
        cluster_secret(cluster).display()
    );
    cluster
        .cli(&["access", "identity", "revoke", "one", &secret])?
        .ok()?;
    let waited = until("the mount has lost its rights", BOUND, || {
        let refused = fs::metadata(mount.join("a")).err();
        refused.and_then(|error| error.raw_os_error()) == Some(errno::EACCES)
    })?;
    println!("revoked after {waited:?}");
    let secret = format!("--secret-file={}", credential.display());
    let refused = cluster.cli(&[&secret, "ls", "/"])?;
    ensure!(refused.stderr.contains("revoked"), "{refused:?}");
    ensure!(refused.stderr.starts_with("eggscli: cannot use") && refused.status.code() == Some(1));
    Ok(())
}
