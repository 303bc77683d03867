//! Answers that clients get.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RefusalKind {
    Exists,
    /// The name does not exist.
    NotFound,
    /// The rename would put a directory below itself.
    Loop,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub enum CallAnswer {
    /// The change took effect.
    Done,
    /// The change was refused. It never takes effect.
    Refused {
        why: RefusalKind,
    },
    /// Value of a register. `null` without a file.
    Value {
        /// The number that the content encodes.
        value: Option<u64>,
    },
    /// Entries of a directory, ascending.
    Elements {
        elements: Vec<u64>,
    },
    Found {
        found: bool,
    },
    /// Parents of all directories of a tree. `null` for directories that the walk did not reach.
    Parents {
        /// Index: number of the directory.
        parents: Vec<Option<u8>>,
    },
    /// The change may have taken effect, may take effect later, or never.
    Unknown {
        why: String,
    },
    /// The call had no effect and revealed nothing: a read without an answer, or a change that was
    /// never sent.
    Failed {
        why: String,
    },
    /// The answer is wrong in any history, such as content that no client wrote.
    Wrong {
        why: String,
    },
}
