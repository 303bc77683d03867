//! Decoders accept or refuse any bytes from a peer or a disk, and never panic.
//!
//! The instrumented fuzzer would have to build RocksDB first. So this test mutates the stored
//! samples (`golden/raft.txt`) itself. There is a sample of each kind of request, response and
//! record. `EGGS_FUZZ_SECONDS` sets a longer run with new seeds; `EGGS_FUZZ_SEED` repeats a
//! failure.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_proto::meta::StateDigest;
use expect_test::expect_file;
use openraft::entry::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};

use super::consensus::{AppendAnswer, CheckpointEnd};
use super::wire::{
    self, CheckpointPart, PeerRequest, PeerResponse, ProbeRequest, ProbeResponse, QuiesceRequest,
};
use crate::history::fork::{EntryProof, HistoryClaim, HistoryProof};
use crate::storage::codec;
use crate::storage::state::{RowChunk, for_each};
use crate::types::{LogEntry, LogId, Membership, Proposal, SnapshotMeta, StoredMembership, Vote};

/// Mutations per test run.
const ROUNDS: u64 = 200_000;

/// Decodes bytes of one kind. Returns true if it accepts them.
type Reader = fn(&[u8]) -> bool;

const READERS: [(&str, Reader); 8] = [
    ("question", |bytes| {
        let read = PeerRequest::decode(bytes);
        read.is_some_and(|read| {
            same(
                PeerRequest::decode(&read.encode()).map(|q| q.encode()),
                &read.encode(),
            )
        })
    }),
    ("answers", |bytes| wire::decode_answers(bytes).is_ok()),
    ("entry", |bytes| {
        codec::decode_entry(bytes)
            .is_ok_and(|read| codec::decode_entry(&codec::encode_entry(&read)).is_ok())
    }),
    ("vote", |bytes| {
        codec::decode_vote(bytes)
            .is_ok_and(|read| codec::decode_vote(&codec::encode_vote(&read)).is_ok())
    }),
    ("log-id", |bytes| codec::decode_log_id(bytes).is_ok()),
    ("membership", |bytes| {
        codec::decode_membership(bytes).is_ok()
    }),
    ("chunk", |bytes| {
        for_each(bytes, |_, key, value| {
            assert!(key.len() + value.len() < bytes.len())
        })
    }),
    ("answer", |bytes| {
        eggs_proto::decode::<PeerResponse>(bytes).is_ok()
    }),
];

fn same(again: Option<Bytes>, first: &Bytes) -> bool {
    assert_eq!(again.as_ref(), Some(first), "what was written is read");
    true
}

fn log_id(index: u64) -> LogId {
    LogId::new_term_index(3, index)
}

fn vote() -> Vote {
    Vote::new(5, 1 << 32 | 7)
}

fn members() -> Membership {
    let nodes = std::collections::BTreeSet::from([1u64, 2, 300]);
    Membership::new_with_defaults(vec![[1, 2].into(), [2, 300].into()], nodes)
}

fn stored_members() -> StoredMembership {
    StoredMembership::new(Some(log_id(1)), members())
}

fn entries() -> Vec<LogEntry> {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(Proposal(Bytes::from_static(b"commands"))),
        EntryPayload::Membership(members()),
    ];
    let numbered = payloads.into_iter().zip(7..);
    let entry = |(payload, index)| LogEntry {
        log_id: log_id(index),
        payload,
    };
    numbered.map(entry).collect()
}

