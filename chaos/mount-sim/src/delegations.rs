//! Three hosts acquire a small tree from each other, under `durability fsync` (ADR 85).
//!
//! The oracle keeps the tree as programs were promised it. Each answer must agree with that,
//! unless the holder has been cut off. Even then, each directory must have a state that the
//! holder's programs once saw.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_fuse::{Errno, FsResult, ProcessFacts};
use eggs_proto::{DELEGATION_MS, DurabilityPolicy, InodeId, Policy};
use futures::future::join_all;
use libc::{O_CREAT, O_EXCL, O_WRONLY};
use tracing::info;

use crate::cluster::SimCluster;
use crate::dice::{self, sleep_ms};
use crate::kernel::{HostKind, SimHost, next_number};
use crate::shard::{DIR, place};
use crate::verdict::{MountPromise, count_judged, demand, fail};

/// Files, and directories with a final slash.
const NAMES: [&str; 9] = ["a", "b", "c", "x/", "x/a", "x/b", "x/y/", "x/y/a", "x/z/"];
const ROUNDS: u32 = 10;

/// The content of each file, and the mode of each directory. No two files have the same.
type DirectoryState = BTreeMap<&'static str, Vec<u8>>;

pub async fn run_programs(cluster: &Arc<SimCluster>) {
    // Without delegations, the same programs test leases and deferred closes.
    if dice::percent(85) {
        cluster.set_policy(Policy::Durability(DurabilityPolicy::Fsync));
    }
    let hosts = join_all([(); 3].map(|()| SimHost::start(cluster, HostKind::Ordinary))).await;
    let (mut state, mut directories) = (DirectoryState::new(), vec![DIR]);
    for _ in 0..ROUNDS {
        let turn = dice::below(3) as usize;
        let (holder, other) = (&hosts[turn], &hosts[(turn + 1) % 3]);
        // The directory after each change that may still be lost.
        let mut states = vec![state.clone()];
        for _ in 0..=dice::below(16) {
            demand(
                "a change",
                change_directory(holder, &mut state, &mut directories).await,
            );
            if dice::percent(10) {
                demand("fsync", sync_all(holder, &directories).await);
                states.clear();
            }
            states.push(state.clone());
        }
        match dice::below(6) {
            0 => cluster.change_leader(),
            1 => race_for_name(&hosts, &mut state).await,
            2 | 3 => state = lose_holder(holder, other, &states, &directories).await,
            _ => {}
        }
        for host in dice::pick(&[[other, holder], [holder, other]]) {
            let seen = read_directory(host).await;
            if seen != state {
                fail(
                    MountPromise::Delegations,
                    format!("host {} sees {seen:?}, not {state:?}", host.id),
                );
            }
        }
        sleep_ms(dice::pick(&[0, 2500, 2500])).await; // a recalled host does not acquire at once
    }
}

async fn create_file(host: &Arc<SimHost>, name: &str) -> FsResult<Vec<u8>> {
    let process = next_number();
    let content = (process as u16).to_le_bytes().to_vec();
    info!("host {} creates {name} with {content:?}", host.id);
    let file = host
        .open(
            process,
            host.resolve(name).await?,
            O_WRONLY | O_CREAT | O_EXCL,
        )
        .await?;
    demand("write", file.write(process, 0, content.clone()).await);
    demand("close", file.flush(process, ProcessFacts::default()).await);
    file.release();
    Ok(content)
}

/// The directory that has a name; empty for the root.
fn parent_of(name: &str) -> &str {
    &name[..name.trim_end_matches('/').rfind('/').map_or(0, |at| at + 1)]
}

async fn sync_all(host: &SimHost, directories: &[InodeId]) -> FsResult<()> {
    join_all(directories.iter().map(|dir| host.sync_directory(*dir)))
        .await
        .into_iter()
        .collect()
}

/// Returns true if each directory is as it was in one of the states.
fn has_been(seen: &DirectoryState, states: &[DirectoryState]) -> bool {
    let agrees = |dir: &str, state: &DirectoryState| {
        NAMES
            .into_iter()
            .all(|name| match (parent_of(name) == dir, name.ends_with('/')) {
                (true, true) => seen.contains_key(name) == state.contains_key(name),
                (is_inside, _) => !(is_inside || name == dir) || seen.get(name) == state.get(name),
            })
    };
    let mut directories = NAMES.into_iter().filter(|it| it.ends_with('/')).chain([""]);
    directories.all(|dir| states.iter().any(|state| agrees(dir, state)))
}

