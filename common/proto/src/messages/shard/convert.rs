//! Gives an extent another scheme or storage class (ADR 75).

use serde::{Deserialize, Serialize};

use crate::{BlockId, Cookie, InodeId};

/// Replaces the blocks of one extent of a linked file with another encoding of the same bytes. The
/// file keeps its version and its times. Old blocks that no file keeps go to the garbage.
///
/// Refused with `Changed` if the extent has other blocks or another size by now, and with
/// `NotCertified` unless all new blocks are stored. A refusal leaves the transient file as it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConvertExtent {
    /// The file.
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
    /// The blocks that the sender has read, in order.
    pub seen: Vec<BlockId>,
    /// The directory whose policies the new encoding follows. Files that share the extent get the
    /// new blocks too, if they belong to no other directory.
    pub dir: InodeId,
    /// A transient file whose only extent is the new encoding. It is gone afterwards.
    pub scratch: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
}
