//! Generates commits, drafts and locks.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    AbandonedStep, CommitContent, ContentChange, CreateTransient, DelegateDirectories,
    DelegatedAction, DelegatedChange, DelegationBatch, DelegationStage, DestroyTransient,
    DraftAccess, DraftEnding, DraftTerms, EndDraft, ExtentProofs, FinishedFile, KeepOld,
    LastContent, LockKind, LockRange, LockSpace, MakeSubdirectory, MoveFile, NewContent,
    NewTransient, PageEdit, PreallocateExtents, RemoveSubdirectory, RenewDraft, Replace, SaveDraft,
    SetLocks, SettleAbandoned, ShardChange as C, ShardQuery, ShardReply, TraceAncestors,
    TransientInfo, TransientPage, VisitTransients, WatchFiles,
};
use eggs_proto::{ContentStamp, Cookie, InodeId, PAGE_BYTES, QuotaRule, ShardId};

use super::generator::{ChangeGenerator, dir_of};
use crate::draft_terms;
use crate::testing::{Bench, NEW};

const FOREIGN: InodeId = InodeId::new(eggs_proto::InodeKind::Directory, ShardId(1), 1);

impl ChangeGenerator {
    /// Most delegations end soon, because they keep all other changes out of their directory.
    fn delegation_batch(&mut self, bench: &Bench, dir: InodeId) -> C {
        let (name, target) = (self.place().name, self.place().name);
        let (holder, directories) = (self.below(2), vec![dir]);
        if self.below(6) == 0 {
            return DelegateDirectories {
                holder,
                directories,
            }
            .into();
        }
        let action = match self.below(7) {
            2 => DelegatedAction::MakeDirectory {
                name,
                reserved: self.file(),
                attributes: NEW,
            },
            3 => DelegatedAction::RemoveDirectory {
                inode: self.known(bench, dir, &name),
                name,
            },
            4 => DelegatedAction::SetAttributes(Default::default()),
            0 => DelegatedAction::Unlink { name },
            1 => DelegatedAction::Rename {
                source: name,
                target,
                inode: self.file().file,
            },
            _ => {
                let (content, ctime) = (self.new_content(bench), eggs_proto::FileTime(1));
                let file = FinishedFile {
                    content,
                    attributes: NEW,
                    ctime,
                };
                DelegatedAction::Publish {
                    name,
                    file: file.into(),
                }
            }
        };
        let stage =
            [DelegationStage::Continue, DelegationStage::End][self.below(7).min(1) as usize];
        let time = eggs_proto::FileTime(1);
        C::Delegation(DelegationBatch {
            holder,
            changes: Vec::from_iter((self.below(3) > 0).then_some(DelegatedChange {
                dir,
                time,
                action,
            })),
            directories,
            stage,
        })
    }

    /// A transaction within the shard, or one of the requests around those.
    fn local_change(&mut self, bench: &Bench, entry: EntryName) -> C {
        let dir = self.known(bench, entry.dir, &entry.name);
        match self.below(12) {
            0 => MakeSubdirectory {
                entry,
                attributes: NEW,
                reserved: None,
            }
            .into(),
            1 => TraceAncestors { dir: entry.dir }.into(),
            2 => PreallocateExtents {
                dir: entry.dir,
                extent: crate::testing::new_extent(),
                count: self.below(3) as u8,
            }
            .into(),
            3..8 => RemoveSubdirectory {
                entry,
                dir,
                condition: None,
            }
            .into(),
            _ => MoveFile {
                source: entry,
                target: match self.below(2) {
                    0 => EntryName::new(dir_of(1), self.name()),
                    _ => self.place(),
                },
                replace: Replace::Files,
            }
            .into(),
        }
    }

    pub(super) fn version_change(&mut self, bench: &Bench) -> C {
        let place = self.place();
        let named = self.known(bench, InodeId::ROOT, &place.name);
        let (file, cookie, known) = self.draft(bench);
        let terms = DraftTerms {
            owner: self.below(2),
            place: place.clone(),
            replaces: (self.below(2) == 0).then_some(named),
            at_deadline: self.ending(),
        };
        let is_away = known
            .as_ref()
            .is_some_and(|terms| terms.place.dir == FOREIGN);
        let settles = is_away && self.below(3) == 0;
        match if settles { 13 } else { self.below(25) } {
            21.. => self.local_change(bench, place),
            20 => self.delegation_batch(bench, place.dir),
            16..=19 => C::CreateTransient(CreateTransient {
                dir: place.dir,
                attributes: NEW,
                note: String::new(),
            }),
            0..=4 => self.commit(bench, named, None, place),
            5..=6 => self.commit(bench, file, Some(cookie), place),
            7..=9 => {
                let NewTransient { file, cookie } = self.file();
                let content = self.new_content(bench);
                C::SaveDraft(SaveDraft {
                    file,
                    cookie,
                    content,
                    attributes: NEW,
                    ctime: None,
                    terms,
                    quota: QuotaRule::Strict,
                })
            }
            10 => C::RenewDraft(RenewDraft {
                file,
                cookie,
                terms,
            }),
            11 => C::EndDraft(EndDraft {
                file,
                cookie,
                ending: self.ending(),
                new_name: known
                    .filter(|terms| terms.replaces.is_none())
                    .map(|terms| terms.place),
                is_unrecalled: self.below(2) == 0,
            }),
            12 => C::DestroyTransient(DestroyTransient { file }),
            13 if !is_away => C::WatchFiles(WatchFiles {
                files: vec![(FOREIGN, named)],
            }),
            13 => C::SettleAbandoned(SettleAbandoned {
                file,
                place: known.map_or(place, |terms| terms.place),
                step: [
                    AbandonedStep::Check,
                    AbandonedStep::Adopt,
                    AbandonedStep::Expire,
                ][self.below(3) as usize],
            }),
            _ => C::SetLocks(SetLocks {
                file: named,
                client: self.below(2),
                continues: self.below(4) == 0,
                locks: (0..self.below(3)).map(|_| self.range()).collect(),
            }),
        }
    }

