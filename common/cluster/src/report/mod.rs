//! What a server reports to the registry in the background.
//!
//! [`announce`] claims the location of a process, registers it, and sends its heartbeats. The other
//! tasks report the voters of its groups, its free space, and the erasure schemes in use.

pub(crate) mod announce;
pub(crate) mod announcer;
pub(crate) mod location;
pub(crate) mod members;
pub(crate) mod schemes;
pub(crate) mod space;
pub(crate) mod stalls;
pub(crate) mod troubles;
