//! The program itself: real processes, on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a test that can't go on has failed

mod admission;
mod beside;
mod browser;
mod browser_cluster;
mod bundle;
mod chain;
mod chaos;
mod cli;
mod clocks;
mod clustering;
mod compose;
mod delivery_reports;
mod discover;
mod durability;
mod examples;
mod explain;
mod gate;
mod hostile;
mod kubernetes;
mod kubernetes_examples;
mod loadtest;
mod log_durability;
mod logs;
mod mixin;
mod modules;
mod moving;
mod opentelemetry;
mod partition;
mod pod_logs;
mod promises;
mod pushed_metrics;
mod queue;
mod real_parts;
mod released;
mod reload;
mod stderr;
mod strangers;
mod support;
mod trust;
mod upgrade;
mod zones;
