//! A sum is written only if each node has confirmed its part.

use model::stale::is_stale;

use super::*;
use crate::Participation;

/// What happens to the second node between two seconds.
#[derive(Clone, Copy)]
enum Incident {
    BrokenLink,
    Crash,
    CleanRestart,
    /// Two clean restarts. The process between them is never polled.
    BriefProcess,
    /// The same, and its departure arrives before the membership shows it.
    BriefProcessSeenLate,
}

/// Lets the second node deliver its last partials and announce that. The first sends no request.
fn leave(nodes: &mut [Aggregator; 2], incarnation: u64, now: i64) {
    let [peer, leaving] = nodes;
    leaving.flush(now);

    let response = leaving.request("peer").and_then(|request| peer.respond(&request, now));
    leaving.handle_response("peer", response.as_deref());
    assert!(leaving.is_delivered());

    leaving.depart(&peer_process(incarnation));
    peer.respond(&leaving.request("peer").unwrap(), now).unwrap();
}

/// Returns the ends of the windows that have a sum, and asserts that each has the gauges of both nodes.
fn complete_windows(incident: Incident) -> Vec<i64> {
    let configs = [rule(&["sum"])];
    let mut nodes = [0, 1].map(|id| new_aggregator(&configs, id, START));
    nodes[0].acquire_all(START);

    let mut incarnation = 1;
    let mut written = Vec::new();
    for offset in (0..30_000).step_by(250) {
        let now = START + offset;

        if offset == 11_500 && !matches!(incident, Incident::BrokenLink) {
            if !matches!(incident, Incident::Crash) {
                leave(&mut nodes, incarnation, now);
            }

            if matches!(incident, Incident::BriefProcess | Incident::BriefProcessSeenLate) {
                incarnation += 1;
                nodes[1] = new_aggregator(&configs, incarnation, now);

                if matches!(incident, Incident::BriefProcess) {
                    nodes[0].set_peers(&[peer_process(incarnation)], now);
                    leave(&mut nodes, incarnation, now);
                } else {
                    leave(&mut nodes, incarnation, now);
                    nodes[0].set_peers(&[peer_process(incarnation)], now);
                }
            }

            incarnation += 1;
            nodes[1] = new_aggregator(&configs, incarnation, now);
        }
        nodes[0].set_peers(&[peer_process(incarnation)], now);

        if offset % SCRAPE_INTERVAL == 0 {
            feed(&mut nodes[0], 0, offset, &[("m", 1.0)]);
            feed(&mut nodes[1], 1, offset, &[("m", 1.0)]);
        }
        nodes[1].tick(now);
        written.extend(write_due(&mut nodes[0], now));

        if !matches!(incident, Incident::BrokenLink) || !(11_500..19_000).contains(&offset) {
            exchange_both_ways(&mut nodes, now);
        }
    }

    let sums = series(&written, "m:2s_without_instance_sum");
    assert!(sums.iter().all(|(_, sum)| *sum == 2.0 && !is_stale(*sum)), "{sums:?}");
    sums.into_iter().map(|(end, _)| end / 1000).collect()
}

#[test]
fn broken_link_omits_the_windows_that_are_due() {
    assert_eq!(complete_windows(Incident::BrokenLink), [2, 4, 6, 8, 10, 16, 18, 20, 22, 24]);
}

#[test]
fn crash_with_an_immediate_restart_omits_the_open_windows() {
    assert_eq!(complete_windows(Incident::Crash), [2, 4, 6, 16, 18, 20, 22, 24]);
}

#[test]
fn clean_restart_omits_nothing() {
    assert_eq!(complete_windows(Incident::CleanRestart), Vec::from_iter((2..=24).step_by(2)));
}

#[test]
fn process_that_leaves_before_it_is_polled_omits_nothing() {
    for incident in [Incident::BriefProcess, Incident::BriefProcessSeenLate] {
        assert_eq!(complete_windows(incident), Vec::from_iter((2..=24).step_by(2)));
    }
}

#[test]
fn peer_without_the_component_and_without_targets_omits_nothing() {
    let mut node = standalone(&[rule(&["sum"])]);

    let mut written = Vec::new();
    for offset in (0..=8000).step_by(1000) {
        node.set_peers(&[peer_process(1)], START + offset);
        feed(&mut node, 0, offset, &[("m", 1.0)]);

        written.extend(write_due(&mut node, START + offset));
        node.handle_idle_peer("peer");
    }

    assert_eq!(series(&written, "m:2s_without_instance_sum"), [(2000, 1.0), (4000, 1.0)]);
}

#[test]
fn exclusion_of_a_peer_without_input_omits_nothing() {
    let mut nodes = [0, 1].map(|id| new_aggregator(&[rule(&["sum"])], id, START));
    nodes[0].acquire_all(START);

    let mut written = Vec::new();
    for offset in (0..=12_000).step_by(1000) {
        let now = START + offset;
        let participation = if offset == 3000 { Participation::Excluded } else { Participation::Active };
        nodes[1].set_participation(participation, now);
        nodes[1].tick(now);

        nodes[0].set_peers(&[peer_process(1)], now);
        feed(&mut nodes[0], 0, offset, &[("m", 1.0)]);
        written.extend(write_due(&mut nodes[0], now));
        exchange_both_ways(&mut nodes, now);
    }

    assert_eq!(series(&written, "m:2s_without_instance_sum"), [2000, 4000, 6000, 8000].map(|end| (end, 1.0)));
}
