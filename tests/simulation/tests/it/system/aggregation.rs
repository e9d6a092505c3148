//! Totals with a short interval, through a rolling restart and scaling.

use std::time::Duration;

use crate::aggregation::assert_totals_follow_their_counters;

#[test]
fn totals_follow_their_counters_at_10_seconds() {
    assert_totals_follow_their_counters(Duration::from_secs(10));
}
