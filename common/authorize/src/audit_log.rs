//! The audit log: refused requests of restricted clients, changes by operators, and requests in
//! audited directories. Each line contains one JSON object after the word `audit`.
//!
//! The `uid` of a line is the one that the client asserts in the request of the current task.

use std::fmt::Display;
use std::time::Instant;

use eggs_rpc::Peer;
use eggs_trace::{LogLimiter, current_uid};
use serde_json::{Value, json};

/// Most lines of one identity in ten seconds.
const LINES_MAX: u64 = 20;

/// Writes the audit log of a process.
#[derive(Debug, Default)]
pub struct AuditLog(LogLimiter<String, LINES_MAX>);

impl AuditLog {
    /// Logs a refused request of a restricted client.
    pub fn log_denial(&self, peer: &Peer, request: &str, reason: &dyn Display) {
        let Some(identity) = &peer.identity else {
            return;
        };
        let Some(suppressed) = self.0.admit_line(identity.name.clone(), Instant::now()) else {
            return;
        };
        write_line(&json!({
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
    pub fn log_change(peer: &Peer, event: &str, subject: &str) {
        write_line(&json!({
            "event": event,
            "subject": subject,
            "holder": peer.subject().to_string(),
            "peer": peer.address.to_string(),
            "program": peer.program,
            "uid": current_uid(),
        }));
    }

    /// Logs a change or read in an audited directory. This adds the client to the object.
    pub fn log_access(peer: &Peer, mut change: Value) {
        change["identity"] = json!(peer.identity.as_ref().map(|identity| &identity.name));
        change["peer"] = json!(peer.address.to_string());
        change["program"] = json!(peer.program);
        change["uid"] = json!(current_uid());
        write_line(&change);
    }
}

fn write_line(line: &Value) {
    tracing::warn!("audit {line}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_rate_limited_per_client_and_counts_suppressed_lines() {
        let log = AuditLog::default();
        let now = Instant::now();
        let written = (0..100).filter(|_| log.0.admit_line("a".into(), now).is_some());
        assert_eq!(written.count(), LINES_MAX as usize);
        assert_eq!(
            log.0.admit_line("b".into(), now),
            Some(0),
            "another identity"
        );
        assert_eq!(
            log.0
                .admit_line("a".into(), now + std::time::Duration::from_secs(10)),
            Some(80)
        );
    }
}
