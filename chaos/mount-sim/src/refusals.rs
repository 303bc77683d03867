//! The shard refuses one step of storing a file, for a program that ignores the result of `close`.
//!
//! The refusal comes once, or lasts for all changes of that kind. All bytes of one write have the
//! same value, and no other write of the trial has it.

use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use eggs_fuse::{FsResult, ProcessFacts};
use eggs_proto::shard::ShardChange;
use eggs_proto::{EditPolicy, Policy, Refusal, RequestId, decode};
use libc::{O_APPEND, O_CREAT, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY};
use tracing::info;

use crate::cluster::SimCluster;
use crate::dice::{self, sleep_ms};
use crate::kernel::{HostKind, SimHost, next_number};
use crate::scratch::take_kept_contents;
use crate::shard::place;
use crate::verdict::{MountPromise, count_judged, demand, fail};

/// A mount repeats some refused requests for this long.
const RETRY_SECONDS_MAX: u32 = 3600;
/// The value of the bytes that a file has before its trial.
const EARLIER: u8 = 1;
/// Each program writes these values, one after the other.
const WRITTEN: [u8; 2] = [2, 3];

#[derive(Clone, Copy, Debug)]
pub struct CarelessProgram {
    policy: EditPolicy,
    /// With `O_CREAT`, the file is new.
    flags: i32,
    write_bytes: usize,
    /// The time between its writes, in which a mount stores the first one by itself.
    pause_ms: u64,
}

fn list_programs() -> Vec<CarelessProgram> {
    let opens = [
        (EditPolicy::Append, O_WRONLY | O_CREAT),
        (EditPolicy::Append, O_WRONLY | O_CREAT | O_EXCL),
        (EditPolicy::Append, O_WRONLY | O_TRUNC),
        (EditPolicy::Append, O_WRONLY | O_APPEND),
        (EditPolicy::On, O_WRONLY | O_CREAT),
        (EditPolicy::On, O_RDWR),
    ];
    let writes = [(50, 0), (50, 3000), (30_000, 0), (700_000, 0)];
    let programs = opens.into_iter().flat_map(|(policy, flags)| {
        writes.map(|(write_bytes, pause_ms)| CarelessProgram {
            policy,
            flags,
            write_bytes,
            pause_ms,
        })
    });
    programs.collect()
}

/// One refusal of each kind, in the order of their numbers. A new kind needs no change here.
fn list_refusals() -> Vec<Refusal> {
    let with_number = |number: u8| {
        (0..32).find_map(|zeros| decode(&[vec![number], vec![0; zeros]].concat()).ok())
    };
    let all = Vec::from_iter((0..128).map(with_number));
    let found = Vec::from_iter(all.iter().map_while(Clone::clone));
    assert!(
        all[found.len()..].iter().all(Option::is_none),
        "zeros make no refusal {}",
        found.len()
    );
    found
}

#[derive(Clone, Debug)]
pub struct InjectedRefusal {
    refusal: Refusal,
    /// This many changes pass first.
    step: usize,
    /// The shard answers their retries from its memory.
    passed: Vec<RequestId>,
    is_lasting: bool,
    refused: Option<Discriminant<ShardChange>>,
}

impl InjectedRefusal {
    pub fn check_change(&mut self, id: RequestId, change: &ShardChange) -> Result<(), Refusal> {
        match self.refused {
            _ if self.passed.contains(&id) => return Ok(()),
            None if self.passed.len() < self.step => {}
            None => {
                self.refused = Some(discriminant(change));
                return Err(self.refusal.clone());
            }
            Some(kind) if self.is_lasting && kind == discriminant(change) => {
                return Err(self.refusal.clone());
            }
            Some(_) => {}
        }
        self.passed.push(id);
        Ok(())
    }
}

/// Each refusal with each program.
pub fn list_pairings() -> Vec<(Refusal, CarelessProgram)> {
    let with_programs = |refusal: Refusal| {
        list_programs()
            .into_iter()
            .map(move |it| (refusal.clone(), it))
    };
    list_refusals()
        .into_iter()
        .flat_map(with_programs)
        .collect()
}

