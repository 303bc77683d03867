//! Decides whether a change fits into all quotas that it adds to.

use std::time::Duration;

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{GetTreeTotals, LookupName, Replace, ShardQuery, ShardReply, StatInode};
use eggs_proto::tree::TreeTotals;
use eggs_proto::{InodeId, Quota, QuotaCharge, QuotaRule, QuotaUse, Refusal};

use super::view::QuotaView;

/// A change that adds to quotas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaDemand {
    /// It adds new files or directories.
    Adds {
        dir: InodeId,
        charge: QuotaCharge,
        /// Whether it may use the overdraft.
        rule: QuotaRule,
    },
    /// It gives a file one more name. Each name counts.
    Links {
        /// A name that the file has.
        source: EntryName,
        /// The directory of the new name.
        dir: InodeId,
    },
    /// It moves a file or a tree. Only quotas of one of both directories count.
    Moves {
        source: EntryName,
        target: EntryName,
        /// Whether both names change places.
        replace: Replace,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaVerdict {
    /// All quotas have room for the change.
    Fits,
    /// A quota has no room for the change.
    Exceeds,
}

/// Checks one change.
///
/// The check never refuses for want of knowledge. If a shard does not answer, the caller accepts
/// the change.
#[derive(Debug)]
pub struct QuotaCheck {
    demand: QuotaDemand,
    /// Answers about the names of a move.
    answers: Vec<(ShardQuery, Result<ShardReply, Refusal>)>,
}

impl QuotaDemand {
    /// The demand of a transaction; `None` if it adds nothing.
    pub fn of_transaction(operation: &CdcOperation) -> Option<Self> {
        match operation {
            CdcOperation::MakeDirectory { entry, .. }
            | CdcOperation::UndeleteDirectory { entry, .. } => Some(Self::Adds {
                dir: entry.dir,
                charge: QuotaCharge {
                    bytes: 0,
                    files: 1,
                    old_bytes: 0,
                },
                rule: QuotaRule::Strict,
            }),
            CdcOperation::Rename {
                source,
                target,
                replace,
            } => (source.dir != target.dir).then(|| Self::Moves {
                source: source.clone(),
                target: target.clone(),
                replace: *replace,
            }),
            CdcOperation::Link { source, target, .. } => Some(Self::Links {
                source: source.clone(),
                dir: target.dir,
            }),
            CdcOperation::RemoveDirectory { .. } | CdcOperation::SetAside { .. } => None,
        }
    }
}

impl QuotaCheck {
    pub const fn new(demand: QuotaDemand) -> Self {
        Self {
            demand,
            answers: Vec::new(),
        }
    }

    /// The directory whose quotas alone decide; `None` for a link or a move.
    pub(super) const fn dir(&self) -> Option<InodeId> {
        match &self.demand {
            QuotaDemand::Adds { dir, .. } => Some(*dir),
            QuotaDemand::Links { .. } | QuotaDemand::Moves { .. } => None,
        }
    }

    /// Returns the verdict, or a query whose answer [`Self::record_answer`] expects. `since` is the
    /// same in all steps of a check, as in [`QuotaView::quotas_above`].
    pub fn evaluate(
        &self,
        view: &QuotaView,
        quotas: &[Quota],
        since: Duration,
    ) -> Result<QuotaVerdict, ShardQuery> {
        if quotas.is_empty() {
            return Ok(QuotaVerdict::Fits);
        }
        match &self.demand {
            QuotaDemand::Adds { dir, charge, rule } => {
                let mut above = view.quotas_above(quotas, *dir, since)?;
                if *rule == QuotaRule::Accepted {
                    above = above.into_iter().map(QuotaUse::with_overdraft).collect();
                }
                Ok(check_quotas(&above, &[], *charge))
            }
            QuotaDemand::Links { source, dir } => match view.quotas_above(quotas, *dir, since)? {
                above if above.is_empty() => Ok(QuotaVerdict::Fits),
                above => Ok(check_quotas(&above, &[], self.charge_of(source)?)),
            },
            QuotaDemand::Moves {
                source,
                target,
                replace,
            } => {
                let left = view.quotas_above(quotas, source.dir, since)?;
                let entered = view.quotas_above(quotas, target.dir, since)?;
                let is_same = |a: &QuotaUse, b: &QuotaUse| a.quota.dir == b.quota.dir;
                let enters = |from: &[QuotaUse], to: &[QuotaUse]| {
                    to.iter()
                        .any(|to| !from.iter().any(|from| is_same(from, to)))
                };
                if enters(&left, &entered)
                    && check_quotas(&entered, &left, self.charge_of(source)?)
                        == QuotaVerdict::Exceeds
                {
                    return Ok(QuotaVerdict::Exceeds);
                }
                match replace {
                    Replace::Exchange if enters(&entered, &left) => {
                        Ok(check_quotas(&left, &entered, self.charge_of(target)?))
                    }
                    Replace::Exchange | Replace::Never | Replace::Files => Ok(QuotaVerdict::Fits),
                }
            }
        }
    }

    /// Notes the answer to a query.
    pub fn record_answer(
        &mut self,
        view: &mut QuotaView,
        query: ShardQuery,
        answer: Result<ShardReply, Refusal>,
        now: Duration,
    ) {
        view.record_answer(&query, &answer, now);
        self.answers.push((query, answer));
    }

    /// What the inode of a name counts. Nothing if the name does not exist: then the move fails.
    fn charge_of(&self, entry: &EntryName) -> Result<QuotaCharge, ShardQuery> {
        let lookup = ShardQuery::Lookup(LookupName {
            dir: entry.dir,
            name: entry.name.clone(),
        });
        let Some(ShardReply::Dentry(dentry)) = self.answer_to(lookup)? else {
            return Ok(QuotaCharge::default());
        };
        let inode = dentry.inode;
        if !inode.is_directory() {
            let bytes = match self.answer_to(ShardQuery::Stat(StatInode { inode }))? {
                Some(ShardReply::Attributes(found)) => u128::from(found.size),
                Some(_) | None => 0,
            };
            return Ok(QuotaCharge {
                bytes,
                files: 1,
                old_bytes: 0,
            });
        }
        let totals = match self.answer_to(ShardQuery::Tree(GetTreeTotals { dir: inode }))? {
            Some(ShardReply::Tree(totals)) => *totals,
            Some(_) | None => TreeTotals::default(),
        };
        let below = QuotaCharge::from(totals.current);
        Ok(QuotaCharge {
            bytes: below.bytes,
            files: below.files.saturating_add(1),
            old_bytes: totals.old.bytes,
        })
    }

    /// The answer to a query; `None` if the shard refused it.
    fn answer_to(&self, query: ShardQuery) -> Result<Option<&ShardReply>, ShardQuery> {
        match self.answers.iter().find(|(asked, _)| *asked == query) {
            Some((_, answer)) => Ok(answer.as_ref().ok()),
            None => Err(query),
        }
    }
}

/// Judges the quotas of `entered` that are not in `left`.
fn check_quotas(entered: &[QuotaUse], left: &[QuotaUse], charge: QuotaCharge) -> QuotaVerdict {
    let is_left = |quota: &QuotaUse| left.iter().any(|left| left.quota.dir == quota.quota.dir);
    let mut entered = entered.iter().filter(|quota| !is_left(quota));
    if entered.all(|quota| quota.has_room(charge)) {
        QuotaVerdict::Fits
    } else {
        QuotaVerdict::Exceeds
    }
}
