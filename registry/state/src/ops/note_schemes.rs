//! A process reports the erasure schemes that its shards used recently.

use eggs_proto::registry::{ReplaceSchemes, ReportSchemes, SCHEMES_MAX};
use eggs_proto::{InvalidArgument, Refusal};

use crate::record::SchemeRecord;
use crate::tables::{self, SCHEMES};
use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{SCHEME_KEPT_MS, schemes};

/// Notes the schemes and drops expired ones. An empty report drops none, so an idle cluster keeps
/// its schemes.
impl ApplyRequest for ReportSchemes {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { node, in_use } = self;
        tx.require_node(node)?;
        if in_use.len() > SCHEMES_MAX || !in_use.iter().all(|used| used.scheme.is_valid()) {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        if in_use.is_empty() {
            return Ok(());
        }
        let now = tx.now;
        for used in in_use {
            tables::put(tx.store, SCHEMES, used, &SchemeRecord { last_used: now });
        }
        for (used, record) in schemes::list(tx.store)? {
            if now > record.last_used.plus_ms(SCHEME_KEPT_MS) {
                tables::remove(tx.store, SCHEMES, used);
            }
        }
        Ok(())
    }
}

/// Notes the schemes and drops all others. An operator who mends the policy of a small cluster then
/// sees no finding about the scheme that did not fit.
impl ApplyRequest for ReplaceSchemes {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        self.0.clone().apply(tx)?;
        let in_use = self.0.in_use;
        for (used, _) in schemes::list(tx.store)? {
            if !in_use.is_empty() && !in_use.contains(&used) {
                tables::remove(tx.store, SCHEMES, used);
            }
        }
        Ok(())
    }
}
