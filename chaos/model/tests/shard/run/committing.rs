//! Commits and drafts.

use eggs_model::{Entry, File, Piece, Target};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CommitContent, ContentChange, DraftEnding, DraftTerms, EndDraft, ExtentPage, InodePage,
    KeepOld, LastContent, ListExtents, NewContent, NewTransient, PageEdit, RenewDraft, Replace,
    SaveDraft, ShardQuery, ShardReply, VisitFiles,
};
use eggs_proto::{Checksum, InodeId, PAGE_BYTES, QuotaRule, Refusal};

use super::{COPIES, NEW, Outcome, Run};
use crate::compare::{compare, extents, stat, versions};

/// How content gets into a file.
#[derive(Clone, Copy, Debug)]
pub enum ContentWay {
    Append {
        bytes: usize,
    },
    /// Rewrites the last page and this many before it.
    Extend {
        pages: u64,
    },
    Replace,
    /// Edits the file several times. The number decides how.
    Edit(u64),
    /// Saves, renews and ends a draft.
    Draft {
        replaces: bool,
        ending: DraftEnding,
    },
}

impl Run {
    pub(super) fn commit(
        &mut self,
        file: usize,
        NewTransient { file: new, cookie }: NewTransient,
        at: &Entry,
        how: ContentWay,
    ) -> (Outcome, Outcome) {
        let published = self.model.files.iter();
        let published: Vec<_> = published
            .filter(|(_, file)| matches!(file, File::Published(_)))
            .collect();
        let Some(file) = file.checked_rem(published.len()).map(|at| *published[at].0) else {
            return (Err(Refusal::NotFound), Err(Refusal::NotFound));
        };
        if let ContentWay::Edit(mut draws) = how {
            for _ in 0..3 {
                self.edit(file, at, &mut draws);
            }
            return (Ok(()), Ok(()));
        }
        let base = stat(&self.cluster, file).unwrap().content();
        let last = LastContent::Proofs(Vec::new());
        let content = NewContent {
            file: new,
            cookie,
            last,
        };
        let commit = |change| CommitContent {
            file,
            draft: None,
            client: 1,
            change,
            mtime: None,
            quota: QuotaRule::Strict,
        };
        if !matches!(how, ContentWay::Append { .. }) {
            let proved = self.prove(NewTransient { file: new, cookie });
            if proved.0.is_err() {
                return proved;
            }
        }
        let outcomes = match how {
            ContentWay::Append { bytes } => {
                let bytes = vec![bytes as u8; bytes];
                let expected = self.model.append_bytes(file, &bytes);
                (self.change(commit(ContentChange::Append(bytes))), expected)
            }
            ContentWay::Extend { pages } => {
                let page = PAGE_BYTES as u64;
                let start = (base.size / page).saturating_sub(pages) * page;
                let expected = self.model.extend(file, start, new);
                if expected.is_ok() {
                    self.note_rewritten(file, start);
                }
                let real = self.change(commit(ContentChange::Extend {
                    base,
                    start,
                    content,
                }));
                // It has the displaced extents that snapshots hold.
                self.dropped.extend(self.unknown_file());
                (real, expected)
            }
            ContentWay::Replace => {
                let (base, place, keep) = (Some(base), place(at), KeepOld::Always);
                let change = ContentChange::Replace {
                    base,
                    content,
                    place,
                    keep,
                };
                self.replace(file, new, at, |run| run.change(commit(change)))
            }
            ContentWay::Edit(_) => unreachable!("it has its own content"),
            ContentWay::Draft { replaces, ending } => {
                self.draft(content, at, replaces.then_some(file), ending)
            }
        };
        // Its number may come back as that of replaced content.
        if !self.model.files.contains_key(&new) {
            self.cookies.remove(&new);
        }
        outcomes
    }

