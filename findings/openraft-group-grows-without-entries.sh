#!/bin/sh
# The resident memory of an openraft group grows with its messages, although it stores nothing, and then stops growing.
# Each group reserves a ring of 4,096 commands, which no option changes. A ring with one element still moves through all its pages.
# With hundreds of groups in one process, that looks like a leak, and a measurement at the start is too low.
#
# Seen with openraft 0.10.0-alpha.37 on x86-64: 1,777 KiB per group after one heartbeat, and 2,554 KiB after both 5,000 and 10,000.
# openraft 0.10.2 no longer reserves the ring.
# Needs Rust 1.95.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cat >"$work/Cargo.toml" <<'TOML'
[package]
name = "rings"
edition = "2024"

[dependencies]
openraft = "=0.10.0-alpha.37"
openraft-macros = "=0.10.0-alpha.37"
openraft-memstore = "=0.10.0-alpha.37"
openraft-rt = "=0.10.0-alpha.37"
openraft-rt-tokio = "=0.10.0-alpha.37"
tokio = { version = "1", features = ["macros", "rt"] }
TOML
cat >"$work/src/main.rs" <<'RUST'
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{RPCOption, v2::RaftNetworkV2};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{Config, RaftNetworkFactory, Vote, raft::*};
use openraft_memstore::TypeConfig as C;

const GROUPS: u64 = 16;

/// Followers send nothing.
struct Unused;
impl RaftNetworkFactory<C> for Unused {
    type Network = Self;
    async fn new_client(&mut self, _: u64, _: &()) -> Self { Self }
}
impl RaftNetworkV2<C> for Unused {
    type SnapshotData = std::io::Cursor<Vec<u8>>;
    async fn append_entries(&mut self, _: AppendEntriesRequest<C>, _: RPCOption) -> Result<AppendEntriesResponse<C>, RPCError<C>> { unreachable!() }
    async fn vote(&mut self, _: VoteRequest<C>, _: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> { unreachable!() }
    async fn full_snapshot(
        &mut self, _: VoteOf<C>, _: SnapshotOf<C, Self::SnapshotData>, _: impl Future<Output = ReplicationClosed> + Send + 'static, _: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> { unreachable!() }
}

fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    status.split("RssAnon:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap()
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let (empty, mut groups, mut sizes) = (resident_kib(), vec![], vec![]);
    for _ in 0..GROUPS {
        let (log, machine) = openraft_memstore::new_mem_store();
        groups.push(Raft::new(1, Config::default().into(), Unused, log, machine).await.unwrap());
    }
    for heartbeats in 1..=10_000 {
        for group in &groups {
            let beat = AppendEntriesRequest { vote: Vote::new_committed(1, 0), prev_log_id: None, entries: vec![], leader_commit: None };
            assert!(group.append_entries(beat).await.unwrap().is_success());
        }
        if [1, 5_000, 10_000].contains(&heartbeats) {
            sizes.push((resident_kib() - empty) / GROUPS);
        }
    }
    println!("KiB per group after 1, 5,000 and 10,000 heartbeats: {sizes:?}");
    assert!(sizes[1] > sizes[0] + 400 && sizes[2] < sizes[1] + 20, "the behaviour has changed");
}
RUST
cd "$work"
CARGO_TARGET_DIR=$work/target cargo run --quiet
