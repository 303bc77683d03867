//! ERROR lines that a nemesis causes, each with its reason.

struct ExpectedError {
    nemeses: &'static [&'static str],
    /// Part of the line, with digits written as `#`.
    text: &'static str,
    why: &'static str,
}

/// Nemeses that make processes stop.
const STOPPING: &[&str] = &[
    "restore", "roll", "fsync", "full", "filled", "replace", "members", "lost", "reset",
    "survivor", "all",
];

const EXPECTED: &[ExpectedError] = &[
    ExpectedError {
        nemeses: &["reset"],
        text: "was reset to an older copy",
        why: "a process that a peer recognizes as reset ends, and is rebuilt at its next start",
    },
    ExpectedError {
        nemeses: &["copies"],
        text: "a disk is missing",
        why: "an operator has to mount the disk again",
    },
    ExpectedError {
        nemeses: STOPPING,
        text: ": openraft::",
        why: "openraft reports each group that stops; our own log line says whether a person must act",
    },
    ExpectedError {
        nemeses: &["fsync", "all"],
        text: "a write or fsync failed: the disk takes no writes",
        why: "what an fsync failed for may be lost: the disk of blocks waits for an operator",
    },
    ExpectedError {
        nemeses: &["fsync", "full", "all"],
        text: "replicas of this process must stop",
        why: "a metadata process never goes on after a failed fsync, or a failed write of its log",
    },
    ExpectedError {
        nemeses: &["fsync", "full", "all"],
        text: "stopping after a fault error=",
        why: "a metadata process says what it ends of",
    },
    ExpectedError {
        nemeses: &["survivor"],
        text: "the cluster was recovered without",
        why: "a lost process that returns says why it ends",
    },
    ExpectedError {
        nemeses: &["survivor"],
        text: "replicas of this process must stop",
        why: "a lost process that returns stops its replicas",
    },
];

/// Explains a log line by this nemesis. `None` if the line is unexpected.
pub(super) fn why(nemesis: &str, what: &str) -> Option<&'static str> {
    let expected = EXPECTED
        .iter()
        .find(|expected| expected.nemeses.contains(&nemesis) && what.contains(expected.text));
    expected.map(|expected| expected.why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::Nemesis;

    #[test]
    fn expected_errors_name_existing_nemeses() {
        for expected in EXPECTED {
            let known = |name: &&str| Nemesis::of(name).is_some();
            assert!(expected.nemeses.iter().all(known), "{}", expected.text);
            assert!(!expected.nemeses.contains(&"none"));
        }
    }
}
