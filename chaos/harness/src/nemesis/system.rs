//! Clocks that jump, and disks that are full, slow or broken.

use std::time::Duration;

use anyhow::Result;

use super::context::NemesisContext;
use super::roll;
use crate::Random;
use crate::interpose::ProcessFaults;

const SECOND_NS: i64 = 1_000_000_000;
pub(super) const ENOSPC: i64 = 28;
const EIO: i64 = 5;

/// Changes the clock of one process or of all, perhaps several times, and restores it.
pub(super) async fn clock(context: &NemesisContext, random: &mut Random) -> Result<()> {
    const DAY_S: i64 = 86_400;
    const JUMPS_S: [i64; 8] = [
        5,
        -5,
        60,
        -3600,
        2 * DAY_S,
        -2 * DAY_S,
        30 * DAY_S,
        -30 * DAY_S,
    ];
    let (Some(interposer), Some(one)) = (&context.interposer, context.any_process(random)?) else {
        return Ok(());
    };
    let (victims, whose) = match random.below(3) {
        0 => (context.processes(&[""])?, "all processes".to_owned()),
        _ => (vec![one.clone()], one),
    };
    let set_clocks = |clock_ns| {
        let faults = ProcessFaults {
            clock_ns,
            ..ProcessFaults::default()
        };
        let set = |victim: &String| interposer.set_faults(victim, faults);
        victims.iter().try_for_each(set)
    };
    for _ in 0..=random.below(3) {
        let jump = *random.pick(&JUMPS_S).unwrap_or(&1);
        let what = format!("the clock of {whose} is {jump} s off");
        let fault = context.recorder.fault(&what);
        set_clocks(jump * SECOND_NS)?;
        tokio::time::sleep(Duration::from_millis(random.between(300, 4000))).await;
        set_clocks(0)?;
        context.recorder.healed(fault, &what);
    }
    Ok(())
}

/// All writes of a process fail with ENOSPC.
pub(super) async fn full(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let write_errno = ENOSPC;
    let faults = ProcessFaults {
        write_errno,
        ..ProcessFaults::default()
    };
    of_any(context, random, "the disk is full of", faults).await
}

/// All fsyncs of a process fail. A metadata process then ends itself. A block disk refuses writes
/// until an operator restarts its process, which this nemesis does.
pub(super) async fn failing(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let sync_errno = EIO;
    let faults = ProcessFaults {
        sync_errno,
        ..ProcessFaults::default()
    };
    let Some(victim) = context.any_process(random)? else {
        return Ok(());
    };
    let what = format!("fsync fails for {victim}");
    set_faults(context, &victim, &what, faults, random.between(500, 5000)).await?;
    if victim.starts_with("blocks") {
        roll::restart(context, &victim).await?;
    }
    Ok(())
}

/// Delays all writes and fsyncs of a process.
pub(super) async fn slow(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let delay_us = random.between(1000, 150_000) as i64;
    let faults = ProcessFaults {
        delay_us,
        ..ProcessFaults::default()
    };
    let what = format!("the disk is {} ms slower for", delay_us / 1000);
    of_any(context, random, &what, faults).await
}

async fn of_any(
    context: &NemesisContext,
    random: &mut Random,
    what: &str,
    faults: ProcessFaults,
) -> Result<()> {
    let Some(victim) = context.any_process(random)? else {
        return Ok(());
    };
    let millis = random.between(500, 5000);
    set_faults(
        context,
        &victim,
        &format!("{what} {victim}"),
        faults,
        millis,
    )
    .await
}

async fn set_faults(
    context: &NemesisContext,
    victim: &str,
    what: &str,
    faults: ProcessFaults,
    millis: u64,
) -> Result<()> {
    let Some(interposer) = &context.interposer else {
        return Ok(());
    };
    let fault = context.recorder.fault(what);
    interposer.set_faults(victim, faults)?;
    tokio::time::sleep(Duration::from_millis(millis)).await;
    interposer.set_faults(victim, ProcessFaults::default())?;
    context.recorder.healed(fault, what);
    Ok(())
}
