//! Three hosts borrow one directory from each other, under `durability fsync` (ADR 85).
//!
//! The oracle keeps the directory as programs were promised it. Each answer must agree with that,
//! unless the holder has been cut off. Even then, the shard must have a state that the holder's
//! programs once saw.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_fuse::{Errno, FsResult, ProcessFacts};
use eggs_proto::{DurabilityPolicy, LOAN_MS, Policy};
use futures::future::join_all;
use libc::{O_CREAT, O_EXCL, O_WRONLY};
use tracing::info;

use crate::cluster::SimCluster;
use crate::dice::{self, sleep_ms};
use crate::kernel::{HostKind, SimHost, next_number};
use crate::shard::place;
use crate::verdict::{MountPromise, count_judged, demand, fail};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const ROUNDS: u32 = 10;

/// The content of each name. No two files have the same.
type DirectoryState = BTreeMap<&'static str, Vec<u8>>;

pub async fn run_programs(cluster: &Arc<SimCluster>) {
    cluster.set_policy(Policy::Durability(DurabilityPolicy::Fsync));
    let hosts = join_all([(); 3].map(|()| SimHost::start(cluster, HostKind::Ordinary))).await;
    let mut state = DirectoryState::new();
    for _ in 0..ROUNDS {
        let turn = dice::below(3) as usize;
        let (holder, other) = (&hosts[turn], &hosts[(turn + 1) % 3]);
        // The directory after each change that may still be lost.
        let mut states = vec![state.clone()];
        for _ in 0..=dice::below(8) {
            demand("a change", change_directory(holder, &mut state).await);
            if dice::percent(10) {
                demand("fsync", holder.sync_directory().await);
                states.clear();
            }
            states.push(state.clone());
        }
        match dice::below(6) {
            0 => cluster.change_leader(),
            1 => race_for_name(&hosts, &mut state).await,
            2 | 3 => state = lose_holder(holder, other, &states).await,
            _ => {}
        }
        for host in [other, holder] {
            let seen = read_directory(host).await;
            if seen != state {
                fail(
                    MountPromise::Loans,
                    format!("host {} sees {seen:?}, not {state:?}", host.id),
                );
            }
        }
        sleep_ms(dice::pick(&[0, 2500, 2500])).await; // a recalled host does not borrow at once
    }
}

async fn create_file(host: &Arc<SimHost>, name: &str) -> FsResult<Vec<u8>> {
    let process = next_number();
    let content = (process as u16).to_le_bytes().to_vec();
    info!("host {} creates {name} with {content:?}", host.id);
    let file = host
        .open(process, place(name), O_WRONLY | O_CREAT | O_EXCL)
        .await?;
    demand("write", file.write(process, 0, content.clone()).await);
    demand("close", file.flush(process, ProcessFacts::default()).await);
    file.release();
    Ok(content)
}

async fn change_directory(host: &Arc<SimHost>, state: &mut DirectoryState) -> FsResult<()> {
    let (name, target) = (dice::pick(&NAMES), dice::pick(&NAMES));
    match state.remove(name) {
        None => drop(state.insert(name, create_file(host, name).await?)),
        Some(_) if name == target || dice::percent(40) => {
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
        let content = demand("read", host.read_file(place(name)).await);
        state.extend(content.map(|content| (name, content)));
    }
    count_judged();
    state
}

/// All hosts create one name at once, and exactly one succeeds.
async fn race_for_name(hosts: &[Arc<SimHost>], state: &mut DirectoryState) {
    let Some(name) = NAMES.into_iter().find(|name| !state.contains_key(name)) else {
        return;
    };
    let mut results = join_all(hosts.iter().map(|host| create_file(host, name))).await;
    results.retain(|result| *result != Err(Errno::EXIST));
    let [Ok(content)] = &results[..] else {
        fail(
            MountPromise::Loans,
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
) -> DirectoryState {
    holder.link.cut_off(u32::MAX.into());
    // A file that was closed without a loan appears when its draft ends.
    sleep_ms(LOAN_MS.max(eggs_proto::DRAFT_MS) + 2000).await;
    let name = format!("by-{}", next_number());
    demand("a change", create_file(other, &name).await);
    let seen = read_directory(other).await;
    if !states.contains(&seen) {
        fail(
            MountPromise::Loans,
            format!("{seen:?} is none of {states:?}"),
        );
    }
    for name in NAMES {
        let answer = tokio::time::timeout(Duration::from_millis(300), holder.lookup(place(name)));
        if let Ok(Ok(found)) = answer.await
            && found.is_none()
            && seen.contains_key(name)
        {
            fail(
                MountPromise::Loans,
                format!("the holder misses {name} after its loan has ended"),
            );
        }
    }
    holder.link.cut_off(0);
    sleep_ms(10_000).await;
    if holder.sync_directory().await.is_ok() && Some(&read_directory(other).await) != states.last()
    {
        fail(MountPromise::Loans, "fsync succeeds after a loss");
    }
    let seen = read_directory(other).await;
    if !states.contains(&seen) {
        fail(
            MountPromise::Loans,
            format!("{seen:?} is none of {states:?} after the holder's return"),
        );
    }
    seen
}
