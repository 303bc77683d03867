#!/bin/sh
# openraft splits its metrics in two, so that a task can wait for a change of role or leader without waking for each log entry.
# But on a follower, the half for role and leader also holds the time of the leader's last message. So each message wakes every
# task that waits for it. The watch of the stored vote stays quiet.
#
# Seen with openraft 0.10.2: 100 heartbeats of one leader change `server_metrics` 100 times, and `watch_vote_progress` never.
# Needs Rust 1.95.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cargo init --quiet --vcs none --name wakes
cargo add --quiet openraft@=0.10.2 futures@0.3
cargo add --quiet tokio@1 --features macros,rt,time
cat >src/main.rs <<'RUST'
use std::io::Result;

use futures::{FutureExt, Stream};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::*;
use openraft::type_config::alias::*;
use openraft::{BasicNode, Config, RaftNetworkFactory, RaftNetworkV2, Vote};

openraft::declare_raft_types!(C);

/// Log, state and network of a follower that never gets an entry.
struct Empty;
impl RaftLogReader<C> for Empty {
    async fn try_get_log_entries<R: Send>(&mut self, _: R) -> Result<Vec<EntryOf<C>>> { Ok(vec![]) }
    async fn read_vote(&mut self) -> Result<Option<VoteOf<C>>> { Ok(None) }
}
impl RaftLogStorage<C> for Empty {
    type LogReader = Self;
    async fn get_log_state(&mut self) -> Result<LogState<C>> { Ok(LogState::default()) }
    async fn get_log_reader(&mut self) -> Self { Self }
    async fn save_vote(&mut self, _: &VoteOf<C>) -> Result<()> { Ok(()) }
    async fn append<I: Send>(&mut self, _: I, flushed: IOFlushed<C>) -> Result<()> { Ok(flushed.io_completed(Ok(()))) }
    async fn truncate_after(&mut self, _: Option<LogIdOf<C>>) -> Result<()> { unreachable!() }
    async fn purge(&mut self, _: LogIdOf<C>) -> Result<()> { unreachable!() }
}
impl RaftSnapshotBuilder<C> for Empty {
    type SnapshotData = ();
    async fn build_snapshot(&mut self) -> Result<SnapshotOf<C, ()>> { unreachable!() }
}
impl RaftStateMachine<C> for Empty {
    type SnapshotData = ();
    type SnapshotBuilder = Self;
    async fn applied_state(&mut self) -> Result<(Option<LogIdOf<C>>, StoredMembershipOf<C>)> { Ok(Default::default()) }
    async fn apply<S: Stream + Send>(&mut self, _: S) -> Result<()> { unreachable!() }
    async fn get_snapshot_builder(&mut self) -> Self { Self }
    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<C>, _: ()) -> Result<()> { unreachable!() }
    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<C, ()>>> { Ok(None) }
}
type Sent<T, E = RPCError<C>> = std::result::Result<T, E>;
impl RaftNetworkV2<C> for Empty {
    type SnapshotData = ();
    async fn append_entries(&mut self, _: AppendEntriesRequest<C>, _: RPCOption) -> Sent<AppendResult<C>> { unreachable!() }
    async fn vote(&mut self, _: VoteRequest<C>, _: RPCOption) -> Sent<VoteResponse<C>> { unreachable!() }
    async fn full_snapshot(
        &mut self, _: VoteOf<C>, _: SnapshotOf<C, ()>, _: impl Future<Output = ReplicationClosed> + Send + 'static, _: RPCOption,
    ) -> Sent<SnapshotResponse<C>, StreamingError<C>> { unreachable!() }
}
impl RaftNetworkFactory<C> for Empty {
    type Network = Self;
    async fn new_client(&mut self, _: u64, _: &BasicNode) -> Self { Self }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let follower = Raft::new(1, Config::default().into(), Empty, Empty, Empty).await.unwrap();
    let (mut server, mut vote) = (follower.server_metrics(), follower.watch_vote_progress());
    let mut changes = (0, 0);
    for count in 0..=100 {
        let heartbeat = AppendEntriesRequest { vote: Vote::new_committed(1, 0), prev_log_id: None, entries: vec![], leader_commit: None };
        follower.append_entries(heartbeat).await.unwrap().unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        let changed = (server.changed().now_or_never().is_some(), vote.changed().now_or_never().is_some());
        // The first heartbeat brings a new leader.
        if count > 0 {
            changes = (changes.0 + u32::from(changed.0), changes.1 + u32::from(changed.1));
        }
    }
    println!("changes of the server metrics and of the vote in 100 heartbeats: {changes:?}");
    assert_eq!(changes, (100, 0), "the behaviour has changed");
}
RUST
CARGO_TARGET_DIR=$work/target cargo run --quiet
