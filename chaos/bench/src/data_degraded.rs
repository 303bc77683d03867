//! Reads a large file while some of its disks are paused or lost.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use eggs_proto::block::{BlockRequest, ReadBlock};
use eggs_proto::{ExtentBlock, ExtentBody, InodeId, PAGE_BYTES};
use futures::future::try_join_all;

use crate::data_depth::{ByteCheck, DataPlan, WorkCost};
use crate::idle::wait_until_idle;
use crate::report::BenchReport;

/// Number of lost disks: the parity of the policy.
const LOST: usize = 4;
/// Pages per request that warms the page cache.
const PAGES: u32 = 256;

impl DataPlan<'_> {
    /// Pauses one disk with data of the file, then loses four.
    pub async fn degraded(
        &self,
        file: InodeId,
        healthy: &WorkCost,
        report: &mut BenchReport,
    ) -> Result<()> {
        let names = self.with_data(file).await?;
        self.read_parity(file).await?;
        wait_until_idle(self.cluster).await?; // small files and streams were written
        let first = names.first().context("no block servers")?;
        self.cluster.eggsrun(&["pause", first])?.ok()?;
        let paused = self.passes(file).await;
        self.cluster.eggsrun(&["resume", first])?.ok()?;
        show("one disk paused", healthy, paused?, report);
        for name in &names {
            self.cluster.eggsrun(&["kill", name])?.ok()?;
        }
        let lost = self.passes(file).await?;
        show("four disks lost", healthy, lost, report);
        self.read(file, ByteCheck::EveryByte).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        for name in &names {
            self.cluster.eggsrun(&["start", name])?.ok()?;
        }
        Ok(())
    }

    /// Loads parity blocks into the page cache. Large blocks bypass it when they are written, and
    /// this benchmark compares throughput, not disks.
    async fn read_parity(&self, file: InodeId) -> Result<()> {
        for extent in self.client.extents(file).await.context("list extents")? {
            let ExtentBody::Blocks { layout, blocks, .. } = extent.body else {
                continue;
            };
            let bytes = u64::from(layout.stripes) * u64::from(layout.cell_bytes);
            let pages = u32::try_from(bytes / PAGE_BYTES as u64).context("a large block")?;
            let parity = blocks.iter().skip(usize::from(layout.scheme.data));
            try_join_all(parity.map(|block| self.read_block(block, pages))).await?;
        }
        Ok(())
    }

    async fn read_block(&self, block: &ExtentBlock, pages: u32) -> Result<()> {
        for page in (0..pages).step_by(PAGES as usize) {
            let request = ReadBlock {
                disk_id: block.disk_id,
                block: block.block,
                page,
                pages: PAGES.min(pages - page),
                checksum: None,
            };
            let answer = self
                .client
                .block_request(block.disk_id, request, Bytes::new());
            answer.await.context("read parity")?;
        }
        Ok(())
    }

    /// The processes with the first data blocks of a file. Later extents use mostly the same ones.
    async fn with_data(&self, file: InodeId) -> Result<Vec<String>> {
        let extents = self.client.extents(file).await.context("list extents")?;
        let first = extents.first().context("an empty file")?;
        let ExtentBody::Blocks { blocks, .. } = &first.body else {
            anyhow::bail!("a file without blocks");
        };
        let map = self.client.map();
        let name = |info: &eggs_proto::DiskInfo| format!("blocks{}", info.domain.0);
        let disks = blocks.iter().filter_map(|block| map.disk(block.disk_id));
        Ok(disks.take(LOST).map(name).collect())
    }
}

/// Reports the throughput relative to a healthy cluster: for all passes, and for the first, which
/// discovers the fault.
fn show(what: &str, healthy: &WorkCost, passes: Vec<WorkCost>, report: &mut BenchReport) {
    let what = format!("read with {what}");
    let share = |passes: &[WorkCost]| {
        let seconds: f64 = passes.iter().map(|pass| pass.seconds).sum();
        healthy.seconds * passes.len() as f64 / seconds * 100.0
    };
    report.add(&what, share(&passes), "% of healthy");
    let first = share(passes.get(..1).unwrap_or_default());
    report.add(&format!("{what}: first pass"), first, "% of healthy");
    let times = WorkCost::middle(passes).cpu() / healthy.cpu();
    report.add(&format!("{what}: CPU over healthy"), times, "times");
}
