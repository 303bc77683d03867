//! Fills all block disks, then frees them. The cluster must notice both without help.

use std::time::Duration;

use anyhow::{Result, bail};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeId, Name, NewAttributes};
use tokio::time::Instant;

use super::context::NemesisContext;
use super::system::ENOSPC;
use crate::interpose::ProcessFaults;
use crate::{Random, SeededContent};

/// Longest wait for the first successful write. Heartbeats report free space every few seconds.
const WRITABLE: Duration = Duration::from_secs(60);
/// Too large for inline storage.
const PROBE_BYTES: usize = 300_000;

/// Fills all block disks, frees them, and waits until a write succeeds.
pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let Some(interposer) = &context.interposer else {
        return Ok(());
    };
    let names = context.processes(&["blocks"])?;
    let what = "all disks of blocks are full";
    let fault = context.recorder.fault(what);
    for name in &names {
        let write_errno = ENOSPC;
        let faults = ProcessFaults {
            write_errno,
            ..ProcessFaults::default()
        };
        interposer.set_faults(name, faults)?;
    }
    tokio::time::sleep(Duration::from_millis(random.between(3000, 8000))).await;
    for name in &names {
        interposer.set_faults(name, ProcessFaults::default())?;
    }
    let freed = Instant::now();
    let seed = random.between(0, u64::MAX);
    while let Err(error) = probe(context, seed).await {
        if freed.elapsed() > WRITABLE {
            bail!("no file can be written {WRITABLE:?} after all disks have space again: {error}");
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let millis = freed.elapsed().as_millis();
    let told = format!("writable by itself {millis} ms after all disks had space again");
    context.recorder.note(&told);
    context.recorder.healed(fault, what);
    Ok(())
}

/// Overwrites a file that needs blocks.
async fn probe(context: &NemesisContext, seed: u64) -> Result<(), eggs_client::ClientError> {
    let attributes = NewAttributes::new(0o644, 0, 0);
    let bytes = PROBE_BYTES;
    let name = "probe-of-space";
    let mut writer = context.client.create(InodeId::ROOT, attributes, name);
    writer.write(&SeededContent { seed, bytes }.make()).await?;
    let name = Name::new(name).expect("short and without a slash");
    let linked = writer.publish_as(&name, Replace::Files, AttributeChange::default());
    linked.await.map(drop)
}
