//! Changes of one shard as they are committed.

use eggs_machine::LogClock;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{AddReference, NewDentry, Replace, ShardChange as C, ShardReply};
use eggs_proto::{InodeId, Refusal, ShardId, decode};

use super::Before;
use super::effect::{OnNames, on_names};
use crate::coverage::label;
use crate::world::World;

/// What a change came to.
pub(super) type Answer = Result<ShardReply, Refusal>;

impl World {
    /// A change was answered for the first time.
    pub(super) fn watch_shard(
        &mut self,
        shard: ShardId,
        change: &C,
        before: &Before,
        clock: LogClock,
        reply: &[u8],
    ) {
        let now = clock.steady;
        let Ok(answer) = decode::<Answer>(reply) else {
            return self.violate(|| format!("shard {shard} replied nonsense to {change:?}"));
        };
        match &answer {
            Ok(_) => self.coverage.hit(format!("accepted {}", label(change))),
            Err(refusal) => {
                let state = format!("refused {}: {}", label(change), label(refusal));
                self.coverage.hit(state);
            }
        }
        if self.trace.is_verbose() {
            let text = format!("shard {shard} at {now}: {change:?} -> {answer:?}");
            self.trace.say(self.now_us, &text);
        }
        let seen = self.see_names(change, &answer, clock);
        let seen = seen.and_then(|()| self.see_inodes(change, &answer, before, now));
        let seen = seen.and_then(|()| match (change, &answer) {
            (
                C::AddReference(AddReference {
                    file, transaction, ..
                }),
                Ok(_),
            ) => self.see_reference(*file, *transaction),
            (_, Ok(reply)) => self.see_snapshots(change, reply),
            (_, Err(_)) => Ok(()),
        });
        if let Err(what) = seen {
            self.violate(|| format!("shard {shard}: {what} ({change:?} -> {answer:?})"));
        }
    }

    fn see_names(&mut self, change: &C, answer: &Answer, clock: LogClock) -> Result<(), String> {
        let effect = on_names(change)?;
        let reply = match answer {
            Ok(reply) => reply,
            Err(refusal) => return self.see_refusal(&effect, refusal),
        };
        let published = match reply {
            ShardReply::Published(NewDentry { inode, created }) => {
                self.oracle.created.insert(*inode, *created);
                Ok(*inode)
            }
            other => Err(format!("it was answered {}", label(other))),
        };
        let deadlines = &self.oracle.deadlines;
        let is_alive = |file| {
            deadlines
                .get(&file)
                .is_some_and(|deadline| clock.steady < *deadline)
        };
        let names = &mut self.oracle.names;
        match effect {
            OnNames::Nothing => Ok(()),
            OnNames::Enters {
                entry,
                replace,
                writer,
                of,
                ..
            } => {
                if of.is_some() && names.get(&entry) != of {
                    return Err(format!("{entry:?} did not stand for {of:?}"));
                }
                if let Some(holder) = names.reserved.get(&entry)
                    && replace == Replace::Never
                    && writer != Some(*holder)
                    && is_alive(*holder)
                {
                    return Err(format!("{entry:?} is reserved for {holder}"));
                }
                let created = |inode: Option<InodeId>| self.oracle.created.get(&inode?).copied();
                if let (Some(old), Some(new)) =
                    (created(names.get(&entry)), created(published.clone().ok()))
                    && new < old
                {
                    return Err(format!("a version of {new} has replaced one of {old}"));
                }
                names.reserved.retain(|_, holder| Some(*holder) != writer);
                names.make_way(&entry, replace)?;
                let inode = published?;
                names.enter(&entry, inode)?;
                if names.places(inode).len() > 1 {
                    self.oracle.created.remove(&inode); // each name has a time of its own
                }
                Ok(())
            }
            OnNames::AddsName {
                source,
                entry,
                file,
                over,
            } => {
                self.oracle.created.remove(&file); // each name has a time of its own
                if over.is_some() {
                    let holder = names.reserved.get(&entry).copied();
                    if over != names.get(&entry).or(holder) {
                        return Err(format!("{entry:?} did not belong to {over:?}"));
                    }
                    names.make_way(&entry, Replace::Files)?;
                }
                names.hard_link(&source, &entry, file)
            }
            OnNames::Reserves { entry, writer } => {
                names.reserved.retain(|_, holder| *holder != writer);
                let holder = names.reserved.insert(entry.clone(), writer);
                match (names.get(&entry), holder.filter(|holder| is_alive(*holder))) {
                    (None, None) => Ok(()),
                    other => Err(format!("{entry:?} is reserved and was {other:?}")),
                }
            }
            OnNames::LeavesDirectory { entry } => names.remove_directory(&entry),
            OnNames::EntersDirectory { entry } => {
                let dir = published?;
                if names.get(&entry) == Some(dir) {
                    return Ok(());
                }
                names.make_directory(&entry, dir)
            }
            OnNames::Leaves { entry, expected } => {
                let inode = names.leave(&entry)?;
                if inode.is_directory() || expected.is_some_and(|expected| expected != inode) {
                    return Err(format!("{inode} was unlinked"));
                }
                Ok(())
            }
            OnNames::Renames {
                source,
                target,
                replace,
            } => {
                if source != target {
                    for inode in [names.get(&source), names.get(&target)].iter().flatten() {
                        match names.places(*inode).len() {
                            // After a step back of the date, the time depends on the old versions.
                            1 if clock.now == clock.log_time => {
                                self.oracle.created.insert(*inode, clock.now)
                            }
                            _ => self.oracle.created.remove(inode),
                        };
                    }
                }
                names.rename(&source, &target, replace)
            }
        }
    }

