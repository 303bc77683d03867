//! Configuration of a node and its groups.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eggs_machine::{StateMachine, TableSpec};
use eggs_proto::replicas::StorePosition;
use eggs_proto::{GroupId, NodeId};

#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub node: NodeId,
    /// Directory of the log and the state. It is created if it does not exist.
    pub dir: PathBuf,
    /// Tables of the state machines. The node adds those of the reply table.
    pub tables: Vec<TableSpec>,
    /// Heartbeat interval and election timeouts.
    pub timing: Timing,
    /// Limits on memory, disk space and queues.
    pub limits: Limits,
    /// How the node finds out that its store was reset to an older copy.
    pub reset_check: ResetCheck,
}

/// How a node finds out that its store was reset to an older copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetCheck {
    /// Its peers tell it.
    Peers,
    /// Its peers tell it, and it does not start unless the store has been at this position.
    Reached(StorePosition),
    /// It takes part all the same, because no newer store is left.
    Off,
}

impl NodeConfig {
    /// A configuration with default timing and limits.
    pub fn new(node: NodeId, dir: impl Into<PathBuf>, tables: Vec<TableSpec>) -> Self {
        Self {
            node,
            dir: dir.into(),
            tables,
            timing: Timing::default(),
            limits: Limits::default(),
            reset_check: ResetCheck::Peers,
        }
    }
}

/// Heartbeat interval and election timeouts. All replicas of a group must use the same values,
/// because lease reads depend on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Milliseconds between heartbeats.
    pub heartbeat_ms: u64,
    /// Shortest election timeout, in milliseconds.
    pub election_ms_min: u64,
    /// Longest election timeout, in milliseconds. It is also the length of the leader's lease.
    pub election_ms_max: u64,
}

/// When a process dies, its groups get a new leader after the lease, which lasts at most
/// `election_ms_max`, and an election. A process that stops responding counts as dead after twice
/// `election_ms_max`.
impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_ms: 100,
            election_ms_min: 300,
            election_ms_max: 500,
        }
    }
}

impl Timing {
    /// Maximum age of a quorum's last acknowledgement for a lease read. It is a fifth less than the
    /// followers' lease, which covers clocks of different speed.
    pub(crate) fn read_lease(self) -> Duration {
        Duration::from_millis(self.election_ms_max * 4 / 5)
    }

    /// A peer that does not respond for this long counts as dead. The failure detector waits longer
    /// for a peer whose recent answers were slow.
    pub(crate) fn peer_silence(self) -> Duration {
        Duration::from_millis(self.election_ms_max * 2)
    }

    /// A follower runs its election timer after this time without a message from its leader, even
    /// if the leader's process is alive.
    pub(crate) fn group_silence(self) -> Duration {
        Duration::from_millis(self.election_ms_max * 5)
    }

    /// How long a group may campaign before the next one gets its turn: the old leader's lease, an
    /// election timeout, and time for the votes.
    pub(crate) fn campaign_turn(self) -> Duration {
        Duration::from_millis(self.election_ms_max * 3)
    }

    /// A restarted replica neither votes nor campaigns for this long, because it has forgotten the
    /// leases that it granted, as a follower or as the leader.
    pub(crate) fn vote_pause(self) -> Duration {
        Duration::from_millis(self.election_ms_max)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Commands of one group that wait for a log entry. Further commands fail with
    /// [`crate::ProposeError::Overloaded`].
    pub waiting_commands_max: usize,
    /// Log entries of one group after which it makes a checkpoint and purges its log.
    pub checkpoint_entries: u64,
    /// Log size of one group, in bytes, after which it makes a checkpoint and purges its log.
    pub checkpoint_bytes: u64,
    /// Size of all logs together, in bytes, since their last purge. Above it, groups with more than
    /// their allowance make a checkpoint and purge. This shortens a start, which reads and
    /// verifies all logs.
    pub logs_bytes: u64,
    /// Log entries that remain after a purge, for followers that are slightly behind.
    pub kept_entries: u64,
    /// Size of the logs that leaders keep for followers that catch up, all together, in bytes. The
    /// limit is lower on a disk with little free space.
    pub catch_up_bytes: u64,
    /// How long a replica that has left its group keeps its state, in milliseconds. The time is
    /// shorter while disk space is low.
    pub left_kept_ms: u64,
    /// Block cache of both stores, in bytes.
    pub block_cache_bytes: usize,
    /// Memtables of the log store, in bytes.
    pub log_buffer_bytes: usize,
    /// Memtables of the state store, in bytes. A larger buffer means less compaction.
    pub state_buffer_bytes: usize,
    /// Milliseconds between two comparisons of a group's replicas, and between two reads of all
    /// state files.
    pub check_ms: u64,
    /// Bytes of a group's state that one comparison covers.
    pub check_bytes: u64,
    /// Disk space that is reserved for a full disk, in bytes. Small disks reserve less.
    pub reserve_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            waiting_commands_max: 4096,
            checkpoint_entries: 10_000,
            checkpoint_bytes: 64 << 20,
            logs_bytes: 512 << 20,
            kept_entries: 1_000,
            catch_up_bytes: 16 << 30,
            left_kept_ms: 60_000,
            block_cache_bytes: 64 << 20,
            log_buffer_bytes: 16 << 20,
            state_buffer_bytes: 64 << 20,
            check_ms: 300_000,
            check_bytes: 64 << 20,
            reserve_bytes: 32 << 20,
        }
    }
}

/// A group of which this node has a replica.
#[derive(Clone)]
pub struct GroupSpec {
    pub group: GroupId,
    pub machine: Arc<dyn StateMachine>,
    /// Its initial voters, equal on all nodes. They are used only for a new group. On other nodes
    /// the replica stays empty until a leader adds it.
    pub members: BTreeSet<NodeId>,
}
