//! The budgets of a mirror, and what a bad item costs.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use anyhow::{Context as _, Result, ensure};
use eggs_client::Client;
use eggs_harness::TestCluster;
use eggs_mirror::{MirrorError, MirrorOptions};
use eggs_proto::shard::ShardChange;
use futures::TryStreamExt as _;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use tokio::runtime::Runtime;

use crate::mirror_fixture::{run_bash, start_cluster};
use crate::mirror_store::{BUCKET, MirrorOutcome, TestStore, USUAL, mirror_once};

const MIB: u64 = 1 << 20;

struct CostBench {
    client: Client,
    store: Arc<TestStore>,
    runtime: Runtime,
    cluster: TestCluster,
}

impl CostBench {
    fn start() -> Result<Self> {
        let (cluster, runtime) = (start_cluster()?, Runtime::new()?);
        cluster.operate("gc pause scrub")?;
        Ok(Self {
            client: runtime.block_on(cluster.client())?,
            store: Arc::default(),
            runtime,
            cluster,
        })
    }

    fn bash(&self, script: &str) -> Result<String> {
        run_bash(&self.cluster, script)
    }

    fn mirror(&self, places: [&str; 2]) -> MirrorOutcome {
        self.runtime
            .block_on(mirror_once(&self.client, &self.store, places, USUAL))
    }

    fn send(&self, places: [&str; 2]) -> Result<()> {
        let outcome = self.mirror(places);
        ensure!(
            outcome.is_clean() && !outcome.sent.is_empty(),
            "{outcome:?}"
        );
        Ok(())
    }

    fn count_requests(&self, kinds: &[&str], work: impl FnOnce() -> Result<()>) -> Result<u64> {
        let name = |kind| format!("eggs_shard_client_requests_total{{kind=\"{kind}\"");
        self.cluster
            .count_during(&Vec::from_iter(kinds.iter().map(name)), work)
    }

    fn count_fetched(&self, work: impl FnOnce() -> Result<()>) -> Result<u64> {
        self.cluster
            .count_during(&["eggs_blocks_read_bytes_total"], work)
    }
}

#[test]
fn requests_of_a_mirror_to_a_bucket_follow_the_change() -> Result<()> {
    let (mut bench, mut costs) = (CostBench::start()?, Vec::new());
    for width in [1, 6] {
        let (top, mut of_tree) = (format!("/{width}"), Vec::new());
        bench.store = Arc::default();
        let fill = format!(
            "for dir in {{1..{width}}}/{{1..{width}}}/{{1..{width}}}; do mkdir -p $dir; echo $dir >$dir/f; done"
        );
        for (round, change) in [&fill, ":", "seq 999 >1/1/1/f"].iter().enumerate() {
            bench.bash(&format!(
                "mkdir -p $M{top}; cd $M{top}; {change}; eggscli snapshot create {top} {round}"
            ))?;
            bench.store.requests.store(0, SeqCst);
            let listings = bench.count_requests(&["ListFrozen"], || bench.send([&top, BUCKET]))?;
            // Two for each directory on the path. A client repeats some while leaders move.
            assert!(
                [1..=u64::MAX, 0..=0, 8..=12][round].contains(&listings),
                "{listings}"
            );
            of_tree.push(bench.store.requests.load(SeqCst));
        }
        costs.push(of_tree.split_off(1));
    }
    // A change reads each of the four directories on its path twice, and writes three objects.
    // The bucket then has one more record, too.
    let expected = [20, 20 + 8 + 3 + 1];
    assert_eq!(costs, [expected; 2]);
    Ok(())
}

#[test]
fn commits_of_a_snapshot_and_of_its_copy_follow_the_change() -> Result<()> {
    let bench = CostBench::start()?;
    for width in [1, 6] {
        let (top, copy) = (format!("/{width}"), format!("/copy{width}"));
        let take = || {
            bench
                .bash(&format!("eggscli snapshot create {top} $EPOCHREALTIME"))
                .map(drop)
        };
        bench.bash(&format!("for dir in $M{top}/{{1..{width}}}/{{1..{width}}}/{{1..{width}}}; do mkdir -p $dir; echo $dir >$dir/f; done"))?;
        take().and_then(|()| bench.send([&top, &copy]))?;
        // To begin and to publish; a copy and a digest for each directory on the path; the entry.
        // A mirror also holds and releases. It writes the file, and sets the time of its directory.
        for (change, budgets) in [(":", [4, 6]), ("eggscli put -", [11, 15])] {
            // A client repeats requests while leaders move, so the cheapest round counts.
            let mut least = [u64::MAX; 2];
            for _ in 0..4 {
                bench.bash(&format!("{change} {top}/1/1/1/f <<<$EPOCHREALTIME"))?;
                least[0] = least[0].min(bench.count_requests(ShardChange::KINDS, take)?);
                least[1] = least[1]
                    .min(bench.count_requests(ShardChange::KINDS, || bench.send([&top, &copy]))?);
            }
            println!("{width} {change}: {least:?}");
            assert!(
                (0..2).all(|at| (4..=budgets[at]).contains(&least[at])),
                "{width} {change}: {least:?}"
            );
        }
    }
    Ok(())
}

