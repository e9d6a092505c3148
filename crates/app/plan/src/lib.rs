//! Predicts what a new configuration changes, for `collector plan`
//! (`docs/development/design/diagnostics.md#plan`).
//!
//! A node serves an outline of its configuration, its targets and its series. The command evaluates the new
//! file on those targets, builds the same outline from it, and compares the two.

mod causes;
mod deltas;
mod destinations;
mod impact;
mod outline;
mod pages;
pub mod report;
mod series;
mod state;
mod targets;
mod values;

use std::collections::BTreeSet;

pub use pages::{SeriesPage, SeriesRequest, TargetSeries, fetch_page, register_peer_handler};
pub use series::{SeriesComparison, SeriesTally};
pub use state::{RunningState, StateReader, write_state};

use impact::Impact;
use report::Plan;

/// Compares the running configuration with the one in `preview`, whose mocks have the running exports.
/// `overridden` are the variables that have other values there. The series are added by the second result.
#[must_use]
pub fn compare(
    running: &RunningState,
    preview: &runtime::Controller,
    overridden: &BTreeSet<String>,
    max_examples: usize,
) -> (Plan, SeriesComparison) {
    let impact = Impact::new(running, preview, overridden);
    let mut plan = Plan::default();

    impact.list_components(&mut plan);
    destinations::compare(&impact, &mut plan);
    let jobs = targets::compare(&impact, max_examples, &mut plan);
    let series = SeriesComparison::new(&impact, &jobs, max_examples, &mut plan);
    (plan, series)
}
