//! The verifier on constructed histories: each violation, and the limits of each allowance.

use model::stale::STALE_NAN_BITS;

use super::*;
use crate::aggregation::Setup;
use crate::history::{
    BadRequest, DiscoveryUpdate, GracefulStop, ImpairedNode, Kill, Listing, Settings, Stall, late_samples,
};

const INTERVAL: i64 = 1_000;
const SLOTS: i64 = 30;

/// The start of a slot.
fn slot_start_ms(slot: i64) -> i64 {
    1_760_000_000_300 + slot * INTERVAL
}

/// Builds the history of one target, whose scrapes consist of `up` and the sequence number.
struct HistoryBuilder(History);

impl HistoryBuilder {
    fn new() -> Self {
        Self(History {
            interval_ms: INTERVAL,
            latency_ms: 600,
            replicas: 1,
            settings: Settings {
                samples_per_scrape: 2,
                discovery_ms: 1_000,
                batch_deadline_ms: 500,
                max_backoff_ms: 2_000,
                backlog_wait_ms: 15_000,
                ..Settings::default()
            },
            start_ms: slot_start_ms(0),
            end_ms: slot_start_ms(SLOTS - 1),
            scrapes: vec![Vec::new()],
            ..History::default()
        })
    }

    /// Logs a scrape at the target and returns its sequence number.
    fn serve(&mut self, node: &str, at_ms: i64) -> f64 {
        let seq = self.0.scrapes[0].len() as u64 + 1;
        self.0.scrapes[0].push(Scrape { seq, at_ms: at_ms + 2, client: node.to_owned() });
        seq as f64
    }

    fn write(&mut self, metric: Metric, timestamp_ms: i64, value: f64, arrival_ms: i64) {
        self.0.writes.push(WrittenSample {
            target: 0,
            replica: 0,
            series: metric as u64,
            metric,
            timestamp_ms,
            bits: value.to_bits(),
            arrival_ms,
            sender: "a".into(),
            outcome: Outcome::Stored,
        });
    }

    fn scrape_at(mut self, node: &str, at_ms: i64, arrival_ms: i64) -> Self {
        let seq = self.serve(node, at_ms);
        self.write(Metric::Up, at_ms, 1.0, arrival_ms);
        self.write(Metric::Sequence, at_ms, seq, arrival_ms);
        self
    }

    fn scrape(self, node: &str, slots: std::ops::Range<i64>) -> Self {
        slots.fold(self, |run, slot| run.scrape_at(node, slot_start_ms(slot), slot_start_ms(slot) + 100))
    }

    fn lose(mut self, node: &str, slots: std::ops::Range<i64>) -> Self {
        for slot in slots {
            self.serve(node, slot_start_ms(slot));
        }
        self
    }

    /// Kills a node shortly before a slot.
    fn kill(mut self, node: &str, slot: i64, storage_lost: bool) -> Self {
        self.0.kills.push(Kill {
            node: node.to_owned(),
            span: TimeRange::new(slot_start_ms(slot) - 500, slot_start_ms(slot) - 490),
            ready_ms: slot_start_ms(-60),
            targets: Vec::new(),
            aggregated_ms: None,
            was_vote_needed: false,
            storage_lost,
            returned_ms: Some(slot_start_ms(slot + 3)),
        });
        self
    }

    fn stop(mut self, node: &str, slot: i64) -> Self {
        self.0.stops.push(GracefulStop {
            node: node.to_owned(),
            span: TimeRange::new(slot_start_ms(slot) - 500, slot_start_ms(slot) - 100),
        });
        self
    }

    fn stall(mut self, node: &str, slot: i64, waited_ms: i64) -> Self {
        let span = TimeRange::new(slot_start_ms(slot), slot_start_ms(slot) + 500);
        self.0.stalls.push(Stall { node: Some(node.to_owned()), span, waited_ms });
        self
    }

