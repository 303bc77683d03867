//! The whole cache, with real files. Two instances stand for two processes.

use std::os::unix::fs::MetadataExt as _;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

use super::super::piece::PAGE;
use super::*;

const MIB: u64 = 1 << 20;
const SIZE: u64 = 32 * MIB;
const LONG: Duration = Duration::from_secs(120);

fn open(dir: &Path) -> ReadCache {
    ReadCache::open(dir, Some(SIZE)).unwrap()
}

fn data_set(name: u8, bytes: u64, size: u64) -> Vec<ContentKey> {
    let hash = |number| xxhash_rust::xxh64::xxh64(&[name], number).into();
    Vec::from_iter((0..bytes / size).map(|number| ContentKey {
        hash: hash(number),
        size,
    }))
}

/// Reads as a client does. Returns true for a hit.
async fn read(cache: &ReadCache, key: ContentKey, pages: Range<u64>) -> bool {
    let page = |number: u64| (key.hash + u128::from(number)).to_le_bytes().repeat(256);
    let (mut expected, mut found) = (
        Vec::from_iter(pages.clone().map(page)).concat(),
        BytesMut::new(),
    );
    expected
        .iter_mut()
        .skip((key.size - pages.start * PAGE) as usize)
        .for_each(|byte| *byte = 0);
    cache
        .get(key, pages.start * PAGE..pages.end * PAGE, &mut found)
        .await;
    if found.is_empty() {
        cache.put(key, pages.start * PAGE, &expected);
        cache.wait_for_writes(LONG).await;
    }
    assert!(found.is_empty() || found == expected);
    !found.is_empty()
}

/// Returns the share of hits.
async fn run_epoch(caches: &[ReadCache], files: &[ContentKey]) -> f64 {
    let (mut hits, mut all) = (0, 0);
    for (key, cache) in files.iter().zip(caches.iter().cycle()) {
        let end = key.size.div_ceil(PAGE);
        for pages in (0..end)
            .step_by(100)
            .map(|first| first..end.min(first + 100))
        {
            all += pages.end - pages.start;
            hits += (pages.end - pages.start) * u64::from(read(cache, *key, pages).await);
        }
    }
    hits as f64 / all as f64
}

fn list_files(path: &Path) -> Vec<PathBuf> {
    path.read_dir().map_or(vec![path.into()], |all| {
        all.flat_map(|it| list_files(&it.unwrap().path())).collect()
    })
}

fn space_of(dir: &Path) -> u64 {
    list_files(dir)
        .iter()
        .map(|it| it.metadata().unwrap().blocks() * 512)
        .sum()
}

#[tokio::test]
async fn epochs_find_nine_tenths_of_what_fits_and_a_new_data_set_takes_over() {
    for (halves, size, is_shuffled) in [
        (3, 110_000, false),
        (3, 110_000, true),
        (8, 110_000, true),
        (3, 4 * MIB, false),
        (3, 4 * MIB, true),
    ] {
        let (dir, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(0));
        let (caches, mut files) = (
            [(); 2].map(|()| open(dir.path())),
            data_set(0, SIZE * halves / 2, size),
        );
        for epoch in 0..4 {
            if is_shuffled {
                files.shuffle(&mut random);
            }
            let share = run_epoch(&caches, &files).await * halves as f64 / 2.0;
            assert!(
                epoch == 0 || share >= 0.9,
                "{halves}, {size}, {is_shuffled}: {share} in epoch {epoch}"
            );
        }
        // Content that others still read delays that by one epoch, and stays.
        let (hot, new) = (data_set(1, SIZE / 4, size), data_set(2, SIZE / 2, size));
        for (files, epochs) in [(hot.clone(), 2), ([hot, new].concat(), 3)] {
            for _ in 0..epochs {
                run_epoch(&caches, &files).await;
            }
            let share = run_epoch(&caches, &files).await;
            assert!(
                share >= 0.9,
                "{halves}, {size}, {is_shuffled}: {share} after {epochs} epochs"
            );
        }
        assert!(space_of(dir.path()) <= SIZE + 4 * PAGE);
    }
}

