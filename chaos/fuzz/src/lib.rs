//! Fuzz targets for all bytes that arrive on a socket, with one function per family of messages.
//!
//! Each function handles any bytes as a server does, and panics on an error. `make fuzz` searches
//! for such bytes. It begins with the inputs of [`FAMILIES`], which the tests run and vary, too.
//!
//! **Invariant:** no decodable message stops a state machine. It answers or refuses the request,
//! and its invariants hold afterwards.
//!
//! Read `shard.rs` first.

mod block;
mod cdc;
mod conversations;
mod frame;
mod inputs;
mod messages;
mod registry;
mod replica;
mod shard;

pub use block::block;
pub use cdc::cdc;
pub use frame::frame;
pub use inputs::{FAMILIES, MessageFamily};
pub use messages::{Message, push, split};
pub use registry::registry;
pub use shard::shard;