    /// Removes the target shortly before a slot, and writes markers for some of its series.
    fn remove(mut self, slot: i64, marked: &[Metric]) -> Self {
        self.0.removed_ms.insert(0, slot_start_ms(slot) - 500);

        for metric in marked {
            self.write(*metric, slot_start_ms(slot), f64::from_bits(STALE_NAN_BITS), slot_start_ms(slot + 2));
        }
        self
    }

    /// Lets a node's discovery drop the target.
    fn drop_on(mut self, node: &str, slot: i64) -> Self {
        let update = DiscoveryUpdate { node: node.to_owned(), at_ms: slot_start_ms(slot), targets: 1..2 };
        self.0.discovery_updates.push(update);
        self
    }

    fn cut_off(mut self, node: &str, slots: std::ops::Range<i64>) -> Self {
        let span = TimeRange::new(slot_start_ms(slots.start), slot_start_ms(slots.end));
        self.0.partitions.push(ImpairedNode { node: node.to_owned(), span });
        self
    }

    /// Gives each scrape so far its own changing series, which the next scrape or the removal ends.
    fn change_series(mut self) -> Self {
        self.0.settings.has_changing_series = true;
        let sequence = self.0.writes.iter().filter(|write| write.metric == Metric::Sequence);

        let mut changes = Vec::new();
        for (series, write) in (100..).zip(sequence) {
            let sample = WrittenSample { series, metric: Metric::Changing, ..write.clone() };
            if series > 100 {
                changes.push(WrittenSample { series: series - 1, bits: STALE_NAN_BITS, ..sample.clone() });
            }
            changes.extend((!sample.is_marker()).then_some(sample));
        }

        self.0.writes.extend(changes);
        self
    }

    /// Returns the position of the changing series' sample or marker in a slot.
    fn find_change(&self, slot: i64, is_marker: bool) -> usize {
        let wanted = (Metric::Changing, slot_start_ms(slot), is_marker);
        self.0
            .writes
            .iter()
            .position(|write| (write.metric, write.timestamp_ms, write.is_marker()) == wanted)
            .unwrap()
    }

    /// Removes the marker that ends a changing series in a slot.
    fn omit_marker(mut self, slot: i64) -> Self {
        self.0.writes.remove(self.find_change(slot, true));
        self
    }

    #[track_caller]
    fn expect(&self, violations: &[ViolationKind], allowed: &[(Allowance, usize)]) {
        let mut history = self.0.clone();
        history.writes.sort_by_key(|write| write.arrival_ms);
        let verification = verify(&history);
        let kinds: Vec<ViolationKind> =
            verification.violations.iter().map(|violation| violation.kind).collect();
        assert_eq!(kinds, violations, "{verification:#?}");
        assert_eq!(verification.allowed, allowed.iter().copied().collect(), "{verification:#?}");
    }
}

#[test]
fn clean_handover_passes() {
    let run = HistoryBuilder::new().scrape("a", 0..10).stop("a", 10).scrape("b", 10..SLOTS);
    run.expect(&[], &[]);
    assert_eq!(verify(&run.0).delivered, 30);
}

#[test]
fn late_scrapes_stay_in_their_slots() {
    let late = |run: HistoryBuilder, slot| {
        run.scrape_at("a", slot_start_ms(slot) + (slot * 370) % 990, slot_start_ms(slot + 1))
    };
    (0..SLOTS).fold(HistoryBuilder::new(), late).expect(&[], &[]);
}

#[test]
fn graceful_stop_may_not_miss_or_lose_a_scrape() {
    let stopped = || HistoryBuilder::new().scrape("a", 0..9).stop("a", 10);
    stopped().scrape("b", 10..SLOTS).expect(&[ViolationKind::MissedScrape], &[]);
    stopped().lose("a", 9..10).scrape("b", 10..SLOTS).expect(&[ViolationKind::LostScrape], &[]);
}

#[test]
fn stream_that_ends_early_or_never_starts_fails() {
    HistoryBuilder::new().expect(&[ViolationKind::MissedScrape], &[]);
    HistoryBuilder::new().scrape("a", 0..27).kill("a", 27, true).expect(&[ViolationKind::MissedScrape], &[]);
    let mut one_replica = HistoryBuilder::new().scrape("a", 0..SLOTS);
    one_replica.0.replicas = 2;
    one_replica.expect(&[ViolationKind::MissedScrape], &[]);
}

