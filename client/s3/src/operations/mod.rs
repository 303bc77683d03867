//! One file for each kind of operation.
//! Before an operation runs, `request_rules` has refused all headers that the server cannot honour,
//! such as those for encryption, grants and object lock. `object_service` has checked the expected
//! owner of the bucket. The operations ignore these fields of their inputs on purpose:
//!
//! - `request_payer`: the client agrees to pay, and the server charges nothing.
//! - `bypass_governance_retention`: no object has a retention.
//! - `object_ownership`: a bucket and its objects always have the same owner.
//! - `optional_object_attributes`: only archived objects have a restore status.
//! - `content_length`: hyper and s3s end the body there.
//! - `content_md5` and the checksums of a body: `checked_body` reads them from the headers,
//!   together with those that follow the body.

mod absent_settings;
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
mod post;
mod put;
mod tags;
mod uploads;
