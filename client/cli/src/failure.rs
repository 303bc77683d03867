//! Errors of verbs: one sentence for people, and an exit code for scripts.

use std::fmt::Display;

use eggs_admin::format::show_printable;
use eggs_admin::{AdminError, ReportVerdict};
use eggs_client::{ClientError, PathCause, PathError};
use eggs_proto::Refusal;
use eggs_sync::{SyncCause, SyncError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ExitStatus {
    Fine = 0,
    Failed = 1,
    /// The command line is invalid.
    Usage = 2,
    /// Some of it was done.
    Partly = 3,
    /// The cluster works, but is not healthy.
    Degraded = 4,
    /// The cluster did not answer.
    Unreachable = 5,
}

impl From<ReportVerdict> for ExitStatus {
    fn from(verdict: ReportVerdict) -> Self {
        match verdict {
            ReportVerdict::Healthy => Self::Fine,
            ReportVerdict::Partial => Self::Partly,
            ReportVerdict::Degraded => Self::Degraded,
        }
    }
}

/// Why a verb failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VerbFailure {
    /// The reader of our output closed the pipe.
    BrokenPipe,
    Message {
        exit: ExitStatus,
        /// What happened, to what, and what to do.
        sentence: String,
    },
}

impl VerbFailure {
    /// Prints the message to standard error.
    pub(crate) fn print(&self) {
        if let Self::Message { sentence, .. } = self {
            eprintln!("eggscli: {sentence}");
        }
    }

    pub(crate) const fn exit_status(&self) -> ExitStatus {
        match self {
            Self::BrokenPipe => ExitStatus::Fine, // the reader has seen enough
            Self::Message { exit, .. } => *exit,
        }
    }

    /// A failure of any kind.
    pub(crate) fn new(exit: ExitStatus, sentence: impl Into<String>) -> Self {
        let sentence = sentence.into();
        Self::Message { exit, sentence }
    }

    /// The command line is invalid.
    pub(crate) fn usage(sentence: impl Into<String>) -> Self {
        Self::new(ExitStatus::Usage, sentence)
    }

    /// A failed operation on a local file.
    pub(crate) fn local(doing: &str, what: impl Display, error: &std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            return Self::BrokenPipe;
        }
        let sentence = format!("cannot {doing} {what}: {error}");
        Self::new(ExitStatus::Failed, sentence)
    }

    /// A failed operation on the cluster. `doing` is a verb, and `what` usually a path.
    pub(crate) fn remote(doing: &str, what: impl Display, error: &ClientError) -> Self {
        Self::from_request(&format!("{doing} {what}"), error)
    }

    fn from_request(action: &str, error: &ClientError) -> Self {
        let is_unreachable = matches!(
            error,
            ClientError::Unreachable { .. } | ClientError::Deadline { .. }
        );
        let exit = if is_unreachable {
            ExitStatus::Unreachable
        } else {
            ExitStatus::Failed
        };
        let advice = advice_for(error);
        Self::new(exit, format!("cannot {action}: {error}{advice}"))
    }
}

impl From<AdminError> for VerbFailure {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Cluster { action, source } => Self::from_request(&action, &source),
            AdminError::Incomplete(message) => Self::new(ExitStatus::Partly, message),
            AdminError::Degraded(message) => Self::new(ExitStatus::Degraded, message),
            AdminError::InvalidArgument(message) => Self::usage(message),
            AdminError::Io { .. } | AdminError::NeedsClusterSecret | AdminError::Rejected(_) => {
                Self::new(ExitStatus::Failed, error.to_string())
            }
        }
    }
}

impl From<PathError> for VerbFailure {
    fn from(error: PathError) -> Self {
        let path = show_printable(error.path.display().to_string());
        match &error.cause {
            PathCause::Cluster(cause) => Self::remote(error.action, path, cause),
            PathCause::Local(cause) => Self::local(error.action, path, cause),
        }
    }
}

impl From<SyncError> for VerbFailure {
    fn from(error: SyncError) -> Self {
        let (verb, path) = (
            error.side.verb(),
            show_printable(error.path.display().to_string()),
        );
        match &error.cause {
            SyncCause::Cluster(cause) => Self::remote(verb, path, cause),
            SyncCause::Local(cause) => Self::local(verb, path, cause),
            _self_explaining => Self::new(ExitStatus::Failed, show_printable(error.to_string())),
        }
    }
}

