//! Records calls, answers and faults of a run, as evidence for the checkers.
//!
//! A history is a file of JSON lines. The recorder writes each line at once, so a crash loses
//! nothing. `docs/develop/histories.md` describes the format. Times are nanoseconds since the start
//! of the run, from one monotonic clock. So their order is the order of events.
//!
//! **Invariant:** the recorder writes a call before its request is sent, and the answer after the
//! reply arrived. The interval contains the moment at which the call took effect.

mod answer;
mod line;
mod operation;
mod reader;
mod recorder;

pub use answer::{CallAnswer, RefusalKind};
pub use line::{FORMAT, FaultPhase, FileSurvey, HistoryHeader, HistoryLine};
pub use operation::ClientOperation;
pub use reader::{History, RecordedCall, RecordedFault};
pub use recorder::{CallCounts, HistoryRecorder, PendingCall};
