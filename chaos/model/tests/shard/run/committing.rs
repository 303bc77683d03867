//! Commits and drafts.

use eggs_model::{Entry, File, Piece, Target};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CommitContent, ContentChange, DraftFate, DraftTerms, EndDraft, KeepOld, LastContent,
    NewContent, NewTransient, RenewDraft, Replace, SaveDraft, ShardQuery, ShardReply,
};
use eggs_proto::{InodeId, PAGE_BYTES, Refusal};

use super::{NEW, Outcome, Run};
use crate::compare::{compare, extents, stat};
use crate::operation::ContentWay;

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
            ContentWay::Draft { replaces, fate } => {
                self.draft(content, at, replaces.then_some(file), fate)
            }
        };
        // Its number may come back as that of replaced content.
        if !self.model.files.contains_key(&new) {
            self.cookies.remove(&new);
        }
        outcomes
    }

    fn draft(
        &mut self,
        content: NewContent,
        at: &Entry,
        replaces: Option<InodeId>,
        fate: DraftFate,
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
            at_deadline: fate,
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
                fate,
                new_name,
            })
        };
        match (fate, replaces) {
            (DraftFate::Show, Some(replaced)) => self.replace(replaced, file, at, end),
            (DraftFate::Show, None) => {
                (end(self), self.model.publish(file, false, &named).map(drop))
            }
            (DraftFate::SetAside, _) => {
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
        let asked = ShardQuery::Extents {
            file,
            offset: 0,
            limit: 4096,
            cookie: None,
            version: Some(version),
        };
        let read = self.cluster.query(&asked);
        assert!(matches!(read, Ok(ShardReply::Extents { extents, .. }) if extents == before));
        let old = self.unknown_file().unwrap();
        assert!(version == file || version == old);
        if self.model.keeps(at.dir, &content) {
            self.model.kept(at, file, old, content);
        } else {
            self.dropped.push(old);
        }
        (real, Ok(()))
    }

    /// The inode that the shard has just made for replaced content.
    fn unknown_file(&self) -> Option<InodeId> {
        let all = self.cluster.query(&ShardQuery::VisitFiles {
            after: None,
            limit: 4096,
        });
        let Ok(ShardReply::Inodes { inodes, .. }) = all else {
            panic!("{all:?}");
        };
        let is_new =
            |file: &InodeId| !self.model.files.contains_key(file) && !self.dropped.contains(file);
        inodes.into_iter().find(is_new)
    }
}

fn place(at: &Entry) -> EntryName {
    EntryName {
        dir: at.dir,
        name: at.name.clone(),
    }
}
