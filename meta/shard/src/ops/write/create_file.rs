//! Creates and publishes a file with inline content in one step.

use eggs_proto::shard::{CreateFile, NewDentry};
use eggs_proto::{Extent, ExtentBody, InodeId, InodeKind, Time};

use super::add_inline::check_size;
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{
    CachedAttributes, ExtentRecord, FileContent, FileLifecycle, FileRecord, InodeRecord,
    WHOLE_BYTES_MAX,
};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for CreateFile {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        let inode = state.fresh_inode(InodeKind::File);
        let attributes = state.inherit_attributes(inode, self.attributes, &dir)?;
        let record = FileRecord {
            cache_owner: Some(dir.cache_owner(&self.name)),
            ..FileRecord::new(
                attributes,
                store_content(state, inode, self.content)?,
                FileLifecycle::NAMED,
            )
        };
        let cached = CachedAttributes::from_file(&record);
        state.put_fresh_inode(inode, &InodeRecord::File(record))?;
        dir.replace_existing(state, &self.name, self.replace)?;
        dir.enter_with_cached(state, &self.name, inode, Some(cached))?;
        dir.close(state)?;
        Ok(NewDentry {
            inode,
            created: state.name_time,
        })
    }
}

/// Stores small content in the inode record, and larger content as an extent.
fn store_content(
    state: &mut ShardState<'_>,
    file: InodeId,
    content: Vec<u8>,
) -> OpResult<FileContent> {
    if content.len() <= WHOLE_BYTES_MAX {
        return Ok(FileContent::Whole(content));
    }
    check_size(content.len())?;
    let size = content.len() as u64;
    let extent = Extent::whole(0, size, ExtentBody::Inline(content));
    let record = ExtentRecord {
        extent,
        write_expiry: Time(0),
        group: None,
    };
    state.put_fresh_extent(file, &record)?;
    Ok(FileContent::Extents {
        size,
        physical_bytes: 0,
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{CreateFile, DetachDirectory, Replace, SettleDirectory};
    use eggs_proto::{ExtentProblem, INLINE_BYTES_MAX, Refusal, TransactionId};

    use super::*;
    use crate::keys::EXTENTS;
    use crate::testing::{Answer, Bench, NEW, ROOT, name};

    fn create(bench: &mut Bench, text: &str, bytes: usize) -> Answer {
        bench.change(CreateFile {
            dir: ROOT,
            name: name(text),
            replace: Replace::Never,
            attributes: NEW,
            content: vec![3; bytes],
        })
    }

    #[test]
    fn a_file_is_made_whole_in_one_step() {
        let mut bench = Bench::new();
        assert!(create(&mut bench, "empty", 0).is_ok());
        let rows = |bench: &Bench| {
            let all = bench.store.iter();
            all.filter(|(table, ..)| *table == EXTENTS).count()
        };
        let sizes = [1, WHOLE_BYTES_MAX, WHOLE_BYTES_MAX + 1, INLINE_BYTES_MAX];
        for (bytes, rows_then) in sizes.into_iter().zip([0, 0, 1, 2]) {
            let text = format!("of {bytes}");
            assert!(create(&mut bench, &text, bytes).is_ok());
            let file = bench.lookup(ROOT, &text).unwrap();
            let extents = bench.extents(file);
            assert_eq!(extents.len(), 1, "{bytes}");
            assert_eq!(extents[0].body, ExtentBody::Inline(vec![3; bytes]));
            assert_eq!(bench.stat(file).unwrap().size, bytes as u64);
            assert_eq!(rows(&bench), rows_then, "{bytes}");
        }
        let large = create(&mut bench, "large", INLINE_BYTES_MAX + 1);
        let refused = Refusal::BadExtent(ExtentProblem::InlineTooLarge);
        assert_eq!(large, Err(refused));
        assert_eq!(create(&mut bench, "empty", 1), Err(Refusal::Exists));
        let usage = bench.usage();
        let bytes: usize = sizes.iter().sum();
        assert_eq!((usage.files, usage.bytes), (5, bytes as u64));
    }

    #[test]
    fn a_directory_that_is_being_removed_gets_no_entries() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let transaction = TransactionId(5);
        bench
            .serve(DetachDirectory {
                dir,
                transaction,
                condition: None,
            })
            .unwrap();
        let locked = bench.create_file_as(dir, "f", Replace::Never);
        assert_eq!(locked, Err(Refusal::Locked));
        bench
            .serve(SettleDirectory {
                dir,
                outcome: eggs_proto::shard::DirectoryOutcome::Removed,
                transaction,
            })
            .unwrap();
        let gone = bench.create_file_as(dir, "f", Replace::Never);
        assert_eq!(gone, Err(Refusal::NotFound));
    }
}
