//! Reads and verifies all logs when a node starts.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::storage::kv::{Bug, DB, IteratorMode, ReadOptions, planted};
use eggs_proto::GroupId;

use super::durable_mark::DurableMark;
use super::keys;
use crate::StartError;
use crate::history::terms::LogTerms;
use crate::history::witness::RecordedPast;
use crate::storage::codec;
use crate::types::{LogId, Vote};

/// Content of one group's log.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecoveredLog {
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    /// Hash after the last purged record.
    pub(crate) purged_hash: Option<u64>,
    pub(crate) last: Option<LogId>,
    /// Index of the first entry; in an empty log, the index that it would have.
    pub(crate) first: u64,
    /// Hash after the last record; `None` before the first.
    pub(crate) hash: Option<u64>,
    /// Size of all records, in bytes.
    pub(crate) bytes: u64,
    /// An entry that was committed.
    pub(crate) committed: Option<LogId>,
    /// The last entry when the log forked.
    pub(crate) forked_at: Option<LogId>,
    pub(crate) terms: LogTerms,
}

/// Content of the whole store.
#[derive(Debug)]
pub(crate) struct RecoveredStore {
    pub(crate) mark: DurableMark,
    pub(crate) groups: BTreeMap<GroupId, RecoveredLog>,
    pub(crate) past: RecordedPast,
}

/// Reads and verifies every record.
pub(crate) fn recover_store(db: &DB, promised: DurableMark) -> Result<RecoveredStore, StartError> {
    let began = Instant::now();
    let mut recovered = read_facts(db)?;
    check_mark(recovered.mark, promised)?;
    for log in recovered.groups.values_mut() {
        // The records show the later terms. The stored ones may have been truncated since.
        log.terms.truncate(log.first);
        if let Some(purged) = log.purged {
            log.terms.purge(purged);
        }
    }
    let entries = column_family(db, keys::ENTRIES)?;
    for item in db.iterator_cf_opt(entries, sequential_options(), IteratorMode::Start) {
        let (key, value) = item.map_err(store_error)?;
        let (group, index) = keys::parse_entry_key(&key)
            .ok_or_else(|| damage_error(GroupId(0), 0, "a key of the wrong length"))?;
        let log = recovered.groups.entry(group).or_default();
        check_record(group, index, &value, log)?;
    }
    let bytes: u64 = recovered.groups.values().map(|log| log.bytes).sum();
    tracing::info!(groups = recovered.groups.len(), bytes, took = ?began.elapsed(), "read and verified all logs");
    Ok(recovered)
}

/// Options for one sequential pass: read ahead, and do not fill the cache.
fn sequential_options() -> ReadOptions {
    const AHEAD: usize = 1 << 20;
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options.set_readahead_size(AHEAD);
    options
}

fn check_mark(found: DurableMark, promised: DurableMark) -> Result<(), StartError> {
    if found.number < promised.number && !planted(Bug::LostTailAccepted) {
        return Err(StartError::LostDisk(format!(
            "batch {} was synced, but the log ends with batch {}",
            promised.number, found.number
        )));
    }
    if found.number == promised.number
        && found.hash != promised.hash
        && !planted(Bug::OtherTailAccepted)
    {
        return Err(StartError::LostDisk(format!(
            "batch {} differs from the durable mark",
            promised.number
        )));
    }
    Ok(())
}

fn check_record(
    group: GroupId,
    index: u64,
    value: &[u8],
    log: &mut RecoveredLog,
) -> Result<(), StartError> {
    // The first record needs no check of its index: the purge fact or the initial hash covers it.
    let expected = log.last.map_or(index, |last| last.index() + 1);
    if index != expected {
        let cause = format!("expected entry {expected}, found {index}");
        return Err(damage_error(group, index, &cause));
    }
    let (hash, record) =
        keys::split_hash(value).ok_or_else(|| damage_error(group, index, "too short"))?;
    let before = log.hash.unwrap_or_else(|| keys::first_hash(group));
    if keys::next_hash(before, record) != hash && !planted(Bug::WrongHashAccepted) {
        return Err(damage_error(
            group,
            index,
            "its running hash does not match",
        ));
    }
    let entry = codec::decode_entry(record).map_err(|_| newer_format_error(group))?; // its hash is right
    if entry.log_id.index() != index {
        return Err(damage_error(group, index, "it contains another index"));
    }
    if log.last.is_none() {
        log.first = index;
    }
    log.terms.append(entry.log_id, record);
    log.last = Some(entry.log_id);
    log.hash = Some(hash);
    log.bytes += value.len() as u64;
    Ok(())
}

