//! End-to-end tests of the Helm chart on real Kubernetes (`cargo xtask e2e`, see
//! docs/development/testing.md).
//!
//! The same binary runs in the cluster as the mock targets, receivers and metrics API.

mod cluster;
mod guide;
mod history;
mod image;
mod installation;
mod mock;
mod proxy;
mod records;
mod runner;
mod scenarios;
mod verify;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Test the Helm chart on real Kubernetes.
#[derive(Parser)]
#[command(name = "cargo xtask e2e", bin_name = "cargo xtask e2e", disable_help_subcommand = true)]
struct Options {
    /// Scenarios to run [default: all but the optional ones]
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Run the optional scenarios, which need an optimized build or many pods
    #[arg(long, conflicts_with = "scenarios")]
    optional: bool,
    /// Print the scenarios and exit
    #[arg(long)]
    list: bool,
    /// Check whether this machine can run the suite's own cluster, and print the reason if it cannot
    #[arg(long)]
    check: bool,
    /// The Linux binary to test [default: a debug build, which `cargo xtask e2e` creates]
    #[arg(long, value_name = "PATH")]
    collector: Option<PathBuf>,
    /// Test an image archive from `cargo xtask release` instead of a binary
    #[arg(long, value_name = "ARCHIVE", conflicts_with = "collector")]
    image: Option<PathBuf>,
    /// Use the current context of this file instead of starting a cluster
    #[arg(long, value_name = "PATH", requires = "load_image")]
    kubeconfig: Option<PathBuf>,
    /// Shell command that imports an image archive into that cluster; the archive's path is appended
    #[arg(long, value_name = "COMMAND", requires = "kubeconfig")]
    load_image: Option<String>,
    /// Directory for downloaded programs, the cluster's state and logs [default: target/e2e]
    #[arg(long, value_name = "PATH")]
    directory: Option<PathBuf>,
    /// Scrape interval in seconds; increase it on a slow or busy machine
    #[arg(long, value_name = "SECONDS", default_value_t = 5)]
    #[arg(value_parser = clap::value_parser!(i64).range(1..=15))]
    interval: i64,
    /// Run one scenario at a time
    #[arg(long)]
    serial: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Run a mock in a pod.
    #[command(subcommand, hide = true)]
    Mock(mock::Mock),
}

/// Resolves a path relative to the repository's root.
fn repository(path: &str) -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.ancestors().nth(2).unwrap_or(manifest).join(path)
}

fn main() -> ExitCode {
    let options = Options::parse();
    let result = match &options.command {
        Some(Command::Mock(mock)) => mock.run(),
        None => runner::run(&options),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}