#[test]
fn kill_allows_gaps_until_a_timely_takeover() {
    let killed = || HistoryBuilder::new().scrape("a", 0..10).kill("a", 10, false);
    killed().scrape("b", 12..SLOTS).expect(&[], &[(Allowance::Takeover, 2)]);
    killed().scrape("b", 17..SLOTS).expect(&[ViolationKind::MissedScrape; 2], &[(Allowance::Takeover, 5)]);
    killed().stall("b", 11, 2_000).scrape("b", 17..SLOTS).expect(&[], &[(Allowance::Takeover, 7)]);
}

#[test]
fn kill_does_not_excuse_a_gap_on_another_node() {
    let run = HistoryBuilder::new().scrape("b", 0..10).kill("a", 10, true).scrape("b", 11..SLOTS);
    run.expect(&[ViolationKind::MissedScrape], &[]);
    let run =
        HistoryBuilder::new().scrape("b", 0..9).lose("b", 9..10).kill("a", 10, true).scrape("b", 10..SLOTS);
    run.expect(&[ViolationKind::LostScrape], &[]);
}

#[test]
fn kill_loses_the_backlog_only_with_lost_storage() {
    let run = |lost| {
        HistoryBuilder::new().scrape("a", 0..5).lose("a", 5..10).kill("a", 10, lost).scrape("b", 10..SLOTS)
    };
    run(false).expect(&[ViolationKind::LostScrape; 3], &[(Allowance::Unsynced, 2)]);
    run(true).expect(&[], &[(Allowance::Unsynced, 2), (Allowance::StorageLost, 3)]);
}

#[test]
fn lost_storage_does_not_excuse_a_hole_before_delivered_scrapes() {
    let run = HistoryBuilder::new().scrape("a", 0..3).lose("a", 3..4).scrape("a", 4..10).kill("a", 10, true);
    run.scrape("b", 10..SLOTS).expect(&[ViolationKind::LostScrape], &[]);
}

#[test]
fn kill_may_lose_a_backlog_received_from_a_peer() {
    let left =
        || HistoryBuilder::new().scrape("a", 0..8).lose("a", 8..10).stop("a", 10).scrape("c", 10..SLOTS);
    left().kill("b", 11, false).expect(&[], &[(Allowance::Unsynced, 2)]);
    left().kill("b", 20, true).expect(&[], &[(Allowance::StorageLost, 2)]);
    left().kill("b", 20, false).expect(&[ViolationKind::LostScrape; 2], &[]);
    left().kill("b", 9, true).expect(&[ViolationKind::LostScrape; 2], &[]);
}

#[test]
fn out_of_order_backlog_fails_unless_the_node_was_not_behind_or_returned_late() {
    let run = HistoryBuilder::new()
        .scrape("a", 0..9)
        .scrape_at("a", slot_start_ms(9), slot_start_ms(28))
        .kill("a", 10, false);
    let mut run = run.scrape("b", 10..SLOTS);
    run.expect(&[], &[(Allowance::LastSeconds, 1)]);

    run.0.outages.push(TimeRange::new(slot_start_ms(5), slot_start_ms(11)));
    run.expect(&[ViolationKind::OutOfOrder], &[]);
    run.0.kills[0].returned_ms = Some(slot_start_ms(27));
    run.expect(&[], &[(Allowance::LateReturn, 1)]);
}

#[test]
fn two_scrapes_in_one_slot_fail_even_after_a_kill() {
    for offset in [0, 3, 500] {
        let run = HistoryBuilder::new().scrape("a", 0..10).scrape_at(
            "b",
            slot_start_ms(9) + offset,
            slot_start_ms(9) + 900,
        );
        let verification = verify(&run.kill("a", 10, false).scrape("b", 10..SLOTS).0);
        let kinds: Vec<ViolationKind> =
            verification.violations.iter().map(|violation| violation.kind).collect();
        assert!(kinds.contains(&ViolationKind::Duplicate), "{offset}: {verification:#?}");
    }
}

