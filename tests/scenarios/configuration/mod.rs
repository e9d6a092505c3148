//! The command line, configuration files and access control.

mod access_control;
mod authoring;
#[cfg(target_os = "linux")]
mod callers;
mod cli;
mod compare;
mod examples;
mod modules;
mod plan;
mod reload;
mod stderr;
