//! A node that cannot deliver while its peers can. The verifier also limits how late the samples arrive.

use std::time::Duration;

use rig::chaos::{Event, NodeNumber, Testbed as _};
use tokio::time::sleep;

use crate::case::{Case, INTERVALS};
use crate::testbed::{Denial, Options};

const DENIAL_MS: u64 = 120_000;

fn deny(nodes: &[usize], interval: Duration, denial: Denial) -> Case {
    let events = nodes.iter().map(|&node| (0, Event::ExpiredToken { node, for_ms: DENIAL_MS }));

    Case::new(3, interval, &Vec::from_iter(events)).with(Options { denial, ..Options::default() })
}

/// Asserts that nothing is lost, and that the node is not ready and reports `cause` until it is repaired.
fn assert_peers_take_over(interval: Duration, denial: Denial, cause: &str) {
    let node = NodeNumber(2);

    let mut problem = None;
    let outcome = deny(&[node.0], interval, denial).run_with(async |cluster| {
        cluster.wait_until_ready(node).await.unwrap();

        for _ in 0..DENIAL_MS / 1_000 {
            sleep(Duration::from_secs(1)).await;
            if !cluster.is_ready(node).await {
                problem = cluster.process(node).problem();
                break;
            }
        }
        cluster.wait_until_ready(node).await.unwrap();
    });

    outcome.assert_lossless();
    assert!(outcome.transferred_samples > 0.0, "{}", outcome.describe());
    assert!(problem.as_ref().is_some_and(|problem| problem.contains(cause)), "{problem:?}");
}

#[test]
fn denied_node_gives_its_targets_and_their_backlog_to_its_peers() {
    assert_peers_take_over(INTERVALS[0], Denial::Status(401), "injected fault");
}

#[test]
fn throttled_node_gives_up_its_targets() {
    assert_peers_take_over(INTERVALS[0], Denial::Status(429), "injected fault");
}

#[test]
fn node_whose_probes_succeed_while_its_data_is_denied_gives_up_its_targets() {
    assert_peers_take_over(INTERVALS[0], Denial::ReadOnly, "injected fault");
}

#[test]
fn node_whose_connections_are_refused_gives_up_its_targets() {
    assert_peers_take_over(INTERVALS[1], Denial::Refused, "connection refused");
}

#[test]
fn node_whose_requests_time_out_gives_up_its_targets() {
    assert_peers_take_over(INTERVALS[0], Denial::Dropped, "no response");
}

#[test]
fn denied_node_that_must_keep_its_targets_delivers_through_transfers() {
    let outcome = deny(&[2, 3], INTERVALS[0], Denial::Status(401)).run();

    outcome.assert_lossless();
    assert_eq!(outcome.scrapers(75..120).len(), 2, "{}", outcome.describe());
}