/// The check of the finished copy cannot see this change, because the mirror would overwrite it.
#[test]
fn mirror_refuses_to_overwrite_a_change_deep_in_its_target() -> Result<()> {
    let script = r#"
        eggscli mkdir -p /source/a/b/c /source/other
        for round in 1 2 3; do
            eggscli write /source/a/b/c/file $round; eggscli snapshot create /source $round
            [ $round = 3 ] || eggscli mirror /source /target
        done
        eggscli write /target/a/b/c/file foreign
        exits 1 'another program has changed' eggscli mirror /source /target
        [ "$(eggscli cat /target/a/b/c/file)" = foreign ]
    "#;
    CostBench::start()?.bash(script).map(drop)
}

#[test]
fn append_and_resumed_run_read_only_what_is_new() -> Result<()> {
    let bench = CostBench::start()?;
    bench.bash("mkdir $M/data; head -c 57M /dev/urandom >$M/data/log; truncate -s 100T $M/data/image; eggscli snapshot create /data 0")?;
    bench.store.ignores_ranges.store(true, SeqCst);
    assert!(matches!(
        bench.mirror(["/data", BUCKET]).error,
        Some(MirrorError::NoRanges(_))
    ));
    bench.store.ignores_ranges.store(false, SeqCst);
    bench.store.fail_after(6); // three packs of 16 MiB, with their lists
    assert!(bench.mirror(["/data", BUCKET]).error.is_some());
    bench.store.fails_from.store(0, SeqCst);
    bench.bash("exits 1 'a mirror has begun' eggscli snapshot delete /data 0")?;
    let resumed = bench.count_fetched(|| bench.send(["/data", BUCKET]))?;
    assert!((MIB..32 * MIB).contains(&resumed), "{resumed}");
    bench.send(["/data", "/copy"])?;

    bench.bash("echo >>$M/data/log; eggscli stat /data/log")?;
    let appended = bench.count_fetched(|| {
        bench.bash("eggscli snapshot create /data 1")?;
        bench.send(["/data", BUCKET])
    })?;
    assert!(appended <= 8 * MIB, "{appended}");
    // This includes the verification at the target.
    let appended = bench.count_fetched(|| bench.send(["/data", "/copy"]))?;
    assert!(appended <= 8 * MIB, "{appended}");

    // It looks like an append, but differs in the middle.
    bench.bash("cd $M/data; { head -c 9M log; cat log; } >new; mv new log; eggscli snapshot create /data 2")?;
    [["/data", BUCKET], ["/data", "/copy"], [BUCKET, "/back"]]
        .into_iter()
        .try_for_each(|it| bench.send(it))?;
    bench
        .bash("for at in {copy,back}/.snapshots/{1,2}/log; do cmp $M/$at $M/data/${at#*/}; done")
        .map(drop)
}

#[test]
fn one_bad_item_costs_one_item() -> Result<()> {
    let bench = CostBench::start()?;
    bench.bash("mkdir -p $M/data/in; head -c 300K /dev/urandom >$M/data/in/lost; eggscli stat /data/in/lost")?;
    let blocks = bench.cluster.blocks()?;
    blocks.iter().try_for_each(|block| block.rot())?;
    bench.bash("cd $M/data; for n in {1..9}; do seq $n 9999 >in/$n; done; exits 3 '' eggscli snapshot create /data a")?;
    for places in [["/data", BUCKET], ["/data", "/copy"], [BUCKET, "/back"]] {
        let [first, again] = [(); 2].map(|()| bench.mirror(places));
        assert!(
            first.sent.len() == 1 && first.sent[0].0 == "a.incomplete" && again.sent.is_empty(),
            "{first:?} {again:?}"
        );
        for outcome in [first, again] {
            assert!(
                outcome.missing.len() == 1 && outcome.missing[0].1 == "./in/lost",
                "{outcome:?}"
            );
        }
    }
    bench.bash("exits 3 ./in/lost eggscli mirror /data /copy; diff -r -x lost $M/data $M/back; rm $M/data/in/lost; eggscli snapshot create /data b")?;
    bench.send(["/data", "/copy"])?;
    bench.send(["/data", BUCKET])?;
    let outcome = bench.runtime.block_on(async {
        let store = &bench.store.inner;
        let packs: Vec<_> = store.list(Some(&"packs".into())).try_collect().await?;
        let largest = &packs
            .iter()
            .max_by_key(|it| it.size)
            .context("a pack")?
            .location;
        let mut bytes = store.get(largest).await?.bytes().await?.to_vec();
        bytes[1000] ^= 1;
        store.put(largest, bytes.into()).await?;
        anyhow::Ok(
            mirror_once(
                &bench.client,
                &bench.store,
                [BUCKET, "/last"],
                MirrorOptions {
                    is_latest_only: true,
                    ..USUAL
                },
            )
            .await,
        )
    })?;
    assert_eq!(outcome.missing.len(), 1, "{outcome:?}");
    bench
        .bash("test $(eggscli ls /last/in | wc -l) = 8")
        .map(drop)
}
