//! Results of the checkers.

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CheckFinding {
    /// The object, such as `register 7`.
    pub about: String,
    pub what: String,
    /// Numbers of the calls that prove it.
    pub calls: Vec<u64>,
}

/// The overall result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum HistoryOutcome {
    Sound,
    Violated,
    /// No violation found, but a search reached its limit.
    Undecided,
}

/// Findings and statistics of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct HistoryVerdict {
    pub findings: Vec<CheckFinding>,
    /// Objects whose search reached its limit.
    pub undecided: Vec<String>,
    pub objects: usize,
    /// Number of checked events. A call counts once per object that it concerns.
    pub events: usize,
}

impl HistoryVerdict {
    pub fn outcome(&self) -> HistoryOutcome {
        if !self.findings.is_empty() {
            HistoryOutcome::Violated
        } else if !self.undecided.is_empty() {
            HistoryOutcome::Undecided
        } else {
            HistoryOutcome::Sound
        }
    }
}
