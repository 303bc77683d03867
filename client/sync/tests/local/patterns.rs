//! Random trees and patterns give the tree that the real `rsync` gives, and a dry run tells it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use eggs_client::RunMode;
use eggs_seeds::SeededTest;
use eggs_sync::{BadPattern, ExcludePattern, ExtraEntries, SyncEvent, Synchronizer};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::{copy_tree, pick};

const NAMES: &[&str] = &["a", "a", "b", "ab", "1.a", "-", "]", "a\\b", "*", "é"];
const PIECES: &[&str] = &[
    "a",
    "a",
    "b",
    "/",
    "/",
    "/",
    "*",
    "*",
    "**",
    "**",
    "***",
    "?",
    "\\",
    ".",
    "-",
    "]",
    "[",
    "1",
    "é",
    "[ab]",
    "[!a]",
    "[^0-9]",
    "[a-b]",
    "[b-a]",
    "[]-]",
    "[*-1-b]",
    "[\\]]",
    "[[:digit:]]",
    "[[:punct:]a]",
];

/// Each file has the content `tag`.
fn draw_tree(random: &mut StdRng, top: &Path, tag: &str) {
    fs::create_dir(top).unwrap();
    for _ in 0..40 {
        let depth = random.random_range(1..=4);
        let path = top.join(PathBuf::from_iter((0..depth).map(|_| pick(random, NAMES))));
        let _or_the_name_is_taken =
            fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(&path, tag));
    }
}

/// The content of each file, and `None` for each directory.
fn read_tree(top: &Path) -> BTreeMap<PathBuf, Option<String>> {
    let (mut all, mut left) = (BTreeMap::new(), vec![top.to_owned()]);
    while let Some(path) = left.pop() {
        let below = fs::read_dir(&path).into_iter().flatten();
        left.extend(below.map(|entry| entry.unwrap().path()));
        all.insert(
            path.strip_prefix(top).unwrap().into(),
            fs::read_to_string(&path).ok(),
        );
    }
    all
}

/// Returns the events and the failures of a copy.
async fn list_events(options: Synchronizer<'_>, source: &Path, target: &Path) -> BTreeSet<String> {
    let events = RefCell::new(BTreeSet::new());
    let options = Synchronizer {
        on_event: &|event| {
            if let SyncEvent::Entry(action, path) = event {
                events
                    .borrow_mut()
                    .insert(format!("{action:?} {}", path.display()));
            }
        },
        on_failure: &|error| {
            events
                .borrow_mut()
                .insert(format!("Failed {}", error.path.display()));
            Ok(())
        },
        ..options
    };
    copy_tree(options, source, target).await;
    events.take()
}

#[tokio::test]
async fn copies_with_patterns_agree_with_rsync_and_with_their_dry_run() {
    let mut compared = 0;
    for seed in SeededTest::CopyRules.list_seeds(0..120) {
        let (mut random, dir) = (StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
        let [source, ours, theirs] = ["source", "ours", "theirs"].map(|it| dir.path().join(it));
        draw_tree(&mut random, &source, "source");
        let extra = pick(&mut random, &[ExtraEntries::Keep, ExtraEntries::Remove]);
        for target in [&ours, &theirs]
            .into_iter()
            .filter(|_| extra == ExtraEntries::Remove)
        {
            draw_tree(&mut StdRng::seed_from_u64(!seed), target, "old");
        }
        let mut texts = Vec::from_iter((0..random.random_range(1..6)).map(|_| {
            String::from_iter((0..random.random_range(1..6)).map(|_| pick(&mut random, PIECES)))
        }));
        texts.retain(|text| ExcludePattern::parse(text.as_bytes()).is_ok());
        let patterns = texts
            .iter()
            .map(|text| ExcludePattern::parse(text.as_bytes()).unwrap());
        let options = Synchronizer {
            extra,
            exclude: &Vec::from_iter(patterns),
            ..Synchronizer::default()
        };
        let dry = Synchronizer {
            mode: RunMode::Plan,
            ..options
        };
        let planned = list_events(dry, &source, &ours).await;
        let done = list_events(options, &source, &ours).await;
        assert_eq!(planned, done, "seed {seed}: {texts:?}");

        let mut rsync = Command::new("rsync");
        rsync
            .args(["-a", "--delete"])
            .args(texts.iter().map(|it| format!("--exclude={it}")));
        rsync.arg(source.join("")).arg(&theirs).output().unwrap();
        // An excluded entry that is in the way stays, and the copy says so. rsync may remove it.
        let refused = Vec::from_iter(done.iter().filter_map(|it| it.strip_prefix("Failed ")));
        let [ours, theirs] = [ours, theirs].map(|top| {
            let mut all = read_tree(&top);
            all.retain(|path, _| !refused.iter().any(|it| path.starts_with(it)));
            all
        });
        assert_eq!(ours, theirs, "seed {seed}: {texts:?}");
        compared += usize::from(refused.is_empty());
    }
    assert!(compared > 60, "only {compared} copies were complete");
}

#[test]
fn patterns_that_rsync_would_not_match_with_are_refused() {
    for (text, why) in [
        ("", BadPattern::Length),
        ("+ a", BadPattern::Rule),
        ("!", BadPattern::Rule),
        ("[a", BadPattern::Brackets),
        ("[a/b]", BadPattern::Brackets),
        ("[[:word:]]", BadPattern::Class),
        ("*\\", BadPattern::Backslash),
    ] {
        assert_eq!(ExcludePattern::parse(text.as_bytes()).err(), Some(why));
    }
}