fn requests() -> Vec<PeerRequest> {
    let append = AppendEntriesRequest {
        vote: vote(),
        prev_log_id: Some(log_id(6)),
        entries: entries(),
        leader_commit: Some(log_id(2)),
    };
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(9)),
        last_membership: stored_members(),
    };
    let part = |finish| CheckpointPart {
        transfer: 11,
        sequence: 12,
        finish,
    };
    let end = CheckpointEnd::new(vote(), &meta);
    let rest = QuiesceRequest {
        vote: vote().into(),
        last_log: log_id(6).into(),
    };
    let probe = ProbeRequest {
        quiesced: vec![(3, 300), (4, 5)],
    };
    vec![
        PeerRequest::Append((&append).into()),
        PeerRequest::Vote(VoteRequest::new(vote(), Some(log_id(4))).into()),
        PeerRequest::PreVote(VoteRequest::new(vote(), None).into()),
        PeerRequest::Transfer(TransferLeaderRequest::new(vote(), 2, Some(log_id(4))).into()),
        PeerRequest::Checkpoint(part(None)),
        PeerRequest::Checkpoint(part(Some(end))),
        PeerRequest::ReadIndex,
        PeerRequest::Quiesce(rest),
        PeerRequest::Probe(probe),
        PeerRequest::Digest { id: 300 },
        PeerRequest::Differs {
            id: 300,
            right: digest(),
        },
        PeerRequest::Proof {
            vote: vote().into(),
            proof: HistoryProof {
                claim: claim(),
                committed: Some(EntryProof::Purged { term: 3 }),
                last: EntryProof::Held {
                    term: 3,
                    hash: Some(300),
                    origin: None,
                },
            },
        },
    ]
}

fn claim() -> HistoryClaim {
    HistoryClaim {
        committed: Some(log_id(2).into()),
        last: log_id(4).into(),
    }
}

fn digest() -> StateDigest {
    StateDigest {
        index: 300,
        tables: Vec::new(),
    }
}

fn answers() -> Vec<PeerResponse> {
    vec![
        PeerResponse::Append(AppendAnswer::Success),
        PeerResponse::Append(AppendAnswer::PartialSuccess(Some(log_id(4).into()))),
        PeerResponse::Append(AppendAnswer::Conflict),
        PeerResponse::Append(AppendAnswer::HigherVote(vote().into())),
        PeerResponse::Vote(VoteResponse::new(vote(), Some(log_id(4)), true).into()),
        PeerResponse::CheckpointNext,
        PeerResponse::CheckpointRestart,
        PeerResponse::CheckpointDone(vote().into()),
        PeerResponse::VotesPaused,
        PeerResponse::NoSuchGroup,
        PeerResponse::Stopped,
        PeerResponse::Malformed,
        PeerResponse::Late,
        PeerResponse::ReadIndex(300),
        PeerResponse::NotLeading { leader: Some(7) },
        PeerResponse::Quiesced,
        PeerResponse::StaysAwake,
        PeerResponse::HasLeader,
        PeerResponse::Reclaimed,
        PeerResponse::Digest(Some(digest())),
        PeerResponse::Probe(ProbeResponse {
            space: eggs_proto::registry::SpaceLevel::Ample,
            incarnation: 300,
            disputed: vec![3],
        }),
        PeerResponse::Installing,
        PeerResponse::Prove(claim()),
        PeerResponse::Proven,
        PeerResponse::Forked,
    ]
}

/// The successor's request for votes, and each answer to the leader that hands over.
fn transfer_samples() -> Vec<(&'static str, Vec<u8>)> {
    let leader = Vote::new_committed(4, 2);
    let campaign = VoteRequest {
        leadership_transfer_from: Some(leader),
        ..VoteRequest::new(vote(), Some(log_id(4)))
    };
    let answers = [
        Ok(()),
        Err(TransferLeaderError::VoteChanged {
            expected: leader,
            actual: vote(),
        }),
        Err(TransferLeaderError::LogNotFlushed {
            expected: Some(log_id(4)),
            actual: None,
        }),
    ];
    let answers = answers.map(|answer| PeerResponse::Transfer(answer.map_err(Into::into)));
    let mut samples = vec![(
        "question",
        PeerRequest::Vote(campaign.into()).encode().to_vec(),
    )];
    samples.extend(answers.map(|answer| ("answer", eggs_proto::encode(&answer))));
    samples
}