    /// Perhaps resizes a file, and writes one extent into two ranges of it.
    fn edit(&mut self, file: InodeId, at: &Entry, draws: &mut u64) {
        let mut below = |limit: u64| {
            *draws = draws.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1);
            (*draws >> 32) % limit
        };
        let (base, page) = (
            stat(&self.cluster, file).unwrap().content(),
            PAGE_BYTES as u64,
        );
        let first = below(3) * page..(3 + below(2)) * page;
        let second = (5 + below(2)) * page..7 * page;
        let (kept, size) = match base.size >= second.end && below(4) > 0 {
            true => (base.size, base.size),
            false => (
                (base.size / page).min(below(10)) * page,
                9 * page + below(2),
            ),
        };
        let ranges = vec![first, second];
        let bytes = ranges.iter().map(|range| range.end - range.start).sum();
        let checksums = vec![Checksum(below(1000)); COPIES.blocks()];
        let NewTransient { file: new, cookie } = self.encode_anew(bytes, &checksums, false);
        let keep = [KeepOld::Always, KeepOld::Sometimes][usize::from(below(4) > 0)];
        let edit = PageEdit {
            base,
            kept,
            size,
            ranges: ranges.clone(),
            content: NewContent {
                file: new,
                cookie,
                last: LastContent::Proofs(Vec::new()),
            },
            place: place(at),
            keep,
        };
        let count_versions = |run: &Self| versions(&run.cluster, at.dir).map_or(0, |all| all.len());
        let before = count_versions(self);
        let commit = CommitContent {
            file,
            draft: None,
            client: 1,
            change: ContentChange::Edit(Box::new(edit)),
            mtime: None,
            quota: QuotaRule::Strict,
        };
        assert_eq!(self.change(commit), Ok(()));
        let written = Piece::Blocks {
            size: bytes,
            skipped: 0,
            checksums,
        };
        let content = self.model.edit(file, (kept, size), &ranges, vec![written]);
        let (content, is_kept) = (content.unwrap(), count_versions(self) > before);
        assert!(is_kept || keep == KeepOld::Sometimes || !self.model.keeps(at.dir, &content));
        match self.unknown_file() {
            Some(old) if is_kept => self.model.kept(at, file, old, content),
            old => self.dropped.extend(old),
        }
        self.model.clear_set_ids(file);
        compare(&self.cluster, &self.model, &self.dropped);
    }

    fn draft(
        &mut self,
        content: NewContent,
        at: &Entry,
        replaces: Option<InodeId>,
        ending: DraftEnding,
    ) -> (Outcome, Outcome) {
        let NewContent { file, cookie, .. } = content;
        // A new file needs a name without an inode. A reservation does not keep it out.
        let dir = self.model.directories.get(&at.dir);
        let replace = match dir.and_then(|dir| dir.entries.get(&at.name)) {
            Some(_) => Replace::Never,
            None => Replace::Files,
        };
        let named = Target::Name(at.clone(), replace);
        let expected = match replaces {
            Some(_) => Ok(()),
            None => self.model.clone().publish(file, false, &named).map(drop),
        };
        let terms = DraftTerms {
            owner: 1,
            place: place(at),
            replaces,
            at_deadline: ending,
        };
        let renew = RenewDraft {
            file,
            cookie,
            terms: terms.clone(),
        };
        let saved = self.change(SaveDraft {
            file,
            cookie,
            content,
            attributes: NEW,
            ctime: None,
            terms,
            quota: QuotaRule::Strict,
        });
        if saved.is_err() || expected.is_err() {
            return (saved, expected);
        }
        self.model.modes.remove(&file);
        self.change(renew).unwrap();
        compare(&self.cluster, &self.model, &self.dropped);
        let new_name = replaces.is_none().then(|| place(at));
        let end = |run: &mut Self| {
            run.change(EndDraft {
                file,
                cookie,
                ending,
                new_name,
                is_unrecalled: false,
            })
        };
        match (ending, replaces) {
            (DraftEnding::Show, Some(replaced)) => self.replace(replaced, file, at, end),
            (DraftEnding::Show, None) => {
                (end(self), self.model.publish(file, false, &named).map(drop))
            }
            (DraftEnding::SetAside, _) => {
                let real = end(self);
                let Some(File::Transient { content, .. }) = self.model.files.get(&file).cloned()
                else {
                    panic!("a draft is transient");
                };
                if self.model.keeps(at.dir, &content) {
                    self.model.kept(at, file, file, content);
                } else {
                    self.model.abort(file).unwrap();
                    self.destroy(file);
                }
                (real, Ok(()))
            }
        }
    }

    /// Replaces content in the model, while `act` does so in the shard.
    fn replace(
        &mut self,
        file: InodeId,
        new: InodeId,
        at: &Entry,
        act: impl FnOnce(&mut Self) -> Outcome,
    ) -> (Outcome, Outcome) {
        let version = stat(&self.cluster, file).unwrap().version;
        let before = extents(&self.cluster, file);
        let real = act(self);
        let content: Vec<Piece> = self.model.replace(file, new).unwrap();
        assert_eq!(real, Ok(()));
        assert_eq!(stat(&self.cluster, file).unwrap().version, new);
        let asked = ShardQuery::Extents(ListExtents {
            file,
            offset: 0,
            limit: 4096,
            cookie: None,
            version: Some(version),
        });
        let read = self.cluster.query(&asked);
        assert!(
            matches!(read, Ok(ShardReply::Extents(ExtentPage { extents, .. })) if extents == before)
        );
        let old = self.unknown_file().unwrap();
        assert!(version == file || version == old);
        if self.model.keeps(at.dir, &content) {
            self.model.kept(at, file, old, content);
        } else {
            self.dropped.push(old);
        }
        self.model.clear_set_ids(file);
        (real, Ok(()))
    }

    /// The inode that the shard has just made for replaced content.
    fn unknown_file(&self) -> Option<InodeId> {
        let all = self.cluster.query(&ShardQuery::VisitFiles(VisitFiles {
            after: None,
            limit: 4096,
        }));
        let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = all else {
            panic!("{all:?}");
        };
        let is_new =
            |file: &InodeId| !self.model.files.contains_key(file) && !self.dropped.contains(file);
        inodes.into_iter().find(is_new)
    }
}

fn place(at: &Entry) -> EntryName {
    EntryName::new(at.dir, at.name.clone())
}
