//! `collector demo`: runs the default `collector loadtest` scenario with fewer options.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use loadtest::engine::EngineOptions;
use loadtest::load::Load;
use loadtest::report::CostColumns;
use loadtest::scenario::Scenario;

use super::flags::go_duration;
use super::scenario::{engine_options, run_scenario};

#[derive(Args)]
pub struct Demo {
    /// Initial number of collector nodes; during the run, one joins, one leaves and one is killed
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of synthetic targets
    #[arg(long, default_value_t = 60)]
    targets: usize,
    /// Number of series per target
    #[arg(long, default_value_t = 500)]
    series: usize,
    /// Scrape interval
    #[arg(long, default_value = "2s", value_parser = go_duration, value_name = "DURATION")]
    interval: Duration,
    /// Duration of the run
    #[arg(long = "for", default_value = "60s", value_parser = go_duration, value_name = "DURATION")]
    for_: Duration,
    /// Print plain lines instead of a live table
    #[arg(long)]
    plain: bool,
}

impl Demo {
    pub fn execute(self) -> Result<ExitCode> {
        let (targets, series, interval) = (Some(self.targets), Some(self.series), Some(self.interval));
        let load = Load { targets, series, interval, ..Load::default() };
        let scenario = Scenario {
            name: "demo".to_owned(),
            load,
            ..Scenario::join_leave_kill(self.nodes, Some(self.for_))
        };

        // `cargo demo` uses the dev profile, whose nodes need 25 times the CPU of a release build.
        let costs = if cfg!(debug_assertions) { CostColumns::Omitted } else { CostColumns::Shown };
        let cluster_name = "demo".to_owned();

        run_scenario(EngineOptions { cluster_name, plain: self.plain, costs, ..engine_options()? }, scenario)
    }
}