#[test]
fn a_sample_may_be_resent_only_after_an_interruption() {
    let mut run = HistoryBuilder::new().scrape("a", 0..SLOTS);
    run.write(Metric::Up, slot_start_ms(9), 1.0, slot_start_ms(13));
    run.expect(&[ViolationKind::Duplicate], &[]);
    run.kill("a", 10, false).expect(&[], &[(Allowance::Resent, 1)]);
}

#[test]
fn staleness_markers_and_failed_scrapes_fail() {
    let mut run = HistoryBuilder::new().scrape("a", 0..SLOTS);
    run.write(Metric::Up, slot_start_ms(9) + 500, f64::from_bits(STALE_NAN_BITS), slot_start_ms(9) + 600);
    run.expect(&[ViolationKind::StalenessMarker], &[]);
    let mut run = HistoryBuilder::new().scrape("a", 0..9).scrape("a", 10..SLOTS);
    run.write(Metric::Up, slot_start_ms(9), 0.0, slot_start_ms(10));
    run.expect(&[ViolationKind::FailedScrape], &[]);
    run.stall("a", 9, 600).expect(&[], &[(Allowance::Overload, 1)]);
}

#[test]
fn failed_scrape_that_was_transferred_is_excused_by_a_stall_of_its_scraper() {
    let failed_on_b = || {
        let mut run = HistoryBuilder::new().scrape("b", 0..9).lose("b", 9..10).scrape("b", 10..SLOTS);
        run.write(Metric::Up, slot_start_ms(9), 0.0, slot_start_ms(10));
        run
    };

    failed_on_b().stall("b", 9, 600).expect(&[], &[(Allowance::Overload, 1)]);
    failed_on_b().stall("c", 9, 600).expect(&[ViolationKind::FailedScrape], &[]);
}

#[test]
fn cpu_waits_of_nodes_do_not_extend_the_replay_limit() {
    // The replay limit and the age of an ordinary delivery end 16.6 s after the outage.
    let late = |stalled_nodes: &[&str]| {
        let mut run =
            HistoryBuilder::new().scrape("a", 0..1).scrape_at("a", slot_start_ms(1), slot_start_ms(20));
        run.0.outages.push(TimeRange::new(slot_start_ms(1), slot_start_ms(2)));
        run.0.settings.replay_ms = 5_000;

        let stalls = (3..).zip(stalled_nodes);
        let run = stalls.fold(run, |run, (slot, node)| run.stall(node, slot, 400));
        late_samples(&run.0).len()
    };

    assert_eq!(late(&["a"; 4]), 1);
    assert_eq!(late(&["a", "a", "b", "b"]), 1);
}

#[test]
fn a_partial_or_rolled_back_scrape_is_lost() {
    for index in [10, 11] {
        let mut run = HistoryBuilder::new().scrape("a", 0..SLOTS);
        run.0.writes[index].outcome = Outcome::RolledBack;
        run.expect(&[ViolationKind::LostScrape], &[]);
    }
}

#[test]
fn only_a_long_enough_stall_of_the_owner_excuses_a_gap() {
    let gap = || HistoryBuilder::new().scrape("a", 0..10).scrape("a", 11..SLOTS);
    gap().stall("a", 10, 1_000).expect(&[], &[(Allowance::Overload, 1)]);
    gap().stall("a", 10, 400).expect(&[ViolationKind::MissedScrape], &[]);
    gap().stall("b", 10, 1_000).expect(&[ViolationKind::MissedScrape], &[]);
    gap().stall("a", 20, 3_000).expect(&[ViolationKind::MissedScrape], &[]);
    gap().stall("b", 5, 3_000).expect(&[], &[(Allowance::Overload, 1)]);
}

