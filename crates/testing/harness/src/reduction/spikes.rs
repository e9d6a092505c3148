//! Decides whether a series of results from aggregates is too high. The true results are constant, and
//! failures can only lower the raw ones, so the raw peak of the same series is the reference.

/// The interval of the rules.
const WINDOW_SECS: f64 = 2.0;
/// An increase may be two windows late.
const MAX_LATE_SECS: f64 = 2.0 * WINDOW_SECS;
/// The highest rate, relative to the true one, while a late increase is within the range of a query.
const MAX_CATCH_UP: f64 = 1.5;

/// Returns the highest value, or 0.
pub fn peak(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Returns whether rates that are `step_secs` apart add up to more than the true increase at any time. They
/// may exceed `true_rate` only to make up for a shortfall, and by one window for the timing of the output.
pub fn overcounts(rates: &[f64], true_rate: f64, step_secs: f64) -> bool {
    let mut surplus_secs = 0.0;

    rates.iter().filter(|rate| !rate.is_nan()).any(|rate| {
        // A larger shortfall is a loss, which must not hide that something else counts twice.
        surplus_secs = f64::max(surplus_secs + (rate / true_rate - 1.0) * step_secs, -MAX_LATE_SECS);
        surplus_secs > WINDOW_SECS || *rate > MAX_CATCH_UP * true_rate
    })
}

#[test]
fn late_increase_passes_and_a_node_that_counts_twice_fails() {
    let overcounts = |phases: &[[f64; 10]]| overcounts(phases.as_flattened(), 3.0, 1.0);

    assert!(!overcounts(&[[3.0; 10], [2.0; 10], [4.0; 10], [3.0; 10]]));
    assert!(overcounts(&[[3.0; 10], [4.0; 10], [3.0; 10]]));
    assert!(overcounts(&[[0.0; 10], [4.0; 10], [4.0; 10]]));
}
