//! Latencies of calls with and without faults. Pure.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::history::{CallAnswer, History, RecordedCall};

/// Latencies of one kind of call, in milliseconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CallLatencies {
    pub healthy: LatencyQuantiles,
    pub broken: LatencyQuantiles,
}

/// Quantiles of answered calls. All zero without calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct LatencyQuantiles {
    pub calls: usize,
    /// Median, in milliseconds.
    pub p50_ms: f64,
    /// 99th percentile, in milliseconds.
    pub p99_ms: f64,
}

impl LatencyQuantiles {
    fn of(mut nanos: Vec<u64>) -> Self {
        nanos.sort_unstable();
        let at = |of_hundred: usize| {
            let last = nanos.len().saturating_sub(1);
            let found = nanos.get(last * of_hundred / 100).copied();
            found.unwrap_or(0) as f64 / 1e6
        };
        Self {
            calls: nanos.len(),
            p50_ms: at(50),
            p99_ms: at(99),
        }
    }
}

pub(super) fn latencies(history: &History) -> BTreeMap<String, CallLatencies> {
    let mut kinds: BTreeMap<&str, (Vec<u64>, Vec<u64>)> = BTreeMap::new();
    for call in history.calls.iter().filter(|call| is_answered(call)) {
        let (healthy, broken) = kinds.entry(call.operation.kind()).or_default();
        let meets = history.faults.iter().any(|fault| {
            fault.begin <= call.answered && fault.end.is_none_or(|e| e >= call.called)
        });
        let list = if meets { broken } else { healthy };
        list.push(call.answered.saturating_sub(call.called));
    }
    let named = kinds.into_iter().map(|(kind, (healthy, broken))| {
        let latencies = CallLatencies {
            healthy: LatencyQuantiles::of(healthy),
            broken: LatencyQuantiles::of(broken),
        };
        (kind.to_owned(), latencies)
    });
    named.collect()
}

fn is_answered(call: &RecordedCall) -> bool {
    match call.answer {
        CallAnswer::Unknown { .. } | CallAnswer::Failed { .. } => false,
        CallAnswer::Done
        | CallAnswer::Refused { .. }
        | CallAnswer::Value { .. }
        | CallAnswer::Elements { .. }
        | CallAnswer::Found { .. }
        | CallAnswer::Parents { .. }
        | CallAnswer::Wrong { .. } => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_that_meet_a_fault_are_counted_apart() {
        let text = r#"{"line":"header","format":1,"workload":"files","nemesis":"still","seed":7,"seconds":60}
{"line":"call","at":0,"id":1,"worker":1,"operation":{"do":"read","key":1}}
{"line":"answer","at":2000000,"id":1,"answer":{"is":"value","value":null}}
{"line":"call","at":3000000,"id":2,"worker":1,"operation":{"do":"read","key":1}}
{"line":"fault","at":4000000,"id":3,"what":"pause","phase":"begin"}
{"line":"answer","at":8000000,"id":2,"answer":{"is":"value","value":null}}
{"line":"fault","at":9000000,"id":3,"what":"pause","phase":"end"}
{"line":"call","at":9500000,"id":4,"worker":1,"operation":{"do":"read","key":1}}
{"line":"answer","at":9600000,"id":4,"answer":{"is":"failed","why":"no"}}
"#;
        let found = latencies(&History::parse(text).unwrap());
        let healthy = LatencyQuantiles::of(vec![2_000_000]);
        let broken = LatencyQuantiles::of(vec![5_000_000]);
        assert_eq!(found["read"], CallLatencies { healthy, broken });
        assert_eq!(found["read"].broken.p99_ms, 5.0);
        assert_eq!(
            LatencyQuantiles::of(Vec::new()),
            LatencyQuantiles::default()
        );
    }
}
