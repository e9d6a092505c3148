//! Rollouts that change the configuration, or how a cluster reaches its receiver.

use std::time::Duration;

use rig::chaos::{Change, Event, Fault, NodeNumber, Schedule, Testbed as _};
use tokio::time::sleep;

use crate::case::{Case, INTERVALS, outage};
use crate::testbed::{Denial, Options, SimulatedCluster};
use crate::virtual_time;

const OLD: NodeNumber = NodeNumber(1);
const NEW: NodeNumber = NodeNumber(2);

/// Runs a script on a cluster without nodes, whose receiver denies with `status`.
fn run_script(status: u16, script: impl AsyncFnOnce(&SimulatedCluster, &virtual_time::Log)) {
    let schedule = Schedule::of_steps(2, INTERVALS[1], Vec::new());
    let options = Options { denial: Denial::Status(status), ..Options::default() };

    virtual_time::run(Duration::ZERO, async |log| {
        script(&SimulatedCluster::new(&schedule, options), log).await
    });
}

#[test]
fn backlog_follows_a_changed_url() {
    let events = [(0, outage(60)), (35, Event::ChangeUrl { keep_storage: false })];

    Case::new(3, INTERVALS[0], &events).run().assert_lossless();
}

#[test]
fn renamed_scrape_component_continues_its_series() {
    let events = [(5, Event::RollingReload { change: Change::ComponentLabel, apart_ms: 20_000 })];

    Case::new(3, INTERVALS[1], &events).run().assert_lossless();
}

#[test]
fn node_that_leaves_after_a_rename_finishes_its_slow_scrapes() {
    let events = [
        (0, Event::SlowTargets { for_ms: 40_000 }),
        (20, Event::RollingReload { change: Change::ComponentLabel, apart_ms: 100 }),
        (21, Event::Leave { node: 1 }),
    ];
    let mut case = Case::new(3, INTERVALS[0], &events);
    case.schedule.latency_ms = 9_000;
    case.options.targets = 30;

    case.run().assert_lossless();
}

#[test]
fn node_that_leaves_before_it_discovers_a_removal_ends_the_series() {
    let events = [
        (0, Event::SlowDiscovery { delay_ms: 30_000, for_ms: 90_000 }),
        (15, Event::Join { node: 2 }),
        (68, Event::ReplaceTargets { count: 6 }),
        (77, Event::Leave { node: 1 }),
    ];

    Case::new(1, INTERVALS[0], &events).run().assert_lossless();
}

#[test]
fn nodes_that_leave_together_before_they_discover_a_removal_end_the_series() {
    let events = [
        (0, Event::SlowDiscovery { delay_ms: 30_000, for_ms: 90_000 }),
        (15, Event::Join { node: 3 }),
        (68, Event::ReplaceTargets { count: 6 }),
        (76, Event::Leave { node: 1 }),
        (77, Event::Leave { node: 2 }),
    ];

    Case::new(2, INTERVALS[0], &events).run().assert_lossless();
}

#[test]
fn backlog_that_no_node_takes_is_an_error() {
    run_script(503, async |cluster, log| {
        cluster.begin(Fault::ReceiverUnavailable);
        cluster.start(OLD).await.unwrap();
        sleep(INTERVALS[1]).await;
        cluster.stop(OLD).await.unwrap();

        let log = log.text();
        let errors: Vec<&str> = log.lines().filter(|line| line.contains(" ERROR ")).collect();
        let [error] = errors[..] else { panic!("{log}") };
        assert!(error.contains("on_disk=") && !error.contains("on_disk=0"), "{error}");
    });
}

#[test]
fn node_with_rejected_credentials_or_a_wrong_path_is_not_ready_while_its_peer_delivers() {
    for status in [401, 405] {
        run_script(status, async |cluster, log| {
            cluster.begin(Fault::ExpiredToken(NEW));
            cluster.start(OLD).await.unwrap();
            cluster.launch(NEW).await.unwrap();

            for _ in 0..60 {
                sleep(Duration::from_secs(1)).await;
                assert!(!cluster.is_ready(NEW).await, "{}", log.text());
            }

            let problem = cluster.process(NEW).problem().unwrap();
            assert!(problem.contains("prometheus.remote_write.out cannot deliver"), "{problem}");
            assert!(problem.contains(&status.to_string()), "{problem}");

            // Without a working peer, waiting protects no target.
            cluster.stop(OLD).await.unwrap();
            cluster.wait_until_ready(NEW).await.unwrap();
        });
    }
}

#[test]
fn node_that_joins_during_an_outage_is_ready() {
    run_script(401, async |cluster, log| {
        cluster.begin(Fault::ExpiredToken(OLD));
        cluster.begin(Fault::ExpiredToken(NEW));
        cluster.start(OLD).await.unwrap();

        cluster.launch(NEW).await.unwrap();
        sleep(Duration::from_secs(15)).await;
        assert!(cluster.is_ready(NEW).await, "{}", log.text());
    });
}
