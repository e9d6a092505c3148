//! Tests statements and conditions against the reference implementation, and tests error messages.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic fails the test

mod conformance;
mod functions;
mod messages;
mod random;