fn read_facts(db: &DB) -> Result<RecoveredStore, StartError> {
    let mut recovered = RecoveredStore {
        mark: DurableMark::default(),
        groups: BTreeMap::new(),
        past: RecordedPast::default(),
    };
    for item in db.iterator_cf(column_family(db, keys::FACTS)?, IteratorMode::Start) {
        let (key, value) = item.map_err(store_error)?;
        if key.as_ref() == keys::BATCH_KEY {
            recovered.mark = read_mark(&value)?;
            continue;
        }
        let unreadable = |_| damage_error(GroupId(0), 0, "a position of a store does not decode");
        if key.as_ref() == keys::RUNS_KEY {
            recovered.past.runs = eggs_proto::decode(&value).map_err(unreadable)?;
            continue;
        }
        if let Some(peer) = keys::parse_seen_key(&key) {
            let position = eggs_proto::decode(&value).map_err(unreadable)?;
            recovered.past.seen.insert(peer, position);
            continue;
        }
        let [high, low, tag] = *key else {
            return Err(StartError::Newer {
                what: "the Raft log".into(),
            });
        };
        let group = GroupId(u16::from_be_bytes([high, low]));
        let log = recovered.groups.entry(group).or_default();
        let bad = |cause: codec::Undecodable| damage_error(group, 0, &cause.to_string());
        match tag {
            keys::VOTE => log.vote = Some(codec::decode_vote(&value).map_err(bad)?),
            keys::COMMITTED => log.committed = Some(codec::decode_log_id(&value).map_err(bad)?),
            keys::FORKED => log.forked_at = Some(codec::decode_log_id(&value).map_err(bad)?),
            // Without them, the log only proves less.
            keys::TERMS => log.terms = eggs_proto::decode(&value).unwrap_or_default(),
            keys::PURGED => {
                let (hash, id) = keys::split_hash(&value)
                    .ok_or_else(|| damage_error(group, 0, "the purge fact is too short"))?;
                let purged = codec::decode_log_id(id).map_err(bad)?;
                log.first = purged.index() + 1;
                log.purged = Some(purged);
                log.purged_hash = Some(hash);
                log.last = Some(purged);
                log.hash = Some(hash);
            }
            _ => return Err(newer_format_error(group)),
        }
    }
    Ok(recovered)
}

fn read_mark(value: &[u8]) -> Result<DurableMark, StartError> {
    let bad = || damage_error(GroupId(0), 0, "the batch number is not 16 bytes");
    let (number, rest) = keys::split_hash(value).ok_or_else(bad)?;
    let (hash, _) = keys::split_hash(rest).ok_or_else(bad)?;
    Ok(DurableMark { number, hash })
}

pub(super) fn column_family<'a>(
    db: &'a DB,
    name: &str,
) -> Result<&'a crate::storage::kv::ColumnFamily, StartError> {
    db.cf_handle(name).ok_or_else(|| StartError::Store {
        store: "log",
        cause: format!("no column family {name}"),
    })
}

pub(super) fn store_error(cause: crate::storage::kv::Error) -> StartError {
    StartError::from_store("log", cause)
}

fn newer_format_error(group: GroupId) -> StartError {
    StartError::Newer {
        what: format!("the log of {group}"),
    }
}

fn damage_error(group: GroupId, index: u64, cause: &str) -> StartError {
    StartError::DamagedLog {
        group,
        index,
        cause: cause.to_owned(),
    }
}
