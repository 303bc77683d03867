//! Writes a history.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result};
use parking_lot::Mutex;

use super::{CallAnswer, ClientOperation, FaultPhase, HistoryHeader, HistoryLine};

/// Writes events to a history file. Workers and the nemesis share it.
#[derive(Debug)]
pub struct HistoryRecorder {
    began: Instant,
    file: Mutex<BufWriter<File>>,
    next: AtomicU64,
    counts: CallCounts,
    failure: Mutex<Option<String>>,
}

/// Numbers of finished calls by result.
#[derive(Debug, Default)]
pub struct CallCounts {
    /// Calls with an answer, refusals included.
    pub answered: AtomicU64,
    pub unknown: AtomicU64,
    /// Reads without an answer, and changes that were never sent.
    pub failed: AtomicU64,
    /// Calls with an impossible answer.
    pub wrong: AtomicU64,
}

/// A call without an answer yet.
#[derive(Debug)]
pub struct PendingCall {
    id: u64,
}

impl HistoryRecorder {
    /// Starts a history. Its clock begins now.
    pub fn new(path: &Path, header: HistoryHeader) -> Result<Self> {
        let file = File::create(path).with_context(|| format!("create {}", path.display()))?;
        let recorder = Self {
            began: Instant::now(),
            file: Mutex::new(BufWriter::new(file)),
            next: AtomicU64::new(1),
            counts: CallCounts::default(),
            failure: Mutex::new(None),
        };
        recorder.write(&HistoryLine::Header(header));
        recorder.flush()?;
        Ok(recorder)
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Records a call, before its request is sent.
    pub fn call(&self, worker: u64, operation: ClientOperation) -> PendingCall {
        let id = self.number();
        let at = self.now();
        self.write(&HistoryLine::Call {
            at,
            id,
            worker,
            operation,
        });
        PendingCall { id }
    }

    pub fn answer(&self, ticket: PendingCall, answer: CallAnswer) {
        let at = self.now();
        let counter = match &answer {
            CallAnswer::Unknown { .. } => &self.counts.unknown,
            CallAnswer::Failed { .. } => &self.counts.failed,
            CallAnswer::Wrong { .. } => &self.counts.wrong,
            CallAnswer::Done
            | CallAnswer::Refused { .. }
            | CallAnswer::Value { .. }
            | CallAnswer::Elements { .. }
            | CallAnswer::Found { .. }
            | CallAnswer::Parents { .. } => &self.counts.answered,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        let id = ticket.id;
        self.write(&HistoryLine::Answer { at, id, answer });
    }

    /// Records the start of a fault. Returns its number.
    pub fn fault(&self, what: &str) -> u64 {
        let id = self.number();
        self.write(&HistoryLine::Fault {
            at: self.now(),
            id,
            what: what.to_owned(),
            phase: FaultPhase::Begin,
        });
        id
    }

    /// Records the end of a fault.
    pub fn healed(&self, id: u64, what: &str) {
        self.write(&HistoryLine::Fault {
            at: self.now(),
            id,
            what: what.to_owned(),
            phase: FaultPhase::End,
        });
    }

    pub fn note(&self, text: &str) {
        self.write(&HistoryLine::Note {
            at: self.now(),
            text: text.to_owned(),
        });
    }

    /// Records the survey at the end of the run.
    pub fn survey(&self, survey: super::FileSurvey) {
        self.write(&HistoryLine::Survey(survey));
    }

    pub fn counts(&self) -> &CallCounts {
        &self.counts
    }

    /// Flushes the file. Fails if any earlier write failed.
    pub fn flush(&self) -> Result<()> {
        let mut file = self.file.lock();
        file.flush().context("write the history")?;
        let failure = self.failure.lock();
        match failure.as_ref() {
            Some(why) => anyhow::bail!("write the history: {why}"),
            None => Ok(()),
        }
    }

    fn write(&self, line: &HistoryLine) {
        let mut file = self.file.lock();
        let written = serde_json::to_writer(&mut *file, line)
            .map_err(|error| error.to_string())
            .and_then(|()| file.write_all(b"\n").map_err(|error| error.to_string()));
        if let Err(why) = written {
            let mut failure = self.failure.lock();
            failure.get_or_insert(why);
        }
    }
}