impl From<eggs_rpc::CredentialsError> for VerbFailure {
    fn from(error: eggs_rpc::CredentialsError) -> Self {
        Self::new(ExitStatus::Failed, error.to_string())
    }
}

impl From<eggs_rpc::BadCredential> for VerbFailure {
    fn from(error: eggs_rpc::BadCredential) -> Self {
        Self::new(ExitStatus::Failed, error.to_string())
    }
}

/// Advice for the user. Empty, or begins with `; `.
fn advice_for(error: &ClientError) -> &'static str {
    match error {
        ClientError::Refused(refusal) => match refusal {
            Refusal::NotFound => "; check the path with `eggscli ls`",
            Refusal::Exists => "; choose another name or remove it first",
            Refusal::NotEmpty => "; `eggscli rm -r` also removes its contents",
            Refusal::IsDirectory => "; give the path of a file",
            Refusal::NotDirectory => "; give the path of a directory",
            Refusal::NoSpace { .. } | Refusal::UnsafePlacement => {
                "; `eggscli status` says which host needs a disk"
            }
            Refusal::MetadataFull => "; `eggscli status` names the server; deleting still works",
            Refusal::QuotaExceeded => {
                "; `eggscli quota show` shows the limit; delete files or raise it"
            }
            Refusal::Locked => "; try again in a moment",
            Refusal::BadPolicy(_) => "; see `eggscli policy set --help`",
            Refusal::CrossDirectory => {
                "; copy a file of a snapshot, and move files with hard links one by one"
            }
            Refusal::NoVersion => "; see `eggscli history`",
            Refusal::Forbidden => "; this needs the cluster secret",
            Refusal::ShortensRetention => "; give --cluster-secret-file",
            Refusal::RetentionLocked => "; `eggscli retention list` shows the locks",
            Refusal::CrossesRetention => {
                "; copy it with `eggscli cp` (`cp -r` for a directory), then remove the original"
            }
            Refusal::Denied(_) => "; ask your operator for the rights",
            Refusal::WrongShard
            | Refusal::BadCookie
            | Refusal::NotTransient
            | Refusal::Expired
            | Refusal::BadExtent(_)
            | Refusal::BadProof { .. }
            | Refusal::NotCertified
            | Refusal::NeedsCoordinator
            | Refusal::Loop
            | Refusal::Invalid(_)
            | Refusal::Unsupported
            | Refusal::Changed
            | Refusal::TooManyLinks
            | Refusal::NoAttribute
            | Refusal::AttributesFull => "",
            // The refusal names the remedy.
            Refusal::ReadOnly
            | Refusal::NoSnapshot
            | Refusal::SnapshotBusy
            | Refusal::SnapshotName
            | Refusal::TooManySnapshots
            | Refusal::HasSnapshots
            | Refusal::CatalogHidden => "",
        },
        ClientError::Unreachable { .. } | ClientError::Deadline { .. } => {
            "; `eggscli status` shows which processes are down"
        }
        ClientError::Unauthorized { .. } => {
            "; `eggscli access secret show FILE` shows its expiry; your operator can issue a new secret"
        }
        ClientError::Block { .. } | ClientError::UnknownDisk(_) => {
            "; `eggscli status` shows which disks are missing"
        }
        // The library names the remedy.
        ClientError::TooFewBlocks { .. }
        | ClientError::Damaged { .. }
        | ClientError::SnapshotDamaged { .. }
        | ClientError::Protocol { .. } => "",
        ClientError::TooManyLinks => "; the path contains a symlink loop",
        ClientError::Name(_) | ClientError::Closed(_) => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(failure: VerbFailure) -> (ExitStatus, String) {
        match failure {
            VerbFailure::Message { exit, sentence } => (exit, sentence),
            VerbFailure::BrokenPipe => panic!("nothing was said"),
        }
    }

    #[test]
    fn error_message_names_cause_object_and_remedy() {
        let error = ClientError::Refused(Refusal::NotEmpty);
        let (exit, sentence) = said(VerbFailure::remote("remove", "/a", &error));
        assert_eq!(exit, ExitStatus::Failed);
        assert_eq!(
            sentence,
            "cannot remove /a: the directory is not empty; `eggscli rm -r` also removes its contents"
        );
    }

    #[test]
    fn an_unreachable_cluster_has_its_own_exit_code() {
        let error = ClientError::Deadline {
            what: "shard-000".into(),
        };
        assert_eq!(
            said(VerbFailure::remote("list", "/", &error)).0,
            ExitStatus::Unreachable
        );
    }
}
