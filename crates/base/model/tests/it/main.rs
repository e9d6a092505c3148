//! Tests regular expressions, relabeling and transforms against recorded results.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic fails the test

mod go_regexp;
mod labels;
mod lazy_labels;
mod relabel;
mod transform;
