//! Promise T7, under drawn sequences of snapshots, deletions, rollbacks of the source, damage to
//! the target, interruptions and pruning. Each snapshot that was reported as sent, and is within
//! its retention, can be restored, or the next verification says so.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::task::Poll;

use anyhow::{Context as _, Result, ensure};
use eggs_client::{Client, Name};
use eggs_harness::TestCluster;
use eggs_mirror::{ForeignTarget, KeepPolicy, MirrorError, MirrorOptions, TransferState};
use eggs_seeds::SeededTest;
use futures::TryStreamExt as _;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::mirror_fixture::{draw_changes, run_bash, start_cluster};
use crate::mirror_store::{BUCKET, MirrorOutcome, TestStore, USUAL, mirror_once};

const STEPS: usize = 40;
const KEEP: usize = 3;

/// Snapshots are named by their numbers.
struct MirrorModel<'a> {
    cluster: &'a TestCluster,
    client: &'a Client,
    store: Arc<TestStore>,
    random: StdRng,
    top: String,
    /// [`BUCKET`], or a directory.
    target: String,
    digests: Vec<String>,
    at_source: BTreeSet<usize>,
    /// Those that a rollback has taken from the source. No mirror may prune them.
    undone: BTreeSet<usize>,
    /// Reported as sent, and within the retention.
    promised: BTreeSet<usize>,
    restores: usize,
}

