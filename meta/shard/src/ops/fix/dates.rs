//! Moves dates to the present that the shard has stored while all clocks were ahead.
//!
//! **Invariant:** the versions of a name keep their order and their ages.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::ScanDirection;
use eggs_proto::clock::FutureDates;
use eggs_proto::shard::{JobProgress, ShardReply, VersionKey};
use eggs_proto::{InodeId, Name, Refusal, Time};

use crate::records::{DentryRecord, VersionRecord};
use crate::result::{OpReply, OpResult};
use crate::state::{OpenDirectory, ShardState};

/// Most versions with a future date of creation that one request moves.
const VERSIONS_MAX: usize = 256;

fn future_dates(state: &ShardState<'_>) -> FutureDates {
    FutureDates {
        now: state.now,
        log_time: state.log_time,
    }
}

/// Sets the future dates of an inode to the present. Succeeds if the inode is gone.
pub(super) fn clamp_inode(state: &mut ShardState<'_>, inode: InodeId) -> OpResult<()> {
    let Some(mut record) = state.read().inode(inode)? else {
        return Ok(());
    };
    let (future, all) = (future_dates(state), record.common_mut());
    for time in [
        &mut all.mtime,
        &mut all.ctime,
        &mut all.atime,
        &mut all.created,
    ] {
        if future.contains(*time) {
            *time = future.now.into();
        }
    }
    state.put_inode(inode, &record)?;
    if (state.read().stored_content_time(inode)?).is_some_and(|time| future.contains(time)) {
        state.note_content_time(inode);
    }
    Ok(())
}

/// Moves the oldest future times of a name, so that all other future times stay later.
pub(super) fn clamp_name(state: &mut ShardState<'_>, dir: InodeId, name: &Name) -> OpReply {
    let mut open = OpenDirectory::open(state, dir)?;
    let dentry = open.get(state, name)?;
    if let Some(dentry) = &dentry {
        dentry.visible_inode()?; // a transaction may name one of the versions
    }
    let first_future = future_dates(state).limit().plus_ms(1);
    let mut versions = state.read().last_versions(dir, name, first_future)?;
    let (mut count, range) = (0, first_future..Time(u64::MAX));
    let (read, direction) = (state.read(), ScanDirection::Forward);
    versions.extend(read.versions_until(dir, name, range, direction, |_, _| {
        count += 1;
        count == VERSIONS_MAX
    })?);
    let finished = count < VERSIONS_MAX;
    let end = match versions.last() {
        Some((key, _)) if !finished => key.created,
        Some(_) | None => Time(u64::MAX),
    };
    let times = versions
        .iter()
        .flat_map(|(key, record)| [key.created, record.removed])
        .chain(dentry.map(|dentry| dentry.created));
    let moves = plan_moves(times.filter(|time| *time <= end), first_future, state.now);
    let moved = |time: Time| moves.get(&time).copied().unwrap_or(time);
    for (key, _) in &versions {
        open.set_version(state, key, None)?;
    }
    for (key, record) in versions {
        let (created, removed) = (moved(key.created), moved(record.removed));
        let key = VersionKey { created, ..key };
        if state.read().version(dir, &key)?.is_some() {
            return Err(Refusal::Changed.into());
        }
        open.set_version(state, &key, Some(VersionRecord { removed, ..record }))?;
    }
    if let Some(dentry) = dentry {
        let created = moved(dentry.created);
        open.set_dentry(state, name, Some(DentryRecord { created, ..dentry }))?;
    }
    open.close_untouched(state)?;
    Ok(ShardReply::Progress(JobProgress { finished }))
}

/// Maps the future times to consecutive times that end at `now`, or that follow the other times.
fn plan_moves(
    times: impl Iterator<Item = Time>,
    first_future: Time,
    now: Time,
) -> BTreeMap<Time, Time> {
    let mut past: BTreeSet<Time> = times.collect();
    let future = past.split_off(&first_future);
    let room = Time(now.0.saturating_sub(future.len() as u64));
    let base = past.last().map_or(room, |last| room.max(*last));
    let targets = (1..).map(|rank| base.plus_ms(rank));
    future.into_iter().zip(targets).collect()
}

