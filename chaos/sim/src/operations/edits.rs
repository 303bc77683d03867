//! Changing the content of files in place, and locking them.

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    CommitContent, CommittedFile, ContentChange, DraftAccess, KeepOld, LastContent, ListExtents,
    LockKind, LockRange, LockSpace, NewContent, PageEdit, SetLocks, ShardQuery, ShardReply,
    StatInode,
};
use eggs_proto::{ContentStamp, InodeId, InodeKind, PAGE_BYTES, QuotaRule, Refusal};

use super::{Act, TIMEOUT_S};
use crate::client::{Failure, Outcome};
use crate::random::Random;

/// A file or draft that is changed.
pub(super) struct EditedFile {
    pub file: InodeId,
    pub place: EntryName,
    pub draft: Option<DraftAccess>,
}

impl Act {
    /// A name, and usually the regular file that has it.
    pub(super) fn known_file(&self, random: &mut Random) -> Outcome<(EntryName, InodeId)> {
        let entry = self.known_entry(random, |inode| inode.kind() == InodeKind::File);
        let file = self.client.sim.with(|world| world.oracle.names.get(&entry));
        Ok((entry, file.ok_or(Failure::Refused(Refusal::NotFound))?))
    }

    pub(super) async fn edit(&self, random: &mut Random) -> Outcome<()> {
        let (place, file) = self.known_file(random)?;
        let stat = self
            .query(file, ShardQuery::Stat(StatInode { inode: file }))
            .await?;
        let ShardReply::Attributes(attributes) = stat else {
            return Ok(());
        };
        let draft = None;
        let edited = EditedFile { file, place, draft };
        let first = attributes.content();
        let mut base = first;
        for _ in 0..random.between(1, 3) {
            base = self.commit(&edited, base, random).await?;
            if random.permille(200) {
                base = first; // as if another client had made that commit
            }
        }
        if random.permille(300) {
            let version = Some(first.version);
            let (offset, limit, cookie) = (0, 100, None);
            let extents = ShardQuery::Extents(ListExtents {
                file,
                offset,
                limit,
                cookie,
                version,
            });
            self.query(file, extents).await?;
        }
        Ok(())
    }

    /// Appends, extends, edits or replaces. Returns what the file has afterwards.
    pub(super) async fn commit(
        &self,
        edited: &EditedFile,
        base: ContentStamp,
        random: &mut Random,
    ) -> Outcome<ContentStamp> {
        let (shard, place) = (edited.file.shard(), &edited.place);
        let change = match random.below(5) {
            0..=2 => {
                let longest = if random.permille(200) { 5000 } else { 100 };
                let length = random.between(1, longest) as usize;
                let bytes = vec![random.between(1, 255) as u8; length];
                match length % 3 {
                    0 => ContentChange::AppendTo { base, bytes },
                    _ => ContentChange::Append(bytes),
                }
            }
            3 => ContentChange::Extend {
                base,
                start: base.size - base.size % PAGE_BYTES as u64,
                content: self.new_content(place, shard, random).await?,
            },
            _ if edited.draft.is_none() && random.permille(500) => {
                ContentChange::Edit(Box::new(self.page_edit(edited, base, random).await?))
            }
            _ => ContentChange::Replace {
                base: random.permille(700).then_some(base),
                content: self.new_content(place, shard, random).await?,
                place: place.clone(),
                keep: (random.pick(&[KeepOld::Always, KeepOld::Sometimes]))
                    .unwrap_or(KeepOld::Always),
            },
        };
        let commit = CommitContent {
            file: edited.file,
            draft: edited.draft,
            client: self.client.number(),
            change,
            mtime: None,
            quota: QuotaRule::Strict,
        };
        let deadline_us = self.client.deadline(TIMEOUT_S);
        let reply = self.client.change(shard, commit, deadline_us).await?;
        self.set_aside(reply, place, random).await
    }

    /// Writes one extent into two ranges of a file, and perhaps resizes it.
    async fn page_edit(
        &self,
        edited: &EditedFile,
        base: ContentStamp,
        random: &mut Random,
    ) -> Outcome<PageEdit> {
        let (page, place) = (PAGE_BYTES as u64, edited.place.clone());
        let ranges = [random.below(2), 3 + random.below(2)].map(|at| at * page..(at + 1) * page);
        let (kept, size) = match base.size >= 5 * page && random.permille(700) {
            true => (base.size, base.size),
            false => ((base.size / page).min(random.below(7)) * page, 6 * page),
        };
        let stored = self.store_extent(&place, edited.file.shard(), 2 * page, random);
        let ((file, cookie), last) = (stored.await?, LastContent::Proofs(Vec::new()));
        Ok(PageEdit {
            base,
            kept,
            size,
            ranges: ranges.into(),
            content: NewContent { file, cookie, last },
            place,
            keep: [KeepOld::Always, KeepOld::Sometimes][random.weighted(&[1, 4])],
        })
    }

    /// Usually enters an old version on another shard. Otherwise the collector does.
    pub(super) async fn set_aside(
        &self,
        reply: ShardReply,
        place: &EntryName,
        random: &mut Random,
    ) -> Outcome<ContentStamp> {
        let ShardReply::Committed(CommittedFile {
            attributes, away, ..
        }) = reply
        else {
            return Err(Failure::TooLate);
        };
        if let Some(file) = away.filter(|_| random.permille(700)) {
            let place = place.clone();
            let operation = CdcOperation::SetAside { file, place };
            let deadline_us = self.client.deadline(TIMEOUT_S);
            self.client.transact(operation, deadline_us).await?;
        }
        Ok(attributes.content())
    }

    /// Locks a file. Half of the clients never unlock it.
    pub(super) async fn lock(&self, random: &mut Random) -> Outcome<()> {
        let (_, file) = self.known_file(random)?;
        let first = random.below(4);
        let space = [LockSpace::Flock, LockSpace::Record, LockSpace::Turn];
        let lock = LockRange {
            space: space[random.weighted(&[4, 8, 1])],
            first,
            last: first + random.below(4),
            kind: [LockKind::Shared, LockKind::Exclusive][random.weighted(&[1, 2])],
        };
        let set = |continues, locks| {
            let client = self.client.number();
            let change = SetLocks {
                file,
                client,
                continues,
                locks,
            };
            self.client.change(file.shard(), change, self.deadline_us)
        };
        set(false, vec![lock]).await?;
        if random.permille(500) {
            self.client.sim.sleep_us(random.below(3_000_000)).await;
            set(true, Vec::new()).await?;
        }
        Ok(())
    }
}
