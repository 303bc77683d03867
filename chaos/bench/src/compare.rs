//! Compares two clusters by alternating between them: one with very many files, one without.
//!
//! The speed of a shared machine changes every second. Alternating lets both clusters see the same
//! changes.

use std::time::Duration;

use anyhow::{Context, Result};

use crate::metadata::MetadataPlan;
use crate::outcome::{LateTables, RoundOutcome};
use crate::report::BenchReport;
use crate::round::BenchRound;
use crate::workloads::{BenchDataset, BenchOperation};

/// Length of one turn. It is too short for the idle cluster to start compactions, which would slow
/// down the other.
const TURN: Duration = Duration::from_secs(2);
/// All turns of one cluster take this many times longer than a single measurement.
const LONGER: u32 = 3;

#[derive(Clone, Copy)]
pub struct ComparedCluster<'a> {
    pub plan: &'a MetadataPlan<'a>,
    pub dataset: &'a BenchDataset,
    /// Prefix for the names of its figures.
    pub name: &'a str,
}

/// Measures all operations of the first plan on both clusters, and reports the ratio.
pub async fn compare(clusters: [ComparedCluster<'_>; 2], report: &mut BenchReport) -> Result<()> {
    let pairs = clusters[0].plan.bound * LONGER;
    // Each cluster begins every other pair. The second of a pair also pays for work that the first
    // left.
    let pairs = pairs.as_secs().div_ceil(TURN.as_secs()).max(1) as usize;
    let pairs = pairs.next_multiple_of(2);
    for work in clusters[0].plan.operations_with_many_files() {
        let mut sums = [RoundOutcome::default(), RoundOutcome::default()];
        let mut times = Vec::new();
        for pair in 0..pairs {
            let done = take_turns(clusters, work, pair).await?;
            times.push(done[0].server_micros() / done[1].server_micros());
            for (sum, one) in sums.iter_mut().zip(done) {
                sum.add(one);
            }
        }
        let what = work.name(clusters[0].dataset.directories());
        for (side, sum) in clusters.iter().zip(&sums) {
            report.under(side.name);
            sum.tell(&what, work.unit(), report);
        }
        report.under("compared");
        tell_times(&what, &sums, times, report)?;
    }
    Ok(())
}

/// One turn on each cluster. The cluster that begins alternates.
async fn take_turns(
    clusters: [ComparedCluster<'_>; 2],
    work: BenchOperation,
    pair: usize,
) -> Result<[RoundOutcome; 2]> {
    let [with, without] = clusters;
    Ok(if pair.is_multiple_of(2) {
        let first = turn(with, work).await?;
        [first, turn(without, work).await?]
    } else {
        let first = turn(without, work).await?;
        [turn(with, work).await?, first]
    })
}

async fn turn(side: ComparedCluster<'_>, work: BenchOperation) -> Result<RoundOutcome> {
    let round = side.plan.round(side.plan.clients_at_most());
    let round = BenchRound {
        bound: TURN,
        late_tables: LateTables::Counted,
        ..round
    };
    side.dataset.run(work, round).await
}

fn tell_times(
    what: &str,
    [with, without]: &[RoundOutcome; 2],
    mut pairs: Vec<f64>,
    report: &mut BenchReport,
) -> Result<()> {
    pairs.sort_by(f64::total_cmp);
    let (least, most) = (pairs.first().zip(pairs.last())).context("there are pairs of turns")?;
    let all = with.server_micros() / without.server_micros();
    report.add(&format!("{what}: server CPU"), all, "times");
    // The two middle values, or the single one twice.
    let half = pairs.len() / 2;
    let middle = f64::midpoint(pairs[half], pairs[pairs.len() - 1 - half]);
    report.add(&format!("{what}: middle of the pairs"), middle, "times");
    report.add(&format!("{what}: least of the pairs"), *least, "times");
    report.add(&format!("{what}: most of the pairs"), *most, "times");
    let calm = with.calm_server_micros() / without.calm_server_micros();
    let beside = format!("{what}: server CPU beside tables");
    report.add(&beside, calm, "times");
    let client = with.client_micros() / without.client_micros();
    report.add(&format!("{what}: client CPU"), client, "times");
    Ok(())
}
