//! Describes calls in findings.

use crate::history::{CallAnswer, RecordedCall};

/// Most calls shown in a finding.
const SHOWN_MAX: usize = 12;

fn call(call: &RecordedCall) -> String {
    let operation = serde_json::to_string(&call.operation).unwrap_or_default();
    let answer = match &call.answer {
        CallAnswer::Elements { elements } => format!("{} elements", elements.len()),
        other => serde_json::to_string(other).unwrap_or_default(),
    };
    let millis = |ns: u64| ns as f64 / 1e6;
    if call.answered == u64::MAX {
        return format!(
            "call {} at {:.3} ms: {operation} -> {answer}",
            call.id,
            millis(call.called)
        );
    }
    format!(
        "call {} at {:.3} to {:.3} ms: {operation} -> {answer}",
        call.id,
        millis(call.called),
        millis(call.answered)
    )
}

/// Describes several calls, one per line.
pub(super) fn calls<'a>(list: impl IntoIterator<Item = &'a RecordedCall>) -> String {
    let mut lines: Vec<String> = list.into_iter().map(call).collect();
    if lines.len() > SHOWN_MAX {
        let more = lines.len() - SHOWN_MAX;
        lines.truncate(SHOWN_MAX);
        lines.push(format!("and {more} more"));
    }
    lines.join("\n")
}
