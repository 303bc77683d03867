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
