//! Cuts the power before every change of a file replacement or a directory creation.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use eggs_crashfs::{CrashPolicy, CrashTree, MountedCrashFs, PowerBudget, SurvivalRate};
use eggs_durable::{WholeFile, make_directory};

const SEEDS: u64 = 20;

/// Runs `work` until the power fails after this many changes. Returns the tree with synced and
/// unsynced changes, and whether `work` succeeded. Returns `None` where mounting is not allowed.
fn until_the_cut(
    tree: &CrashTree,
    changes: u64,
    work: impl FnOnce(&Path) -> std::io::Result<()>,
) -> Option<(CrashTree, bool)> {
    let point = tempfile::tempdir().unwrap();
    let power = PowerBudget::for_changes(changes);
    let machine = MountedCrashFs::new(tree.clone(), power, point.path()).unwrap()?;
    let done = work(machine.path()).is_ok();
    Some((machine.unmount().unwrap(), done))
}

/// Checks several trees that may survive the power cut.
fn survivors(tree: &CrashTree, check: impl Fn(&Path)) {
    for seed in 0..SEEDS {
        let left = tree.survivor(&mut CrashPolicy::new(SurvivalRate::Some, seed));
        let looked = until_the_cut(&left, u64::MAX, |path| {
            check(path);
            Ok(())
        });
        assert!(looked.unwrap().1);
    }
}

fn write(dir: &Path, content: &[u8]) -> std::io::Result<()> {
    let (path, unfinished) = (dir.join("file"), dir.join("file.new"));
    WholeFile {
        path: &path,
        unfinished: &unfinished,
        mode: 0o600,
    }
    .write(content)
}

#[test]
fn replace_is_atomic_and_durable() {
    let (old, new) = ([1; 9_000], [2; 20_000]);
    let Some((tree, true)) = until_the_cut(&CrashTree::default(), u64::MAX, |dir| write(dir, &old))
    else {
        return;
    };
    for changes in 0.. {
        let (cut, done) = until_the_cut(&tree, changes, |dir| write(dir, &new)).unwrap();
        survivors(&cut, |dir| {
            let found = fs::read(dir.join("file")).unwrap();
            assert!(found == new || found == old && !done, "after {changes}");
            // The next write succeeds, whatever the interrupted one left.
            write(dir, &old).unwrap();
        });
        if done {
            assert!(changes > 4, "{changes}");
            break;
        }
    }
}

#[test]
fn created_directories_are_durable_even_after_an_interrupted_attempt() {
    let place = Path::new("a/b/c");
    for changes in 0.. {
        let made = until_the_cut(&CrashTree::default(), changes, |dir| {
            make_directory(&dir.join(place))
        });
        let Some((cut, done)) = made else { return };
        survivors(&cut, |dir| {
            assert!(dir.join(place).is_dir() || !done, "after {changes}")
        });
        if done {
            assert!(changes > 4, "{changes}");
            break;
        }
        // Only the process ended; the machine kept running.
        let again = until_the_cut(&cut, u64::MAX, |dir| make_directory(&dir.join(place)));
        survivors(&again.unwrap().0, |dir| {
            assert!(dir.join(place).is_dir(), "after {changes}")
        });
    }
}

#[test]
fn replace_sets_permissions_regardless_of_the_old_file() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["file", "file.new"] {
        fs::write(dir.path().join(name), "readable by everybody").unwrap();
    }
    write(dir.path(), b"secret").unwrap();
    let found = fs::metadata(dir.path().join("file")).unwrap();
    assert_eq!(found.permissions().mode() & 0o777, 0o600);
    assert!(!dir.path().join("file.new").exists());
}
