//! Rules that delay, hold and break connections. Pure, except for counting waiting bytes.

use std::collections::BTreeSet;

/// Stands for all clients and other programs that are not servers.
pub const CLIENTS: &str = "clients";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProcessSet {
    Of(BTreeSet<String>),
    AllBut(BTreeSet<String>),
}

impl ProcessSet {
    pub fn one(name: &str) -> Self {
        Self::Of(BTreeSet::from([name.to_owned()]))
    }

    pub const fn all() -> Self {
        Self::AllBut(BTreeSet::new())
    }

    fn has(&self, name: &str) -> bool {
        match self {
            Self::Of(names) => names.contains(name),
            Self::AllBut(names) => !names.contains(name),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleEffect {
    /// Delivers bytes up to `ms_max` milliseconds later.
    Delay {
        ms_max: u64,
    },
    /// Breaks the connection with this probability.
    Break {
        /// Probability per thousand.
        permille: u64,
    },
    Hold,
}

/// A rule for bytes from one set of processes to another. It does not cover the opposite direction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkRule {
    pub from: ProcessSet,
    pub to: ProcessSet,
    pub effect: RuleEffect,
}

/// Combines all rules. The worst effect wins.
pub(super) fn effect<'a>(
    rules: impl IntoIterator<Item = &'a NetworkRule>,
    from: &str,
    to: &str,
) -> Option<RuleEffect> {
    let met = rules
        .into_iter()
        .filter(|rule| rule.from.has(from) && rule.to.has(to));
    met.map(|rule| rule.effect).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_has_a_direction_and_the_worst_rule_counts() {
        let hold = NetworkRule {
            from: ProcessSet::one("shard0"),
            to: ProcessSet::AllBut(BTreeSet::from(["shard0".into(), CLIENTS.into()])),
            effect: RuleEffect::Hold,
        };
        let delay = NetworkRule {
            from: ProcessSet::all(),
            to: ProcessSet::all(),
            effect: RuleEffect::Delay { ms_max: 5 },
        };
        let rules = [delay, hold];
        assert_eq!(effect(&rules, "shard0", "shard1"), Some(RuleEffect::Hold));
        assert_eq!(
            effect(&rules, "shard1", "shard0"),
            Some(RuleEffect::Delay { ms_max: 5 })
        );
        assert_eq!(
            effect(&rules, "shard0", CLIENTS),
            Some(RuleEffect::Delay { ms_max: 5 })
        );
        assert_eq!(effect(&rules[1..], "shard2", "shard1"), None);
    }
}
