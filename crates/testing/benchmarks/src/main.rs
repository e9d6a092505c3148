//! The benchmarks that run whole programs. `cargo bench --bench agents` and `--bench failover` build an
//! optimized collector and pass it to the subcommand of that name.

mod agents;
mod failover;

use std::process::ExitCode;

use clap::Parser;
use process_kit::process::interrupted;

type Error = Box<dyn std::error::Error>;

/// Measures the collector beside other agents.
#[derive(Debug, Parser)]
enum Benchmark {
    Agents(agents::Options),
    Failover(failover::Options),
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match arguments.split_first() {
        // The floor is measured, so it must not start a runtime.
        Some((first, rest)) if first == agents::floor::ARGUMENT => {
            agents::floor::run(rest).map_err(Error::from)
        }
        _ => run(&Benchmark::parse()),
    };

    if let Err(error) = outcome {
        eprintln!("{error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Runs a benchmark until it finishes or a signal arrives.
#[tokio::main]
async fn run(benchmark: &Benchmark) -> Result<(), Error> {
    let work = async {
        match benchmark {
            Benchmark::Agents(options) => agents::run(options).await.map_err(Error::from),
            Benchmark::Failover(options) => failover::run(options).await,
        }
    };

    tokio::select! {
        outcome = work => outcome,
        () = interrupted() => Err("interrupted".into()),
    }
}
