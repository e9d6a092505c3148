//! Verifies the cluster's guarantees through a rolling restart. `tests/system` has the other events.

use harness::deadlines::with_deadlines;
use harness::guarantees::assert_guarantees;

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_loses_nothing() {
    with_deadlines(async || {
        assert_guarantees(3, "- {at: 3s, restart: {apart: 2s}}\n").await;
    })
    .await;
}
