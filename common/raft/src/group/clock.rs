//! The clocks with which a leader stamps its commands.

use eggs_machine::{ClockReading, CommandHeader, LogClock};
use eggs_proto::RequestId;
use eggs_rpc::clock;

use super::Group;

impl Group {
    /// The date of the cluster and the steady time of this group. On a follower, steady time is
    /// that of the last applied command.
    pub fn clock(&self) -> ClockReading {
        // A replica that cannot read its clocks stops when it applies the next entry.
        let logged = self.read_local(LogClock::read).unwrap_or_default();
        let leadership = self.has_applied_own_term().then(|| self.leader_epoch());
        let mut steady_clock = self.replica.steady_clock.lock();
        let steady = steady_clock.read(leadership.flatten(), logged.steady, clock::raw_monotonic());
        drop(steady_clock);
        let date = clock::agreed_date().or_else(|| logged.continued_date(steady));
        let date = date.unwrap_or_else(clock::wall);
        ClockReading { date, steady }
    }

    /// The header of a command that is proposed now.
    pub fn command_header(&self, request: Option<RequestId>) -> CommandHeader {
        let clock = self.clock();
        CommandHeader { clock, request }
    }
}
