//! Finds the last use of subjects, from their records and from the read logs of all replicas.
//!
//! **Invariant:** the logs are read before the records, because a read moves from one to the other.
//! **Invariant:** nothing counts as unused while a replica does not answer.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::shards::shard_reply;
use eggs_cluster::GroupCall;
use eggs_proto::last_use::{LastUse, UseFingerprint, UseGrain, UseRecord, whole_shard};
use eggs_proto::shard::{
    GetUses, LoggedReads, ReadLogRequest, RecordUses, ShardCall, ShardReply, ShardRequest,
    UseEvent, UseRecords,
};
use eggs_proto::{GroupId, InodeId, NodeId, ShardId, Time};
use futures::future::try_join_all;

use crate::client::Client;
use crate::error::ClientError;
use crate::shards::QUERY_ATTEMPT;

/// A subject, and its fingerprint if the caller knows the facts.
pub(super) type SeenSubject = (InodeId, Option<UseFingerprint>);

/// What the cluster knows about some subjects.
#[derive(Debug, Default)]
pub(super) struct KnownUses {
    pub last: HashMap<InodeId, LastUse>,
    /// The data sets whose removal has begun.
    pub expiring: HashSet<InodeId>,
    /// For each shard that was asked, the events that would give new subjects their records.
    pub arrivals: BTreeMap<ShardId, Vec<(InodeId, UseEvent)>>,
}

/// The read logs of all replicas of a shard.
#[derive(Debug, Default)]
struct ReplicaLogs {
    numbers: BTreeMap<NodeId, u64>,
    reads: BTreeMap<InodeId, Time>,
}

impl KnownUses {
    /// Counts it as a use if a file has got one of its several names after its last use.
    pub fn note_name(&mut self, file: InodeId, named: Time) {
        if let Some(last) = self.last.get_mut(&file).filter(|last| last.date < named) {
            *last = LastUse::recent(named);
            let events = self.arrivals.entry(file.shard()).or_default();
            events.push((file, UseEvent::Read(named)));
        }
    }

    /// Adds the answer of a shard to a query for these subjects, and for the whole shard last.
    fn add_shard(
        &mut self,
        shard: ShardId,
        seen: &[SeenSubject],
        (logs, mut answer): (ReplicaLogs, UseRecords),
        today: Time,
    ) {
        let arrivals = self.arrivals.entry(shard).or_default();
        let mut judge = |(subject, seen): SeenSubject, record: Option<UseRecord>| {
            let is_same =
                |it: &UseRecord| seen.is_none_or(|seen| it.fingerprint.continues_as(seen));
            let Some(record) = record.filter(is_same) else {
                arrivals.push((subject, seen.map_or(UseEvent::Tracked, UseEvent::Seen)));
                return LastUse::recent(today);
            };
            self.expiring.extend(record.is_expiring.then_some(subject));
            let recorded = LastUse::of_record(&record, answer.steady);
            let logged = logs.reads.get(&subject).copied().map(LastUse::recent);
            logged.map_or(recorded, |it| it.or_later(recorded))
        };
        // Reads are lost with a read log, and by a restore. Then the whole shard has just arrived.
        let memory = UseFingerprint::of_facts(&(&logs.numbers, answer.restore));
        let whole = (whole_shard(shard), Some(memory));
        let floor = judge(whole, answer.records.pop().flatten());
        for (subject, record) in seen.iter().zip(answer.records) {
            let last = judge(*subject, record).or_later(floor);
            self.last.insert(subject.0, last);
        }
    }
}

impl Client {
    /// Asks for fewer than [`USE_BATCH_MAX`](eggs_proto::last_use::USE_BATCH_MAX) subjects.
    pub(super) async fn fetch_uses(&self, seen: &[SeenSubject]) -> Result<KnownUses, ClientError> {
        let mut by_shard = BTreeMap::<ShardId, Vec<SeenSubject>>::new();
        for subject in seen {
            by_shard
                .entry(subject.0.shard())
                .or_default()
                .push(*subject);
        }
        let asking = by_shard.iter().map(|(&shard, seen)| async move {
            let logs = self.fetch_logs(shard).await?;
            let subjects = seen.iter().map(|(subject, _)| *subject);
            let subjects = subjects.chain([whole_shard(shard)]).collect();
            let answer: UseRecords = self.shard_query(shard, GetUses { subjects }).await?;
            let is_whole = answer.records.len() == seen.len() + 1;
            (is_whole.then_some((logs, answer)))
                .ok_or_else(|| ClientError::from_shard(shard, "too few or too many records of use"))
        });
        let answers = try_join_all(Vec::from_iter(asking)).await?;
        let (mut known, today) = (KnownUses::default(), eggs_rpc::clock::date());
        for ((shard, seen), answer) in by_shard.iter().zip(answers) {
            known.add_shard(*shard, seen, answer, today);
        }
        Ok(known)
    }