    fn commit(
        &mut self,
        bench: &Bench,
        file: InodeId,
        cookie: Option<Cookie>,
        place: EntryName,
    ) -> C {
        let base = self.stamp(bench, file);
        let page = PAGE_BYTES as u64;
        let change = match self.below(4) {
            0 => match self.content() {
                bytes if bytes.len() % 2 == 0 => ContentChange::Append(bytes),
                bytes => ContentChange::AppendTo { base, bytes },
            },
            1 => ContentChange::Extend {
                base,
                start: (base.size / page).saturating_sub(self.below(3)) * page,
                content: self.new_content(bench),
            },
            2 => {
                let content = self.new_content(bench);
                let bytes = match &content.last {
                    LastContent::Inline(bytes) => bytes.len() as u64,
                    LastContent::Proofs(_) | LastContent::Preallocated(_) => {
                        bench.stat(content.file).map_or(0, |stat| stat.size)
                    }
                };
                let (start, gap) = (self.below(3) * page, self.below(3) * page);
                let first = start..start + (bytes / page).min(self.below(3)) * page;
                let second = first.end + gap..start.saturating_add(bytes).saturating_add(gap);
                let size =
                    [second.end, second.end, base.size, self.number()][self.below(4) as usize];
                ContentChange::Edit(Box::new(PageEdit {
                    base,
                    kept: [base.size, base.size.min(size) / page * page]
                        [self.below(4).min(1) as usize],
                    size,
                    ranges: [first, second]
                        .into_iter()
                        .filter(|it| !it.is_empty())
                        .collect(),
                    content,
                    place,
                    keep: [KeepOld::Always, KeepOld::Sometimes][self.below(2) as usize],
                }))
            }
            _ => ContentChange::Replace {
                base: (self.below(2) == 0).then_some(base),
                content: self.new_content(bench),
                place,
                keep: [KeepOld::Always, KeepOld::Sometimes][self.below(2) as usize],
            },
        };
        let at_deadline = self.ending();
        C::Commit(CommitContent {
            file,
            draft: cookie.map(|cookie| DraftAccess {
                cookie,
                at_deadline,
            }),
            client: self.below(2),
            change,
            mtime: None,
            quota: QuotaRule::Strict,
        })
    }

    /// The stamp of a file. Sometimes another one.
    pub(super) fn stamp(&mut self, bench: &Bench, file: InodeId) -> ContentStamp {
        let guess = ContentStamp {
            version: self.inode(),
            size: self.number(),
        };
        let known = bench.stat(file).ok().filter(|_| self.below(10) > 0);
        known.map_or(guess, |stat| stat.content())
    }

    pub(super) fn range(&mut self) -> LockRange {
        LockRange {
            space: [
                LockSpace::Flock,
                LockSpace::Record,
                LockSpace::Turn,
                LockSpace::Open,
            ][self.below(4) as usize],
            first: self.below(3),
            last: self.number(),
            kind: [LockKind::Shared, LockKind::Exclusive][self.below(2) as usize],
        }
    }

    /// A draft with its terms. If there is none, any transient file.
    fn draft(&mut self, bench: &Bench) -> (InodeId, Cookie, Option<DraftTerms>) {
        let (after, limit) = (None, 100);
        let visited = bench.query(&ShardQuery::VisitTransients(VisitTransients {
            after,
            limit,
        }));
        let Ok(ShardReply::Transients(TransientPage { transients, .. })) = visited else {
            panic!("no transient files");
        };
        let with_terms = |TransientInfo { file, .. }| {
            let terms = draft_terms(ShardId(0), &bench.store, file).expect("no fault")?;
            let known = self.files.iter().find(|known| known.file == file);
            Some((
                file,
                known.map_or(Cookie(0), |known| known.cookie),
                Some(terms),
            ))
        };
        let drafts: Vec<_> = transients.into_iter().filter_map(with_terms).collect();
        let NewTransient { file, cookie } = self.file();
        self.of(&drafts).unwrap_or((file, cookie, None))
    }

    /// Mostly of a transient file that is still there.
    fn new_content(&mut self, bench: &Bench) -> NewContent {
        let mut left = self.files.clone();
        left.retain(|NewTransient { file, .. }| bench.stat(*file).is_ok());
        let guess = self.file();
        let latest = left.pop().filter(|_| self.below(4) > 0);
        let NewTransient { file, cookie } = latest.unwrap_or(guess);
        let last = match self.below(3) {
            0 => LastContent::Inline(self.content()),
            1 => LastContent::Proofs(Vec::new()),
            _ => LastContent::Proofs(vec![ExtentProofs {
                offset: 0,
                proofs: self.proofs(bench, file, 0),
            }]),
        };
        NewContent { file, cookie, last }
    }

    fn place(&mut self) -> EntryName {
        let dir = self.dir();
        EntryName::new(if self.below(3) == 0 { FOREIGN } else { dir }, self.name())
    }

    fn ending(&mut self) -> DraftEnding {
        [DraftEnding::Show, DraftEnding::SetAside][self.below(2) as usize]
    }
}
