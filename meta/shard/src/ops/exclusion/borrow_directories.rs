//! Lends the directories that no other client uses (ADR 85).

use eggs_proto::shard::{BorrowDirectories, BorrowedDirectory};
use eggs_proto::{InvalidArgument, LOAN_DIRECTORIES_MAX, LOAN_MS};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::result::split_refusal;
use crate::state::{LoanRecord, ShardState};

impl Operation for BorrowDirectories {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Vec<BorrowedDirectory>> {
        if self.directories.len() > LOAN_DIRECTORIES_MAX {
            return Err(InvalidArgument::List.into());
        }
        let (holder, deadline, mut lent) = (self.holder, state.steady.plus_ms(LOAN_MS), Vec::new());
        for dir in self.directories {
            let read = state.read();
            let Ok(record) = split_refusal(read.directory(dir))? else {
                continue;
            };
            let drafts = read.drafts(dir)?;
            let mut users = drafts
                .iter()
                .map(|it| it.owner)
                .chain(read.borrower(dir, state.steady)?);
            if record.check_attached().is_err() || users.any(|client| client != holder) {
                continue;
            }
            let is_in_use = record.reserved + record.placeholders > 0 || !drafts.is_empty();
            lent.push(BorrowedDirectory {
                dir,
                has_reservations: record.reserved > 0,
                is_removable: !record.is_coordinated
                    && !is_in_use
                    && read.catalog(dir)?.snapshots.is_empty(),
            });
            state.put_loan(dir, Some(LoanRecord { holder, deadline }));
        }
        Ok(lent)
    }
}
