//! The two endurance tests. One verifies all data of a long [`scenario`] under heavy load, and [`year`] finds
//! slow leaks.

mod aggregates;
mod memory;
mod otlp;
mod rounds;
pub mod year;

use std::io;
use std::sync::Arc;

use aggregates::AggregateFlow;
use loadtest::engine::EngineOptions;
use loadtest::local_cluster::Startup;
use loadtest::scenario::Scenario;
use memory::MemoryLimit;
pub use otlp::MAX_OTLP_RATE;
use otlp::OtlpFlow;
pub use rounds::scenario;

/// What the endurance test verifies beyond a load test: aggregates, OTLP records and the peak memory.
#[derive(Clone, Copy, Debug)]
pub struct Checks {
    /// OTLP log records per second, divided among the initial nodes. 0 disables the OTLP pipeline.
    pub otlp_rate: u64,
    /// The `--memory.limit` of each node in bytes, which its peak RSS must not exceed.
    pub memory_limit: u64,
}

impl Checks {
    /// Starts the receivers of the checks, and adds the checks to the options for one run of `scenario`, which
    /// must use the generated configuration.
    ///
    /// # Errors
    /// Fails if no port can be bound.
    pub async fn start(self, mut options: EngineOptions, scenario: &Scenario) -> io::Result<EngineOptions> {
        // A node without join addresses would stop the aggregation while it is lost.
        options.startup = Startup::Together;
        match AggregateFlow::start(scenario).await? {
            Some(aggregates) => options.checks.push(Arc::new(aggregates)),
            None => eprintln!(
                "aggregation is skipped: it needs a permanent target and an interval from 500ms to 30s"
            ),
        }

        if self.otlp_rate > 0 {
            options.checks.push(Arc::new(OtlpFlow::new(scenario, self.otlp_rate).await?));
        }

        options.arguments.push(format!("--memory.limit={}", self.memory_limit));
        options.checks.push(Arc::new(MemoryLimit(self.memory_limit)));
        Ok(options)
    }
}

fn status(passed: bool) -> &'static str {
    if passed { "held" } else { "VIOLATED" }
}
