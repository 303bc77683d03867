//! Disk space for metadata: monitors it, keeps a reserve, and rejects commands that would use the
//! last of it.
//!
//! Each process reads the free space of its disk ([`disk`]) and derives a space level
//! ([`space_level`], pure). A reserve file takes up some space. The process deletes it when the
//! disk is full, so that deletes, garbage collection and the Raft log can continue. Processes
//! exchange their levels ([`watch`]). The level of a group is that of its best majority, so one
//! full disk out of three does not stop it. The process with the full disk transfers its groups to
//! the others.
//!
//! **Invariant:** a group accepts commands that need space exactly if a majority of its voters has
//! space.

mod disk;
mod peer_space;
mod space_level;
mod watch;

pub(crate) use disk::make_room;
pub(crate) use peer_space::PeerSpace;
pub(crate) use watch::watch_space;
