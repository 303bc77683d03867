//! Line format of a history file.

use serde::{Deserialize, Serialize};

use super::{CallAnswer, ClientOperation};

/// Version of the format. Readers refuse other versions.
pub const FORMAT: u32 = 1;

/// The first line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryHeader {
    pub format: u32,
    pub workload: String,
    pub nemesis: String,
    pub seed: u64,
    pub seconds: u64,
}

/// Start or end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultPhase {
    Begin,
    End,
}

/// What a read of all files found at the end of a run, and the health after that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSurvey {
    /// The path and the error of each file that could not be read.
    pub unreadable: Vec<String>,
    /// The codes of the findings of health.
    pub findings: Vec<String>,
}

impl FileSurvey {
    /// Returns true if a file is unreadable, and health does not say so. Other findings, such as a
    /// group without a leader, do not tell the operator about the loss.
    pub fn has_silent_loss(&self) -> bool {
        !self.unreadable.is_empty() && !self.findings.iter().any(|code| code == "FILES_UNREADABLE")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "line", rename_all = "kebab-case")]
pub enum HistoryLine {
    Header(HistoryHeader),
    /// A worker starts a call.
    Call {
        at: u64,
        /// Number of the call, unique in the history.
        id: u64,
        worker: u64,
        operation: ClientOperation,
    },
    /// The answer to a call. Without it, the program ended first.
    Answer {
        at: u64,
        id: u64,
        answer: CallAnswer,
    },
    /// A fault begins or ends.
    Fault {
        at: u64,
        /// Number of the fault, unique in the history.
        id: u64,
        what: String,
        /// Begin or end.
        phase: FaultPhase,
    },
    Note {
        at: u64,
        text: String,
    },
    /// The survey at the end of the run.
    Survey(FileSurvey),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::RefusalKind;

    fn check(line: &HistoryLine, text: &str) {
        assert_eq!(serde_json::to_string(line).unwrap(), text);
        assert_eq!(&serde_json::from_str::<HistoryLine>(text).unwrap(), line);
    }

    #[test]
    fn the_format_is_the_documented_one() {
        let operation = ClientOperation::Move {
            token: 3,
            from: 1,
            to: 2,
        };
        let call = HistoryLine::Call {
            at: 5,
            id: 7,
            worker: 1,
            operation,
        };
        check(
            &call,
            r#"{"line":"call","at":5,"id":7,"worker":1,"operation":{"do":"move","token":3,"from":1,"to":2}}"#,
        );
        let why = RefusalKind::NotFound;
        let answer = HistoryLine::Answer {
            at: 6,
            id: 7,
            answer: CallAnswer::Refused { why },
        };
        check(
            &answer,
            r#"{"line":"answer","at":6,"id":7,"answer":{"is":"refused","why":"not-found"}}"#,
        );
        let fault = HistoryLine::Fault {
            at: 9,
            id: 1,
            what: "kill shard1".into(),
            phase: FaultPhase::Begin,
        };
        check(
            &fault,
            r#"{"line":"fault","at":9,"id":1,"what":"kill shard1","phase":"begin"}"#,
        );
    }
}
