//! Clusters whose nodes have skewed wall clocks. Targets move between nodes, and no series goes back in time.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::{collector_binary, faketime};
use loadtest::engine::{EngineOptions, run};
use loadtest::report::{Report, table};
use loadtest::scenario::parse;

/// Writes a wrapper that starts the collector with the clock offset for its node number, counted from 1.
fn write_faketime_wrapper(dir: &Path, offsets: &[&str]) -> PathBuf {
    let variables = faketime().map(|(name, value)| format!("{name}='{value}'")).join(" ");
    let case = |(number, offset): (usize, &&str)| {
        format!("*--cluster.node-name=node-{number}\\ *) FAKETIME={offset} ;;\n")
    };
    let cases: String = (1..).zip(offsets).map(case).collect();
    let script = format!(
        "#!/bin/sh\ncase \"$*\" in\n{cases}esac\nexport FAKETIME\n{variables} exec '{}' \"$@\"\n",
        collector_binary().display()
    );
    let path = dir.join("collector");
    std::fs::write(&path, script).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    path
}

async fn run_scenario(offsets: &[&str], steps: &str) -> Report {
    let dir = tempfile::tempdir().unwrap();
    let header = "cluster: {nodes: 3}\ntargets: {count: 24, series: 20, interval: 1s, churn: 10%, shuffle: true}\nsteps:\n";
    let scenario = parse("clocks.yaml", &format!("{header}{steps}")).unwrap();
    let options =
        EngineOptions { plain: true, ..EngineOptions::new(write_faketime_wrapper(dir.path(), offsets)) };
    run(options, scenario).await.unwrap().report.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn targets_move_without_loss_or_reordering_under_clock_skew() {
    with_deadlines(async || {
        let steps = "- {at: 4s, join: 1}\n- {at: 10s, leave: oldest}\n- {at: 16s, restart: {node: 2}}\n";
        let report = run_scenario(&["+0.5s", "-0.5s", "+0s", "-0.4s"], steps).await;
        let total = &report.total;
        assert!(total.moved > 5 && report.error.is_none(), "{}", table(&report));
        // Like Prometheus, the verifier rejects out-of-order samples and conflicting timestamps.
        assert_eq!((total.refused_samples, total.lost, total.partial), (0, 0, 0), "{}", table(&report));
        assert_eq!((total.missing_markers, total.false_markers), (0, 0), "{}", table(&report));
        // A new owner whose clock is ahead scrapes late, by up to the skew. A skew of more than half the
        // one-second interval appears as a gap followed by a duplicate.
        assert!(total.duplicates - total.late_scrapes <= total.moved, "{}", table(&report));
        let irregular_slots = total.gaps.max(total.duplicates);
        expect_on_time(
            irregular_slots <= total.moved,
            format_args!("more gaps than moves\n{}", table(&report)),
        );
    })
    .await;
}
