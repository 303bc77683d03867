//! Faults of the clock and the disk of one process. `shim/faults.c` applies them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Source of the library. Tests compile it when they need it, so no release contains it.
const SOURCE: &str = include_str!("../../shim/faults.c");

/// Faults of a process. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessFaults {
    /// Nanoseconds added to the time of day.
    pub clock_ns: i64,
    /// The errno of fsync. 0 means success.
    pub sync_errno: i64,
    /// The errno of writes. 0 means success.
    pub write_errno: i64,
    /// Additional microseconds for each write and fsync.
    pub delay_us: i64,
    /// Nanoseconds added to the clock for steady time. Deadlines pass and old versions age.
    pub steady_ns: i64,
}

impl ProcessFaults {
    fn bytes(self) -> Vec<u8> {
        let fields = [
            self.clock_ns,
            self.sync_errno,
            self.write_errno,
            self.delay_us,
            self.steady_ns,
        ];
        fields
            .iter()
            .flat_map(|field| field.to_ne_bytes())
            .collect()
    }

    /// Writes the faults in place into the file that the process has mapped.
    pub(crate) fn write(self, path: &Path) -> Result<()> {
        let mut open = fs::OpenOptions::new();
        let file = open.write(true).create(true).truncate(false).open(path);
        let file = file.with_context(|| format!("open {}", path.display()))?;
        std::os::unix::fs::FileExt::write_all_at(&file, &self.bytes(), 0)
            .with_context(|| format!("write {}", path.display()))
    }
}

/// Compiles the library into a directory.
pub(crate) fn compile(dir: &Path) -> Result<PathBuf> {
    let (source, library) = (dir.join("faults.c"), dir.join("faults.so"));
    fs::write(&source, SOURCE).context("write the source of the fault library")?;
    // clang is present: the build of EggsFS needs it.
    let mut command = Command::new("clang");
    command.args(["-O2", "-shared", "-fPIC", "-o"]);
    command.arg(&library).arg(&source).arg("-ldl");
    let output = command.output().context("run clang")?;
    ensure!(
        output.status.success(),
        "clang cannot compile the fault library: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(library)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    fn run(library: &Path, faults: &Path, line: &str) -> std::process::Output {
        let mut command = Command::new("python3");
        command.arg("-c").arg(line);
        command
            .env("LD_PRELOAD", library)
            .env("EGGS_FAULTS", faults);
        command.output().unwrap()
    }

    #[test]
    fn process_gets_the_injected_clock_and_disk() {
        let dir = tempfile::tempdir().unwrap();
        let library = compile(dir.path()).unwrap();
        let faults = dir.path().join("faults");
        let write = format!(
            "import os; f = os.open({:?}, os.O_CREAT | os.O_WRONLY); os.write(f, b'x'); os.fsync(f)",
            dir.path().join("file").display().to_string()
        );
        let clock = "import time; print(time.time(), time.monotonic())";
        ProcessFaults::default().write(&faults).unwrap();
        assert!(run(&library, &faults, &write).status.success());

        let disk_full = ProcessFaults {
            write_errno: 28,
            ..ProcessFaults::default()
        };
        disk_full.write(&faults).unwrap();
        let failed = run(&library, &faults, &write);
        assert!(
            String::from_utf8_lossy(&failed.stderr).contains("No space left"),
            "{failed:?}"
        );

        let lying = ProcessFaults {
            sync_errno: 5,
            ..ProcessFaults::default()
        };
        lying.write(&faults).unwrap();
        let failed = run(&library, &faults, &write);
        assert!(
            String::from_utf8_lossy(&failed.stderr).contains("Input/output"),
            "{failed:?}"
        );

        const HOUR: i64 = 3600;
        let ahead = ProcessFaults {
            clock_ns: HOUR * 1_000_000_000,
            ..ProcessFaults::default()
        };
        ahead.write(&faults).unwrap();
        let monotonic = || {
            let uptime = fs::read_to_string("/proc/uptime").unwrap();
            uptime.split(' ').next().unwrap().parse::<f64>().unwrap()
        };
        let shown = String::from_utf8(run(&library, &faults, clock).stdout).unwrap();
        let times: Vec<f64> = shown
            .split_whitespace()
            .map(|text| text.parse().unwrap())
            .collect();
        let now = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap();
        let expected = (now + Duration::from_secs(HOUR as u64)).as_secs_f64();
        assert!((times[0] - expected).abs() < 60.0, "{shown} {expected}");
        assert!(
            (times[1] - monotonic()).abs() < 60.0,
            "the monotonic clock is left alone: {shown}"
        );
    }
}
