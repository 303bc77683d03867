//! The parts of the messages about snapshots.

use eggs_proto::shard::{
    CaptureQuery, CaptureReply, DirectoryDifferences, EntryTarget, InodeImage, SnapshotUpdate,
};
use eggs_proto::snapshot::{
    MerkleDigest, SnapshotId, SnapshotInfo, SnapshotOrigin, SnapshotSchedule, SnapshotStage,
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
pub const SCHEDULE: SnapshotSchedule = SnapshotSchedule {
    every_ms: 1,
    keep: 2,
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
    }
}

#[test]
fn snapshot_parts_are_pinned() {
    use SnapshotUpdate::{Delete, Expire, Publish, Renew};
    pin!(
        SnapshotUpdate[Renew, Publish, Delete, Expire],
        [Renew, Publish(TreeSums::default()), Delete, Expire],
        expect![[r#"
            Renew 00
            Publish 0100000000
            Delete 02
            Expire 03
        "#]]
    );
    pin!(
        SnapshotOrigin[Request, Schedule, Mirror],
        [SnapshotOrigin::Request, SnapshotOrigin::Schedule, SnapshotOrigin::Mirror],
        expect![[r#"
            Request 00
            Schedule 01
            Mirror 02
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
        CaptureQuery[Images, Differences],
        [CaptureQuery::Images(vec![DIR]), CaptureQuery::Differences { dir: DIR, after: None }],
        expect![[r#"
            Images 00018184808080808004
            Differences 01818480808080800400
        "#]]
    );
    let differences = DirectoryDifferences {
        entries: vec![(name(), EntryTarget::Gone)],
        ..DirectoryDifferences::default()
    };
    pin!(
        CaptureReply[Images, Differences],
        [CaptureReply::Images(vec![image()]), CaptureReply::Differences(differences)],
        expect![[r#"
            Images 000181868080808080081112021314152c2e30328186808080808008000103752e780101
            Differences 0101016e000000000000
        "#]]
    );
}
