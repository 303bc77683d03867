//! Prints verdicts as text.

use eggs_harness::check::{HistoryOutcome, HistoryVerdict};

use crate::{UNDECIDED, VIOLATED};

pub const fn code(outcome: HistoryOutcome) -> u8 {
    match outcome {
        HistoryOutcome::Sound => 0,
        HistoryOutcome::Violated => VIOLATED,
        HistoryOutcome::Undecided => UNDECIDED,
    }
}

pub const fn word(outcome: HistoryOutcome) -> &'static str {
    match outcome {
        HistoryOutcome::Sound => "sound",
        HistoryOutcome::Violated => "VIOLATED",
        HistoryOutcome::Undecided => "not decided",
    }
}

pub fn findings(verdict: &HistoryVerdict) {
    for finding in &verdict.findings {
        println!("{}:", finding.about);
        for line in finding.what.lines() {
            println!("    {line}");
        }
    }
    for about in &verdict.undecided {
        println!("not decided: {about}");
    }
}
