//! An identity with `--uid` may do what Linux lets that user do, and no more. The test draws files
//! and calls, and compares each answer of the servers with that of a local file system.
//!
//! It leaves out the differences that `docs/operate/identities.md` explains: an owner always has
//! `rwx`, because it could use `chmod`, and a listing includes the attributes of its entries.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{PermissionsExt as _, chown, lchown, symlink};
use std::path::Path;

use anyhow::{Result, bail, ensure};
use eggs_client::{
    AttributeChange, Client, ClientConfig, ClientError, EntryName, FollowLast, Name, NewAttributes,
    NewTime, Refusal, RenameEntry, Replace, Xattr, XattrMode, XattrName,
};
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_rpc::{Credentials, PeerRole};
use eggs_seeds::SeededTest;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, XattrFlags};
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use crate::mirror_fixture::run_bash;

const ME: u32 = 1000;
const TEAM: u32 = 50;
/// Each call gets a tree of its own. `from` has a file, a directory and a symlink.
const DIRECTORIES: [&str; 3] = ["from", "to", "from/dir"];
const ENTRIES: [&str; 3] = ["file", "dir", "link"];
const XATTRS: [&str; 4] = ["user.a", "trusted.a", "security.a", "unknown.a"];

/// What the user does with one of the [`ENTRIES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum DrawnCall {
    Read,
    Append,
    List,
    MakeDirectory,
    Remove,
    /// Into this directory.
    Rename(&'static str),
    Link(&'static str),
    Touch,
    SetTime,
    Chmod,
    Chown(Option<u32>, Option<u32>),
    GetXattr(&'static str),
    SetXattr(&'static str),
}

fn pick<T: Copy>(random: &mut StdRng, all: &[T]) -> T {
    all[random.random_range(0..all.len())]
}

fn draw_call(random: &mut StdRng) -> (DrawnCall, &'static str) {
    use DrawnCall as C;
    let (place, xattr) = (pick(random, &["from", "to"]), pick(random, &XATTRS));
    let (any, no_link) = (pick(random, &ENTRIES), pick(random, &ENTRIES[..2]));
    let (uid, gid) = pick(
        random,
        &[(Some(0), None), (None, Some(TEAM)), (None, Some(99))],
    );
    let links = fs::read("/proc/sys/fs/protected_hardlinks").is_ok_and(|it| it == b"1\n");
    let linked = pick(random, &["file", "file", "link"]);
    let calls = [
        (C::Read, "file"),
        (C::Append, "file"),
        (C::List, "dir"),
        (C::MakeDirectory, "dir"),
        (C::Remove, any),
        (C::Rename(place), any),
        (C::Rename("to"), "dir"),
        (if links { C::Link(place) } else { C::Remove }, linked),
        (C::Touch, no_link),
        (C::SetTime, no_link),
        (C::Chmod, no_link),
        (C::Chown(uid, gid), no_link),
        (C::GetXattr(xattr), no_link),
        (C::SetXattr(xattr), no_link),
        (C::SetXattr("user.a"), any),
    ];
    pick(random, &calls)
}

fn draw_tree(random: &mut StdRng, top: &Path) -> Result<()> {
    let [file, link] = ["from/file", "from/link"].map(|it| top.join(it));
    let dirs = DIRECTORIES.map(|dir| top.join(dir));
    dirs.iter().try_for_each(fs::create_dir_all)?;
    fs::write(&file, "text").and(symlink("nowhere", &link))?;
    lchown(link, Some(pick(random, &[ME, 7])), None)?;
    for path in dirs.iter().chain([&file]) {
        chown(
            path,
            Some(pick(random, &[ME, 7, 7, 7])),
            Some(pick(random, &[TEAM, 60])),
        )?;
        let [one, two] = [(); 2].map(|()| random.random_range(0..0o100));
        let special = pick(
            random,
            &[0, 0, 0, if path.is_dir() { 0o1000 } else { 0o4000 }],
        );
        fs::set_permissions(path, Permissions::from_mode(special | 0o700 | one | two))?;
        for name in &XATTRS[..3] {
            rustix::fs::setxattr(path, *name, b"1", XattrFlags::empty())?;
        }
        if random.random_bool(0.2) {
            let entry = format!("{}:{}", pick(random, &["u:1000", "g:50"]), one & 0o7);
            std::process::Command::new("setfacl")
                .args(["-m", &entry])
                .arg(path)
                .status()?;
        }
    }
    Ok(())
}

/// Makes a call as the user. It changes the credentials of its thread for good.
fn call_locally(top: &Path, call: DrawnCall, entry: &str) -> io::Result<()> {
    let (uid, gid, path) = (
        Uid::from_raw(ME),
        Gid::from_raw(TEAM),
        top.join("from").join(entry),
    );
    set_thread_groups(&[]).and(set_thread_res_gid(gid, gid, gid))?;
    set_thread_res_uid(uid, uid, uid)?;
    let set_times = |tv_nsec| {
        let time = Timespec { tv_sec: 0, tv_nsec };
        let times = Timestamps {
            last_access: time,
            last_modification: time,
        };
        rustix::fs::utimensat(CWD, &path, &times, AtFlags::empty())
    };
    match call {
        DrawnCall::Read => drop(fs::read(path)?),
        DrawnCall::Append => File::options().append(true).open(path)?.write_all(b"!")?,
        DrawnCall::List => drop(fs::read_dir(path.join("."))?),
        DrawnCall::MakeDirectory => fs::create_dir(path.join("new"))?,
        DrawnCall::Remove if entry == "dir" => fs::remove_dir(path)?,
        DrawnCall::Remove => fs::remove_file(path)?,
        DrawnCall::Rename(place) => fs::rename(path, top.join(place).join("new"))?,
        DrawnCall::Link(place) => fs::hard_link(path, top.join(place).join("new"))?,
        DrawnCall::Touch => set_times(UTIME_NOW)?,
        DrawnCall::SetTime => set_times(1)?,
        DrawnCall::Chmod => fs::set_permissions(path, Permissions::from_mode(0o700))?,
        DrawnCall::Chown(uid, gid) => chown(path, uid, gid)?,
        DrawnCall::GetXattr(name) => drop(rustix::fs::getxattr(path, name, &mut [0; 8])?),
        DrawnCall::SetXattr(name) => rustix::fs::lsetxattr(path, name, b"2", XattrFlags::empty())?,
    }
    Ok(())
}

/// Makes the same call through the library. `root` finds the inodes, as a client can guess them.
async fn call_cluster(
    [root, user]: [&Client; 2],
    top: &str,
    (call, entry): (DrawnCall, &str),
) -> Result<(), ClientError> {
    let find = async |path: &str| {
        root.resolve(format!("{top}/{path}").as_bytes(), FollowLast::No)
            .await
    };
    let found = find(&format!("from/{entry}")).await?;
    let (inode, source) = (found.inode, EntryName::new(found.parent, Name::new(entry)?));
    let (new, xattr) = (Name::new("new")?, |name| {
        XattrName::new(name).expect("it is valid")
    });
    let target =
        async |place| Ok::<_, ClientError>(EntryName::new(find(place).await?.inode, new.clone()));
    let mut change = AttributeChange::default();
    match call {
        DrawnCall::Read => return user.open(inode).await?.read_at(0, 4).await.map(drop),
        DrawnCall::Append => return user.take_turn(inode).await.map(drop),
        DrawnCall::List => return user.list(inode, None, 10).await.map(drop),
        DrawnCall::MakeDirectory => {
            let own = NewAttributes::new(0o700, ME, TEAM);
            return user.make_directory(inode, &new, own).await.map(drop);
        }
        DrawnCall::Remove if entry == "dir" => {
            return user.remove_directory(source.dir, &source.name).await;
        }
        DrawnCall::Remove => return user.unlink(source.dir, &source.name, None).await,
        DrawnCall::Rename(place) => {
            let target = target(place).await?;
            return user
                .rename(RenameEntry { source, target }, Replace::Files)
                .await;
        }
        DrawnCall::Link(place) => return user.hard_link(source, target(place).await?, inode).await,
        DrawnCall::GetXattr(name) => return user.xattr(inode, &xattr(name)).await.map(drop),
        DrawnCall::SetXattr(name) => {
            let (name, value) = (xattr(name), b"2".to_vec());
            return user
                .set_xattr(inode, Xattr { name, value }, XattrMode::Set)
                .await;
        }
        DrawnCall::Touch => (change.atime, change.mtime) = (Some(NewTime::Now), Some(NewTime::Now)),
        DrawnCall::SetTime => change.mtime = Some(NewTime::At(Default::default())),
        DrawnCall::Chmod => change.mode = Some(0o700),
        DrawnCall::Chown(uid, gid) => (change.uid, change.gid) = (uid, gid),
    }
    user.set_attributes(inode, change).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_answer_an_identity_as_linux_answers_its_user() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        eprintln!("skipped: other users need root");
        return Ok(());
    }
    let (cluster, local) = (
        TestCluster::start(ClusterOptions::one_replica())?,
        tempfile::tempdir()?,
    );
    fs::set_permissions(&local, Permissions::from_mode(0o755))?;
    let mut calls = Vec::new();
    for seed in SeededTest::IdentityModel.list_seeds(0..900) {
        let mut random = StdRng::seed_from_u64(seed);
        draw_tree(&mut random, &local.path().join(seed.to_string()))?;
        calls.push((seed, draw_call(&mut random)));
    }
    let tree = local.path().display();
    let issue = format!("access identity issue user --root /tree --uid {ME} --gid {TEAM} secret");
    run_bash(
        &cluster,
        &format!("eggscli put -r {tree} /tree; operator {issue}"),
    )?;
    let key = Credentials::from_file(&cluster.scratch()?.join("secret"), PeerRole::Client)?;
    let user = Client::connect(ClientConfig::new(vec![cluster.registry()], key, "test")).await?;
    let (root, mut outcomes) = (cluster.client().await?, BTreeMap::<_, u32>::new());
    for (seed, (call, entry)) in calls {
        let top = local.path().join(seed.to_string());
        let thread = std::thread::spawn(move || call_locally(&top, call, entry));
        let expected = thread.join().expect("the call does not panic");
        let found = call_cluster([&root, &user], &format!("/tree/{seed}"), (call, entry)).await;
        match (&expected, &found) {
            (Ok(()), Ok(())) => {}
            (Err(_), Err(ClientError::Refused(Refusal::Denied(_) | Refusal::NoAttribute))) => {}
            // The shard takes no new content for a set-id program of another user.
            (Ok(()), Err(_)) if call == DrawnCall::Append && is_set_id(&root, seed).await? => {}
            _ => {
                bail!("seed {seed}: {call:?} of {entry}: Linux says {expected:?}, EggsFS {found:?}")
            }
        }
        *outcomes.entry(found.is_ok()).or_default() += 1;
    }
    ensure!(
        outcomes.len() == 2 && outcomes.values().all(|count| *count > 200),
        "{outcomes:?}"
    );
    Ok(())
}

async fn is_set_id(root: &Client, seed: u64) -> Result<bool> {
    let path = format!("/tree/{seed}/from/file");
    let found = root.resolve(path.as_bytes(), FollowLast::No).await?;
    Ok(found.attributes.mode & 0o4000 != 0)
}
