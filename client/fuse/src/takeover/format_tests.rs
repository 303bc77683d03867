//! Two daemons of different versions must not read the same bytes in different ways. These tests
//! fail if a type in the ledger or the state changes. Then raise the format, and the hash with it.

use std::time::Duration;

use eggs_client::SavedDraft;
use eggs_open_file::{
    HeldLock, NewFile, OpenAttributes, OpenFile, TableOwner, WriteAccess, WriteMode, WritePosition,
};
use eggs_proto::shard::{DraftEnding, DraftTerms, FilePlace, LockKind, LockRange, LockSpace};
use eggs_proto::{Attributes, Cookie, EditPolicy, FileTime, InodeId, InodeKind, ShardId};
use fuser::INodeNo;
use serde::Serialize;
use xxhash_rust::xxh64::xxh64;

use super::handed_file::HandedFile;
use super::state::{MountState, STATE_FORMAT};
use crate::files::node::{FileNode, FileState};
use crate::kernel::attr::SeenAttributes;
use crate::kernel::caller::Caller;
use crate::kernel::pause::LockWaiter;
use crate::ledger::{
    HandleRecord, HandleStanding, KernelOffer, LEDGER_FORMAT, Ledger, LedgerRecord, MountHeader,
    NodeRecord, StoredContent, WritersEnding,
};
use crate::samples::{attributes, place};
use crate::tables::names::NameTable;

const FILE: InodeId = InodeId::new(InodeKind::File, ShardId(1), 2);
const ACCESS: WriteAccess = WriteAccess::unrestricted(EditPolicy::Append, WriteMode::ReadWrite);
const LOCK: HeldLock = HeldLock {
    owner: 1,
    handle: 2,
    process: 3,
    range: LockRange::whole(LockSpace::Record, LockKind::Exclusive),
};
const ATTRIBUTES: Attributes = attributes(2, 3);

fn draft() -> SavedDraft {
    let terms = DraftTerms {
        owner: 1,
        place: place("a"),
        replaces: Some(FILE),
        at_deadline: DraftEnding::SetAside,
    };
    SavedDraft {
        file: FILE,
        cookie: Cookie(2),
        terms,
    }
}

fn hash(value: &impl Serialize) -> u64 {
    xxh64(&postcard::to_vec(value).unwrap(), 0)
}

#[test]
fn ledger_keeps_its_format() {
    let header = MountHeader {
        offer: KernelOffer::default(),
        generation: 1,
        lock_client: 2,
        root: InodeId::ROOT,
        terms: 3,
        device: "0:1".into(),
    };
    let stored = StoredContent {
        attributes: ATTRIBUTES,
        place: place("a"),
        base: (FILE, ATTRIBUTES.content()),
    };

    let handle = HandleRecord {
        node: 1,
        opener: Some(2),
        standing: HandleStanding::Dormant(ACCESS),
    };
    let records = [
        LedgerRecord::Header(header),
        LedgerRecord::Node(1, NodeRecord::Stored(stored, WritersEnding::Lose)),
        LedgerRecord::Node(1, NodeRecord::Unsaved(FILE, Some(draft()))),
        LedgerRecord::Handle(1, handle),
        LedgerRecord::Lock(FILE, LOCK),
        LedgerRecord::Delegation(FILE),
        LedgerRecord::Loss(FILE, 5),
        LedgerRecord::FurtherLosses,
    ];
    assert_eq!((LEDGER_FORMAT, hash(&records)), (4, 0xf726c329056db554));
}

#[test]
fn state_keeps_its_format() {
    let (mut names, mut core) = (NameTable::default(), OpenFile::new(NewFile::Overwriting));
    names.record_lookup(place("a"), &SeenAttributes::closed(ATTRIBUTES));
    core.on_open(1, ACCESS);
    core.on_write(TableOwner(2), WritePosition::At(3), 4);
    let attributes = OpenAttributes::resume(ATTRIBUTES, Some(FileTime(4)), &core);
    let mut state = FileState::new(core, attributes, place("a"));
    let (pid, uid, gid) = (5, 6, 7);
    state.opened = Duration::from_secs(9);
    (state.counted_bytes, state.began_by, state.is_exclusive) = (8, pid, true);
    state.creators.push(Caller {
        pid,
        uid,
        gid,
        umask: 0,
    });
    let node = FileNode::new(INodeNo(1), Ledger::default());
    let mut file = HandedFile::describe(&node, &state, 3);
    file.attributes = ATTRIBUTES;
    (file.base, file.draft) = (Some((FILE, ATTRIBUTES.content())), Some(draft()));
    let (request, lock) = (6, LOCK);
    let state = MountState {
        names,
        places: vec![(FILE, FilePlace::Name(place("a")))],
        files: vec![file],
        waiters: vec![LockWaiter { request, lock }],
    };
    assert_eq!((STATE_FORMAT, hash(&state)), (5, 0xe00c1fed38ab0965));
}
