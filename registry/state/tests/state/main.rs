//! Tests of the registry's state machine: one invariant or one kind of decision per module.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

mod support;

mod copies;
mod data;
mod events;
mod golden;
mod grants;
mod health;
mod health_page;
mod heartbeats;
mod identities;
mod jobs;
mod large;
mod members;
mod properties;
mod register;
mod replicas;
mod schemes;
mod silence;
mod slow;
mod succession;
mod troubles;
mod upgrade;