#[test]
fn bad_request_fails() {
    let mut run = HistoryBuilder::new().scrape("a", 0..SLOTS);
    run.0.bad_requests.push(BadRequest {
        arrival_ms: slot_start_ms(3),
        sender: "a".into(),
        reason: "mixed".into(),
    });
    run.expect(&[ViolationKind::BadRequest], &[]);
}

#[test]
fn cpu_waits_do_not_extend_the_bounded_period_of_a_kill() {
    let setup = Setup { metric: "m", scrape_interval_ms: INTERVAL };
    let run = HistoryBuilder::new().stall("b", 2, 1_000).kill("a", 15, false).stall("b", 16, 900);
    let periods = allowance::aggregation_periods(&run.0, setup);
    let (from_ms, to_ms) = (slot_start_ms(9) - 500, slot_start_ms(21) - 490);
    assert_eq!((periods.lossy.len(), periods.lossy[0].clone()), (1, from_ms..to_ms));
    assert_eq!(periods.overloaded, [to_ms..to_ms + 900, slot_start_ms(-4)..slot_start_ms(4) + 500]);
}

#[test]
fn only_kills_that_can_cost_the_majority_may_stop_aggregation() {
    let setup = Setup { metric: "m", scrape_interval_ms: INTERVAL };

    // Each node returns after three slots.
    for (second_kill, lossy_periods) in [(16, 3), (20, 2)] {
        let run = HistoryBuilder::new().kill("a", 15, false).kill("b", second_kill, false);
        assert_eq!(allowance::aggregation_periods(&run.0, setup).lossy.len(), lossy_periods);
    }

    let mut run = HistoryBuilder::new().kill("a", 15, false);
    run.0.voter_shortages_ms.push(slot_start_ms(16));
    assert_eq!(allowance::aggregation_periods(&run.0, setup).lossy.len(), 2);

    run.0.voter_shortages_ms.clear();
    run.0.kills[0].was_vote_needed = true;
    assert_eq!(allowance::aggregation_periods(&run.0, setup).lossy.len(), 2);
}

#[test]
fn kill_does_not_affect_aggregates_that_had_arrived() {
    let setup = Setup { metric: "m", scrape_interval_ms: INTERVAL };
    let mut run = HistoryBuilder::new().kill("a", 15, false);
    run.0.kills[0].aggregated_ms = Some(slot_start_ms(11));
    assert_eq!(allowance::aggregation_periods(&run.0, setup).lossy[0].start, slot_start_ms(11) + 1);
}

#[tokio::test]
async fn run_without_exact_windows_fails() {
    let check = AggregateCheck::start(std::time::Duration::from_secs(1)).await.unwrap();
    let mut verification = Verification::default();
    verification.add_aggregates(&HistoryBuilder::new().0, &check);
    let kinds: Vec<ViolationKind> = verification.violations.iter().map(|violation| violation.kind).collect();
    assert_eq!(kinds, [ViolationKind::Aggregate]);
}

#[test]
fn wait_for_a_killed_node_is_late_unless_it_had_a_backlog() {
    let before_kill = HistoryBuilder::new().scrape("a", 0..10).kill("a", 10, true);
    let mut history = before_kill.scrape_at("b", slot_start_ms(11), slot_start_ms(25)).0;
    assert_eq!(late_samples(&history).len(), 1);

    history.outages.push(TimeRange::new(slot_start_ms(9), slot_start_ms(10)));
    assert_eq!(late_samples(&history), []);
}

#[test]
fn suspension_excuses_only_the_gaps_of_its_node() {
    for (node, violations) in [("a", 0), ("b", 3)] {
        let mut history = HistoryBuilder::new().scrape("a", 0..10).scrape("a", 13..SLOTS).0;
        let span = TimeRange::new(slot_start_ms(10), slot_start_ms(13));
        history.suspensions.push(ImpairedNode { node: node.to_owned(), span });

        assert_eq!(verify(&history).violations.len(), violations);
    }
}