    async fn fetch_logs(&self, shard: ShardId) -> Result<ReplicaLogs, ClientError> {
        let request = ShardRequest::ReadLog(ReadLogRequest::List);
        let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
        let (map, mut logs) = (self.map(), ReplicaLogs::default());
        let group = map.groups.get(usize::from(GroupId::of_shard(shard).0));
        let replicas = group.map_or(&[][..], |group| &group.replicas);
        let asking = (replicas.iter())
            .map(|node| self.cluster().call_replica(*node, &call, self.deadline()));
        let replies: Vec<ShardReply> = try_join_all(Vec::from_iter(asking)).await?;
        for (node, reply) in replicas.iter().zip(replies) {
            let listed: LoggedReads = shard_reply(shard, reply)?;
            logs.numbers.insert(*node, listed.log);
            for (subject, date) in listed.reads {
                let latest = logs.reads.entry(subject).or_default();
                *latest = date.max(*latest);
            }
        }
        Ok(logs)
    }

    /// Commits the logged reads of a shard. It commits even none, because a new leader continues
    /// from the steady time of the last commit.
    pub(super) async fn commit_reads(
        &self,
        shard: ShardId,
        grain: UseGrain,
    ) -> Result<(), ClientError> {
        let reads = self.fetch_logs(shard).await?.reads.into_iter();
        let events = reads.map(|(subject, date)| (subject, UseEvent::Read(date)));
        // A server with more commits them by itself.
        let events = events.take(eggs_proto::last_use::USE_BATCH_MAX).collect();
        self.shard_change(shard, RecordUses { grain, events }).await
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ProcessRole};

    use super::*;

    const SHARD: ShardId = ShardId(3);
    const FILE: InodeId = InodeId::new(InodeKind::File, SHARD, 9);

    /// All that decides about one file. By default, it has been unused for 900 ms.
    struct Situation {
        logs: ReplicaLogs,
        answer: UseRecords,
        seen: UseFingerprint,
        today: Time,
    }

    fn unused_ms(change: impl FnOnce(&mut Situation)) -> u64 {
        let numbers = BTreeMap::from([0, 1].map(|n| (NodeId::new(ProcessRole::Shard, n), 7)));
        let record = |fingerprint| UseRecord {
            date: Time(5),
            until: Time(100),
            fingerprint,
            is_expiring: false,
        };
        let fingerprints = [
            UseFingerprint(1),
            UseFingerprint::of_facts(&(&numbers, 0u64)),
        ];
        let reads = BTreeMap::new();
        let mut it = Situation {
            logs: ReplicaLogs { numbers, reads },
            answer: UseRecords {
                steady: Time(1000),
                restore: 0,
                records: fingerprints.map(record).map(Some).to_vec(),
            },
            seen: UseFingerprint(1),
            today: Time(6),
        };
        change(&mut it);
        let (mut known, seen) = (KnownUses::default(), [(FILE, Some(it.seen))]);
        known.add_shard(SHARD, &seen, (it.logs, it.answer), it.today);
        known.last[&FILE].unused_ms
    }

    #[test]
    fn no_date_makes_a_file_older() {
        assert_eq!(unused_ms(|_| ()), 900);
        assert_eq!(unused_ms(|it| it.today = Time(u64::MAX)), 900);
    }

    #[test]
    fn file_counts_as_used_in_each_doubt() {
        type Doubt = fn(&mut Situation);
        let doubts: [(&str, Doubt); 6] = [
            ("new", |it| it.answer.records[0] = None),
            ("moved or written", |it| it.seen = UseFingerprint(2)),
            ("read", |it| it.logs.reads.extend([(FILE, Time(0))])),
            ("restored", |it| it.answer.restore = 1),
            ("replica removed", |it| _ = it.logs.numbers.pop_first()),
            ("log lost", |it| {
                it.logs.numbers.values_mut().for_each(|n| *n = 8)
            }),
        ];
        for (doubt, change) in doubts {
            assert_eq!(unused_ms(change), 0, "{doubt}");
        }
    }
}
