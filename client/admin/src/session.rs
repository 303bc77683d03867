//! What long operations need besides their arguments: a client, and a receiver of progress.

use std::time::Duration;

use eggs_client::Client;

/// A connection for operations that take many requests.
pub struct AdminSession {
    /// The client. Its timeout applies to each single request.
    pub client: Client,
    /// The longest wait for one Raft group to change its members or to elect a leader.
    pub group_timeout: Duration,
    /// Called when a step begins. The operation drops the result when the step ends.
    pub begin_step: Box<dyn Fn(ProgressStep) -> Box<dyn StepProgress>>,
}

/// A step of an operation, with the unit of its progress.
#[derive(Clone, Copy, Debug)]
pub enum ProgressStep {
    /// Processes a known number of items. The label is a phrase such as "groups copied".
    Items(&'static str, u64),
    /// Changes a known number of Raft groups, each of which may be delayed.
    Groups(usize),
    /// Verifies bytes, whose total may be unknown.
    Bytes(Option<u64>),
    /// Visits an unknown number of names.
    Search,
    Wait,
}

pub trait StepProgress {
    /// Reports that `amount` more units are done.
    fn advance(&self, amount: u64);
    fn report_delay(&self, reason: String);
}

impl AdminSession {
    pub(crate) fn count_items(&self, label: &'static str, total: usize) -> Box<dyn StepProgress> {
        (self.begin_step)(ProgressStep::Items(label, total as u64))
    }
}