#[test]
fn target_has_moved_only_if_its_node_stopped_after_the_last_scrape() {
    for (stopped_in, violations) in [(10, 0), (8, 3)] {
        let mut history =
            HistoryBuilder::new().scrape("a", 0..10).stop("a", stopped_in).scrape("a", 13..SLOTS).0;
        let span = TimeRange::new(slot_start_ms(10), slot_start_ms(13));
        history.suspensions.push(ImpairedNode { node: "b".to_owned(), span });

        assert_eq!(verify(&history).violations.len(), violations);
    }
}

#[test]
fn target_has_moved_only_if_its_node_did_not_list_it_after_the_last_scrape() {
    for (listed_in, targets, violations) in
        [(10, vec![], 0), (10, vec![0], 3), (8, vec![], 3), (20, vec![], 3)]
    {
        let mut history = HistoryBuilder::new().scrape("a", 0..10).scrape("a", 13..SLOTS).0;
        let span = TimeRange::new(slot_start_ms(8), slot_start_ms(21));
        history.partitions.push(ImpairedNode { node: "b".to_owned(), span });
        history.listings.push(Listing { node: "a".to_owned(), at_ms: slot_start_ms(listed_in), targets });

        assert_eq!(verify(&history).violations.len(), violations);
    }
}

#[test]
fn partition_excuses_no_lost_scrape() {
    let mut history = HistoryBuilder::new().scrape("a", 0..10).lose("a", 10..11).scrape("a", 11..SLOTS).0;
    let span = TimeRange::new(slot_start_ms(8), slot_start_ms(13));
    history.partitions.push(ImpairedNode { node: "a".to_owned(), span });

    assert_eq!(verify(&history).violations[0].kind, ViolationKind::LostScrape);
}

#[test]
fn removed_target_needs_a_marker_for_each_series() {
    let scraped = || HistoryBuilder::new().scrape("a", 0..10);

    scraped().remove(10, &[Metric::Up, Metric::Sequence]).expect(&[], &[]);
    scraped().remove(10, &[Metric::Up]).expect(&[ViolationKind::StalenessMarker], &[]);
}

#[test]
fn only_a_crash_of_a_possible_owner_before_markers_are_due_excuses_them() {
    let unmarked = || HistoryBuilder::new().scrape("a", 0..10).remove(10, &[]);

    unmarked().kill("a", 11, false).expect(&[], &[(Allowance::Unsynced, 1)]);
    for run in [unmarked().stop("a", 10), unmarked().kill("b", 9, true), unmarked().kill("a", 23, true)] {
        run.expect(&[ViolationKind::StalenessMarker], &[]);
    }
}

/// The nodes drop the target in the order "early", "owner" and "late". Only the last one can inherit it.
fn unmarked_after_staggered_removal() -> HistoryBuilder {
    let run = HistoryBuilder::new().scrape("owner", 0..12).remove(10, &[]);

    run.drop_on("early", 10).drop_on("owner", 12).drop_on("late", 14)
}

#[test]
fn crash_of_a_node_that_dropped_the_target_before_its_owner_excuses_no_marker() {
    let after_crash_of = |node| unmarked_after_staggered_removal().kill(node, 15, false);

    after_crash_of("early").expect(&[ViolationKind::StalenessMarker], &[]);
    for node in ["owner", "late", "unobserved"] {
        after_crash_of(node).expect(&[], &[(Allowance::Unsynced, 1)]);
    }
}

#[test]
fn partition_excuses_markers_only_if_it_cut_off_a_possible_owner() {
    let with_partition = |node, slots| unmarked_after_staggered_removal().cut_off(node, slots);

    with_partition("early", 13..16).expect(&[ViolationKind::StalenessMarker], &[]);
    for node in ["owner", "late", "unobserved"] {
        with_partition(node, 13..16).expect(&[], &[(Allowance::Partition, 1)]);
    }
}

#[test]
fn target_is_scraped_from_its_addition_until_its_removal() {
    let run = |slots| {
        let mut run = HistoryBuilder::new().scrape("a", slots).remove(20, &[Metric::Up, Metric::Sequence]);
        run.0.added_ms.insert(0, slot_start_ms(2));
        run
    };

    run(8..20).expect(&[], &[]);
    run(9..20).expect(&[ViolationKind::MissedScrape], &[]);
    run(8..19).expect(&[ViolationKind::MissedScrape], &[]);
}