async fn change_directory(
    host: &Arc<SimHost>,
    state: &mut DirectoryState,
    directories: &mut Vec<InodeId>,
) -> FsResult<()> {
    let mut names = NAMES.to_vec();
    names.retain(|name| parent_of(name).is_empty() || state.contains_key(parent_of(name)));
    let (name, target) = (dice::pick(&names), dice::pick(&names));
    if let Some(path) = name.strip_suffix('/') {
        if state.contains_key(name) && dice::percent(60) {
            info!("host {} removes {name}", host.id);
            match (
                host.unlink(path).await,
                state.keys().any(|it| parent_of(it) == name),
            ) {
                (Ok(()), false) => drop(state.remove(name)),
                (Err(Errno::NOTEMPTY), true) => {}
                (answer, _) => fail(
                    MountPromise::Delegations,
                    format!("rmdir {name} gives {answer:?}"),
                ),
            }
        } else {
            let mode = dice::below(256) as u8;
            info!("host {} gives {name} the mode {mode}", host.id);
            directories.push(host.ensure_directory(path, mode.into()).await?);
            state.insert(name, vec![mode]);
        }
        return Ok(());
    }
    match state.remove(name) {
        None => drop(state.insert(name, create_file(host, name).await?)),
        Some(_) if name == target || target.ends_with('/') || dice::percent(40) => {
            info!("host {} removes {name}", host.id);
            host.unlink(name).await?;
        }
        Some(content) => {
            info!("host {} renames {name} to {target}", host.id);
            host.rename([name, target]).await?;
            state.insert(target, content);
        }
    }
    Ok(())
}

async fn read_directory(host: &Arc<SimHost>) -> DirectoryState {
    let mut state = DirectoryState::new();
    for name in NAMES {
        let place = match host.resolve(name.trim_end_matches('/')).await {
            Err(Errno::NOENT) => continue,
            place => demand("a lookup", place),
        };
        let content = match name.ends_with('/') {
            true => {
                demand("stat", host.lookup(place).await).map(|it| vec![it.attributes.mode as u8])
            }
            false => demand("read", host.read_file(place).await),
        };
        state.extend(content.map(|content| (name, content)));
    }
    count_judged();
    state
}

/// All hosts create one name at once, and exactly one succeeds.
async fn race_for_name(hosts: &[Arc<SimHost>], state: &mut DirectoryState) {
    let Some(name) = NAMES
        .into_iter()
        .take(3)
        .find(|name| !state.contains_key(name))
    else {
        return;
    };
    let mut results = join_all(hosts.iter().map(|host| create_file(host, name))).await;
    results.retain(|result| *result != Err(Errno::EXIST));
    let [Ok(content)] = &results[..] else {
        fail(
            MountPromise::Delegations,
            format!("exclusive creations give {results:?}"),
        );
    };
    state.insert(name, content.clone());
}

/// Cuts the holder off until another host has changed the directory. Returns what that host sees.
async fn lose_holder(
    holder: &Arc<SimHost>,
    other: &Arc<SimHost>,
    states: &[DirectoryState],
    directories: &[InodeId],
) -> DirectoryState {
    holder.link.cut_off(u32::MAX.into());
    // A file that was closed without a delegation appears when its draft ends.
    sleep_ms(DELEGATION_MS.max(eggs_proto::DRAFT_MS) + 2000).await;
    let name = format!("by-{}", next_number());
    demand("a change", create_file(other, &name).await);
    let seen = read_directory(other).await;
    if !has_been(&seen, states) {
        fail(
            MountPromise::Delegations,
            format!("{seen:?} is none of {states:?}"),
        );
    }
    for name in NAMES.into_iter().take(3) {
        let answer = tokio::time::timeout(Duration::from_millis(300), holder.lookup(place(name)));
        if let Ok(Ok(found)) = answer.await
            && found.is_none()
            && seen.contains_key(name)
        {
            fail(
                MountPromise::Delegations,
                format!("the holder misses {name} after its delegation has ended"),
            );
        }
    }
    holder.link.cut_off(0);
    sleep_ms(10_000).await;
    if sync_all(holder, directories).await.is_ok()
        && Some(&read_directory(other).await) != states.last()
    {
        fail(MountPromise::Delegations, "fsync succeeds after a loss");
    }
    let seen = read_directory(other).await;
    if !has_been(&seen, states) {
        fail(
            MountPromise::Delegations,
            format!("{seen:?} is none of {states:?} after the holder's return"),
        );
    }
    seen
}
