//! Events about the data, and the owners of a file.

use eggs_proto::cdc::EntryName;
use eggs_proto::damage::{DataEvent, DataStatus, RefusedWrite, ShardDamage};
use eggs_proto::shard::FileStage;
use eggs_proto::{DiskId, Scheme, ShardId, Time};
use expect_test::expect;

use crate::values::{DIR, FILE, name};
use crate::{bytes_of, hex};

pub fn status() -> DataStatus {
    DataStatus {
        unreadable: 1,
        endangered: 2,
        old_unreadable: 3,
        is_partial: true,
        examples: vec![FILE],
        scrubbed: Some(Time(4)),
    }
}

#[test]
fn data_events_is_pinned() {
    let damage = ShardDamage {
        unreadable: 1,
        endangered: 2,
        old_unreadable: 3,
        is_partial: true,
        examples: vec![FILE],
        ..ShardDamage::default()
    };
    pin!(
        DataEvent[Counted, Scrubbed, Refused, RootPolicies, OtherPolicy, BlockAbsent, Unreachable, DatesFixed, DegradedWrite, ScrubPeriod, SnapshotDeleted],
        [
            DataEvent::Counted(vec![(ShardId(7), damage)]),
            DataEvent::Scrubbed(vec![ShardId(7)]),
            DataEvent::Refused(RefusedWrite::DisksFailed),
            DataEvent::RootPolicies(Vec::new()),
            DataEvent::OtherPolicy,
            DataEvent::BlockAbsent(DiskId(7)),
            DataEvent::Unreachable(Vec::new()),
            DataEvent::DatesFixed,
            DataEvent::DegradedWrite,
            DataEvent::ScrubPeriod(Some(7)),
            DataEvent::SnapshotDeleted { tree: crate::values::DIR, name: crate::values::name(), by: eggs_proto::hello::PeerRole::Client },
        ],
        expect![[r#"
            Counted 0001070102030101818680808080800800
            Scrubbed 010107
            Refused 0201
            RootPolicies 0300
            OtherPolicy 04
            BlockAbsent 0507
            Unreachable 0600
            DatesFixed 07
            DegradedWrite 08
            ScrubPeriod 090107
            SnapshotDeleted 0a8184808080808004016e00
        "#]]
    );
    let scheme = Scheme { data: 1, parity: 2 };
    pin!(
        RefusedWrite[NoRoom, DisksFailed, ChangesLost],
        [RefusedWrite::NoRoom { scheme, block_bytes: 3 }, RefusedWrite::DisksFailed, RefusedWrite::ChangesLost],
        expect![[r#"
            NoRoom 00010203
            DisksFailed 01
            ChangesLost 02
        "#]]
    );
}

#[test]
fn file_stages_are_pinned() {
    let place = EntryName {
        dir: DIR,
        name: name(),
    };
    pin!(
        FileStage[Named, Removed, Moved, Draft, Held],
        [FileStage::Named, FileStage::Removed, FileStage::Moved, FileStage::Draft(place), FileStage::Held],
        expect![[r#"
            Named 00
            Removed 01
            Moved 02
            Draft 038184808080808004016e
            Held 04
        "#]]
    );
}
