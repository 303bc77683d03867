//! A mount behind a shaped link, beside plain TCP on the same link.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eggs_harness::namespaces::{ClientHost, NetworkHub, enter_hub};
use eggs_harness::{ClusterOptions, ExtraMount, SeededContent, TestCluster};

use crate::report::BenchReport;

/// What a byte takes with its parity, by the default policy for large files.
const STORED_RATIO: f64 = 1.4;
const MIB: usize = 1 << 20;
/// Each of eight files is then large enough for that policy.
const JOB_BYTES_MIN: usize = 32 * MIB;

#[derive(Clone, Debug, clap::Args)]
pub struct LinksPlan {
    /// The speeds of the link.
    #[arg(long, value_delimiter = ',', default_values_t = [20, 100, 1000])]
    megabits: Vec<u32>,
}

pub fn measure(plan: &LinksPlan, seconds: u64, report: &mut BenchReport) -> Result<()> {
    enter_hub()?;
    let hub = NetworkHub::prepare()?;
    let host = ClientHost::start(&hub)?;
    hub.merge_packets(ClientHost::NAME)?;
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let secret = cluster.dir().join("secret/client");
    let mount = host.run(|| ExtraMount::start(&cluster, &secret, &[]))?;
    for &megabits in &plan.megabits {
        hub.limit_rate(ClientHost::NAME, Some(megabits))?;
        let bytes = JOB_BYTES_MIN.max(megabits as usize * 125_000 * seconds as usize);
        let tcp = measure_tcp(&host, bytes)?;
        for files in [1, 8] {
            let content = SeededContent {
                seed: 1,
                bytes: bytes / files,
            }
            .make();
            let name = |job: &str, number| format!("{job}-{megabits}-{files}-{number}");
            for number in 0..files {
                std::fs::write(cluster.mount().join(name("read", number)), &content)?;
            }
            for (job, needed) in [("read", 1.0), ("write", STORED_RATIO)] {
                let (needed, before) =
                    (needed * bytes as f64, hub.count_traffic(ClientHost::NAME)?);
                let (took, stat) = run_beside_stat(mount.point(), files, |number| {
                    let path = mount.point().join(name(job, number));
                    match job {
                        "read" => drain(File::open(path)?),
                        _ => File::create(path)
                            .and_then(|mut it| it.write_all(&content).and(it.sync_all())),
                    }
                })?;
                let traffic = hub.count_traffic(ClientHost::NAME)? - before;
                report.under(&format!("{megabits} Mbit/s: {job} {files}"));
                report.add("rate", needed / took.as_secs_f64() / tcp, "of TCP");
                report.add("traffic", traffic as f64 / needed, "of the bytes needed");
                report.add("slowest stat", stat.as_secs_f64(), "s");
            }
        }
    }
    Ok(())
}

fn drain(mut source: impl Read) -> io::Result<()> {
    let mut buffer = vec![0; MIB];
    while source.read(&mut buffer)? > 0 {}
    Ok(())
}

/// The bytes per second of one connection from the host.
fn measure_tcp(host: &ClientHost, bytes: usize) -> Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut near = host.run(|| Ok(TcpStream::connect(listener.local_addr()?)?))?;
    let ((far, _), began) = (listener.accept()?, Instant::now());
    std::thread::spawn(move || drain(far));
    near.write_all(&vec![0; bytes])?;
    near.shutdown(Shutdown::Write)?;
    drain(near)?;
    Ok(bytes as f64 / began.elapsed().as_secs_f64())
}

/// Runs so many jobs at once. Returns their time, and that of the slowest `stat` meanwhile.
fn run_beside_stat(
    mount: &Path,
    jobs: usize,
    job: impl Fn(usize) -> io::Result<()> + Sync,
) -> Result<(Duration, Duration)> {
    let (began, job) = (Instant::now(), &job);
    std::thread::scope(|scope| {
        let start = |number| scope.spawn(move || job(number).map(|()| began.elapsed()));
        let (running, mut slowest) = (Vec::from_iter((0..jobs).map(start)), Duration::ZERO);
        while !running.iter().all(|it| it.is_finished()) {
            // No cache knows a new name.
            let (asked, name) = (Instant::now(), rand::random::<u64>().to_string());
            ensure!(!mount.join(name).try_exists()?, "a random name exists");
            slowest = slowest.max(asked.elapsed());
            std::thread::sleep(Duration::from_millis(200));
        }
        let mut took = Duration::ZERO;
        for thread in running {
            took = took.max(thread.join().expect("jobs do not panic")?);
        }
        Ok((took, slowest))
    })
}
