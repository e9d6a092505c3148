//! `collector queue`: lists, verifies and drains the disk queues in a storage directory.

mod discover;
mod drain;
mod list;
mod receiver;
mod storage;
mod tenants;
mod verify;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Subcommand, ValueEnum};

const EXAMPLES: &str = "\
Examples:
  collector queue list --storage.path /var/lib/collector
  collector queue verify --storage.path /var/lib/collector --output json
  collector queue drain --storage.path /var/lib/collector --component loki.write.default \\
      --url https://loki.example.com/loki/api/v1/push --bearer-token-file token";

/// List, verify or drain the disk queues in a storage directory
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Queue {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show the unsent data of each queue by tenant; safe while a collector runs
    List(list::List),
    /// Read every record and report corrupt files; exit with 1 if there are any
    Verify(verify::Verify),
    /// Send one queue to a URL; exit with 1 unless every item was delivered
    Drain(Box<drain::Drain>),
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Human-readable text
    Text,
    /// One JSON document
    Json,
}

impl Queue {
    pub fn execute(self) -> Result<ExitCode> {
        let succeeded = match self.command {
            Command::List(list) => list.execute(),
            Command::Verify(verify) => verify.execute(),
            Command::Drain(drain) => drain.execute(),
        }?;
        Ok(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
