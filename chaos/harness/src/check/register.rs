//! Model of a register: a file that clients create, replace, delete and read.

use super::linear::ObjectModel;

/// State: the value of the file, or no file.
pub(super) struct RegisterModel;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegisterAction {
    Create(u64),
    Replace(u64),
    Delete,
    Clear,
    Read(Option<u64>),
    /// A create was refused because the file exists.
    WasThere,
    /// A delete was refused because the file does not exist.
    WasNotThere,
}

impl ObjectModel for RegisterModel {
    type State = Option<u64>;
    type Action = RegisterAction;

    fn step(&self, state: &Option<u64>, action: &RegisterAction) -> Option<Option<u64>> {
        match action {
            RegisterAction::Create(value) => state.is_none().then_some(Some(*value)),
            RegisterAction::Replace(value) => Some(Some(*value)),
            RegisterAction::Delete => state.is_some().then_some(None),
            RegisterAction::Clear => Some(None),
            RegisterAction::Read(value) => (value == state).then_some(*state),
            RegisterAction::WasThere => state.is_some().then_some(*state),
            RegisterAction::WasNotThere => state.is_none().then_some(None),
        }
    }

    fn only_reads(&self, action: &RegisterAction) -> bool {
        match action {
            RegisterAction::Read(_) | RegisterAction::WasThere | RegisterAction::WasNotThere => {
                true
            }
            RegisterAction::Create(_)
            | RegisterAction::Replace(_)
            | RegisterAction::Delete
            | RegisterAction::Clear => false,
        }
    }
}
