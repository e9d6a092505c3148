//! Runs a benchmark of the crate `benchmarks` on the collector that was built for this benchmark, or on
//! the one that `--collector` names.

use std::path::Path;
use std::process::{Command, ExitCode};

/// Runs the subcommand `benchmark` with the arguments after `--`.
pub fn run(benchmark: &str) -> ExitCode {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")));
    command.args(["run", "--quiet", "--release", "--package", "benchmarks", "--", benchmark]);
    if std::env::args_os().all(|argument| argument != "--collector") {
        command.arg("--collector").arg(env!("CARGO_BIN_EXE_collector"));
    }
    // `cargo bench` adds `--bench` to the user's arguments.
    command.args(std::env::args_os().skip(1).filter(|argument| argument != "--bench"));
    match command.status() {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}
