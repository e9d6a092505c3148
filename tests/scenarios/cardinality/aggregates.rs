//! The guide's pipeline through an edit of its rules and a rolling restart.

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::reduction::rig::{Behavior, Rig};
use harness::reduction::{GUIDE, QUERIES};
use harness::sleep_secs;
use loadtest::clock::now_ms;

#[tokio::test(flavor = "multi_thread")]
async fn rule_edit_and_rolling_restart_change_no_result_behind_a_full_limit() {
    with_deadlines(async || {
        let rig = Rig::start(2, 1, GUIDE).await;
        rig.wait_for_agreement(&QUERIES).await;
        let start = now_ms();

        *rig.behavior.lock() = Behavior::Flooding;
        rig.roll_out(&GUIDE.replace("=~\"", "=~\"another|")).await;
        for node in 0..2 {
            rig.cluster.stop(node).await.unwrap();
            rig.cluster.restart(node).await.unwrap();
        }
        sleep_secs(14).await;

        rig.wait_for_agreement(&QUERIES).await;
        rig.assert_no_spikes(&QUERIES, start).await;
        for query in &QUERIES[..3] {
            let difference = rig.difference(query, &(start..now_ms() - 3000), 0.1).await;
            expect_on_time(difference.is_none(), difference.unwrap_or_default());
        }
    })
    .await;
}
