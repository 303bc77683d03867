//! Two daemons of different versions must not read the same bytes in different ways. These tests
//! fail if a type in the ledger or the state changes. Then raise the format, and the hash with it.

use eggs_open_file::{
    HeldLock, NewFile, OpenFile, TableOwner, WriteAccess, WriteMode, WritePosition,
};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DraftFate, DraftTerms, FilePlace, LockKind, LockRange, LockSpace};
use eggs_proto::{Attributes, Cookie, EditPolicy, FileTime, InodeId, InodeKind, Name, ShardId};
use serde::Serialize;
use xxhash_rust::xxh64::xxh64;

use super::records::{DraftRecord, LEDGER_FORMAT, StoredContent, WritersFate};
use super::state::{HandedFile, MountState, STATE_FORMAT};
use super::{
    HandleRecord, HandleStanding, KernelOffer, LedgerRecord, LockWaiter, MountHeader, NodeRecord,
};
use crate::attr::SeenAttributes;
use crate::file_system::Caller;
use crate::names::NameTable;

const FILE: InodeId = InodeId::new(InodeKind::File, ShardId(1), 2);
const ACCESS: WriteAccess = WriteAccess::unrestricted(EditPolicy::Append, WriteMode::ReadWrite);
const LOCK: HeldLock = HeldLock {
    owner: 1,
    handle: 2,
    process: 3,
    range: LockRange::whole(LockSpace::Record, LockKind::Exclusive),
};
const ATTRIBUTES: Attributes = Attributes {
    inode: FILE,
    version: FILE,
    size: 1,
    physical_bytes: 2,
    links: 3,
    mode: 4,
    uid: 5,
    gid: 6,
    mtime: FileTime(7),
    ctime: FileTime(8),
    atime: FileTime(9),
    created: FileTime(10),
    generation: 0,
};

fn place() -> EntryName {
    let (dir, name) = (InodeId::ROOT, Name::new("a").unwrap());
    EntryName { dir, name }
}

fn hash(value: &impl Serialize) -> u64 {
    xxh64(&postcard::to_stdvec(value).unwrap(), 0)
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
        place: place(),
        base: (FILE, ATTRIBUTES.content()),
    };
    let draft = DraftRecord {
        file: FILE,
        cookie: Cookie(1),
        place: place(),
        replaces: Some(FILE),
        fate: DraftFate::Show,
    };
    let handle = HandleRecord {
        node: 1,
        opener: Some(2),
        standing: HandleStanding::Dormant(ACCESS),
    };
    let records = [
        LedgerRecord::Header(header),
        LedgerRecord::Node(1, NodeRecord::Stored(stored, WritersFate::Lose)),
        LedgerRecord::Node(1, NodeRecord::Unsaved(FILE, Some(draft))),
        LedgerRecord::Handle(1, handle),
        LedgerRecord::Lock(FILE, LOCK),
        LedgerRecord::Loan(FILE),
        LedgerRecord::Loss(FILE, 5),
        LedgerRecord::FurtherLosses,
    ];
    assert_eq!((LEDGER_FORMAT, hash(&records)), (3, 0xc2ebe0ccb18b7d4c));
}

#[test]
fn state_keeps_its_format() {
    let (mut names, mut core) = (NameTable::default(), OpenFile::new(NewFile::Overwriting));
    names.record_lookup(place(), &SeenAttributes::closed(ATTRIBUTES));
    core.on_open(1, ACCESS);
    core.on_write(TableOwner(2), WritePosition::At(3), 4);
    let terms = DraftTerms {
        owner: 1,
        place: place(),
        replaces: None,
        at_deadline: DraftFate::SetAside,
    };
    let file = HandedFile {
        node: 1,
        core,
        attributes: ATTRIBUTES,
        place: place(),
        base: Some((FILE, ATTRIBUTES.content())),
        draft: Some((FILE, Cookie(2), terms)),
        unsaved_at: 3,
        mtime: Some(FileTime(4)),
        opened: std::time::Duration::from_secs(9),
        counted_bytes: 8,
        xattrs: [].into(),
        is_exclusive: true,
        began_by: 5,
        creators: vec![Caller {
            pid: 5,
            uid: 6,
            gid: 7,
        }],
        is_retention_locked: true,
        is_outdated: true,
    };
    let (request, lock) = (6, LOCK);
    let state = MountState {
        names,
        places: vec![(FILE, FilePlace::Name(place()))],
        files: vec![file],
        waiters: vec![LockWaiter { request, lock }],
    };
    assert_eq!((STATE_FORMAT, hash(&state)), (4, 0xf7ba7af0655e6747));
}
