//! The library for programs without an async runtime: calls that return when the work is done.
//!
//! [`BlockingClient`] brings a runtime of its own and takes paths. [`BlockingReader`] and
//! [`BlockingWriter`] are [`std::io::Read`], [`std::io::Seek`] and [`std::io::Write`].
//! `examples/blocking.rs` is a whole program; the tests run it.
//!
//! ```no_run
//! # fn begin() -> Result<(), Box<dyn std::error::Error>> {
//! use std::io::{Read as _, Write as _};
//!
//! use eggs_client::blocking::{BlockingClient, OpenMode};
//! use eggs_client::ClientConfig;
//!
//! let registry: eggs_client::HostAddress = "127.0.0.1:10001".parse()?;
//! let config = ClientConfig::from_secret_file(vec![registry], None, "example")?;
//! let client = BlockingClient::connect(config)?;
//!
//! let mut writer = client.create("/greeting", OpenMode::Replace, 0o644)?;
//! writer.write_all(b"hello")?;
//! writer.publish()?;
//!
//! let mut text = String::new();
//! client.open("/greeting")?.read_to_string(&mut text)?;
//! # Ok(())
//! # }
//! ```
//! # Errors
//!
//! Every call can fail with the [common errors](crate#errors) of the library, and with
//! [`BlockingError::Interrupted`], which is like a time-out. Connecting can fail with
//! [`BlockingError::Runtime`]. A call with a path has the errors of [`crate::Client::resolve`].
//!
//! # Threads, interruption, fork
//!
//! All types may be used from many threads at once. None may be used inside an async runtime: tokio
//! panics there.
//!
//! A program that has to react while a call waits gives [`BlockingClient::connect_interruptible`] a
//! check. The client asks it every [`CHECK_PAUSE`] and gives the call up when it says so.
//!
//! A process made by fork(2) has none of its parent's threads. There a client connects once more,
//! and a reader opens the same content again, at the first call. A writer stays with the process
//! that made it: [`BlockingError::Forked`].
//!
//! **Invariant:** a process never touches, and never drops, a runtime that another process made.

mod client;
mod connection;
mod error;
mod listing;
mod names;
mod process_bound;
mod ranges;
mod reader;
mod writer;

pub use client::BlockingClient;
pub use connection::CHECK_PAUSE;
pub use error::BlockingError;
pub use listing::Listing;
pub use ranges::RangeRead;
pub use reader::BlockingReader;
pub use writer::{BlockingWriter, OpenMode};
