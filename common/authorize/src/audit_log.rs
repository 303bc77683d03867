//! The audit log: refused requests of restricted clients, changes by operators, and requests in
//! audited directories. Each line contains one JSON object after the word `audit`.
//!
//! The `uid` of a line is the one that the client asserts in the request of the current task.

use std::collections::HashMap;
use std::fmt::Display;
use std::time::Duration;

use eggs_rpc::Peer;
use eggs_trace::current_uid;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

/// Time in which an identity causes at most [`LINES_MAX`] lines.
const WINDOW: Duration = Duration::from_secs(10);
/// Most lines of one identity in [`WINDOW`].
const LINES_MAX: u32 = 20;
/// Most remembered identities. Beyond that, all of them start anew.
const IDENTITIES_MAX: usize = 4096;

/// Writes the audit log of a process.
#[derive(Debug, Default)]
pub struct AuditLog(Mutex<HashMap<String, LoggedIdentity>>);

#[derive(Debug)]
struct LoggedIdentity {
    since: Instant,
    lines: u32,
    suppressed: u64,
}

impl AuditLog {
    /// Logs a refused request of a restricted client.
    pub fn denied(&self, peer: &Peer, request: &str, reason: &dyn Display) {
        let Some(identity) = &peer.identity else {
            return;
        };
        let Some(suppressed) = self.admit(&identity.name, Instant::now()) else {
            return;
        };
        write(&json!({
            "event": "denied",
            "identity": identity.name,
            "serial": identity.serial,
            "request": request,
            "reason": reason.to_string(),
            "peer": peer.address.to_string(),
            "program": peer.program,
            "uid": current_uid(),
            "suppressed": suppressed,
        }));
    }

    /// Logs a change by an operator, or by a restricted client that renews its credential.
    pub fn changed(peer: &Peer, event: &str, subject: &str) {
        write(&json!({
            "event": event,
            "subject": subject,
            "holder": peer.holder().to_string(),
            "peer": peer.address.to_string(),
            "program": peer.program,
            "uid": current_uid(),
        }));
    }

    /// Logs a change or read in an audited directory. This adds the client to the object.
    pub fn watched(peer: &Peer, mut change: Value) {
        change["identity"] = json!(peer.identity.as_ref().map(|identity| &identity.name));
        change["peer"] = json!(peer.address.to_string());
        change["program"] = json!(peer.program);
        change["uid"] = json!(current_uid());
        write(&change);
    }

    /// Returns the number of suppressed lines before this one; `None` to suppress this one, too.
    fn admit(&self, name: &str, now: Instant) -> Option<u64> {
        let mut logged = self.0.lock();
        if logged.len() >= IDENTITIES_MAX && !logged.contains_key(name) {
            logged.clear();
        }
        let known = logged.entry(name.to_owned()).or_insert(LoggedIdentity {
            since: now,
            lines: 0,
            suppressed: 0,
        });
        if now.duration_since(known.since) >= WINDOW {
            (known.since, known.lines) = (now, 0);
        }
        if known.lines == LINES_MAX {
            known.suppressed += 1;
            return None;
        }
        known.lines += 1;
        Some(std::mem::take(&mut known.suppressed))
    }
}

fn write(line: &Value) {
    tracing::warn!("audit {line}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_causes_few_lines_and_the_next_one_counts_the_others() {
        let log = AuditLog::default();
        let now = Instant::now();
        let written = (0..100).filter(|_| log.admit("a", now).is_some());
        assert_eq!(written.count(), LINES_MAX as usize);
        assert_eq!(log.admit("b", now), Some(0), "another identity");
        assert_eq!(log.admit("a", now + WINDOW), Some(80));
    }
}
