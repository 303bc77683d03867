//! Lists transient files by deadline.

use crate::query::{Query, QueryContext};
use eggs_machine::Fault;
use eggs_proto::InodeId;
use eggs_proto::shard::{TransientInfo, TransientPage, VisitTransients};

use super::page::ReplyPage;
use crate::keys;
use crate::records::{FileLifecycle, InodeRecord};
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, StateReader, visit_range};

/// Approximate size of an entry without its note, in bytes.
const ENTRY_BYTES: usize = 40;

impl Query for VisitTransients {
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { after, limit } = *self;
        let from = match after {
            None => Vec::new(),
            Some((deadline, file)) => keys::after(&keys::transient(deadline, file)),
        };
        let mut page = ReplyPage::new(limit);
        let range = KeyRange::starting_at(keys::TRANSIENTS, from);
        visit_range(read.store, &range, |key, _| {
            let (_, file) = keys::parse_transient(key)?;
            let info = describe_transient(read, file)?;
            let name = info.draft.as_ref().map(|place| place.name.as_bytes().len());
            let bytes = ENTRY_BYTES + info.note.len() + name.unwrap_or(0);
            Ok::<_, OpError>(page.add_entry(info, bytes))
        })?;
        Ok(TransientPage {
            transients: page.entries,
            more: page.more,
            now: context.now,
        })
    }
}

fn describe_transient(read: StateReader<'_>, id: InodeId) -> Result<TransientInfo, Fault> {
    let damaged = || Fault::Damaged(format!("the deadline of {id} has no transient file"));
    let Some(InodeRecord::File(file)) = read.inode(id)? else {
        return Err(damaged());
    };
    let size = file.size();
    let FileLifecycle::Transient(transient) = file.lifecycle else {
        return Err(damaged());
    };
    Ok(TransientInfo {
        file: id,
        deadline: transient.deadline,
        size,
        note: transient.note,
        draft: transient.draft.map(|terms| terms.place),
    })
}
