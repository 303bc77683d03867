//! One file for each kind of operation.
//!
//! Each operation takes its input apart completely. A field that is matched with `None` must be
//! absent. These fields are matched with `_` everywhere:
//!
//! - `request_payer`: the client agrees to pay, and the server charges nothing.
//! - `bypass_governance_retention`: no object has a retention.
//! - `content_length`: hyper and s3s end the body there.
//! - `content_md5` and the checksums of a body: `checked_body` reads them from the headers,
//!   together with those that follow the body.

mod access_lists;
mod bucket_settings;
mod buckets;
mod complete_upload;
mod copy;
mod delete;
mod get;
mod list;
mod list_uploads;
mod list_versions;
mod object_attributes;
mod put;
mod tags;
mod uploads;
