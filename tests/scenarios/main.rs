//! Scenario tests that run real collector processes on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod access_control;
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
mod guarantees;
mod hostile;
mod kubernetes;
mod kubernetes_examples;
mod loadtest;
mod log_durability;
mod logs;
mod mixin;
mod modules;
mod opentelemetry;
mod partition;
mod pod_logs;
mod pushed_metrics;
mod queue;
mod real_services;
mod released;
mod reload;
mod stderr;
mod support;
mod target_moves;
mod trust;
mod untrusted_peers;
mod upgrade;
mod zones;
