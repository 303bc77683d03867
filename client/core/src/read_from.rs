//! Which replicas serve metadata reads.

use derive_more::Display;

use std::str::FromStr;

/// Which replicas of a shard serve reads. Reads are linearizable in both cases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Display)]
#[display(rename_all = "lowercase")]
pub enum ReadFrom {
    /// Only the leader. It answers from its own state, without asking other replicas.
    #[default]
    Leader,
    /// Any replica. This spreads the load, but each read takes slightly longer.
    ///
    /// A follower first asks the leader for its read index, once for all waiting reads.
    Any,
}

/// The text is neither `leader` nor `any`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be 'leader' or 'any'")]
pub struct NotAReplica;

impl FromStr for ReadFrom {
    type Err = NotAReplica;

    fn from_str(text: &str) -> Result<Self, NotAReplica> {
        match text {
            "leader" => Ok(Self::Leader),
            "any" => Ok(Self::Any),
            _ => Err(NotAReplica),
        }
    }
}

/// Spreads clients over replicas. For one subject, a client always starts with the same replica,
/// whose caches then know the subject. Other clients start elsewhere.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaPreference(u64);

impl ReplicaPreference {
    pub(crate) fn random() -> Self {
        Self(rand::random())
    }

    /// Returns a number that the caller takes modulo the number of replicas.
    pub(crate) fn first_for(self, subject_id: u64) -> usize {
        let mixed = (subject_id ^ self.0).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        usize::from((mixed >> 48) as u16)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_names_parse() {
        for each in [ReadFrom::Leader, ReadFrom::Any] {
            assert_eq!(each.to_string().parse(), Ok(each));
        }
        assert_eq!("all".parse::<ReadFrom>(), Err(NotAReplica));
    }
}