#[tokio::test]
async fn pages_survive_reopening_and_a_smaller_size_evicts() {
    let dir = tempfile::tempdir().unwrap();
    let files = data_set(0, SIZE, MIB + 1);
    for (pages, is_hit) in [
        (1..48, false),
        (2..3, true),
        (0..2, false),
        (250..257, false),
        (256..257, true),
        (40..251, false),
        (0..257, true),
    ] {
        assert_eq!(
            read(&open(dir.path()), files[0], pages.clone()).await,
            is_hit,
            "{pages:?}"
        );
    }
    run_epoch(&[open(dir.path())], &files).await;
    let caches = [Some(SIZE / 2), None].map(|size| ReadCache::open(dir.path(), size).unwrap());
    assert!(run_epoch(&caches, &files).await > 0.4);
    assert!(space_of(dir.path()) <= SIZE / 2 + 4 * PAGE);
    for size in [0, MIB, 17 << 40] {
        assert!(matches!(
            ReadCache::open(dir.path(), Some(size)),
            Err(CacheError::Size(_))
        ));
    }
    assert!(matches!(
        ReadCache::open("/proc/nowhere".as_ref(), None),
        Err(CacheError::Io(..))
    ));
}

#[tokio::test]
async fn the_size_survives_a_removal_of_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let (cache, files) = (open(dir.path()), data_set(0, 2 * MIB, MIB));
    read(&cache, files[0], 0..1).await;
    std::fs::remove_dir_all(dir.path()).unwrap();
    read(&cache, files[1], 0..1).await;
    let capacity = |of: &ReadCache| of.shared.change_store(|it| Ok(it.capacity())).unwrap();
    let later = ReadCache::open(dir.path(), None).unwrap();
    assert_eq!(capacity(&later), capacity(&cache));
}

#[tokio::test]
async fn damaged_files_are_misses_and_heal() {
    let dir = tempfile::tempdir().unwrap();
    let (caches, files) = ([open(dir.path())], data_set(0, MIB, 110_000));
    let spoilers: [fn(&mut Vec<u8>); 4] = [
        |it| it[0] ^= 1,
        |it| it.fill(0xa5),
        |it| it.truncate(50_000),
        Vec::clear,
    ];
    run_epoch(&caches, &files).await;
    for spoil in spoilers {
        for path in list_files(dir.path()) {
            let mut bytes = std::fs::read(&path).unwrap();
            spoil(&mut bytes);
            std::fs::write(path, bytes).unwrap();
        }
        assert_eq!(
            [
                run_epoch(&caches, &files).await,
                run_epoch(&caches, &files).await
            ],
            [0.0, 1.0]
        );
    }
    std::fs::remove_dir_all(&dir).unwrap();
    assert_eq!(
        [
            run_epoch(&caches, &files).await,
            run_epoch(&caches, &files).await
        ],
        [0.0, 1.0]
    );
    assert_eq!(caches[0].statistics().damaged, 2 * files.len() as u64);
}

/// Unmounts on drop, also when the test fails.
struct Mounted<'a>(&'a Path);

impl Drop for Mounted<'_> {
    fn drop(&mut self) {
        unmount(self.0, UnmountFlags::DETACH).unwrap();
    }
}

#[tokio::test]
async fn full_disk_serves_what_it_has() {
    let dir = tempfile::tempdir().unwrap();
    if mount(
        "none",
        dir.path(),
        "tmpfs",
        MountFlags::empty(),
        Some(c"size=8m"),
    )
    .is_err()
    {
        return eprintln!("skipped: mounting needs root");
    }
    let (_mounted, files) = (Mounted(dir.path()), data_set(0, 16 * MIB, 110_000));
    run_epoch(&[open(dir.path())], &files).await;
    std::fs::write(dir.path().join("other"), vec![1; MIB as usize]).unwrap_err();
    assert!(run_epoch(&[open(dir.path())], &files).await > 0.45);
    assert_eq!(
        run_epoch(&[open(&dir.path().join("new"))], &files[..2]).await,
        0.0
    );
}

#[tokio::test]
async fn stopped_writer_delays_no_read_and_bounds_the_queue() {
    let dir = tempfile::tempdir().unwrap();
    let (cache, files) = (open(dir.path()), data_set(0, 100 * MIB, MIB));
    read(&cache, files[0], 0..1).await;
    let other = File::open(cache.shared.dir.join("ledger")).unwrap();
    other.lock().unwrap();
    files[1..]
        .iter()
        .for_each(|key| cache.put(*key, 0, &vec![1; MIB as usize]));
    assert_eq!(
        cache.statistics().dropped_bytes,
        99 * MIB - WAITING_BYTES_MAX as u64
    );
    assert!(read(&cache, files[0], 0..1).await);
    drop(other);
    cache.wait_for_writes(LONG).await;
}
