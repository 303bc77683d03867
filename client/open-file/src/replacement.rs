//! Whether new content deserves to replace a file, judged by how its writers have ended.

use eggs_proto::shard::DraftFate;
use serde::{Deserialize, Serialize};

/// New content that other hosts do not see before it is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    /// Whether it replaces a file that another host creates meanwhile. If not, the two are merged.
    pub(crate) overwrites: bool,
    /// How the last process that took part has closed it, if no write has followed.
    pub(crate) closed: Option<CloseKind>,
    /// Whether a program has synced it.
    pub(crate) synced: bool,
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
    /// Half a file must not replace a good one. But redirected output is wanted most after a crash,
    /// and a synced file under a free name replaces nothing.
    pub(crate) fn at_release(&self, is_new: bool) -> DraftFate {
        let is_killed = self.closed == Some(CloseKind::Killed);
        if !is_killed || self.redirected || (is_new && self.synced) {
            DraftFate::Show
        } else {
            DraftFate::SetAside
        }
    }

    /// What becomes of the saved content if this host is lost.
    pub(crate) fn at_deadline(&self, is_new: bool) -> DraftFate {
        if self.closed.is_some() || (is_new && self.synced) {
            self.at_release(is_new)
        } else {
            DraftFate::SetAside
        }
    }
}
