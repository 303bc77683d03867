//! The leader adds events to the log of events.

use eggs_proto::{InvalidArgument, Refusal};

use crate::events::{self, NEW_EVENTS_MAX, NewEvent, NotedCondition};
use crate::tables::{self, NOTED};
use crate::transaction::{CommandError, Transaction};

/// Appends the events. Skips an event whose conditions are noted already: a leader may propose it
/// twice, and so may two leaders.
pub(crate) fn note_events(
    tx: &mut Transaction<'_>,
    new: Vec<NewEvent>,
) -> Result<(), CommandError> {
    if new.len() > NEW_EVENTS_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    for NewEvent { event, conditions } in new {
        let mut is_new = conditions.is_empty();
        for (subject, condition) in conditions {
            is_new |= tables::get::<_, NotedCondition>(tx.store, NOTED, subject)? != condition;
            match condition {
                Some(condition) => tables::put(tx.store, NOTED, subject, &condition),
                None => tables::remove(tx.store, NOTED, subject),
            }
        }
        if is_new {
            events::append_event(tx, event)?;
        }
    }
    Ok(())
}
