//! Integration tests with directories on disk.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic fails the test

mod watch;
