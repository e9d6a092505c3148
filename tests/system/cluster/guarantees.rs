//! Verifies the cluster's guarantees on real processes at a one-second interval. The verifier of
//! `collector loadtest` counts the losses of each step and, like Mimir, rejects out-of-order samples.
//! docs/reference/load-test-formats.md#scenario-files lists the allowances. Each scenario is a short version
//! of one in `deploy/loadtest`.

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::guarantees::{assert_guarantees, assert_guarantees_in, scenario_header};
use harness::scenario::{log_lines_with, run_scenario_in};

#[tokio::test(flavor = "multi_thread")]
async fn short_pause_is_tolerated_and_long_pause_triggers_takeover() {
    with_deadlines(async || {
        let dir = tempfile::tempdir().unwrap();
        let steps = "- {at: 3s, pause: {node: any, for: 4s}}\n- {at: 16s, pause: {node: any, for: 20s}}\n";
        let report = assert_guarantees_in(dir.path(), 4, steps).await;
        // Check the log rather than moved targets, because some targets move when the first placement table
        // takes effect.
        let missed = log_lines_with(dir.path(), "node lost without leaving gracefully");
        expect_on_time(
            missed.len() == 3,
            format_args!("each other node must report the loss once, during the long pause\n{missed:#?}"),
        );
        let [.., long_pause] = &report["steps"].as_array().unwrap()[..] else { panic!("{report:#}") };
        assert!(long_pause["figures"]["moved"].as_u64() > Some(0), "{report:#}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn target_churn_and_config_rollout_do_not_affect_other_targets() {
    with_deadlines(async || {
        let targets = "- {at: 3s, targets: {add: 10}}\n- {at: 12s, targets: {churn: true}}\n- {at: 16s, targets: {remove: 17}}\n";
        let block = "- at: 32s\n  configure:\n    apart: 4s\n    append: |\n      prometheus.exporter.self \"collector\" {}\n";
        assert_guarantees(3, &format!("{targets}{block}")).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn short_partition_moves_nothing_and_long_partition_converges() {
    with_deadlines(async || {
        assert_guarantees(
            4,
            "- {at: 3s, cut: {node: newest, for: 3s}}\n- {at: 16s, cut: {node: newest, for: 15s}}\n",
        )
        .await;
    })
    .await;
}

/// The verifier still expects the targets after the block is removed, so it counts gaps from the time the
/// last node dropped it.
#[tokio::test(flavor = "multi_thread")]
async fn block_removed_node_by_node_is_scraped_until_last_removal() {
    with_deadlines(async || {
        let dir = tempfile::tempdir().unwrap();
        let config_without_scrape = "discovery.http \"probe\" {\n\turl = \"{{SD_URL}}\"\n}\n\nprometheus.remote_write \"probe\" {\n\tendpoint {\n\t\t\
                       url = \"{{WRITE_URL}}\"\n\n\t\tqueue_config {\n\t\t\tbatch_send_deadline = \"500ms\"\n\t\t}\n\t}\n}\n";
        std::fs::write(dir.path().join("without.alloy"), config_without_scrape).unwrap();
        // The last of the three nodes keeps the block until 13 s.
        let steps = "- {at: 3s, configure: {template: without.alloy, apart: 5s}}\nfor: 26s\n";
        let (_, report) = run_scenario_in(dir.path(), &format!("{}{steps}", scenario_header(3))).await;
        let total = |name: &str| report["total"][name].as_u64().unwrap();
        assert_eq!(total("duplicates"), total("late_scrapes"), "{report:#}");
        let violations = ["refused_samples", "missing_markers", "false_markers", "partial"].map(total);
        assert_eq!(violations, [0; 4], "{report:#}");
        assert!(total("most_lost") <= 1, "only the removal may cancel a scrape: {report:#}");

        // Each target is scraped while any node has the block.
        let missed = total("most_gaps");
        let is_on_time = (10..=15).contains(&missed) && total("late_scrapes") == 0;
        expect_on_time(is_on_time, format_args!("{missed} gaps instead of 13, or a late scrape\n{report:#}"));
    })
    .await;
}
