//! Another host does harmless work at the worst moment: it removes empty directories, or appends to
//! the same file.

use std::sync::Arc;

use eggs_fuse::{ProcessFacts, WRITE_BYTES_MAX};
use libc::{O_APPEND, O_CREAT, O_WRONLY};

use crate::cluster::SimCluster;
use crate::dice::{self, sleep_ms};
use crate::kernel::{HostKind, SimHost};
use crate::shard::place;
use crate::verdict::{MountPromise, count_judged, demand, fail};

pub async fn run_programs(cluster: &Arc<SimCluster>) {
    let job = SimHost::start(cluster, HostKind::Ordinary).await;
    let other = SimHost::start(cluster, HostKind::Ordinary).await;
    for number in 0..5 {
        Box::pin(remove_directory_of_output(
            &job,
            &other,
            &number.to_string(),
        ))
        .await;
    }
    Box::pin(append_large_records(cluster, [&job, &other])).await;
}

/// Either the job cannot open its output, or the directory stays.
async fn remove_directory_of_output(job: &Arc<SimHost>, other: &Arc<SimHost>, dir: &str) {
    let maker = dice::pick(&[job, other]);
    demand("mkdir", maker.ensure_directory(dir, 0o755).await);
    sleep_ms(dice::pick(&[0, 100, 5000])).await;
    let output = demand("lookup", job.resolve(&format!("{dir}/output")).await);
    let write = async {
        let file = job.open(1, output.clone(), O_WRONLY | O_CREAT).await.ok()?;
        let written = file.write(1, 0, b"result".into()).await;
        sleep_ms(dice::pick(&[0, 200, 3000])).await;
        let _is_ignored = file.flush(1, ProcessFacts::default()).await;
        file.release();
        written.ok()
    };
    let remove = async {
        sleep_ms(dice::below(dice::pick(&[20, 300, 2000]))).await;
        let _may_be_refused = other.unlink(dir).await;
    };
    if let (Some(()), ()) = tokio::join!(write, remove) {
        count_judged();
        if other.read_file(output).await != Ok(Some(b"result".into())) {
            fail(MountPromise::Kept, format!("{dir}/output has vanished"));
        }
    }
}

/// Linux splits each record into requests, and no other record may land between them.
async fn append_large_records(cluster: &SimCluster, hosts: [&Arc<SimHost>; 2]) {
    let append = async |host: &Arc<SimHost>, value: u8| {
        let file = demand(
            "open",
            host.open(1, place("log"), O_WRONLY | O_CREAT | O_APPEND)
                .await,
        );
        let len = WRITE_BYTES_MAX as usize * dice::pick(&[3, 5]) / 2;
        demand("write", file.write(1, 0, vec![value; len]).await);
        demand("close", file.flush(1, ProcessFacts::default()).await);
        file.release();
        (value, len)
    };
    let (first, second) = tokio::join!(append(hosts[0], 1), append(hosts[1], 2));
    let shard = cluster.shard.lock();
    let log = shard.bytes(shard.named("log").expect("it was created"));
    let records = Vec::from_iter(log.chunk_by(u8::eq).map(|run| (run[0], run.len())));
    count_judged();
    if records != [first, second] && records != [second, first] {
        fail(MountPromise::Merged, format!("the log has {records:?}"));
    }
}
