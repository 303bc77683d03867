//! The parts of the messages about snapshots.

use eggs_proto::shard::{
    CaptureQuery, CaptureReply, CapturedInode, ComparedNames, DirectoryDifferences, DirtyPage,
    DirtyRows, EntryTarget, InheritedMember, InodeImage, NameDifference, SnapshotUpdate,
};
use eggs_proto::snapshot::{
    DigestDetail, HashedPrefix, MerkleDigest, SnapshotHold, SnapshotId, SnapshotIdentity,
    SnapshotInfo, SnapshotLineage, SnapshotOrigin, SnapshotSchedule, SnapshotStage,
    TreeFingerprint,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{Time, Xattr};
use expect_test::expect;

use crate::values::{ATTRIBUTES, DIR, name, xattr_name};
use crate::{bytes_of, hex};

pub const DIGEST: MerkleDigest = MerkleDigest([9; 32]);
pub const SNAPSHOT: SnapshotId = SnapshotId {
    tree: DIR,
    root: DIR.to_frozen(),
};
pub const THINNED: eggs_proto::snapshot::ThinnedSchedule = eggs_proto::snapshot::ThinnedSchedule {
    schedule: SCHEDULE,
    periods: eggs_proto::snapshot::KeptPeriods {
        hourly: 3,
        daily: 4,
        weekly: 5,
        monthly: 6,
    },
};
pub const SCHEDULE: SnapshotSchedule = SnapshotSchedule {
    every_ms: 1,
    keep: 2,
};

const IDENTITY: SnapshotIdentity = SnapshotIdentity {
    date: Time(4),
    tree: SNAPSHOT.tree,
    root: SNAPSHOT.root,
};
pub const LINEAGE: SnapshotLineage = SnapshotLineage {
    identity: IDENTITY,
    parent: Some(IDENTITY),
    order: Time(5),
};

pub fn image() -> InodeImage {
    let (name, value) = (xattr_name(), vec![1]);
    InodeImage {
        attributes: ATTRIBUTES,
        xattrs: vec![Xattr { name, value }],
    }
}

pub fn snapshot_info() -> SnapshotInfo {
    SnapshotInfo {
        id: SNAPSHOT,
        name: name(),
        origin: SnapshotOrigin::Mirror,
        stage: SnapshotStage::Recording { deadline: Time(1) },
        created: Time(2),
        created_steady: Time(3),
        sums: TreeSums::of_inode(&ATTRIBUTES),
        digest: Some(DIGEST),
        lineage: LINEAGE,
        holds: vec![SnapshotHold {
            holder: 6,
            until: Time(7),
        }],
    }
}

#[test]
fn snapshot_parts_are_pinned() {
    use SnapshotUpdate::{Delete, DeleteHeld, Expire, Hold, Publish, Release, Renew};
    pin!(
        SnapshotUpdate[Renew, Publish, Delete, Expire, Hold, Release, DeleteHeld],
        [Renew, Publish(TreeSums::default()), Delete, Expire, Hold(1), Release(1), DeleteHeld],
        expect![[r#"
            Renew 00
            Publish 0100000000
            Delete 02
            Expire 03
            Hold 0401
            Release 0501
            DeleteHeld 06
        "#]]
    );
    pin!(
        SnapshotOrigin[Request, Schedule, Mirror, Operator, Copy, PartialCopy],
        [SnapshotOrigin::Request, SnapshotOrigin::Schedule, SnapshotOrigin::Mirror, SnapshotOrigin::Operator, SnapshotOrigin::Copy, SnapshotOrigin::PartialCopy],
        expect![[r#"
            Request 00
            Schedule 01
            Mirror 02
            Operator 03
            Copy 04
            PartialCopy 05
        "#]]
    );
    pin!(
        EntryTarget[Gone, File, Inode],
        [EntryTarget::Gone, EntryTarget::File(Box::new(image())), EntryTarget::Inode(DIR)],
        expect![[r#"
            Gone 00
            File 0181868080808080081112021314152c2e30328186808080808008000103752e780101
            Inode 028184808080808004
        "#]]
    );
    pin!(
        CaptureQuery[Images, Differences, Dirty, Members, Changes],
        [CaptureQuery::Images { snapshot: SNAPSHOT, inodes: vec![(DIR, DIR)] },
         CaptureQuery::Differences { dir: DIR, after: None },
         CaptureQuery::Dirty { snapshot: SNAPSHOT, from: vec![1] },
         CaptureQuery::Members { snapshot: SNAPSHOT, inodes: vec![DIR] },
         CaptureQuery::Changes { dir: DIR, after: None, scope: ComparedNames::All }],
        expect![[r#"
            Images 00818480808080800481848080808080060181848080808080048184808080808004
            Differences 01818480808080800400
            Dirty 02818480808080800481848080808080060101
            Members 0381848080808080048184808080808006018184808080808004
            Changes 0481848080808080040001
        "#]]
    );
    let prefix = HashedPrefix {
        bytes: 1,
        chain: DIGEST,
        head: 2,
    };
    let tree = TreeFingerprint {
        entries: DIGEST.0,
        links: 3,
    };
    pin!(
        DigestDetail[None, Prefix, Tree],
        [DigestDetail::None, DigestDetail::Prefix(prefix), DigestDetail::Tree(tree)],
        expect![[r#"
            None 00
            Prefix 0101090909090909090909090909090909090909090909090909090909090909090902
            Tree 02090909090909090909090909090909090909090909090909090909090909090903
        "#]]
    );
    let captured = CapturedInode {
        image: image(),
        inherited: Some(DIR),
        is_unchanged: true,
    };
    let differences = DirectoryDifferences {
        entries: vec![NameDifference {
            name: name(),
            target: EntryTarget::Gone,
            recorded: Some(DIR),
        }],
        ..DirectoryDifferences::default()
    };
    pin!(
        ComparedNames[Dirty, All, Departed],
        [ComparedNames::Dirty, ComparedNames::All, ComparedNames::Departed],
        expect![[r#"
            Dirty 00
            All 01
            Departed 02
        "#]]
    );
    let member = InheritedMember {
        frozen: DIR,
        source: DIR,
        parent: None,
        sums: TreeSums::default(),
    };
    let page = DirtyPage {
        members: vec![member],
        rows: Some(DirtyRows {
            from: vec![1],
            until: eggs_proto::Time(2),
        }),
        is_complete: true,
        previous: None,
        next: Some(vec![3]),
    };
    pin!(
        CaptureReply[Images, Differences, Dirty, Members],
        [CaptureReply::Images(vec![captured]), CaptureReply::Differences(differences),
         CaptureReply::Dirty(page), CaptureReply::Members(vec![member])],
        expect![[r#"
            Images 000181868080808080081112021314152c2e30328186808080808008000103752e78010101818480808080800401
            Differences 0101016e000181848080808080040000000000
            Dirty 0201818480808080800481848080808080040000000000010101020100010103
            Members 0301818480808080800481848080808080040000000000
        "#]]
    );
}
