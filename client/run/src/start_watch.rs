//! Follows the start of a cluster. A start may take any time, as long as it makes progress.

use std::fmt;
use std::time::{Duration, Instant};

/// A start fails after this time without progress.
const STALL_MAX: Duration = Duration::from_secs(180);

/// What a start waits for, in the order in which it passes these stages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartStage {
    /// The registry does not answer yet.
    Registry,
    /// Shards, the coordinator or disks do not serve yet.
    Servers(ServingParts),
    /// All serve, but the cluster's health still has this finding.
    Health(String),
    /// The mount is not there yet.
    Mount,
}

/// The parts of a cluster that serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServingParts {
    pub shards: usize,
    pub cdc: bool,
    pub disks: usize,
    pub disks_expected: usize,
}

impl StartStage {
    /// A value that rises with each progress.
    fn rank(&self) -> (u8, usize) {
        match self {
            Self::Registry => (0, 0),
            Self::Servers(parts) => (1, parts.shards + usize::from(parts.cdc) + parts.disks),
            Self::Health(_) => (2, 0),
            Self::Mount => (3, 0),
        }
    }
}

impl fmt::Display for StartStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registry => f.write_str("the registry to elect a leader"),
            Self::Servers(parts) => write!(
                f,
                "leaders and disks: {} of 256 shards serve, {} of 1 coordinator, {} of {} disks",
                parts.shards,
                u8::from(parts.cdc),
                parts.disks,
                parts.disks_expected,
            ),
            Self::Health(finding) => write!(f, "this to pass: {finding}"),
            Self::Mount => f.write_str("the mount"),
        }
    }
}

/// The current stage of a start, and the time of its last progress.
pub struct StartWatch {
    began: Instant,
    stage: StartStage,
    /// The highest rank so far. Parts that come and go are no progress.
    best: (u8, usize),
    progressed: Instant,
}

impl StartWatch {
    pub fn new(now: Instant) -> Self {
        Self {
            began: now,
            stage: StartStage::Registry,
            best: StartStage::Registry.rank(),
            progressed: now,
        }
    }

    pub fn record_stage(&mut self, stage: StartStage, now: Instant) {
        if stage.rank() > self.best {
            (self.best, self.progressed) = (stage.rank(), now);
        }
        self.stage = stage;
    }

    /// One line for a person.
    pub fn describe(&self, now: Instant) -> String {
        let seconds = (now - self.began).as_secs_f32();
        format!("{seconds:4.1} s  waiting for {}", self.stage)
    }

    /// Describes the failure if the start has made no progress for too long.
    pub fn describe_stall(&self, now: Instant) -> Option<String> {
        let (seconds, stage) = (STALL_MAX.as_secs(), &self.stage);
        (now - self.progressed > STALL_MAX).then(|| {
            format!("the cluster made no progress for {seconds} s while waiting for {stage}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn serving(shards: usize) -> StartStage {
        StartStage::Servers(ServingParts {
            shards,
            cdc: true,
            disks: 32,
            disks_expected: 32,
        })
    }

    #[test]
    fn a_start_goes_on_while_more_shards_serve_and_fails_when_none_is_added() {
        let mut now = Instant::now();
        let mut watch = StartWatch::new(now);
        for shards in 0..10 {
            now += STALL_MAX;
            assert_eq!(watch.describe_stall(now), None);
            watch.record_stage(serving(shards), now);
        }
        for shards in [8, 9] {
            now += STALL_MAX * 2 / 3;
            watch.record_stage(serving(shards), now);
        }
        let stall = watch.describe_stall(now).unwrap();
        assert!(stall.contains("9 of 256 shards serve"), "{stall}");
    }
}
