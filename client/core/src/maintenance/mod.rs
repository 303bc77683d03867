//! What only the collector and the operator's tools ask for: verification, repair and conversion.

mod convert;
mod damage;
mod repair;

pub use convert::{
    ConversionBatch, ConversionWalk, OutdatedExtent, OutdatedFile, ReformCause, StoredForm,
};
pub use damage::{
    BlockCondition, DamageCensus, DamageSearch, DamagedFile, ExtentCheck, FileName, NameKind,
    marks_for,
};
pub use repair::{ExtentRepair, RepairAction, RepairEvent, Repaired};

use crate::Client;

/// The calls of a client that maintain stored blocks. Those that change any need the credential
/// of a server.
#[derive(Clone, Copy)]
pub struct Maintenance<'a>(pub(crate) &'a Client);

impl std::ops::Deref for Maintenance<'_> {
    type Target = Client;
    fn deref(&self) -> &Client {
        self.0
    }
}

impl Client {
    /// Returns the calls for the collector and the operator's tools.
    pub const fn maintenance(&self) -> Maintenance<'_> {
        Maintenance(self)
    }
}
