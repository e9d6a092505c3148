//! Verifies `prometheus.aggregate`: computes the aggregates of one counter from its raw samples, and compares
//! them with the aggregates that a cluster wrote.
//!
//! The crate shares no code with the aggregation engine. All times are Unix milliseconds.

mod compare;
mod expected;
mod samples;
#[cfg(test)]
mod tests;

pub use compare::{Mismatch, Periods, Verdict, WindowCounts, verify};
pub use samples::Samples;

/// The receiver of the component that [`Setup::component`] renders.
pub const RECEIVER: &str = "prometheus.aggregate.verified.receiver";

/// All outputs that combine the samples of several nodes.
const OUTPUTS: [&str; 9] =
    ["avg", "count_samples", "count_series", "increase", "max", "min", "sum", "sum_samples", "total"];
/// The labels by which the rules group. `job` combines all targets, and `instance` fills many partitions.
const GROUPINGS: [&str; 2] = ["job", "instance"];
/// The name of the group of all targets. The other groups are named after their instance.
const ALL_TARGETS: &str = "all targets";
/// The time in which nodes must deliver their partials after the last scrape of a window.
const DELIVERY_MS: i64 = 2_000;

/// The input of the verified rules: a counter with one series per target, in one job.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// The name of the counter. Its values must be integers, so that sums are exact in any order.
    pub metric: &'static str,
    /// The scrape interval and timeout. At least 500 ms.
    pub scrape_interval_ms: i64,
}

impl Setup {
    /// Returns the interval of the rules: two scrapes if they are frequent, and one otherwise.
    #[must_use]
    pub fn window_ms(self) -> i64 {
        if self.scrape_interval_ms <= 1_000 { 2 * self.scrape_interval_ms } else { self.scrape_interval_ms }
    }

    /// Returns the time between the end of a window and its output.
    #[must_use]
    pub fn delay_ms(self) -> i64 {
        self.scrape_interval_ms + DELIVERY_MS
    }

    /// Renders the component, which forwards both its input and the aggregates to `forward_to`. It forgets
    /// lost nodes, because tests kill a majority for good.
    #[must_use]
    pub fn component(self, forward_to: &str) -> String {
        let (metric, window_ms, delay_ms) = (self.metric, self.window_ms(), self.delay_ms());
        let rule = |label: &str| {
            format!(
                r#"	rule {{
		match    = `{{__name__="{metric}"}}`
		by       = ["{label}"]
		interval = "{window_ms}ms"
		outputs  = {OUTPUTS:?}
	}}
"#
            )
        };
        let rules = GROUPINGS.map(rule).join("\n");
        format!(
            r#"prometheus.aggregate "verified" {{
	forward_to = [{forward_to}]
	keep_input = true
	delay      = "{delay_ms}ms"
	timestamps = "window_end"

{rules}
	clustering {{
		enabled           = true
		forget_lost_nodes = true
	}}
}}
"#
        )
    }
}
