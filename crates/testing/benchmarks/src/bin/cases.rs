//! Measures the collector under loads that each differ from the plain load in one respect: `cargo bench
//! --bench cases`. Prints a table, with progress on standard error. Exits with 1 if a case exceeds its cost
//! bound.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benchmarks::{
    Agent, CASES, Case, CaseResult, CompareError, CompareOptions, cases_table, measure_scraping,
};
use clap::Parser;
use loadtest::clock::parse_duration;
use loadtest::load::{Load, LoadDefaults};
use process_kit::process::interrupted;

/// The default load.
const LOAD_DEFAULTS: LoadDefaults =
    LoadDefaults { targets: 200, series: 1000, interval: Duration::from_secs(2) };

/// Runs the collector on each case in turn.
/// Without options: 200 targets of 1000 series every 2 s.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// Only these cases, besides `plain`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    #[command(flatten)]
    load: Load,
    /// Time from the start to the measurement.
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    warmup: Duration,
    /// Length of each measurement.
    #[arg(long, default_value = "30s", value_parser = parse_duration)]
    measure: Duration,
}

#[tokio::main]
async fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(unknown) = options.only.iter().find(|name| Case::by_name(name).is_none()) {
        let case_names: Vec<&str> = CASES.iter().map(|case| case.name).collect();
        eprintln!("cases: unknown case {unknown:?}; valid cases: {}", case_names.join(", "));
        return ExitCode::FAILURE;
    }
    let outcome = tokio::select! {
        outcome = run(&options) => outcome,
        () = interrupted() => return ExitCode::FAILURE,
    };
    match outcome {
        Ok(within_bounds) if within_bounds => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("cases: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the cases and returns whether all are within their bounds.
async fn run(options: &Options) -> Result<bool, CompareError> {
    let is_selected = |case: &&Case| {
        case.name == "plain" || options.only.is_empty() || options.only.iter().any(|name| name == case.name)
    };
    let mut outcomes = Vec::new();
    for case in CASES.iter().filter(is_selected) {
        eprintln!("{}: {}", case.name, case.description);
        let plain = CompareOptions::new(
            options.load.targets(LOAD_DEFAULTS),
            options.load.interval(LOAD_DEFAULTS),
            options.warmup,
            options.measure,
        );
        let load = case.load(plain);
        let agent = Agent::collector(&options.collector);
        let measurement = measure_scraping(&agent, &load, |line| eprintln!("  {line}")).await?;
        outcomes.push(CaseResult { case, measurement, endpoints: load.endpoints });
    }
    print!("{}", cases_table(&outcomes));
    let plain = outcomes.first().map_or(f64::NAN, CaseResult::cpu_us);
    Ok(outcomes.iter().all(|outcome| outcome.cpu_us() <= plain * outcome.case.bound))
}
