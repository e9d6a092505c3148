//! The command line of the rigs.

mod chaos;
mod endurance;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::{Args, Parser};
use loadtest::command::existing_binary;

#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
pub enum Command {
    /// Combine restarts, kills, outages and reloads at random, and verify every sample
    Chaos(chaos::Chaos),
    /// Run an hours-long test of metrics, aggregation, logs and OTLP with every kind of cluster change
    Endurance(endurance::Endurance),
}

impl Command {
    pub fn execute(self) -> Result<ExitCode> {
        match self {
            Self::Chaos(chaos) => chaos.execute(),
            Self::Endurance(endurance) => endurance.execute(),
        }
    }
}

/// The collector under test.
#[derive(Args)]
struct Collector {
    /// The collector binary to test [default: a build of this workspace]
    #[arg(long, value_name = "PATH", value_parser = existing_binary)]
    binary: Option<PathBuf>,
    /// Use release builds of the collector and of the test
    // xtask has applied it. Only the help needs it here.
    #[arg(long = "release")]
    _release: bool,
}

impl Collector {
    /// Returns the given binary, or the one that Cargo has built beside this program.
    fn binary(&self) -> Result<PathBuf> {
        let own = std::env::current_exe().context("failed to locate the current executable")?;
        Ok(self.binary.clone().unwrap_or_else(|| own.with_file_name("collector")))
    }
}
