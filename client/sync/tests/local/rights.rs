//! During a copy, the target gives no right that neither its old state nor the source gave.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use eggs_seeds::SeededTest;
use eggs_sync::{ExtraEntries, Synchronizer};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use crate::{copy_tree, pick};

/// Each user has the group with the same number.
const USERS: [u32; 3] = [11, 12, 13];
const DIRECTORIES: [&str; 4] = ["", "a", "a/b", "c"];

fn list_files() -> impl Iterator<Item = PathBuf> {
    (DIRECTORIES.iter()).flat_map(|dir| ["f", "g"].map(|name| Path::new(dir).join(name)))
}

/// Each file has the content `tag`.
fn draw_tree(random: &mut StdRng, top: &Path, tag: &str) {
    let dirs = DIRECTORIES.map(|dir| top.join(dir));
    dirs.iter().for_each(|dir| fs::create_dir(dir).unwrap());
    let mut files = Vec::from_iter(list_files().map(|file| top.join(file)));
    files.retain(|file| random.random_bool(0.8) && fs::write(file, tag).is_ok());
    for path in dirs.iter().chain(&files) {
        let [uid, gid] = [(); 2].map(|()| Some(pick(random, &[0, 0, 0, 11, 12])));
        chown(path, uid, gid).unwrap();
        let mode = pick(random, &[0o755, 0o755, 0o755, 0o750, 0o705, 0o711, 0o700]);
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        if random.random_bool(0.2) {
            let entry = format!("u:{}:{}", pick(random, &USERS), pick(random, &[0, 5]));
            Command::new("setfacl")
                .args(["-m", &entry])
                .arg(path)
                .status()
                .unwrap();
        }
    }
}

/// Asks the kernel which user reads which content at which path.
fn list_readable(top: &Path) -> BTreeSet<(u32, PathBuf, String)> {
    let read_as = |user| {
        let (uid, gid) = (Uid::from_raw(user), Gid::from_raw(user));
        set_thread_groups(&[])
            .and(set_thread_res_gid(gid, gid, gid))
            .unwrap();
        set_thread_res_uid(uid, uid, uid).unwrap();
        let read =
            |file: PathBuf| Some((user, file.clone(), fs::read_to_string(top.join(file)).ok()?));
        Vec::from_iter(list_files().filter_map(read))
    };
    let on_thread = |user| std::thread::scope(|it| it.spawn(move || read_as(user)).join().unwrap());
    USERS.into_iter().flat_map(on_thread).collect()
}

#[tokio::test]
async fn a_copy_narrows_rights_first_and_widens_them_last() {
    if !rustix::process::geteuid().is_root() {
        return eprintln!("skipped: other users need root");
    }
    let mut allowed_count = 0;
    for seed in SeededTest::CopyRules.list_seeds(0..60) {
        let (mut random, dir) = (StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
        fs::set_permissions(&dir, Permissions::from_mode(0o755)).unwrap();
        let [source, target] = ["source", "target"].map(|it| dir.path().join(it));
        draw_tree(&mut random, &source, "source");
        draw_tree(&mut random, &target, "old");
        let allowed = &list_readable(&source) | &list_readable(&target);
        let options = Synchronizer {
            extra: ExtraEntries::Remove,
            on_event: &|event| {
                let leaked = &list_readable(&target) - &allowed;
                assert!(leaked.is_empty(), "seed {seed}, at {event:?}: {leaked:?}");
            },
            ..Synchronizer::default()
        };
        copy_tree(options, &source, &target).await;
        assert_eq!(
            list_readable(&target),
            list_readable(&source),
            "seed {seed}"
        );
        allowed_count += allowed.len();
    }
    assert!(allowed_count > 100);
}
