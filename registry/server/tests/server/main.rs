//! The registry in this process and as a program: wire, web pages, replicas.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

mod support;

mod authority;
mod dashboard;
mod fleet;
mod http;
mod lost;
mod program;
mod restricted;
mod rights;
mod sign_in;
mod slow;
mod three;
mod wire;