#[test]
fn each_sent_snapshot_is_restored_or_reported_as_damaged() -> Result<()> {
    let (cluster, runtime) = (start_cluster()?, tokio::runtime::Runtime::new()?);
    let client = runtime.block_on(cluster.server_client())?;
    for seed in SeededTest::MirrorModel.list_seeds(0..4) {
        let model = MirrorModel {
            cluster: &cluster,
            client: &client,
            store: Arc::default(),
            random: StdRng::seed_from_u64(seed),
            top: format!("/{seed}"),
            target: if seed % 4 == 3 {
                format!("/{seed}/copy")
            } else {
                BUCKET.into()
            },
            digests: Vec::new(),
            at_source: BTreeSet::new(),
            undone: BTreeSet::new(),
            promised: BTreeSet::new(),
            restores: 0,
        };
        runtime
            .block_on(Box::pin(model.run_steps()))
            .with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}

impl MirrorModel<'_> {
    async fn run_steps(mut self) -> Result<()> {
        self.take_snapshot(40)?;
        self.run_mirror(USUAL).await?;
        for _ in 0..STEPS {
            let some = self.random.random_range(0..self.at_source.len());
            let (some, step) = (
                *self.at_source.iter().nth(some).context("a snapshot")?,
                self.random.random_range(0..16),
            );
            println!(
                "{}: step {step} with {some}, {:?} promised",
                self.top, self.promised
            );
            match step {
                0..=4 => self.take_snapshot(8)?,
                5 if self.at_source.len() > 1 => {
                    self.bash(&format!("operator snapshot delete --force $data {some}"))?;
                    self.at_source.remove(&some);
                }
                6 => self.roll_back(some).await?,
                7..=9 if self.target != BUCKET => {
                    let changes = draw_changes(&mut self.random, 5);
                    self.bash(&format!("cd $M{}\n{changes}", self.target))?;
                }
                11 if self.target != BUCKET => self.interrupt_mirror().await,
                7..=9 => self.damage_bucket().await?,
                10 => self.check_promise().await?,
                _ => {
                    if self.random.random() && self.target == BUCKET {
                        self.store.fail_after(self.random.random_range(0..14));
                    }
                    self.store.cannot_delete.store(step == 11, SeqCst);
                    let keep = (step > 12).then_some(KeepPolicy {
                        last: KEEP,
                        ..KeepPolicy::default()
                    });
                    self.run_mirror(MirrorOptions { keep, ..USUAL }).await?;
                }
            }
        }
        self.check_promise().await
    }

    fn bash(&self, script: &str) -> Result<String> {
        run_bash(self.cluster, &format!("data={}/data; {script}", self.top))
    }

    fn take_snapshot(&mut self, changes: usize) -> Result<()> {
        let (number, changes) = (self.digests.len(), draw_changes(&mut self.random, changes));
        let said = self.bash(&format!(
            "mkdir -p $M$data; cd $M$data\n{changes} eggscli snapshot create $data {number}"
        ))?;
        self.digests
            .push(said.split_whitespace().last().context("a digest")?.into());
        self.at_source.insert(number);
        Ok(())
    }

    /// The path gets a directory that knows no later snapshot, as after a restore from a backup.
    async fn roll_back(&mut self, to: usize) -> Result<()> {
        let aside = format!("$data-{}", self.random.random::<u32>());
        self.bash(&format!("mv $M$data $M{aside}; eggscli mirror {aside} $data --snapshot {to}; soon test -d $M$data"))?;
        self.at_source = [to].into();
        self.undone.extend(to + 1..self.digests.len());
        self.take_snapshot(3)?;
        if self.promised.last() > Some(&to) {
            let outcome = mirror_once(
                self.client,
                &self.store,
                [&format!("{}/data", self.top), &self.target],
                USUAL,
            )
            .await;
            ensure!(
                matches!(outcome.error, Some(MirrorError::Diverged { .. })),
                "{outcome:?}"
            );
        }
        Ok(())
    }

    async fn run_mirror(&mut self, options: MirrorOptions) -> Result<MirrorOutcome> {
        let (prunes, options) = (
            options.keep.is_some(),
            MirrorOptions {
                foreign: ForeignTarget::Adopt,
                ..options
            },
        );
        let outcome = mirror_once(
            self.client,
            &self.store,
            [&format!("{}/data", self.top), &self.target],
            options,
        )
        .await;
        ensure!(
            self.store.fails_from.swap(0, SeqCst) > 0 || outcome.error.is_none(),
            "{outcome:?}"
        );
        for (name, digest) in &outcome.sent {
            ensure!(
                self.digests[name.parse::<usize>()?] == *digest,
                "{outcome:?}"
            );
            self.promised.insert(name.parse()?);
        }
        if prunes {
            let newest = Vec::from_iter(
                (0..self.digests.len())
                    .rev()
                    .filter(|it| !self.undone.contains(it))
                    .take(KEEP),
            );
            self.promised
                .retain(|it| newest.contains(it) || self.undone.contains(it));
        }
        Ok(outcome)
    }

    async fn interrupt_mirror(&mut self) {
        let (source, options) = (
            format!("{}/data", self.top),
            MirrorOptions {
                foreign: ForeignTarget::Adopt,
                ..USUAL
            },
        );
        let mut run = Box::pin(mirror_once(
            self.client,
            &self.store,
            [&source, &self.target],
            options,
        ));
        let mut polls = 0..self.random.random_range(0..150);
        poll_fn(|task| {
            polls
                .next()
                .map_or(Poll::Ready(()), |_| run.as_mut().poll(task).map(drop))
        })
        .await;
    }

    /// It spares the second records: without them and the state, nothing would tell of a snapshot.
    async fn damage_bucket(&mut self) -> Result<()> {
        let store = &self.store.inner;
        let folder = ["packs", "packs", "packs", "snapshots", "states", "pending"]
            [self.random.random_range(0..6)];
        let (kind, share) = (
            self.random.random_range(0..4),
            [0.2, 0.2, 1.0][self.random.random_range(0..3)],
        );
        let mut objects: Vec<_> = store.list(Some(&folder.into())).try_collect().await?;
        objects.sort_by_key(|it| it.last_modified);
        // The number of objects depends on timing, and must not shift the later draws.
        let mut random = StdRng::seed_from_u64(self.random.random());
        for object in objects {
            let mut bytes = store.get(&object.location).await?.bytes().await?.to_vec();
            if bytes.is_empty() || !random.random_bool(share) {
                continue;
            }
            let at = random.random_range(0..bytes.len());
            match kind {
                0 => {
                    store.delete(&object.location).await?;
                    continue;
                }
                1 => bytes.truncate(at),
                _ => bytes[at] ^= 1,
            }
            store.put(&object.location, bytes.into()).await?;
        }
        Ok(())
    }

    /// The snapshots that lack entries.
    async fn verify_bucket(&self) -> Result<BTreeSet<usize>> {
        if self.target != BUCKET {
            return Ok(BTreeSet::new()); // no change of the directory may reach them
        }
        let (checks, _) = self
            .store
            .open_bucket()
            .await?
            .verify_snapshots(&TransferState::new(None))
            .await?;
        checks
            .iter()
            .filter(|it| it.missing.count > 0)
            .map(|it| Ok(it.name.to_string().parse()?))
            .collect()
    }

    async fn check_promise(&mut self) -> Result<()> {
        let damaged = self.verify_bucket().await?;
        let chosen = Vec::from_iter(
            self.promised
                .difference(&damaged)
                .map(|it| (it.to_string(), self.digests[*it].clone())),
        );
        if !chosen.is_empty() {
            self.restores += 1;
            let options = MirrorOptions {
                chosen: chosen
                    .iter()
                    .map(|it| Name::new(&*it.0))
                    .collect::<Result<_, _>>()?,
                ..USUAL
            };
            let outcome = mirror_once(
                self.client,
                &self.store,
                [&self.target, &format!("{}/{}", self.top, self.restores)],
                options,
            )
            .await;
            ensure!(outcome.is_clean() && outcome.sent == chosen, "{outcome:?}");
        }
        // The next run heals all that the source has, and reports exactly the rest.
        let outcome = self.run_mirror(USUAL).await?;
        let reported = outcome
            .missing
            .iter()
            .map(|it| it.0.parse())
            .collect::<Result<BTreeSet<usize>, _>>()?;
        let damaged = self.verify_bucket().await?;
        ensure!(
            damaged == reported && damaged.is_disjoint(&self.at_source),
            "{damaged:?} after {outcome:?}"
        );
        Ok(())
    }
}
