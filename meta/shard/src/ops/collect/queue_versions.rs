//! Fills the queues of a directory's old versions. A repeat continues, or succeeds without effect.

use eggs_proto::Refusal;
use eggs_proto::shard::{JobProgress, QueueVersions};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

/// Most old versions that one request queues.
const VERSIONS_MAX: usize = if cfg!(test) { 2 } else { 1024 };

impl Operation for QueueVersions {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<JobProgress> {
        if state.read().directory(self.dir)?.versions == 0 {
            return Err(Refusal::NoVersion.into());
        }
        let finished = state.fill_queues(self.dir, VERSIONS_MAX)?;
        Ok(JobProgress { finished })
    }
}

#[cfg(test)]
mod tests {
    use eggs_machine::Store as _;
    use eggs_proto::fsck::FixStep;
    use eggs_proto::shard::{
        BeginCollect, CollectVersion, ListQueuedVersions, ShardChange, ShardQuery, ShardReply,
        UnlinkFile, VersionPage, VersionQueue,
    };
    use eggs_proto::{ShardId, Time};

    use super::*;
    use crate::invariants::check;
    use crate::keys;
    use crate::state::{KeyRange, queue_row_of};
    use crate::testing::{Bench, ROOT, name};

    fn remove_files(bench: &mut Bench, names: &str) {
        for text in names.chars().map(String::from) {
            bench.create_file(&text);
            bench.wait_ms(5);
            bench.change(UnlinkFile::new(ROOT, name(&text))).unwrap();
        }
    }

    fn fill(bench: &mut Bench) -> bool {
        let reply = bench.serve(QueueVersions { dir: ROOT }).unwrap();
        JobProgress::try_from(reply).unwrap().finished
    }

    /// The names in a queue, read in pages of two.
    fn queued(bench: &Bench, queue: VersionQueue) -> Result<String, Refusal> {
        let (mut names, mut from, mut after) = (String::new(), Time(0), None);
        loop {
            let (dir, limit) = (ROOT, 2);
            let query = ShardQuery::QueuedVersions(ListQueuedVersions {
                dir,
                queue,
                from,
                after,
                limit,
            });
            let ShardReply::Versions(VersionPage { versions, more }) = bench.query(&query)? else {
                panic!("no versions");
            };
            names.extend(versions.iter().map(|it| it.key.name.to_string()));
            let Some(last) = versions.last().filter(|_| more) else {
                return Ok(names);
            };
            (from, after) = (VersionQueue::place_of(last).1, Some(last.key.clone()));
        }
    }

    #[test]
    fn queues_have_the_order_of_removal_and_end_with_the_last_old_version() {
        let mut bench = Bench::new();
        remove_files(&mut bench, "edcba");
        assert!(!fill(&mut bench));
        assert_eq!(queued(&bench, VersionQueue::Kept), Err(Refusal::NotFound));
        remove_files(&mut bench, "xe");
        while !fill(&mut bench) {}
        remove_files(&mut bench, "f");
        let all = bench.versions(ROOT);
        let purged = all.iter().find(|it| it.key.name == name("c")).unwrap();
        let (dir, key, inode) = (ROOT, purged.key.clone(), purged.inode);
        bench.serve(BeginCollect { dir, key, inode }).unwrap();
        assert_eq!(queued(&bench, VersionQueue::Kept).unwrap(), "edbaxef");
        assert_eq!(queued(&bench, VersionQueue::Ending).unwrap(), "c");
        for old in all {
            let (key, inode) = (old.key, old.inode);
            bench.serve(CollectVersion { dir, key, inode }).unwrap();
        }
        let left = KeyRange::all(keys::NAMES).read_rows(&bench.store, 1, |_, _| Ok(()));
        assert_eq!(left.unwrap(), []);
    }

    #[test]
    fn fsck_restores_a_lost_row_of_a_queue() {
        let mut bench = Bench::new();
        remove_files(&mut bench, "ab");
        assert!(fill(&mut bench));
        let lost = queue_row_of(ROOT, &bench.versions(ROOT)[0]);
        bench.store.delete(keys::NAMES, &lost);
        let mut findings = check(ShardId(0), &bench.store).unwrap();
        let Some(FixStep::Shard(fix)) = findings.pop().unwrap().fix.pop() else {
            panic!("no fix");
        };
        bench.serve(ShardChange::Fix(fix)).unwrap();
        assert_eq!(queued(&bench, VersionQueue::Kept).unwrap(), "ab");
    }
}
