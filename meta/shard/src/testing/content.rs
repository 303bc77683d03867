//! Shorthands for commits and drafts.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CommitContent, CommittedFile, ContentChange, DraftEnding, DraftTerms, EndDraft, ExtentPage,
    ExtentProofs, KeepOld, LastContent, ListExtents, NewContent, NewExtent, NewTransient,
    PreallocatedExtent, SaveDraft, ShardQuery, ShardReply,
};
use eggs_proto::{ExtentBody, ExtentLayout, InodeId, QuotaRule, Refusal, Scheme};

use super::{Bench, NEW, ROOT, extent_request, name, proofs};

pub(crate) fn place(text: &str) -> EntryName {
    EntryName::new(ROOT, name(text))
}

/// A commit of client 1 to a published file.
pub(crate) const fn commit(file: InodeId, change: ContentChange) -> CommitContent {
    CommitContent {
        file,
        draft: None,
        client: 1,
        change,
        mtime: None,
        quota: QuotaRule::Strict,
    }
}

pub(crate) const fn replace(content: NewContent, place: EntryName, keep: KeepOld) -> ContentChange {
    ContentChange::Replace {
        base: None,
        content,
        place,
        keep,
    }
}

/// Terms of owner 5 for a draft that is published at its deadline.
pub(crate) const fn terms(place: EntryName, replaces: Option<InodeId>) -> DraftTerms {
    DraftTerms {
        owner: 5,
        place,
        replaces,
        at_deadline: DraftEnding::Show,
    }
}

impl Bench {
    /// A transient file that is going to have these bytes.
    pub(crate) fn inline_content(&mut self, bytes: &[u8]) -> NewContent {
        let NewTransient { file, cookie } = self.create_transient();
        let last = LastContent::Inline(bytes.to_vec());
        NewContent { file, cookie, last }
    }

    /// A transient file with one extent in blocks, and the proofs for it.
    pub(crate) fn block_content(&mut self) -> NewContent {
        let NewTransient { file, cookie } = self.create_transient();
        let placed = self
            .add_extent(NewTransient { file, cookie }, 0)
            .expect("there is space");
        let last = LastContent::Proofs(vec![ExtentProofs {
            offset: 0,
            proofs: proofs(&placed, 6),
        }]);
        NewContent { file, cookie, last }
    }

    /// The extent of [`extent_request`], written into the blocks of a new preallocation.
    pub(crate) fn preallocated_extent(&mut self) -> PreallocatedExtent {
        let NewTransient {
            file: preallocation,
            cookie,
        } = self.create_transient();
        let mut request = extent_request(
            NewTransient {
                file: preallocation,
                cookie,
            },
            0,
        );
        let (placement, scheme) = (request.extent.placement, request.extent.layout.scheme);
        let open = NewExtent::for_preallocation(placement, scheme, Vec::new());
        let real = std::mem::replace(&mut request.extent, open);
        let Ok(ShardReply::Placed(mut placed)) = self.change(request) else {
            panic!("there is space");
        };
        for (block, checksum) in placed.iter_mut().zip(&real.checksums) {
            (block.facts.size, block.facts.checksum) = (real.layout.block_bytes(), *checksum);
        }
        PreallocatedExtent {
            preallocation,
            cookie,
            size: real.size,
            layout: real.layout,
            checksums: real.checksums,
            proofs: proofs(&placed, 6),
        }
    }

    /// A transient file with one extent in three copies. It is certified with so many of them,
    /// unless that is 0.
    pub(crate) fn create_copies(&mut self, size: u64, stored: usize) -> NewTransient {
        let file = self.create_transient();
        let mut request = extent_request(file, 0);
        request.extent.size = size;
        request.extent.layout =
            ExtentLayout::for_size(size, Scheme { data: 1, parity: 2 }, 1 << 20);
        request.extent.checksums.truncate(3);
        let reply = self.change(request).expect("there is space");
        let placed: Vec<_> = reply.try_into().expect("blocks");
        if stored > 0 {
            let proofs = proofs(&placed, stored)[..3].to_vec();
            self.certify(file, 0, proofs).expect("the proofs are right");
        }
        file
    }

    pub(crate) fn commit(
        &mut self,
        file: InodeId,
        change: ContentChange,
    ) -> Result<CommittedFile, Refusal> {
        let reply = self.change(commit(file, change))?;
        Ok(reply.try_into().expect("a commit's reply"))
    }

    pub(crate) fn append(&mut self, file: InodeId, bytes: &[u8]) -> Result<CommittedFile, Refusal> {
        self.commit(file, ContentChange::Append(bytes.to_vec()))
    }

    pub(crate) fn save(&mut self, content: &NewContent, terms: DraftTerms) -> Result<(), Refusal> {
        let save = SaveDraft {
            file: content.file,
            cookie: content.cookie,
            content: content.clone(),
            attributes: NEW,
            ctime: None,
            terms,
            quota: QuotaRule::Strict,
        };
        self.change(save).map(drop)
    }

    pub(crate) fn end(
        &mut self,
        draft: &NewContent,
        ending: DraftEnding,
        new_name: Option<EntryName>,
    ) -> Result<CommittedFile, Refusal> {
        let end = EndDraft {
            file: draft.file,
            cookie: draft.cookie,
            ending,
            new_name,
            is_unrecalled: false,
        };
        Ok(self.change(end)?.try_into().expect("a commit's reply"))
    }

    /// What a client reads of a version. Each byte in blocks reads as `#`.
    pub(crate) fn read(&self, file: InodeId, version: Option<InodeId>) -> Result<Vec<u8>, Refusal> {
        let reply = self.query(&ShardQuery::Extents(ListExtents {
            file,
            offset: 0,
            limit: 1000,
            cookie: None,
            version,
        }))?;
        let ShardReply::Extents(ExtentPage {
            extents, content, ..
        }) = reply
        else {
            panic!("{reply:?}");
        };
        let bytes = extents.into_iter().flat_map(|extent| match extent.body {
            ExtentBody::Inline(bytes) => bytes,
            ExtentBody::Hole => vec![0; extent.size as usize],
            ExtentBody::Blocks { .. } => vec![b'#'; extent.size as usize],
        });
        let bytes: Vec<u8> = bytes.collect();
        assert_eq!(content.size, bytes.len() as u64);
        assert!(version.is_none_or(|version| version == content.version));
        Ok(bytes)
    }
}
