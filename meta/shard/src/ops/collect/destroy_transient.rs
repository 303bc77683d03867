//! Destroys an expired transient file. Each request removes a limited number of extents, from the
//! end, so that the rest stays contiguous. The last request removes the inode. A repeat succeeds.
//!
//! A draft is not destroyed: it ends as its terms say.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{DestroyTransient, DraftEnding, DraftTerms, JobProgress};
use eggs_proto::{InodeId, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{FileContent, FileLifecycle, FileRecord};
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

/// The largest number of extents per request.
const EXTENTS_MAX: usize = 64;

impl Operation for DestroyTransient {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<JobProgress> {
        let mut file = match state.read().file(self.file) {
            Err(OpError::Refused(Refusal::NotFound)) => {
                return Ok(JobProgress { finished: true });
            }
            other => other?,
        };
        let FileLifecycle::Transient(transient) = &mut file.lifecycle else {
            return Err(Refusal::NotTransient.into());
        };
        if transient.draft.is_some() && transient.cookie.is_none() {
            return Err(Refusal::NeedsCoordinator.into());
        }
        if state.steady < transient.deadline && !planted(Bug::DestroyWithoutDeadline) {
            return Err(Refusal::Changed.into()); // the client has extended the deadline meanwhile
        }
        if let Some(terms) = transient.draft.take()
            && !planted(Bug::DraftDestroyed)
        {
            return end_draft(state, self.file, file, &terms);
        }
        transient.cookie = None;
        state.free_reserved(self.file, transient)?;
        let finished = destroy_tail(state, self.file, &mut file)?;
        if finished {
            state.remove_inode(self.file)?;
        } else {
            state.put_file(self.file, file)?;
        }
        Ok(JobProgress { finished })
    }
}

/// Ends a draft whose owner is silent. The job is not finished if the draft is abandoned now.
fn end_draft(
    state: &mut ShardState<'_>,
    id: InodeId,
    mut file: FileRecord,
    terms: &DraftTerms,
) -> OpResult<JobProgress> {
    let ending = match terms.at_deadline {
        DraftEnding::Show if state.draft_obstacle(id, terms)?.is_none() => DraftEnding::Show,
        DraftEnding::Show | DraftEnding::SetAside => DraftEnding::SetAside,
    };
    // The content appears only now. A program that has set the time has made the two differ.
    if ending == DraftEnding::Show && file.attributes.mtime == file.attributes.ctime {
        (file.attributes.mtime, file.attributes.ctime) = (state.now.into(), state.now.into());
    }
    let ended = state.end_draft(id, file, terms, ending)?;
    Ok(JobProgress {
        finished: ended.away != Some(id),
    })
}

/// Removes the last extents. Returns true if none is left.
fn destroy_tail(state: &mut ShardState<'_>, id: InodeId, file: &mut FileRecord) -> OpResult<bool> {
    let tail = state.read().extents_until(id, u64::MAX, EXTENTS_MAX)?;
    let mut left = file.size();
    let mut left_on_disks = file.physical_bytes();
    let mut left_pending = 0;
    for record in &tail {
        state.release_extent(id, record)?;
        left = record.extent.offset;
        left_on_disks = left_on_disks.saturating_sub(record.extent.physical_bytes());
        left_pending += u32::from(!record.extent.is_certified());
    }
    if let FileLifecycle::Transient(transient) = &mut file.lifecycle {
        transient.pending_extents = transient.pending_extents.saturating_sub(left_pending);
    }
    if let FileContent::Extents {
        size,
        physical_bytes,
    } = &mut file.content
    {
        *size = left;
        *physical_bytes = left_on_disks;
    }
    Ok(tail.len() < EXTENTS_MAX)
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{AbortTransient, NewTransient};

    use super::*;
    use crate::testing::{Bench, EXTENT_SIZE, proofs};

    #[test]
    fn all_blocks_go_to_the_garbage_a_bounded_number_at_a_time() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        let mut blocks = 0;
        for n in 0..130 {
            let placed = bench
                .add_extent(NewTransient { file, cookie }, n * EXTENT_SIZE)
                .unwrap();
            if n % 2 == 0 {
                let proofs = proofs(&placed, 6);
                bench
                    .certify(NewTransient { file, cookie }, n * EXTENT_SIZE, proofs)
                    .unwrap();
            }
            blocks += placed.len() as u64;
        }
        bench.change(AbortTransient { file, cookie }).unwrap();
        assert_eq!(bench.destroy(file), Ok(3));
        let usage = bench.usage();
        assert_eq!(usage.garbage_blocks, blocks);
        assert_eq!((usage.bytes, usage.physical_bytes), (0, 0));
        assert_eq!(bench.destroy(file), Ok(1));
    }

    #[test]
    fn published_file_is_never_destroyed() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        assert_eq!(bench.destroy(file), Err(Refusal::NotTransient));
    }
}
