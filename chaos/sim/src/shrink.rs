//! Shrinks a failing run by removing items from its plan.
//!
//! A run without some items is similar, because message endings depend on seed and link, and
//! operations choose among existing files. Any violation counts as the same failure.

use std::collections::BTreeSet;

use crate::plan::{Config, Plan};
use crate::run::run;

/// Removes items while `go_on` returns true. Returns the smallest failing run with its violation.
/// `None` if the run does not fail.
pub fn shrink(config: &Config, go_on: &mut dyn FnMut() -> bool) -> Option<(Config, String)> {
    let report = run(config);
    let mut wrong = report.wrong?;
    let plan = Plan::new(config.seed, config.seconds, config.workload);
    let mut kept: Vec<usize> = plan
        .items
        .iter()
        .enumerate()
        .filter(|(index, item)| {
            let wanted = config.only.as_ref().is_none_or(|only| only.contains(index));
            wanted && item.at_ms <= report.ended_ms
        })
        .map(|(index, _)| index)
        .collect();
    let with = |items: &[usize]| Config {
        only: Some(items.iter().copied().collect::<BTreeSet<usize>>()),
        ..config.clone()
    };
    let mut length = kept.len().div_ceil(2);
    while length > 0 {
        let mut smaller = false;
        let mut from = 0;
        while from < kept.len() && go_on() {
            let until = (from + length).min(kept.len());
            let mut attempt = kept.clone();
            attempt.drain(from..until);
            match run(&with(&attempt)).wrong {
                Some(what) => {
                    (kept, wrong) = (attempt, what);
                    smaller = true;
                }
                None => from = until,
            }
        }
        if !go_on() {
            break;
        }
        if length == 1 && !smaller {
            break;
        }
        length = if smaller {
            length.min(kept.len())
        } else {
            length / 2
        };
    }
    Some((with(&kept), wrong))
}
