//! Changing the content of a file, and drafts (ADR 67).
//!
//! The client writes new content into a transient file. A commit moves it into the existing inode.
//! A draft makes it durable first, and visible only when the draft ends.

mod commit;
mod end_draft;
mod renew_draft;
mod save_draft;
