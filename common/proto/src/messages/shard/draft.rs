//! Drafts: content that is durable, but that other clients do not see yet (ADR 67).
//!
//! A mount cannot tell whether a `close` is the last one. So each `close` saves a draft, and the
//! mount publishes it when the kernel releases the file. A client that meets a draft in between
//! waits until the leader has recalled it: the owner publishes it, or answers that it is still
//! open.

use serde::{Deserialize, Serialize};

use super::{Alteration, ChangeFootprint, ChangeInput, ChangeRequest, CommittedFile, NewContent};
use crate::cdc::EntryName;
use crate::{Attributes, Cookie, FileTime, InodeId, NewAttributes, QuotaRule};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DraftEnding {
    /// It is published: it gets its name, or becomes the content of the file that it replaces.
    Show,
    /// It becomes an old version of its name, which `undelete` brings back.
    SetAside,
}

/// The owner of a draft, its destination, and its ending at the deadline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftTerms {
    /// The client that answers recalls, as in the ids of its changes.
    pub owner: u64,
    /// Its name. The directory cannot be removed meanwhile, if it is on the shard of the draft.
    pub place: EntryName,
    /// The file of this shard that gets the content. With `None` the draft is a new file, and its
    /// directory is on this shard.
    pub replaces: Option<InodeId>,
    /// What happens if the owner does not renew it for [`DRAFT_MS`](crate::DRAFT_MS). A draft that
    /// cannot be published then is set aside.
    pub at_deadline: DraftEnding,
}

/// Turns a transient file into a draft, which is never destroyed. From then on, only
/// `CommitContent` changes its content.
///
/// Checks what could keep the draft from being published. A new file is refused with `Exists` if
/// its name is in use. The reservation of another file does not keep it out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaveDraft {
    /// The transient file. It keeps its extended attributes and its reserved name.
    pub file: InodeId,
    pub cookie: Cookie,
    /// This same file, or another one whose content replaces all that this one has.
    pub content: NewContent,
    /// Its attributes. A file that it replaces takes only `mtime`, and keeps its set-id bits only
    /// if the draft has them, too, with the same owner and group.
    pub attributes: NewAttributes,
    /// When content or attributes were last changed; `None` for the time of this change.
    pub ctime: Option<FileTime>,
    /// Its owner and destination.
    pub terms: DraftTerms,
    /// How quotas judge the change.
    pub quota: QuotaRule,
}

impl ChangeRequest for SaveDraft {
    type Reply = Attributes;

    fn footprint(&self) -> ChangeFootprint<'_> {
        // A new draft waits for older ones, which could otherwise become visible after it.
        let EntryName { dir, name } = &self.terms.place;
        match self.terms.replaces {
            Some(file) => ChangeFootprint::edits_file(file),
            None => ChangeFootprint {
                input: ChangeInput::Entry(*dir, name),
                ..ChangeFootprint::alters(Alteration::Attributes(*dir))
            },
        }
    }
}

/// Extends the deadline of a draft, and sets its terms. The shard accepts this also after the
/// deadline. Refused with `NotTransient` or `NotFound` if the draft has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewDraft {
    /// The draft.
    pub file: InodeId,
    pub cookie: Cookie,
    /// Its owner and destination.
    pub terms: DraftTerms,
}

impl ChangeRequest for RenewDraft {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        // An owner never waits to renew a draft.
        match self.terms.replaces {
            Some(file) => ChangeFootprint {
                input: ChangeInput::Nothing,
                ..ChangeFootprint::edits_file(file)
            },
            None => ChangeFootprint::claims([self.terms.place.dir]),
        }
    }
}

/// Publishes a draft or sets it aside. Quotas and full disks do not refuse this.
///
/// Publishing a new file is refused with `Exists` if its name is in use by now. If the file that it
/// replaces is gone, the draft is set aside. The reply has the attributes of the inode that has the
/// content afterwards. Refused with `NotTransient` or `NotFound` if the draft has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndDraft {
    /// The draft.
    pub file: InodeId,
    pub cookie: Cookie,
    pub ending: DraftEnding,
    /// The name of a new file, for the holders of leases; `None` for a draft that replaces a file.
    /// Refused with `Changed` if the terms say otherwise.
    pub new_name: Option<EntryName>,
    /// True if the owner has got no recall since it saved the draft. No client has then missed a
    /// new file, so its directory keeps the times that it got from `SaveDraft`.
    pub is_unrecalled: bool,
}

impl ChangeRequest for EndDraft {
    type Reply = CommittedFile;

    fn footprint(&self) -> ChangeFootprint<'_> {
        // An owner never waits to end a draft.
        match &self.new_name {
            Some(entry) => ChangeFootprint::alters(Alteration::PublishedDraft(entry, self.file)),
            None => ChangeFootprint::NONE,
        }
    }
}

/// Answers a recall and waits for the next one. So servers never have to call clients. The leader
/// replies after half of the time-out, or after [`LONG_LEASE_MS`](crate::LONG_LEASE_MS).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecallRequest {
    /// The owner of drafts, delegations, leases or locks on this shard.
    pub owner: u64,
    /// The recall in the last reply. The owner has ended all drafts whose files were closed before
    /// it got that reply.
    pub answered: Option<RecallId>,
}

/// The number of a recall. Only the leader that has chosen it knows its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RecallId(pub u64);

/// Another client waits for the owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recall {
    /// What the owner answers with.
    pub id: RecallId,
    /// The directories whose delegations and leases have to end, or the files whose locks another
    /// client wants; `None` for all of the shard.
    pub directories: Option<Vec<InodeId>>,
}

impl Recall {
    /// Returns true if the delegation or lease of this directory of the shard has to end.
    pub fn covers(&self, dir: InodeId) -> bool {
        self.directories
            .as_ref()
            .is_none_or(|named| named.contains(&dir))
    }
}
