//! The command line of the differential suite, which `cargo xtask compat` runs.

use std::path::{PathBuf, absolute};
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use compat::record::Recorder;
use compat::replay::{Replay, Verdict};
use compat::{CaseFile, Filter, page};
use tokio::sync::Semaphore;

/// Records the output of Alloy for new and changed cases, and replays the cases with the collector
#[derive(Parser)]
struct Arguments {
    /// Select the cases whose `area/file/case` contains one of these texts
    filter: Vec<String>,
    /// Record with this Alloy executable
    #[arg(long, value_name = "PATH")]
    alloy: Option<PathBuf>,
    /// Record cases that have an `otelcol` configuration with this OpenTelemetry Collector
    #[arg(long, value_name = "PATH")]
    otelcol: Option<PathBuf>,
    /// Record cases with `format: prometheus` with this Prometheus 3
    #[arg(long, value_name = "PATH")]
    prometheus: Option<PathBuf>,
    /// The collector's executable
    #[arg(long, value_name = "PATH", default_value = "target/debug/collector")]
    collector: PathBuf,
    /// The directory of the suite
    #[arg(long, value_name = "DIR", default_value = "tests/compat")]
    suite: PathBuf,
    /// Also record the cases that have not changed
    #[arg(long)]
    force: bool,
    /// Store the collector's output for the cases that are listed under `differences`
    #[arg(long)]
    accept: bool,
    /// Do not replay the cases
    #[arg(long)]
    no_replay: bool,
    /// The number of concurrent runs
    #[arg(long, short, default_value_t = 8)]
    jobs: usize,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    // Dropping the suite's future kills the agents and servers, which have their own process groups.
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    tokio::select! {
        result = run(Arguments::parse()) => result,
        _ = tokio::signal::ctrl_c() => Ok(ExitCode::FAILURE),
        _ = terminate.recv() => Ok(ExitCode::FAILURE),
    }
}

async fn run(arguments: Arguments) -> Result<ExitCode> {
    let Arguments { force, accept, jobs, .. } = arguments;
    let (root, collector) = (absolute(arguments.suite)?, absolute(arguments.collector)?);
    let (alloy, otelcol) =
        (arguments.alloy.map(absolute).transpose()?, arguments.otelcol.map(absolute).transpose()?);
    let prometheus = arguments.prometheus.map(absolute).transpose()?;
    let filter = Filter(arguments.filter);
    let mut files = CaseFile::load_all(&root, &filter)?;
    if alloy.is_some() || otelcol.is_some() || prometheus.is_some() {
        let recorder = Recorder {
            alloy,
            otelcol,
            prometheus,
            collector: collector.clone(),
            force,
            jobs: Semaphore::new(jobs),
        };
        recorder.record(&mut files, &filter).await?;
    }

    let replay = Replay { collector: &collector, timeout_factor: 1 };
    if accept {
        for file in &mut files {
            replay.accept(file, &filter).await?;
        }
    }

    let mut code = ExitCode::SUCCESS;
    if !arguments.no_replay {
        code = report(&replay.test_all(&files, &filter, jobs).await?);
    }

    if filter.0.is_empty() {
        std::fs::write(root.join(page::PATH), page::render(&files)?)?;
    }
    Ok(code)
}

/// Prints the cases that did not pass, and the counts.
fn report(verdicts: &[(String, Verdict)]) -> ExitCode {
    let mut failed = 0;
    let mut skipped = 0;
    for (name, verdict) in verdicts {
        match verdict {
            Verdict::Passed => {}
            Verdict::ServerUnavailable(reason) => {
                skipped += 1;
                println!("skipped {name}: {reason}");
            }
            Verdict::Failed(description) => {
                failed += 1;
                println!("FAILED {name}: {description}");
            }
        }
    }

    println!("{} passed, {failed} failed, {skipped} skipped", verdicts.len() - failed - skipped);
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
