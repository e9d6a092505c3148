//! Queries of totals give the real rate of their counters, through a rolling restart and scaling.

use std::time::Duration;

use loadtest::clock::millis;
use rig::chaos::{NodeNumber, Schedule, Testbed as _};
use tokio::time::{Instant, sleep, sleep_until};

use crate::testbed::traffic::{CACHED, CONTAINER, FAILING, SERIES, STEADY};
use crate::testbed::{Options, SimulatedCluster};
use crate::virtual_time::{self, now_ms};

/// The range over which a total must be within 1%.
const LONG_RANGE: Duration = Duration::from_secs(600);
/// No multiple of an interval, so that the changes fall on different parts of a window.
const TIME_BETWEEN_CHANGES: Duration = Duration::from_secs(37);

async fn restart_and_scale(cluster: &SimulatedCluster) {
    for node in [1, 2, 3].map(NodeNumber) {
        sleep(TIME_BETWEEN_CHANGES).await;
        cluster.stop(node).await.unwrap();
        cluster.start(node).await.unwrap();
    }

    sleep(TIME_BETWEEN_CHANGES).await;
    cluster.start(NodeNumber(4)).await.unwrap();

    for node in [4, 3].map(NodeNumber) {
        sleep(TIME_BETWEEN_CHANGES).await;
        cluster.stop(node).await.unwrap();
    }
}

pub fn assert_totals_follow_their_counters(interval: Duration) {
    virtual_time::run(Duration::ZERO, async |log| {
        let options = Options { targets: 2 * SERIES, traffic: true, ..Options::default() };
        let cluster = SimulatedCluster::new(&Schedule::of_steps(3, interval, Vec::new()), options);
        cluster.start_cluster(3).await.unwrap();
        sleep(Duration::from_secs(60) + 3 * interval).await;

        let start = now_ms();
        let end = Instant::now() + LONG_RANGE + Duration::from_secs(60);
        restart_and_scale(&cluster).await;
        sleep_until(end).await;

        let assert_rate = |metric: &str, range: Duration| {
            for time in (start + millis(range)..now_ms()).step_by(500) {
                let ratio = cluster.totals.rate(metric, millis(range), time) / SERIES as f64;
                assert!((ratio - 1.0).abs() < 0.01, "{}\n{metric}[{range:?}] at {time}: {ratio}", log.text());
            }
        };

        for metric in [STEADY, FAILING, CONTAINER, CACHED] {
            assert_rate(metric, LONG_RANGE);
        }
        // A short range dips as soon as one result is late.
        assert_rate(STEADY, 3 * interval);
    });
}

#[test]
fn totals_follow_their_counters_at_60_seconds() {
    assert_totals_follow_their_counters(Duration::from_secs(60));
}
