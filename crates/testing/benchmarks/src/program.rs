//! The entry point that the benchmark programs share.

use std::process::ExitCode;

use process_kit::process::interrupted;

/// Runs `work` until it finishes or a signal arrives. Prints any error, prefixed with `name`.
pub async fn until_interrupted<E: std::fmt::Display>(
    name: &str,
    work: impl Future<Output = Result<(), E>>,
) -> ExitCode {
    let outcome = tokio::select! {
        outcome = work => outcome,
        () = interrupted() => return ExitCode::FAILURE,
    };
    if let Err(error) = outcome {
        eprintln!("{name}: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
