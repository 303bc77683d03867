//! Results that several operations share.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use serde::Serialize;
use serde_json::Value;

/// The verdict of a report, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReportVerdict {
    /// The operation is complete and found no problem.
    Healthy,
    /// The operation could not do all of its work.
    Partial,
    /// The operation found a problem in the cluster.
    Degraded,
}

impl ReportVerdict {
    /// Returns this verdict if the condition holds, and `Healthy` otherwise.
    pub(crate) const fn when(self, condition: bool) -> Self {
        if condition { self } else { Self::Healthy }
    }
}

/// The report of a simple change: a message as text, and a few named values as JSON.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct ChangeReceipt {
    #[serde(skip)]
    message: String,
    values: BTreeMap<&'static str, Value>,
}

impl ChangeReceipt {
    pub(crate) const fn new(message: String) -> Self {
        let values = BTreeMap::new();
        Self { message, values }
    }

    pub(crate) fn with_value(mut self, name: &'static str, value: impl Serialize) -> Self {
        let value = serde_json::to_value(value).expect("the values have no composite map keys");
        self.values.insert(name, value);
        self
    }
}

impl Display for ChangeReceipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.message)
    }
}
