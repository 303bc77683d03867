//! Decides whether new content is published or set aside, depending on how its writers have ended.

use eggs_proto::shard::DraftEnding;
use serde::{Deserialize, Serialize};

/// New content that other hosts do not see before it is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    /// Whether this content replaces a file that another host creates under the same name
    /// meanwhile. If not, the mount merges the two.
    pub(crate) overwrites: bool,
    /// How the last writer or creator closed the file. `None` before the first such `close`, and
    /// again after each write.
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
    /// If the writer was killed, the content is set aside, because half a file must not replace a
    /// good one. Redirected output is published even then, because users need it most after a
    /// crash.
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