/// Tries one of [`list_pairings`] at each step. Without a number, it draws one.
pub async fn run_programs(cluster: &Arc<SimCluster>, pairing: Option<usize>) {
    let mut all = list_pairings();
    let number = pairing.unwrap_or_else(|| dice::below(all.len() as u64) as usize);
    let (refusal, program) = all.swap_remove(number);
    cluster.set_policy(Policy::Edit(program.policy));
    for is_lasting in [false, true] {
        for step in 0.. {
            let fault = InjectedRefusal {
                refusal: refusal.clone(),
                step,
                passed: Vec::new(),
                is_lasting,
                refused: None,
            };
            if !Box::pin(run_trial(cluster, program, fault)).await {
                break;
            }
        }
    }
}

/// Runs a program on two files. Returns false if the first one had too few steps for the fault.
async fn run_trial(
    cluster: &Arc<SimCluster>,
    program: CarelessProgram,
    fault: InjectedRefusal,
) -> bool {
    let trial = format!("{program:?} with {fault:?}");
    info!("{trial}");
    let host = SimHost::start(cluster, HostKind::Ordinary).await;
    let names = [0, 1].map(|_| next_number().to_string());
    for name in names.iter().filter(|_| program.flags & O_CREAT == 0) {
        let file = demand("open", host.open(1, place(name), O_WRONLY | O_CREAT).await);
        demand("write", file.write(1, 0, vec![EARLIER; 10]).await);
        demand("close", file.flush(1, ProcessFacts::default()).await);
        file.release();
    }
    sleep_ms(1000).await;
    *cluster.fault.lock() = Some(fault);
    let mut is_expected = false;
    let mut has_struck = None;
    for name in &names {
        let mut accepted = Vec::new();
        let _is_seen_by_the_program = program.run_on(&host, name, &mut accepted).await;
        let has_write = |contents: &[Vec<u8>], value: &u8| {
            let count = |content: &Vec<u8>| content.iter().filter(|byte| *byte == value).count();
            contents
                .iter()
                .any(|content| count(content) == program.write_bytes)
        };
        let (mut stored, mut kept) = (Vec::new(), Vec::new());
        for _second in 0..RETRY_SECONDS_MAX {
            sleep_ms(1000).await;
            stored = stored_contents(cluster, name);
            kept.extend(take_kept_contents());
            if (accepted.iter()).all(|it| has_write(&stored, it) || has_write(&kept, it)) {
                break;
            }
        }
        sleep_ms(200).await; // for the report
        let fault = cluster.fault.lock().clone();
        has_struck.get_or_insert(fault.is_some_and(|it| it.refused.is_some()));
        count_judged();
        for value in accepted.iter().filter(|value| !has_write(&stored, value)) {
            if !has_write(&kept, value) {
                fail(
                    MountPromise::Kept,
                    format!("#{value} of {name} is lost by {trial}"),
                );
            }
            if !host.link.has_reported_loss.load(Ordering::Relaxed) {
                fail(MountPromise::Kept, format!("no report after {trial}"));
            }
            if is_expected {
                fail(
                    MountPromise::RefusedEarly,
                    format!("#{value} of {name} is accepted by {trial}"),
                );
            }
        }
        is_expected = !kept.is_empty();
        if has_struck == Some(false) {
            break;
        }
    }
    *cluster.fault.lock() = None;
    cluster.shard.lock().blocks.clear();
    has_struck == Some(true)
}

impl CarelessProgram {
    /// Notes the value of each write that has succeeded.
    async fn run_on(self, host: &Arc<SimHost>, name: &str, accepted: &mut Vec<u8>) -> FsResult<()> {
        let process = next_number();
        let file = host.open(process, place(name), self.flags).await?;
        for (offset, value) in (0..).step_by(self.write_bytes).zip(WRITTEN) {
            if file
                .write(process, offset, vec![value; self.write_bytes])
                .await
                .is_err()
            {
                break;
            }
            accepted.push(value);
            sleep_ms(self.pause_ms).await;
        }
        let closed = file.flush(process, ProcessFacts::default()).await;
        file.release();
        closed
    }
}

/// The content and the old versions of a name.
fn stored_contents(cluster: &SimCluster, name: &str) -> Vec<Vec<u8>> {
    let shard = cluster.shard.lock();
    let old = shard.versions_of(name).into_iter().map(|old| old.inode);
    old.chain(shard.named(name))
        .map(|file| shard.bytes(file))
        .collect()
}
