//! Tests of connections, from both sides.

#![allow(clippy::unwrap_used)] // clippy does not recognize helpers of tests as tests

mod common;

mod breakage;
mod calls;
mod certificates;
mod encrypted;
mod generations;
mod hostile;
mod identities;
mod inline_requests;
mod otlp;
mod progress;
mod stalling;
mod traces;
