//! Model of a token: a file that clients rename between directories. It is in exactly one of them
//! at any time.

use super::linear::ObjectModel;

/// State: the directory of the token. `None` before its creation.
pub(super) struct TokenModel;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenAction {
    Place(u64),
    Move {
        from: u64,
        to: u64,
    },
    /// A lookup found the token or not, or a refused rename revealed it.
    Seen {
        at: u64,
        found: bool,
    },
}

impl ObjectModel for TokenModel {
    type State = Option<u64>;
    type Action = TokenAction;

    fn step(&self, place: &Option<u64>, action: &TokenAction) -> Option<Option<u64>> {
        match action {
            TokenAction::Place(at) => place.is_none().then_some(Some(*at)),
            TokenAction::Move { from, to } => (*place == Some(*from)).then_some(Some(*to)),
            TokenAction::Seen { at, found } => ((*place == Some(*at)) == *found).then_some(*place),
        }
    }

    fn only_reads(&self, action: &TokenAction) -> bool {
        match action {
            TokenAction::Seen { .. } => true,
            TokenAction::Place(_) | TokenAction::Move { .. } => false,
        }
    }
}