/// A sample of every kind, with the name of its decoder.
fn kept() -> Vec<(&'static str, Vec<u8>)> {
    let mut chunk = RowChunk::default();
    chunk.push_row(16, b"key", b"value");
    chunk.push_row(17, b"", b"");
    let mut kept: Vec<(&str, Vec<u8>)> = requests()
        .iter()
        .map(|request| ("question", request.encode().to_vec()))
        .collect();
    kept.push(("answers", wire::encode_answers(&answers()).to_vec()));
    let encoded = entries();
    kept.extend(
        encoded
            .iter()
            .map(|entry| ("entry", codec::encode_entry(entry))),
    );
    kept.push(("vote", codec::encode_vote(&vote())));
    kept.push(("log-id", codec::encode_log_id(&log_id(300))));
    kept.push(("membership", codec::encode_membership(&stored_members())));
    kept.push(("chunk", chunk.take_bytes().to_vec()));
    kept.extend(transfer_samples());
    kept
}

/// The disk format and the wire format must not change by accident.
#[test]
fn bytes_are_pinned() {
    let mut text = String::new();
    for (kind, bytes) in kept() {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        writeln!(text, "{kind} {hex}").expect("a string takes all");
        let reader = READERS.iter().find(|(name, _)| *name == kind);
        let (_, reader) = reader.expect("somebody reads it");
        assert!(reader(&bytes), "{kind}");
    }
    expect_file!["../../../../golden/raft.txt"].assert_eq(&text);
}

/// The xorshift64* generator: a seed repeats its mutations.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let number = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33;
        usize::try_from(number).unwrap_or(0) % end.max(1)
    }

    fn byte(&mut self) -> u8 {
        const FAVOURITES: [u8; 8] = [0, 1, 2, 0x7f, 0x80, 0xfe, 0xff, 0x10];
        match self.below(2) {
            0 => FAVOURITES[self.below(FAVOURITES.len())],
            _ => u8::try_from(self.below(256)).unwrap_or(0),
        }
    }

    /// Changes, removes or repeats bytes, inserts long integers, or mixes two samples.
    fn vary(&mut self, bytes: &mut Vec<u8>, other: &[u8]) {
        for _ in 0..=self.below(4) {
            let at = self.below(bytes.len());
            match self.below(6) {
                0 => bytes.truncate(at),
                1 => bytes.insert(at, self.byte()),
                2 => {
                    let end = at + self.below(bytes.len() - at + 1);
                    let part = bytes[at..end].to_vec();
                    bytes.splice(at..at, part);
                }
                3 => {
                    let long = vec![0xff; self.below(12)];
                    bytes.splice(at..at, long);
                }
                4 => {
                    let from = self.below(other.len());
                    bytes.truncate(at);
                    bytes.extend_from_slice(&other[from..]);
                }
                _ => {
                    let byte = self.byte();
                    if let Some(changed) = bytes.get_mut(at) {
                        *changed = byte;
                    }
                }
            }
        }
    }
}

fn one_round(seed: u64, kept: &[(&str, Vec<u8>)]) -> usize {
    let mut dice = Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let mut bytes = kept[dice.below(kept.len())].1.clone();
    let other = dice.below(kept.len());
    dice.vary(&mut bytes, &kept[other].1);
    READERS.iter().filter(|(_, reader)| reader(&bytes)).count()
}

#[test]
fn any_bytes_are_read_or_refused() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let kept = kept();
    if let Some(seed) = number("EGGS_FUZZ_SEED") {
        one_round(seed, &kept);
        return;
    }
    let (first, budget) = match number("EGGS_FUZZ_SECONDS") {
        Some(seconds) => (
            u64::from(std::process::id()) << 32,
            Some(Duration::from_secs(seconds)),
        ),
        None => (0, None),
    };
    let (began, mut taken, mut rounds) = (Instant::now(), 0, 0);
    while budget.map_or(rounds < ROUNDS, |budget| began.elapsed() < budget) {
        let seed = first + rounds;
        let round = std::panic::catch_unwind(|| one_round(seed, &kept));
        taken += round.unwrap_or_else(|_| {
            panic!(
                "repeat: EGGS_FUZZ_SEED={seed} cargo nextest run --release -p eggs-raft any_bytes"
            )
        });
        rounds += 1;
    }
    println!("{rounds} variations, {taken} times one was taken for something");
    assert!(
        taken > 0,
        "nothing that was drawn can be read: the variations are useless"
    );
}
