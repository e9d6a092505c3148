//! Tests both parsers against recorded results and another parser.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic fails the test

mod against_prometheus_parse;
mod open_metrics;
