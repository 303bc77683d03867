//! Reads a history.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, bail};

use super::{
    CallAnswer, ClientOperation, FORMAT, FaultPhase, FileSurvey, HistoryHeader, HistoryLine,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedCall {
    pub id: u64,
    pub worker: u64,
    /// Time of the call, in nanoseconds since the start of the run.
    pub called: u64,
    pub operation: ClientOperation,
    /// Time of the answer. `u64::MAX` without an answer.
    pub answered: u64,
    pub answer: CallAnswer,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedFault {
    pub what: String,
    pub begin: u64,
    /// End time. `None` if the fault never ended.
    pub end: Option<u64>,
}

/// All events of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    pub header: HistoryHeader,
    /// Calls, by call time.
    pub calls: Vec<RecordedCall>,
    /// Faults, by start time.
    pub faults: Vec<RecordedFault>,
    pub notes: Vec<(u64, String)>,
    /// The survey at the end. `None` if the run ended before it.
    pub survey: Option<FileSurvey>,
}

impl History {
    pub fn read(path: &Path) -> Result<Self> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        Self::parse(&text).with_context(|| format!("read {}", path.display()))
    }

    /// Parses lines. Ignores an incomplete last line, which a killed program leaves.
    pub fn parse(text: &str) -> Result<Self> {
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        let mut lines = whole.lines().enumerate();
        let first = lines.next().context("the file is empty")?.1;
        let Ok(HistoryLine::Header(header)) = serde_json::from_str(first) else {
            bail!("line 1 is not the header of a history");
        };
        if header.format != FORMAT {
            bail!(
                "format {} is not the one this program reads, {FORMAT}",
                header.format
            );
        }
        let mut calls: BTreeMap<u64, RecordedCall> = BTreeMap::new();
        let mut faults: BTreeMap<u64, RecordedFault> = BTreeMap::new();
        let (mut notes, mut survey) = (Vec::new(), None);
        for (index, line) in lines {
            let number = index + 1;
            let line = serde_json::from_str(line).with_context(|| format!("line {number}"))?;
            match line {
                HistoryLine::Header(_) => bail!("line {number} is a second header"),
                HistoryLine::Call {
                    at,
                    id,
                    worker,
                    operation,
                } => {
                    let call = RecordedCall {
                        id,
                        worker,
                        called: at,
                        answered: u64::MAX,
                        answer: unanswered(&operation),
                        operation,
                    };
                    if calls.insert(id, call).is_some() {
                        bail!("line {number}: call {id} was there before");
                    }
                }
                HistoryLine::Answer { at, id, answer } => {
                    let call = calls
                        .get_mut(&id)
                        .with_context(|| format!("line {number}: there is no call {id}"))?;
                    if call.answered != u64::MAX || at < call.called {
                        bail!("line {number}: not an answer to call {id}");
                    }
                    call.answered = at;
                    call.answer = answer;
                }
                HistoryLine::Fault {
                    at,
                    id,
                    what,
                    phase: FaultPhase::Begin,
                } => {
                    let (begin, end) = (at, None);
                    faults.insert(id, RecordedFault { what, begin, end });
                }
                HistoryLine::Fault {
                    at,
                    id,
                    phase: FaultPhase::End,
                    ..
                } => {
                    let fault = faults
                        .get_mut(&id)
                        .with_context(|| format!("line {number}: there is no fault {id}"))?;
                    fault.end = Some(at);
                }
                HistoryLine::Note { at, text } => notes.push((at, text)),
                HistoryLine::Survey(found) => survey = Some(found),
            }
        }
        let mut calls: Vec<RecordedCall> = calls.into_values().collect();
        calls.sort_by_key(|call| (call.called, call.id));
        let mut faults: Vec<RecordedFault> = faults.into_values().collect();
        faults.sort_by_key(|fault| fault.begin);
        Ok(Self {
            header,
            calls,
            faults,
            notes,
            survey,
        })
    }
}

fn unanswered(operation: &ClientOperation) -> CallAnswer {
    let why = "the run ended first".to_owned();
    if operation.only_reads() {
        CallAnswer::Failed { why }
    } else {
        CallAnswer::Unknown { why }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::HistoryRecorder;

    fn header() -> HistoryHeader {
        HistoryHeader {
            format: FORMAT,
            workload: "sets".into(),
            nemesis: "kill".into(),
            seed: 9,
            seconds: 1,
        }
    }

    #[test]
    fn recorded_history_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history");
        let recorder = HistoryRecorder::new(&path, header()).unwrap();
        let fault = recorder.fault("kill shard0");
        let first = recorder.call(0, ClientOperation::Read { key: 1 });
        let _unanswered = recorder.call(1, ClientOperation::Delete { key: 1 });
        recorder.answer(first, CallAnswer::Value { value: Some(3) });
        recorder.healed(fault, "kill shard0");
        recorder.note("the end");
        recorder.flush().unwrap();
        let history = History::read(&path).unwrap();
        assert_eq!(history.header, header());
        assert_eq!(history.calls.len(), 2);
        assert_eq!(
            history.calls[0].answer,
            CallAnswer::Value { value: Some(3) }
        );
        assert!(history.calls[1].called < history.calls[0].answered);
        assert_eq!(history.calls[1].answered, u64::MAX);
        assert!(matches!(
            history.calls[1].answer,
            CallAnswer::Unknown { .. }
        ));
        assert!(history.faults[0].end.is_some());
    }

    #[test]
    fn reader_skips_a_torn_tail_and_rejects_garbage() {
        let head = serde_json::to_string(&HistoryLine::Header(header())).unwrap();
        let call = r#"{"line":"call","at":5,"id":7,"worker":1,"operation":{"do":"read","key":3}}"#;
        let torn = format!("{head}\n{call}\n{{\"line\":\"ans");
        assert_eq!(History::parse(&torn).unwrap().calls.len(), 1);
        let early = r#"{"line":"answer","at":4,"id":7,"answer":{"is":"done"}}"#;
        for bad in [
            format!("{call}\n"),
            format!("{head}\n{early}\n"),
            format!("{head}\n{call}\n{early}\n"),
            format!("{head}\n{call}\n{call}\n"),
            format!("{head}\nnonsense\n"),
            String::new(),
        ] {
            assert!(History::parse(&bad).is_err(), "{bad}");
        }
    }
}
