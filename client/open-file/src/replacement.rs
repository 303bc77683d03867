//! Whether new content deserves to replace a file, judged by how its writers have ended.

use eggs_proto::shard::DraftEnding;
use serde::{Deserialize, Serialize};

/// New content that other hosts do not see before it is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    /// Whether it replaces a file that another host creates meanwhile. If not, the two are merged.
    pub(crate) overwrites: bool,
    /// How the last process that took part has closed it, if no write has followed.
    pub(crate) closed: Option<CloseKind>,
    /// Whether it is the standard output or error of a program.
    pub(crate) redirected: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CloseKind {
    InPeace,
    Killed,
}

impl Replacement {
    /// What becomes of the content after the last close.
    ///
    /// Half a file must not replace a good one. But redirected output is wanted most after a crash.
    pub(crate) fn at_release(&self) -> DraftEnding {
        if self.closed == Some(CloseKind::Killed) && !self.redirected {
            DraftEnding::SetAside
        } else {
            DraftEnding::Show
        }
    }

    /// What becomes of the saved content if this host is lost.
    pub(crate) fn at_deadline(&self) -> DraftEnding {
        self.closed
            .map_or(DraftEnding::SetAside, |_| self.at_release())
    }
}