#[test]
fn scrape_that_is_stored_in_two_slots_fails() {
    let mut run = HistoryBuilder::new().scrape("a", 0..9).scrape("a", 10..SLOTS);
    run.write(Metric::Up, slot_start_ms(9), 1.0, slot_start_ms(9));
    run.write(Metric::Sequence, slot_start_ms(9), 9.0, slot_start_ms(9));

    run.expect(&[ViolationKind::Duplicate], &[]);
}

#[test]
fn scrape_at_a_marker_needs_a_discovery_fault() {
    let run = HistoryBuilder::new().scrape("a", 0..10).remove(10, &[Metric::Up, Metric::Sequence]);
    let mut run = run.scrape_at("b", slot_start_ms(10), slot_start_ms(13));
    assert!(verify(&run.0).violations.iter().any(|violation| violation.kind == ViolationKind::Duplicate));

    run.0.discovery_faults.push(TimeRange::new(slot_start_ms(5), slot_start_ms(11)));
    run.expect(&[], &[(Allowance::StaleDiscovery, 1)]);
}

#[test]
fn stopping_node_may_abandon_a_scrape_only_during_a_takeover() {
    let exit_ms = slot_start_ms(10) + 300;
    let run = HistoryBuilder::new().scrape("a", 0..10).lose("a", 10..11);
    let mut run = run.scrape_at("b", exit_ms, exit_ms + 100).scrape("b", 11..SLOTS);
    run.0.slow_targets.push(TimeRange::new(slot_start_ms(10), exit_ms));
    run.0.stops.push(GracefulStop { node: "a".to_owned(), span: TimeRange::new(slot_start_ms(8), exit_ms) });

    run.expect(&[ViolationKind::LostScrape], &[]);
    run.kill("c", 8, false).expect(&[], &[(Allowance::Takeover, 1)]);
}

#[test]
fn series_that_ends_during_a_handover_needs_its_marker() {
    let moved =
        || HistoryBuilder::new().scrape("a", 0..10).stop("a", 10).scrape("b", 10..SLOTS).change_series();

    moved().expect(&[], &[]);
    moved().omit_marker(10).expect(&[ViolationKind::StalenessMarker], &[]);
}

#[test]
fn kill_excuses_only_the_marker_of_the_takeover() {
    let killed = || {
        HistoryBuilder::new().scrape("a", 0..10).kill("a", 10, false).scrape("b", 10..SLOTS).change_series()
    };

    killed().omit_marker(10).expect(&[], &[(Allowance::Takeover, 1)]);
    killed().omit_marker(11).expect(&[ViolationKind::StalenessMarker], &[]);

    let other_node = HistoryBuilder::new().scrape("b", 0..SLOTS).kill("a", 10, false).change_series();
    other_node.omit_marker(10).expect(&[ViolationKind::StalenessMarker], &[]);
}

#[test]
fn changing_series_may_not_lack_a_sample_or_end_twice() {
    let run = || HistoryBuilder::new().scrape("a", 0..SLOTS).change_series();

    let mut incomplete = run();
    incomplete.0.writes.remove(incomplete.find_change(10, false));
    incomplete.expect(&[ViolationKind::LostScrape], &[]);

    let mut repeated = run();
    let marker = repeated.0.writes[repeated.find_change(10, true)].clone();
    repeated.0.writes.push(WrittenSample {
        timestamp_ms: slot_start_ms(11),
        arrival_ms: slot_start_ms(12),
        ..marker
    });
    repeated.expect(&[ViolationKind::StalenessMarker], &[]);
}

#[test]
fn removal_ends_the_changing_series() {
    let removed = || {
        HistoryBuilder::new().scrape("a", 0..10).remove(10, &[Metric::Up, Metric::Sequence]).change_series()
    };

    removed().expect(&[], &[]);
    removed().omit_marker(10).expect(&[ViolationKind::StalenessMarker], &[]);
}
