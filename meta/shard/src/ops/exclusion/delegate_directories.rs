//! Delegates the directories that no other client uses (ADR 85).

use eggs_proto::shard::{DelegateDirectories, DelegatedDirectory};
use eggs_proto::{DELEGATION_DIRECTORIES_MAX, DELEGATION_MS, InvalidArgument};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::{OpResult, split_refusal};
use crate::state::{DelegationRecord, ShardState};

impl Operation for DelegateDirectories {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Vec<DelegatedDirectory>> {
        if self.directories.len() > DELEGATION_DIRECTORIES_MAX {
            return Err(InvalidArgument::List.into());
        }
        let (holder, deadline, mut delegated) =
            (self.holder, state.steady.plus_ms(DELEGATION_MS), Vec::new());
        for dir in self.directories {
            let read = state.read();
            let Ok(record) = split_refusal(read.directory(dir))? else {
                continue;
            };
            let drafts = read.drafts(dir)?;
            let mut users = drafts
                .iter()
                .map(|it| it.owner)
                .chain(read.delegate(dir, state.steady)?);
            if record.check_attached().is_err() || users.any(|client| client != holder) {
                continue;
            }
            let is_in_use = record.reserved + record.placeholders > 0 || !drafts.is_empty();
            delegated.push(DelegatedDirectory {
                dir,
                has_reservations: record.reserved > 0,
                is_removable: !record.is_coordinated
                    && !is_in_use
                    && read.catalog(dir)?.snapshots.is_empty(),
            });
            state.put_delegation(dir, Some(DelegationRecord { holder, deadline }));
        }
        Ok(delegated)
    }
}
