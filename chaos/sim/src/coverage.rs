//! Counts interesting states, so that gaps in the simulation become visible.

use std::collections::BTreeMap;
use std::fmt;

/// Prefix for a transaction and its step, when a run reaches it.
pub(crate) const STEP: &str = "cdc step of ";
/// Prefix for a transaction and its step, when the coordinator dies there.
pub(crate) const DIED: &str = "cdc died in ";

/// Number of hits for each state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    hits: BTreeMap<String, u64>,
}

impl Coverage {
    pub fn hit(&mut self, state: impl Into<String>) {
        *self.hits.entry(state.into()).or_default() += 1;
    }

    pub fn count(&self, state: &str) -> u64 {
        self.hits.get(state).copied().unwrap_or(0)
    }

    /// Adds the hits of another run.
    pub fn merge(&mut self, other: &Self) {
        for (state, count) in &other.hits {
            *self.hits.entry(state.clone()).or_default() += count;
        }
    }

    /// Returns the expected states without a hit.
    pub fn missing<'a>(&self, expected: &[&'a str]) -> Vec<&'a str> {
        let never = |state: &&&str| self.count(state) == 0;
        expected.iter().filter(never).copied().collect()
    }

    /// Returns reached steps at which no coordinator died.
    pub fn never_died_at(&self) -> Vec<&str> {
        let steps = self
            .hits
            .keys()
            .filter_map(|state| state.strip_prefix(STEP));
        steps
            .filter(|step| self.count(&format!("{DIED}{step}")) == 0)
            .collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (state, count) in &self.hits {
            writeln!(f, "{count:>10}  {state}")?;
        }
        Ok(())
    }
}

/// The name of an enum variant, from its debug form.
pub fn label(value: &impl fmt::Debug) -> String {
    let text = format!("{value:?}");
    let end = text.find(|c: char| !c.is_alphanumeric());
    text[..end.unwrap_or(text.len())].to_owned()
}
