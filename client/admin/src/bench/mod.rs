//! Measures what a cluster delivers to one client.

pub mod load;
pub mod operations;

use std::fmt::{self, Display};
use std::time::{Duration, Instant};

use eggs_proto::InodeId;
use futures::future::try_join_all;
use parking_lot::Mutex;
use serde::Serialize;

use crate::format::size::{show_rate, show_size};
use crate::format::table::TextTable;
use crate::{AdminResult, AdminSession, ErrorContext as _, StepProgress};
use load::{ClosedLoop, percentiles_ms};
use operations::{
    PIECE_BYTES, create, make_directories, make_directory, name, read_range, rename, stat,
    write_file,
};

/// The number of rows in a report.
const ROUNDS: u32 = 12;
/// Operations in flight that keep many shards busy. Each has a directory of its own.
const MANY: usize = 64;
const STREAMS: usize = 4;
/// Two extents of the default policy.
const FILE_BYTES: usize = 40 << 20;
/// Most large files of one round, so that a run writes less than 4 GiB.
const FILES_MAX: usize = 48;
/// Most operations of any other round. This bounds memory, and the time of the removal.
const OPERATIONS_MAX: usize = 1 << 20;
const SMALL_READ_BYTES: usize = 4096;

/// The result of [`measure_cluster`].
#[derive(Debug, Default, Serialize)]
pub struct SpeedReport {
    rounds: Vec<RoundSpeed>,
    /// The size of all large files, without parity.
    pub written_bytes: u64,
}

#[derive(Debug, Serialize)]
struct RoundSpeed {
    operation: &'static str,
    in_flight: usize,
    count: usize,
    per_second: f64,
    bytes_per_second: Option<u64>,
    median_ms: f64,
    p99_ms: f64,
}

struct SpeedMeter {
    round_time: Duration,
    progress: Box<dyn StepProgress>,
    report: SpeedReport,
}

/// Measures metadata and content in the empty directory `top`, for about `time`. The policies of
/// that directory apply. The caller removes the files, which take less than 4 GiB.
///
/// # Errors
/// `Rejected` if a read returns wrong bytes.
pub async fn measure_cluster(
    session: &AdminSession,
    top: InodeId,
    time: Duration,
) -> AdminResult<SpeedReport> {
    let mut meter = SpeedMeter {
        round_time: time / ROUNDS,
        progress: session.count_items("measurements", ROUNDS as usize),
        report: SpeedReport::default(),
    };
    meter.measure_content(session, top).await?;
    meter.measure_metadata(session, top).await?;
    Ok(meter.report)
}

impl SpeedMeter {
    async fn measure_content(&mut self, session: &AdminSession, dir: InodeId) -> AdminResult<()> {
        let mut pattern = vec![0; FILE_BYTES];
        let drawn =
            getrandom::fill(&mut pattern).map_err(|error| std::io::Error::other(error.to_string()));
        drawn.context("draw random bytes")?;
        let (client, pattern, files) = (&session.client, &pattern, &Mutex::new(Vec::new()));
        for workers in [1, STREAMS] {
            let write = |worker, count| async move {
                let name = name(format!("large-{workers}-{worker}-{count}"))?;
                let file = write_file(client, dir, &name, pattern.chunks(PIECE_BYTES)).await?;
                files.lock().push(file);
                Ok(())
            };
            self.run_round("write a file of 40M", workers, Some(FILE_BYTES), write)
                .await?;
        }
        let files = &files.lock().clone();
        self.report.written_bytes = (files.len() * FILE_BYTES) as u64;
        let open = async |file| client.open(file).await.context("open a file");
        for workers in [1, STREAMS] {
            let read = |worker: usize, count| async move {
                let file = files[(count as usize * workers + worker) % files.len()];
                read_range(&*open(file).await?, 0..FILE_BYTES, pattern).await
            };
            self.run_round("read a file of 40M", workers, Some(FILE_BYTES), read)
                .await?;
        }
        let readers = &try_join_all(files.iter().copied().map(open)).await?;
        for workers in [1, MANY] {
            let read = |worker: usize, count| {
                let number = count as usize * workers + worker;
                // A large prime stride visits all pages, and starts no read-ahead.
                let offset = number * 6337 * SMALL_READ_BYTES % FILE_BYTES;
                read_range(
                    &readers[number % readers.len()],
                    offset..offset + SMALL_READ_BYTES,
                    pattern,
                )
            };
            self.run_round("read 4K anywhere", workers, Some(SMALL_READ_BYTES), read)
                .await?;
        }
        Ok(())
    }

    async fn measure_metadata(&mut self, session: &AdminSession, top: InodeId) -> AdminResult<()> {
        let client = &session.client;
        let dirs = &make_directories(client, top, "small", MANY).await?;
        for workers in [1, MANY] {
            let make = |worker: usize, count| async move {
                create(client, dirs[worker], &name(format!("{workers}-{count}"))?).await
            };
            self.run_round("create a file of 100 bytes", workers, None, make)
                .await?;
        }
        for workers in [1, MANY] {
            self.run_round("stat", workers, None, |worker, _| {
                stat(client, dirs[worker])
            })
            .await?;
        }
        let make = |_, count| async move {
            make_directory(client, top, &name(format!("empty-{count}"))?)
                .await
                .map(drop)
        };
        self.run_round("mkdir", 1, None, make).await?;
        let moving = &name("moving")?;
        create(client, dirs[0], moving).await?;
        let dir = |count: u64| dirs[count as usize % MANY];
        let shift = |_, count| rename(client, dir(count), dir(count + 1), moving);
        self.run_round("rename across directories", 1, None, shift)
            .await
    }

    /// `bytes` is the content that one operation moves.
    async fn run_round<F: Future<Output = AdminResult<()>>>(
        &mut self,
        operation: &'static str,
        workers: usize,
        bytes: Option<usize>,
        work: impl Fn(usize, u64) -> F,
    ) -> AdminResult<()> {
        let total_max = if bytes == Some(FILE_BYTES) {
            FILES_MAX
        } else {
            OPERATIONS_MAX
        };
        let load = ClosedLoop {
            workers,
            time: self.round_time,
            count_max: (total_max / workers) as u64,
        };
        let began = Instant::now();
        let micros = load.repeat(work).await?;
        let count = micros.len();
        let per_second = count as f64 / began.elapsed().as_secs_f64();
        let [median_ms, p99_ms] = percentiles_ms(micros);
        self.report.rounds.push(RoundSpeed {
            operation,
            in_flight: workers,
            count,
            per_second,
            bytes_per_second: bytes.map(|each| (each as f64 * per_second) as u64),
            median_ms,
            p99_ms,
        });
        self.progress.advance(1);
        Ok(())
    }
}

impl Display for SpeedReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = TextTable::new("OPERATION|>AT ONCE|>PER SECOND|>THROUGHPUT|>MEDIAN|>P99");
        for round in &self.rounds {
            table.add_row(&[
                &round.operation,
                &round.in_flight,
                &format!("{:.1}", round.per_second),
                &round.bytes_per_second.map(show_rate).unwrap_or_default(),
                &format!("{:.2} ms", round.median_ms),
                &format!("{:.2} ms", round.p99_ms),
            ]);
        }
        let written = show_size(self.written_bytes);
        write!(
            f,
            "{table}\nOne client wrote {written}. Servers may have answered its reads from memory."
        )
    }
}