    /// Refusals that the names must bear out. `NotFound` of what needs another inode as well may be
    /// about that.
    fn see_refusal(&self, effect: &OnNames, refusal: &Refusal) -> Result<(), String> {
        let names = &self.oracle.names;
        let exists = |entry: &EntryName| names.get(entry).is_some();
        let taken = |entry: &EntryName| exists(entry) || names.reserved.contains_key(entry);
        let (source, target, exchange, alone) = match effect {
            OnNames::Nothing => return Ok(()),
            OnNames::Enters { entry, alone, .. } => (None, Some(entry), false, *alone),
            OnNames::AddsName { source, entry, .. } => (Some(source), Some(entry), false, true),
            OnNames::Reserves { entry, .. } => (None, Some(entry), false, false),
            OnNames::EntersDirectory { entry, .. } => (None, Some(entry), false, true),
            OnNames::LeavesDirectory { entry } | OnNames::Leaves { entry, .. } => {
                (Some(entry), None, false, true)
            }
            OnNames::Renames {
                source,
                target,
                replace,
            } => {
                let exchange = *replace == Replace::Exchange;
                (Some(source), Some(target), exchange, true)
            }
        };
        if *refusal == Refusal::Exists && !target.is_some_and(taken) {
            return Err("nothing has the name".into());
        }
        if let (Refusal::NotEmpty, OnNames::LeavesDirectory { entry }) = (refusal, effect)
            && let Some(dir) = names.get(entry)
            && names.attached(dir).is_some_and(|it| it.entries.is_empty())
            && names.reserved.keys().all(|it| it.dir != dir)
            && self
                .oracle
                .drafts
                .values()
                .all(|it| it.terms.place.dir != dir)
        {
            return Err("the directory is empty".into());
        }
        if *refusal == Refusal::NotFound {
            let attached = target.is_some_and(|target| names.attached(target.dir).is_some());
            if source.is_some_and(exists) && !exchange && (attached || target.is_none()) {
                return Err("the name exists".into());
            }
            if source.is_none() && attached && alone {
                return Err("the directory exists".into());
            }
        }
        Ok(())
    }
}