#[cfg(test)]
mod tests {
    use eggs_proto::fsck::ShardFix;
    use eggs_proto::shard::{
        DestroyTransient, ListVersions, NewTransient, ShardChange, ShardQuery, UnlinkFile,
        VersionPage,
    };
    use eggs_proto::{CAPABILITY_MS, FileTime};

    use super::*;
    use crate::testing::{Bench, ROOT, name};

    const DAY_MS: u64 = 86_400_000;

    fn add_version(bench: &mut Bench) -> InodeId {
        let inode = bench.create_file("a");
        let (dir, name, expected) = (ROOT, name("a"), None);
        bench
            .change(UnlinkFile {
                dir,
                name,
                expected,
            })
            .unwrap();
        inode
    }

    #[test]
    fn a_jump_of_the_date_moves_no_deadline() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        for ahead_ms in [2 * DAY_MS, 0] {
            bench.date_ahead_ms = ahead_ms;
            let early = bench.serve(DestroyTransient { file });
            assert_eq!(early, Err(Refusal::Changed));
        }
        let placed = bench.add_extent(NewTransient { file, cookie }, 0).unwrap();
        assert_eq!(placed[0].expiry, bench.now.plus_ms(CAPABILITY_MS));
        let fresh = bench.create_file("b");
        assert_eq!(bench.stat(fresh).unwrap().mtime, FileTime::from(bench.now));
    }

    #[test]
    fn versions_keep_their_order_when_the_date_steps_back_and_is_fixed() {
        let mut bench = Bench::new();
        let mut written = vec![add_version(&mut bench)];
        bench.date_ahead_ms = 2 * DAY_MS;
        let count = VERSIONS_MAX + 3;
        bench.while_broken(|bench| written.extend((0..count).map(|_| add_version(bench))));
        bench.date_ahead_ms = 0;
        written.push(add_version(&mut bench));
        let current = bench.create_file("a");
        let history = |bench: &Bench| {
            let (dir, after, limit) = (ROOT, None, 1000);
            let reply = bench.query(&ShardQuery::Versions(ListVersions { dir, after, limit }));
            let Ok(ShardReply::Versions(VersionPage { versions, .. })) = reply else {
                panic!("{reply:?}");
            };
            assert!(versions.iter().map(|old| old.inode).eq(written.clone()));
            assert!(
                versions
                    .iter()
                    .flat_map(|old| [old.key.created, old.removed])
                    .is_sorted()
            );
            let ages: Vec<Time> = versions.iter().map(|old| old.removed_steady).collect();
            (ages, versions[count + 1].removed)
        };
        let (ages, last) = history(&bench);
        assert!(last > bench.now.plus_ms(DAY_MS));

        let (dir, name) = (ROOT, name("a"));
        let fix = ShardChange::Fix(ShardFix::NameDates { dir, name });
        for finished in [false, true, true] {
            let progress = ShardReply::Progress(JobProgress { finished });
            assert_eq!(bench.serve(fix.clone()), Ok(progress));
            assert_eq!(history(&bench).0, ages);
        }
        assert!(history(&bench).1 < bench.now.plus_ms(1000));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(current));
    }

    #[test]
    fn fix_sets_future_attributes_to_the_present() {
        let mut bench = Bench::new();
        let old = bench.create_file("old");
        let before = bench.stat(old).unwrap();
        bench.date_ahead_ms = 2 * DAY_MS;
        let inode = bench.create_file("a");
        bench.date_ahead_ms = 0;
        bench.fix(&ShardFix::InodeDates { inode: old });
        bench.fix(&ShardFix::InodeDates { inode });
        let after = bench.stat(inode).unwrap();
        let times = [after.mtime, after.ctime, after.atime, after.created];
        assert_eq!(times, [FileTime::from(bench.now); 4]);
        assert_eq!(bench.stat(old), Ok(before));
    }
}
