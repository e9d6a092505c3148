//! `collector queue`: lists, verifies and drains disk queues, and shows and replays dead letters.

mod dead_letters;
mod discover;
mod drain;
mod list;
mod receiver;
mod record_format;
mod replay;
mod server;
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
      --url https://loki.example.com/loki/api/v1/push --bearer-token-file token
  collector queue dead-letters
  collector queue replay --component loki.write.default";

/// Inspect or drain disk queues, and replay rejected data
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
    /// Show the data that backends have rejected, by source and reason
    DeadLetters(dead_letters::DeadLetters),
    /// Have a running collector or cluster send its dead letters again; exit with 1 if any are rejected
    Replay(replay::Replay),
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
            Command::DeadLetters(dead_letters) => dead_letters.execute(),
            Command::Replay(replay) => replay.execute(),
        }?;
        Ok(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
