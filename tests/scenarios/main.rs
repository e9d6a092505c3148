//! Scenario tests that run real collector processes on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod access_control;
mod admission;
mod browser;
mod browser_cluster;
mod chain;
mod chaos;
mod cli;
mod clock_skew;
mod cluster_tls;
mod clustering;
mod compare;
mod compose;
mod delivery_reports;
mod durability;
mod examples;
mod explain;
mod guarantees;
mod kubernetes;
mod kubernetes_examples;
mod loadtest;
mod log_durability;
mod logs;
mod memory_limit;
mod misbehaving_endpoints;
mod mixin;
mod modules;
mod network_partition;
mod opentelemetry;
mod peer_discovery;
mod pod_logs;
mod profiling;
mod pushed_metrics;
mod queue;
mod real_prometheus;
mod real_servers;
mod released;
mod reload;
mod stderr;
mod support;
mod support_bundle;
mod target_moves;
mod untrusted_peers;
mod upgrade;
mod zones;
