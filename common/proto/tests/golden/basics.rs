//! Files, policies and connections.

use eggs_proto::hello::{GenerationSeal, Hello, PeerRole, ToldGeneration, Welcome, WireProtection};
use eggs_proto::shard::ShardChange;
use eggs_proto::*;
use expect_test::expect;

use crate::values::extent;
use crate::{bytes_of, hex};

#[test]
fn files_and_policies_are_pinned() {
    pin!(
        InodeKind[Directory, File, Symlink],
        [InodeKind::Directory, InodeKind::File, InodeKind::Symlink],
        expect![[r#"
            Directory 00
            File 01
            Symlink 02
        "#]]
    );
    pin!(
        StorageClass[Hdd, Flash],
        [StorageClass::Hdd, StorageClass::Flash],
        expect![[r#"
            Hdd 00
            Flash 01
        "#]]
    );
    pin!(
        BlockState[Pending, Stored, Missing, Damaged],
        [BlockState::Pending, BlockState::Stored, BlockState::Missing, BlockState::Damaged],
        expect![[r#"
            Pending 00
            Stored 01
            Missing 02
            Damaged 03
        "#]]
    );
    pin!(
        ExtentBody[Inline, Hole, Blocks],
        [ExtentBody::Inline(vec![1]), ExtentBody::Hole, extent().body],
        expect![[r#"
            Inline 000101
            Hole 01
            Blocks 02000101018020010a090b01
        "#]]
    );
    pin!(
        NewTime[Now, At],
        [NewTime::Now, NewTime::At(FileTime(-1))],
        expect![[r#"
            Now 00
            At 0101
        "#]]
    );
    let row = ExtentRow {
        extent_bytes_max: 1,
        scheme: Scheme { data: 2, parity: 3 },
    };
    pin!(
        Policy[Retention, Extent, Class, Stripe, Inline, Age, Edit, Durability, Redundancy],
        [
            Policy::Retention(RetentionPolicy { keep_ms: Some(1), keep_versions: None, versioned: true }),
            Policy::Extent(ExtentPolicy { rows: vec![row] }),
            Policy::Class(ClassPolicy { flash_bytes_max: 1 }),
            Policy::Stripe(StripePolicy { stripe_bytes: 1 }),
            Policy::Inline(InlinePolicy { inline_bytes_max: 1 }),
            Policy::Age(eggs_proto::AgePolicy { hdd_after_ms: Some(1) }),
            Policy::Edit(eggs_proto::EditPolicy::On),
            Policy::Durability(eggs_proto::DurabilityPolicy::Fsync),
            Policy::Redundancy(eggs_proto::redundancy::RedundancyPolicy::Survive { losses: Some(eggs_proto::redundancy::Losses { domains: 1, disks: 2 }), small_files: eggs_proto::redundancy::SmallFiles::Compact }),
        ],
        expect![[r#"
            Retention 0001010001
            Extent 0101010203
            Class 0201
            Stripe 0301
            Inline 0401
            Age 050101
            Edit 0602
            Durability 0701
            Redundancy 080001010201
        "#]]
    );
    pin!(
        PolicyKind[Retention, Extent, Class, Stripe, Inline, Age, Edit, Durability],
        [
            PolicyKind::Retention,
            PolicyKind::Extent,
            PolicyKind::Class,
            PolicyKind::Stripe,
            PolicyKind::Inline,
            PolicyKind::Age,
            PolicyKind::Edit,
            PolicyKind::Durability,
        ],
        expect![[r#"
            Retention 00
            Extent 01
            Class 02
            Stripe 03
            Inline 04
            Age 05
            Edit 06
            Durability 07
        "#]]
    );
}

#[test]
fn connection_messages_are_pinned() {
    pin!(
        PeerRole[Client, Server],
        [PeerRole::Client, PeerRole::Server],
        expect![[r#"
            Client 00
            Server 01
        "#]]
    );
    let hello = Hello {
        version_min: 1,
        version_max: 2,
        program: "x".into(),
        generation: None,
    };
    let welcome = Welcome {
        version: 1,
        verdict: eggs_proto::AdmissionVerdict::Revoked,
        generation: Some(ToldGeneration {
            generation: Default::default(),
            seal: Some(GenerationSeal([3; 32])),
        }),
        protection: WireProtection::Clear,
    };
    let messages = [bytes_of(&hello), bytes_of(&welcome)];
    let text: Vec<String> = messages.iter().map(|bytes| hex(bytes)).collect();
    expect![[r#"
        0102017800
        01020100000001030303030303030303030303030303030303030303030303030303030303030301"#]]
    .assert_eq(&text.join("\n"));
}

#[test]
fn trace_steps_are_pinned() {
    let step = TraceStep {
        depth: 0,
        name: "a".into(),
        began_us: 1,
        took_us: 300,
        failure: None,
    };
    let part = TraceStep {
        depth: 1,
        failure: Some("b".into()),
        ..step.clone()
    };
    let steps = vec![step, part];
    assert_eq!(bytes_of(&steps), encode_steps(&steps));
    expect!["0200016101ac020001016101ac02010162"].assert_eq(&hex(&encode_steps(&steps)));
    let origin = eggs_proto::RequestOrigin {
        trace: Some(TraceId(0x0102_0304_0506_0708)),
        uid: 9,
        program: [10; 16],
        directory: Some(eggs_proto::InodeId::ROOT),
    };
    expect!["0807060504030201090000000a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0000000000000800"]
        .assert_eq(&hex(&origin.to_bytes()));
}

#[test]
fn protocol_constants_are_pinned() {
    let kinds = (0..=u16::MAX).map(|number| (number, MessageKind::from_u16(number)));
    let text: Vec<String> = kinds
        .filter(|(_, kind)| *kind != MessageKind::Unknown)
        .map(|(number, kind)| format!("{number} {kind:?}"))
        .collect();
    expect![[r#"
        1 Hello
        16 Shard
        17 Cdc
        18 Block
        19 Registry
        20 Meta
        21 Authority
        22 Echo
        64 Raft"#]]
    .assert_eq(&text.join("\n"));
    for roles in [
        ProcessRole::Registry,
        ProcessRole::Shard,
        ProcessRole::Cdc,
        ProcessRole::Blocks,
        ProcessRole::Gc,
        ProcessRole::Client,
    ] {
        let node = NodeId::new(roles, 1);
        assert_eq!(NodeId::from_u64(node.get()).map(NodeId::role), Some(roles));
    }
    assert_eq!(NodeId::new(ProcessRole::Client, 1).get(), (5 << 32) | 1);
    assert!(decode::<ShardChange>(&[200, 1]).is_err());
}
