//! The program behind `cargo xtask chaos` and `cargo xtask endurance`.

mod cli;

use std::process::ExitCode;

use clap::Parser as _;

fn main() -> anyhow::Result<ExitCode> {
    cli::Command::parse().execute()
}
