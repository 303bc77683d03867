//! Client processes that create small files for a fixed time.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

/// Options of one client process. `eggsbench` starts itself with them.
#[derive(Clone, Debug, clap::Args)]
pub struct ClientProcess {
    directory: PathBuf,
    /// Prefix of its file names.
    prefix: String,
    seconds: u64,
}

impl ClientProcess {
    /// Creates files, and prints the latency of each in microseconds.
    pub fn run(&self) -> Result<()> {
        let (begin, mut micros) = (Instant::now(), Vec::new());
        while begin.elapsed() < Duration::from_secs(self.seconds) {
            let path = self
                .directory
                .join(format!("{}-{}", self.prefix, micros.len()));
            let start = Instant::now();
            fs::write(path, [7; 100]).context("create a small file")?;
            micros.push(start.elapsed().as_micros().to_string());
        }
        println!("{}", micros.join("\n"));
        Ok(())
    }
}

/// Starts one process per directory. Returns the latencies of all files in microseconds.
pub fn create_files(directories: &[PathBuf], seconds: u64) -> Result<Vec<u32>> {
    let start = |(number, directory): (usize, &PathBuf)| start(directory, number, seconds);
    let clients: Result<Vec<Child>> = directories.iter().enumerate().map(start).collect();
    let mut micros = Vec::new();
    for client in clients? {
        let output = client.wait_with_output().context("wait for a client")?;
        ensure!(output.status.success(), "a client has failed");
        let text = String::from_utf8(output.stdout).context("read what a client prints")?;
        for line in text.lines() {
            micros.push(line.parse().context("read what a client prints")?);
        }
    }
    Ok(micros)
}

fn start(directory: &Path, number: usize, seconds: u64) -> Result<Child> {
    let program = std::env::current_exe().context("find this program")?;
    Command::new(program)
        .arg("client-process")
        .arg(directory)
        .args([number.to_string(), seconds.to_string()])
        .stdout(Stdio::piped())
        .spawn()
        .context("start a client")
}
