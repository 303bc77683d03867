//! Snapshots that share directories across shards (ADR 113).

use anyhow::{Result, ensure};
use eggs_client::FollowLast;
use eggs_harness::eventually;
use eggs_proto::shard::{
    BeginSnapshot, EntryTarget, FreezeInodes, RecordEntries, RecordedEntry, SnapshotUpdate,
    VisitSnapshots,
};
use eggs_proto::snapshot::{SnapshotOrigin, SnapshotRange};
use eggs_proto::{Name, Refusal, ShardId};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use crate::mirror_fixture::{BOUND, draw_changes, run_bash, start_cluster};

/// Subtrees move within the tree, leave it, change outside, and come back.
const MOVES: [&str; 4] = [
    "mv in/a ../out; mv ../out/a/b/c .",
    "echo more >>../out/a/b/moved; chmod 700 c",
    "mv c ../out/a/b; mv ../out/a in",
    "echo more >>in/a/b/c/file",
];

#[test]
fn each_snapshot_keeps_its_state_and_nothing_outlives_them() -> Result<()> {
    let (cluster, mut random) = (start_cluster()?, StdRng::seed_from_u64(0));
    let mut script = "local=$PWD; eggscli mkdir -p /data/in/a/b/c /out; cd $M/data
        echo 1 | tee ../moved in/a/b/c/file; mv ../moved in/a/b; ln in/a/b/moved in\n"
        .to_owned();
    for round in 0..24 {
        script += &draw_changes(&mut random, 6);
        script += &format!(
            "{}; eggscli snapshot create /data {round}; cp -a . $local/{round}\n",
            MOVES[round % 4]
        );
        if round % 3 == 1 {
            script += &format!("eggscli snapshot delete /data {}\n", round - 1);
        }
    }
    script += "for name in $(eggscli ls /data/.snapshots); do
            exits 0 $(eggscli snapshot digest --local $local/$name) eggscli snapshot digest /data $name
            exits 0 $(eggscli snapshot digest --local $local/$name) eggscli snapshot digest --local .snapshots/$name
        done
        operator fsck; old=$(eggscli ls /data/.snapshots); chmod -R u+w . $local; rm -rf ./*
        eggscli snapshot create /data empty; eggscli snapshot delete /data $old";
    run_bash(&cluster, &script)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let client = runtime.block_on(cluster.server_client())?;
    eventually(BOUND, || {
        let mut kept = Vec::new();
        for shard in ShardId::all() {
            let page = client.shard_query(shard, VisitSnapshots { after: None });
            kept.extend::<Vec<SnapshotRange>>(runtime.block_on(page)?);
        }
        ensure!(kept.len() == 1, "{kept:?}");
        Ok(())
    })
}

#[test]
fn client_changes_no_snapshot_that_is_finished_or_an_operators() -> Result<()> {
    let cluster = start_cluster()?;
    run_bash(
        &cluster,
        "eggscli mkdir -p /data/in; eggscli snapshot create /data first",
    )?;
    tokio::runtime::Runtime::new()?.block_on(Box::pin(async {
        let (client, operator) = (cluster.client().await?, cluster.server_client().await?);
        let tree = client.resolve("/data", FollowLast::Yes).await?.inode;
        let shared = client
            .resolve("/data/.snapshots/first/in", FollowLast::Yes)
            .await?
            .inode;
        let request = |name| BeginSnapshot::new(tree, name, SnapshotOrigin::Request);
        let attack = async |snapshot| {
            let freeze = FreezeInodes {
                snapshot,
                inodes: Vec::new(),
                departed: vec![shared],
            };
            let entries = vec![RecordedEntry {
                dir: snapshot.root,
                name: Name::new("in")?,
                target: EntryTarget::Gone,
            }];
            let refused = [
                client.shard_change(shared.shard(), freeze).await.map(drop),
                client
                    .shard_change(tree.shard(), RecordEntries { snapshot, entries })
                    .await,
            ];
            ensure!(
                refused
                    .iter()
                    .all(|it| *it == Err(Refusal::NoSnapshot.into())),
                "{refused:?}"
            );
            Ok(())
        };
        attack(
            client
                .create_snapshot(request(Name::new("own")?), &Default::default())
                .await?
                .id,
        )
        .await?;
        let unfinished = operator
            .record_snapshot(request(Name::new("operators")?), &Default::default())
            .await?;
        attack(unfinished.info().id).await?;
        for update in [
            SnapshotUpdate::Delete,
            SnapshotUpdate::Publish(Default::default()),
        ] {
            assert_eq!(
                client.update_snapshot(unfinished.info().id, update).await,
                Err(Refusal::Forbidden.into())
            );
        }
        Ok(())
    }))
}
