//! Writes records of last use. A repeat only makes its subjects count as used a little longer.

use eggs_proto::last_use::{USE_BATCH_MAX, UseFingerprint, UseRecord};
use eggs_proto::shard::{RecordUses, UseEvent};
use eggs_proto::{InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for RecordUses {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    /// A full shard needs its expiry most, and gets at most two small rows for each inode.
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.events.len() > USE_BATCH_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        let (today, until) = (state.now, self.grain.cover_from(state.steady));
        let arrival = |fingerprint| UseRecord {
            date: today,
            until,
            fingerprint,
            is_expiring: false,
        };
        for (subject, event) in self.events {
            let known = state.read().use_record(subject)?;
            let mut record = match (event, known) {
                (UseEvent::Read(date), Some(known)) => UseRecord {
                    // Another replica may have logged a later read. A future date was wrong.
                    date: match known.date <= today {
                        true => date.max(known.date),
                        false => date,
                    },
                    until,
                    ..known
                },
                (UseEvent::Tracked, None) => arrival(UseFingerprint::default()),
                (UseEvent::Seen(seen), _) if known.is_none_or(|it| it.fingerprint != seen) => {
                    arrival(seen)
                }
                (UseEvent::ExpiryBegun | UseEvent::ExpiryEnded, Some(known)) => UseRecord {
                    is_expiring: event == UseEvent::ExpiryBegun,
                    ..known
                },
                (UseEvent::Read(_) | UseEvent::ExpiryBegun | UseEvent::ExpiryEnded, None)
                | (UseEvent::Tracked, Some(_))
                | (UseEvent::Seen(_), _) => continue,
            };
            // Clients and servers have dropped the reads that the earlier record covers.
            record.until = known.map_or(record.until, |it| it.until.max(record.until));
            if state.read().has_subject(subject)? {
                state.put_use_record(subject, record);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::last_use::{LastUse, UseGrain};
    use eggs_proto::shard::{CollectVersion, GetUses, ShardQuery, UnlinkFile, UseRecords};
    use eggs_proto::{InodeId, Time};

    use super::*;
    use crate::testing::{Bench, ROOT, name};

    const GRAIN: UseGrain = UseGrain::FINEST;

    fn record(bench: &mut Bench, subject: InodeId, event: UseEvent) {
        let (grain, events) = (GRAIN, vec![(subject, event)]);
        bench.serve(RecordUses { grain, events }).unwrap();
    }

    fn query(bench: &Bench, subject: InodeId) -> UseRecords {
        let subjects = vec![subject];
        let reply = bench.query(&ShardQuery::Uses(GetUses { subjects }));
        reply.unwrap().try_into().unwrap()
    }

    fn unused_ms(bench: &Bench, subject: InodeId) -> Option<u64> {
        let UseRecords {
            steady, records, ..
        } = query(bench, subject);
        Some(LastUse::of_record(&records[0]?, steady).unused_ms)
    }

    #[test]
    fn file_is_unused_since_its_arrival_or_its_last_read() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        record(&mut bench, file, UseEvent::Read(Time(1)));
        assert_eq!(unused_ms(&bench, file), None, "no policy covers it");
        for (event, is_use) in [
            (UseEvent::Seen(UseFingerprint(1)), true),
            (UseEvent::Seen(UseFingerprint(1)), false),
            (UseEvent::Tracked, false),
            (UseEvent::Read(Time(1)), true),
            (UseEvent::Seen(UseFingerprint(2)), true),
        ] {
            bench.wait_ms(10 * GRAIN.ms());
            record(&mut bench, file, event);
            assert_eq!(unused_ms(&bench, file) == Some(0), is_use, "{event:?}");
        }
    }

    #[test]
    fn record_ends_with_its_file() {
        let mut bench = Bench::new();
        let inode = bench.create_file("a");
        record(&mut bench, inode, UseEvent::Tracked);
        bench.change(UnlinkFile::new(ROOT, name("a"))).unwrap();
        let (dir, key) = (ROOT, bench.versions(ROOT).remove(0).key);
        bench.serve(CollectVersion { dir, key, inode }).unwrap();
        assert!(unused_ms(&bench, inode).is_some());
        bench.destroy(inode).unwrap();
        record(&mut bench, inode, UseEvent::Tracked);
        assert_eq!(unused_ms(&bench, inode), None);
    }

    #[test]
    fn restore_shows_in_the_answer() {
        let mut bench = Bench::new();
        let mut numbers = vec![query(&bench, ROOT).restore];
        for _ in 0..2 {
            crate::restore::skip_ids(ROOT.shard(), &mut bench.store, bench.now).unwrap();
            numbers.push(query(&bench, ROOT).restore);
        }
        assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
    }
}
