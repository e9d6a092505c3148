//! Sources of log lines.

mod log_durability;
#[cfg(target_os = "linux")]
mod migration;
mod pod_logs;
mod sources;
