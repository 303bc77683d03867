//! What the operations do.

mod buckets;
mod copy;
mod delete;
mod get;
mod list;
mod list_uploads;
mod put;
mod uploads;
mod versions;
