//! Tests of `prometheus.limit` on one node. `scrape::tests::limits` covers a cluster.

mod fairness;

use std::path::Path;

use component::{Services, TapFilter};
use model::source_state::{SourceId, SourceState as _};
use model::{Layout, LayoutBuilder, Slot, SlotPart};
use syntax::{Scope, ToValue};
use testkit::MockQueue;

use super::*;

const TARGET: SourceId = SourceId { key: 7, replica: 0 };

struct Harness {
    limit: Limit,
    queue: MockQueue,
    to: MetricsReceiver,
    setup: Setup,
}

fn decode(body: &str, to: &MetricsReceiver) -> Result<Arguments, String> {
    let scope = Scope::new().with("to", to.to_value());
    syntax::decode_str(&format!("forward_to = [to]\nlabel = \"ns\"\n{body}"), &scope)
        .map_err(|error| error.to_string())
}

impl Harness {
    fn new(body: &str) -> Self {
        Self::storing_in(Path::new("/nowhere"), body)
    }

    fn storing_in(directory: &Path, body: &str) -> Self {
        Self::with_services(directory, body, Services::default())
    }

    fn with_services(directory: &Path, body: &str, services: Services) -> Self {
        let (to, queue) = (MetricsReceiver::new("to"), MockQueue::default());
        to.fill(queue.clone());
        let setup = Setup::detached("prometheus.limit.x", directory, services);
        let (limit, _) = Limit::build(decode(body, &to).unwrap(), &setup).unwrap();
        Self { limit, queue, to, setup }
    }

    fn limiter(&self) -> Arc<Limiter> {
        self.limit.stage.load().limiter.clone()
    }

    /// Sends a batch and returns the forwarded metric names.
    fn send(&self, batch: Batch) -> String {
        self.limit.receiver.consume(batch);
        let batches = self.queue.take();
        let series = batches.iter().flat_map(|batch| batch.layout.iter());
        series.map(|series| series.metric_name()).collect::<Vec<_>>().join(" ")
    }

    fn health_at(&self, now: u64) -> String {
        self.limit.stage.load().refresh(self.setup.health(), now);
        self.setup.health().get().message
    }
}

/// Builds a layout from series of the form `name` or `name/namespace`. Each `|` starts a new chunk.
fn layout(text: &str) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for series in text.split(' ') {
        match series.split_once('/') {
            Some((name, value)) => builder.push([("__name__", name), ("ns", value)].into_iter()).unwrap(),
            None if series == "|" => builder.finish_chunk(),
            None => builder.push([("__name__", series)].into_iter()).unwrap(),
        }
    }
    Arc::new(builder.finish())
}

fn scraped(text: &str) -> Batch {
    let layout = layout(text);
    let values: Vec<f64> = (0..layout.len()).map(|row| row as f64).collect();
    Batch {
        slot: Some(Slot { is_assigned: true, ..Slot::default() }),
        ..Batch::new(TARGET.key, layout, 1000, values)
    }
}

#[tokio::test]
async fn each_value_has_its_own_budget() {
    let harness = Harness::new("max_series = 1\noverrides = {y = 2, z = 0}");
    let batch = scraped("a/x b/x c/y d/y e/y f/z g/z h");
    assert_eq!(harness.send(batch.clone()), "a c d f g h");
    let message = harness.health_at(0);
    assert!(message.starts_with("dropping new series for ns=\"x\", ns=\"y\":"), "{message}");
    let metrics = harness.setup.metrics().text();
    for expected in
        ["series{value=\"z\"} 2", "excess_series{value=\"x\"} 1", "dropped_samples_total{value=\"y\"} 1"]
    {
        assert!(metrics.contains(&format!("collector_prometheus_limit_{expected}")), "{metrics}");
    }
    assert_eq!(harness.send(batch), "a c d f g h");
    assert_eq!(harness.send(scraped("b/x a/x")), "a", "the known series continues");
}

#[tokio::test]
async fn only_generated_report_series_bypass_the_budget() {
    let harness = Harness::new("max_series = 1");
    assert_eq!(harness.send(scraped("a/x up/x scrape_series_added/x")), "a");

    let slot = Some(Slot { is_assigned: true, part: SlotPart::Report, ..Slot::default() });
    let report = Batch { slot, ..scraped("up/x scrape_series_added/x") };
    assert_eq!(harness.send(report), "up scrape_series_added");
    assert_eq!(harness.send(scraped("scrape_failure_reason/x")), "scrape_failure_reason");
    assert_eq!(harness.send(ended_by(TARGET.key, "up/x scrape_series_added/x")), "up scrape_series_added");
}

#[tokio::test]
async fn pushed_series_with_the_names_of_a_report_count() {
    let harness = Harness::new("max_series = 1");
    let pushed = |text| Batch { slot: None, ..scraped(text) };

    assert_eq!(harness.send(pushed("up/x scrape_series_added/x")), "up");
    assert_eq!(harness.send(pushed("scrape_failure_reason/x")), "");
}

#[tokio::test]
async fn unchanged_input_yields_the_same_layout_and_the_right_values() {
    let harness = Harness::new("max_series = 1");
    let batch = scraped("a/x b/x | c");
    (0..2).for_each(|_| harness.limit.receiver.consume(batch.clone()));
    let batches = harness.queue.take();
    assert!(Arc::ptr_eq(&batches[0].layout, &batches[1].layout));
    assert_eq!(*batches[1].values, [0.0, 2.0]);
}

#[tokio::test]
async fn successive_limits_admit_series_in_the_order_of_the_page() {
    let batch = scraped("a/x b/x | c/x d/x");
    let layout = Layout::new(batch.layout.chunks().to_vec()).with_ranks(Some([1, 3, 0, 2].into()));

    let first = Harness::new("max_series = 3");
    first.limit.receiver.consume(Batch { layout: Arc::new(layout), ..batch });
    let admitted = first.queue.take().remove(0);

    assert_eq!(*admitted.values, [0.0, 2.0, 3.0]);
    assert_eq!(Harness::new("max_series = 1").send(admitted), "c");
}

#[tokio::test]
async fn histogram_across_chunks_is_admitted_as_a_whole() {
    let mut harness = Harness::new("max_series = 2");
    let batch = scraped("h_bucket/x h_sum/x | h_count/x a/x");
    assert_eq!(harness.send(batch.clone()), "a");
    harness.limit.update(&decode("max_series = 4", &harness.to).unwrap(), &harness.setup).unwrap();
    assert_eq!(harness.send(batch), "h_bucket h_sum h_count a");
}

#[tokio::test]
async fn only_admitted_series_get_staleness_markers() {
    let harness = Harness::new("max_series = 2");
    harness.send(scraped("a/x"));
    let markers = Batch {
        slot: Some(Slot { is_assigned: true, ..Slot::default() }),
        ..Batch::markers(TARGET.key, layout("a/x b/x"), 2000)
    };
    assert_eq!(harness.send(markers), "a");
    assert_eq!(harness.send(scraped("c/x d/x a/x")), "c a", "a failed scrape does not release its series");
}

#[tokio::test]
async fn markers_pass_until_their_source_has_had_samples() {
    let harness = Harness::new("max_series = 1");
    let markers = Batch {
        slot: Some(Slot { is_assigned: true, ..Slot::default() }),
        ..Batch::markers(TARGET.key, layout("a/x b/x"), 500)
    };

    assert_eq!(harness.send(markers.clone()), "a b");
    assert_eq!(harness.send(scraped("c/x b/x")), "c");
    assert_eq!(harness.send(markers), "");
}

#[tokio::test]
async fn removed_target_releases_its_budget() {
    let limiter = Harness::new("max_series = 2").limiter();
    let markers = |text: &str| Batch {
        slot: Some(Slot { is_assigned: true, ..Slot::default() }),
        ..Batch::markers(TARGET.key, layout(text), 2000)
    };
    let successor = Batch { source: 8, ..scraped("c/x") };
    // A second target with the same key recovers from a failed scrape, and keeps its series.
    let sibling = scraped("b/x");
    let failed = Batch { live_layouts: Some(vec![layout("up")].into()), ..markers("a/x b/x up/x") };
    for (now, batch) in [(0, &scraped("a/x")), (0, &sibling), (1, &failed), (2, &sibling)] {
        assert!(limiter.admit(batch, true, now).is_none());
    }
    assert!(limiter.admit(&successor, true, 3).is_some());
    assert!(limiter.admit(&markers("up"), true, 4).is_none());
    assert_eq!(limiter.refresh(1000, 4).series, 1);
    assert!(limiter.admit(&successor, true, 5).is_none());
    assert!(limiter.admit(&sibling, true, 5).is_none());
}

#[tokio::test]
async fn idle_series_release_their_budget() {
    let limiter = Harness::new("max_series = 2").limiter();
    let (steady, waiting) = (scraped("a/x"), scraped("c/x"));
    assert!(limiter.admit(&scraped("a/x b/x"), true, 0).is_none());
    for now in [0, 900] {
        assert!(limiter.admit(&steady, true, now).is_none());
        assert!(limiter.admit(&waiting, true, now).is_some());
    }
    assert_eq!(limiter.refresh(1000, 1000).series, 1);
    assert!(limiter.admit(&waiting, true, 1000).is_none());
    assert_eq!(limiter.refresh(1000, 2000).values, 0);
    assert!(!limiter.has_input());
}

#[tokio::test]
async fn pushed_series_count_once_across_connections() {
    let harness = Harness::new("max_series = 1");
    for source in [1, 2] {
        assert_eq!(harness.send(Batch::new(source, layout("a/x a/x b/x"), 1000, vec![1.0; 3])), "a a");
    }
}

#[tokio::test]
async fn count_mode_forwards_everything() {
    let harness = Harness::new("max_series = 1\nmode = \"count\"");
    assert_eq!(harness.send(scraped("a/x b/x")), "a b");
    assert_eq!(harness.health_at(0), "counting only; would drop new series for ns=\"x\"");
    assert!(!harness.setup.metrics().text().contains("limit_dropped_samples_total{"));
}

#[tokio::test]
async fn health_reports_a_missing_label_and_too_many_values() {
    let harness = Harness::new("max_series = 1\nmax_label_values = 1");
    harness.send(scraped("a"));
    assert!(harness.health_at(0).contains("check that the input has the label ns"));
    assert_eq!(harness.send(scraped("a/x b/y c/z")), "a b");
    assert!(harness.health_at(0).contains("raise max_label_values"));
}

#[tokio::test]
async fn admitted_series_move_with_their_target() {
    let (old, new) = (Harness::new("max_series = 1"), Harness::new("max_series = 1"));
    old.send(scraped("a/x"));
    let state = old.limiter().export(TARGET, 1000).unwrap();
    assert_eq!(old.limiter().accounts.report(1).usage["x"].used, 1, "the series is in transit");
    assert_eq!(old.limiter().refresh(1000, 60_000).series, 0);
    for len in 0..state.len() {
        new.limiter().import(TARGET, Some(&state[..len]));
        assert_eq!(new.limiter().refresh(1000, 0).series, 0);
    }
    new.limiter().import(TARGET, Some(&state));
    assert_eq!(new.send(scraped("b/x a/x")), "a");
    assert!(new.limiter().export(TARGET, state.len() - 1).is_none());
}

#[tokio::test]
async fn shared_budget_is_spent_only_from_the_grant_of_the_latest_round() {
    let harness = Harness::new("max_series = 4");
    let limiter = Limiter::new("ns", Reach::Cluster, &harness.setup).unwrap();
    limiter.accounts.configure(&decode("max_series = 4", &harness.to).unwrap());
    let batch = scraped("a/x b/x c/x");
    let rejected = || limiter.admit(&batch, true, 0).map_or(0, |rejection| rejection.rows.len());
    assert_eq!(rejected(), 3);
    let grant = ledger::Grant { nodes: 2, changes: [("x".to_owned(), 1)].into(), ..Default::default() };
    limiter.accounts.report(2);
    for (round, expected) in [(1, 3), (2, 2), (2, 2)] {
        limiter.accounts.apply(round, &grant, 0);
        assert_eq!(rejected(), expected);
    }
    let owner = workloads::Owner::of(&batch.layout.iter().next().unwrap());
    assert_eq!(limiter.accounts.get("new").available(own_series::Funding::Allowance, owner), 2);
}

#[tokio::test]
async fn live_debugging_shows_dropped_series() {
    let harness = Harness::new("max_series = 1");
    let mut subscription = harness.setup.tap().subscribe(TapFilter::default());
    harness.send(scraped("a/x b/x"));
    let events: Vec<_> = std::iter::from_fn(|| subscription.try_recv().ok()).collect();
    let dropped: Vec<_> = events.iter().filter(|event| event.is_dropped()).collect();
    assert_eq!((events.len(), dropped.len()), (2, 1));
    assert_eq!(dropped[0].input.as_ref().unwrap().labels.get("__name__"), Some("b"));
}

#[test]
fn invalid_arguments_are_rejected() {
    for (body, expected) in [
        ("mode = \"drop\"", "mode must be"),
        ("idle_timeout = \"0s\"", "idle_timeout must be"),
        ("max_label_values = 0", "max_label_values must be"),
        ("overrides = {\"\" = 1}", "empty label value"),
    ] {
        let error = decode(&format!("max_series = 1\n{body}"), &MetricsReceiver::new("to")).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

/// Returns a scrape with a number of series for each metric, all in one budget.
fn page(metrics: &[(&str, usize)]) -> Batch {
    let mut builder = LayoutBuilder::default();
    for (name, count) in metrics {
        for id in 0..*count {
            builder.push([("__name__", *name), ("id", &id.to_string()), ("ns", "x")].into_iter()).unwrap();
        }
    }

    let layout = Arc::new(builder.finish());
    let values = vec![1.0; layout.len()];
    Batch {
        slot: Some(Slot { is_assigned: true, ..Slot::default() }),
        ..Batch::new(TARGET.key, layout, 1000, values)
    }
}

#[tokio::test]
async fn large_metric_does_not_starve_the_others_of_a_page() {
    let harness = Harness::new("max_series = 5");
    assert_eq!(harness.send(page(&[("flood", 50), ("a", 3), ("b", 1)])), "flood a a a b");
}

#[tokio::test]
async fn admitted_series_survive_a_crash_while_others_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let offender = Batch { source: 8, ..scraped("b/x") };

    let mut crashed = Harness::storing_in(directory.path(), "max_series = 1");
    assert_eq!([scraped("a/x"), offender.clone()].map(|batch| crashed.send(batch)), ["a", ""]);
    crashed.limit.maintain().await;
    crashed.limit.checkpoints.flush().await;

    // The next process crashes before its first checkpoint.
    drop(Harness::storing_in(directory.path(), "max_series = 1"));

    let restarted = Harness::storing_in(directory.path(), "max_series = 1");
    assert_eq!([offender, scraped("a/x")].map(|batch| restarted.send(batch)), ["", "a"]);
}

#[tokio::test]
async fn large_source_is_restored_from_pieces_that_fit_a_request() {
    const SERIES: usize = 300_000;

    let old = Harness::new("max_series = 0");
    let names: Vec<String> = (0..SERIES).map(|number| format!("m{number}/x")).collect();
    old.limit.receiver.consume(scraped(&names.join(" ")));

    let records = old.limiter().records(|_, _| true);
    let pieces = crate::admissions::pieces(&records);
    assert!(pieces.len() > 1 && pieces.iter().all(|piece| piece.len() <= 2 * crate::admissions::PIECE_BYTES));

    let new = Harness::new("max_series = 0");
    records.iter().for_each(|record| new.limiter().restore(record));
    assert_eq!(new.limiter().refresh(1000, 0).series, SERIES as u64);
}

#[tokio::test]
async fn series_of_a_past_shortage_take_no_budget_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let mut crashed = Harness::storing_in(directory.path(), "max_series = 1");
    assert_eq!(crashed.send(scraped("ended/x")), "ended");
    crashed.limit.checkpoints.flush().await;

    crashed.send(ended_by(TARGET.key, "ended/x up/x"));
    crashed.limit.checkpoints.flush().await;

    let restarted = Harness::storing_in(directory.path(), "max_series = 1");
    assert_eq!(restarted.send(scraped("current/x")), "current");
}

#[tokio::test(start_paused = true)]
async fn stored_series_apply_only_if_the_holder_of_their_backup_was_lost_too() {
    let network = cluster::memory::Network::new();
    let [node, holder, _survivor] = crate::admissions::tests::three_nodes(&network).await;

    let directory = tempfile::tempdir().unwrap();
    let start = || {
        let services = Services::default().with(node.clone());
        Harness::with_services(directory.path(), "max_series = 1\nclustering {\nenabled = false\n}", services)
    };
    let restored_sources = || {
        let restarted = start();
        restarted.limit.checkpoints.admissions().waiting_sources()
    };

    let mut crashed = start();
    assert_eq!(crashed.send(scraped("a/x")), "a");
    crashed.limit.checkpoints.flush().await;
    drop(crashed);
    assert_eq!(restored_sources(), []);

    holder.leave(Duration::from_secs(10)).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(restored_sources(), [TARGET]);
}

#[tokio::test]
async fn enabling_clustering_keeps_the_admitted_series() {
    let mut harness = Harness::new("max_series = 1");
    assert_eq!(harness.send(scraped("a/x")), "a");

    let clustered = decode("max_series = 1\nclustering {\nenabled = true\n}", &harness.to).unwrap();
    harness.limit.update(&clustered, &harness.setup).unwrap();
    assert_eq!(harness.send(scraped("b/x a/x")), "a");
}

#[tokio::test]
async fn target_that_the_cluster_does_not_assign_is_not_offered_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let local = |text: &str| Batch { slot: Some(Slot::default()), ..scraped(text) };

    let mut stopped = Harness::storing_in(directory.path(), "max_series = 2");
    stopped.send(local("a/x"));
    stopped.send(Batch { source: 8, ..scraped("b/x") });
    stopped.limit.checkpoints.close().await;

    let restarted = Harness::storing_in(directory.path(), "max_series = 2");
    assert_eq!(restarted.limiter().waiting_sources(), [SourceId { key: 8, replica: 0 }]);
    assert_eq!(restarted.send(local("c/x a/x")), "a");
}

/// Returns a scrape of the target with this key, whose interval is one second.
fn scraped_by(key: u64, text: &str) -> Batch {
    let slot = Slot { interval: 1000, ..Slot::default() };
    Batch { source: key, slot: Some(slot), ..scraped(text) }
}

/// Returns staleness markers of the same target as [`scraped_by`].
fn ended_by(key: u64, text: &str) -> Batch {
    Batch { slot: scraped_by(key, text).slot, ..Batch::markers(key, layout(text), 2000) }
}

fn admitted_count(limiter: &Limiter, now: u64) -> u64 {
    limiter.refresh(600_000, now).series
}

#[tokio::test]
async fn series_keep_their_admission_under_another_key() {
    let harness = Harness::new("max_series = 3");
    assert_eq!(harness.send(scraped_by(1, "a/x b/x")), "a b");

    assert_eq!(harness.send(scraped_by(2, "c/x d/x a/x b/x")), "c a b");
    assert_eq!(harness.send(scraped_by(3, "d/x c/x a/x b/x")), "c a b", "the budget is full");
    assert_eq!(admitted_count(&harness.limiter(), 0), 3);
}

#[tokio::test]
async fn new_key_ends_only_the_admitted_series_of_the_old_one() {
    let harness = Harness::new("max_series = 2");
    assert_eq!(harness.send(scraped_by(1, "a/x b/x c/x")), "a b");

    assert_eq!(harness.send(scraped_by(2, "a/x")), "a");
    assert_eq!(harness.send(ended_by(2, "b/x c/x")), "b");
}

#[tokio::test]
async fn shared_series_counts_until_its_last_target_is_removed() {
    let harness = Harness::new("max_series = 1");
    let offender = scraped_by(3, "b/x");
    assert_eq!([1, 2].map(|key| harness.send(scraped_by(key, "a/x"))), ["a", "a"]);

    harness.send(ended_by(1, "a/x up/x"));
    assert_eq!(harness.send(offender.clone()), "");

    harness.send(ended_by(2, "a/x up/x"));
    assert_eq!(harness.send(offender), "b");
}

#[tokio::test]
async fn replaced_key_holds_no_budget_after_its_successor_is_removed() {
    let limiter = Harness::new("max_series = 1").limiter();
    let replaced = scraped_by(1, "a/x");
    assert!(limiter.admit(&replaced, true, 0).is_none());
    assert!(limiter.admit(&scraped_by(2, "a/x"), true, 2000).is_none());
    assert_eq!(admitted_count(&limiter, 3000), 1);

    assert!(limiter.admit(&ended_by(2, "a/x up/x"), true, 3000).is_none());
    assert!(limiter.admit(&scraped_by(3, "b/x"), true, 3000).is_none());
    assert!(limiter.admit(&replaced, true, 3000).is_some(), "no cached decision exceeds the budget");
}

#[tokio::test]
async fn successor_gets_a_series_that_it_rejected_earlier() {
    let limiter = Harness::new("max_series = 1").limiter();
    let successor = scraped_by(2, "a/x");
    assert!(limiter.admit(&scraped_by(3, "b/x"), true, 0).is_none());
    assert!(limiter.admit(&successor, true, 0).is_some());

    assert!(limiter.admit(&ended_by(3, "b/x up/x"), true, 0).is_none());
    assert!(limiter.admit(&scraped_by(1, "a/x"), true, 0).is_none());

    assert_eq!(admitted_count(&limiter, 3000), 1);
    assert!(limiter.admit(&successor, true, 3000).is_none());
}

#[tokio::test]
async fn stored_series_keep_their_admission_under_another_key() {
    let directory = tempfile::tempdir().unwrap();
    let mut stopped = Harness::storing_in(directory.path(), "max_series = 1");
    stopped.send(scraped_by(1, "a/x"));
    stopped.send(scraped_by(2, "a/x"));
    stopped.limit.checkpoints.close().await;

    let restarted = Harness::storing_in(directory.path(), "max_series = 1");
    assert_eq!(restarted.send(scraped_by(3, "b/x a/x")), "a");
    assert_eq!(admitted_count(&restarted.limiter(), 0), 1);
}

#[tokio::test]
async fn replicas_with_equal_labels_count_separately() {
    let harness = Harness::new("max_series = 1");
    let second_replica = Batch { slot: Some(Slot { replica: 1, ..Slot::default() }), ..scraped("a/x") };

    assert_eq!(harness.send(scraped("a/x")), "a");
    assert_eq!(harness.send(second_replica), "");
}

#[tokio::test]
async fn acquiring_a_key_keeps_the_series_of_another_component_with_that_key() {
    let previous_owner = Harness::new("max_series = 1");
    previous_owner.send(scraped("moved/x"));
    let handover = previous_owner.limiter().export(TARGET, 1000);

    for state in [None, handover.as_deref()] {
        let harness = Harness::new("max_series = 1");
        assert_eq!(harness.send(scraped("a/x")), "a");

        harness.limiter().import(TARGET, state);
        assert_eq!(harness.send(scraped_by(8, "b/x")), "");
        assert_eq!(harness.send(scraped("b/x a/x")), "a");
    }
}

#[tokio::test]
async fn handover_keeps_the_series_of_another_component_with_that_key() {
    let harness = Harness::new("max_series = 2");
    assert_eq!(harness.send(scraped("moved/x")), "moved");
    assert_eq!(harness.send(scraped("a/x")), "a");

    harness.limiter().export(TARGET, 1000);
    assert!(!harness.limiter().has_input());
    assert_eq!(harness.send(scraped("b/x c/x a/x")), "a");
}

#[tokio::test]
async fn each_component_with_a_key_hands_over_its_series() {
    let leaving = Harness::new("max_series = 2");
    leaving.send(scraped("a/x"));
    leaving.send(scraped("b/x"));

    for name in ["a", "b"] {
        let next = Harness::new("max_series = 2");
        next.limiter().import(TARGET, leaving.limiter().export(TARGET, 1000).as_deref());
        assert_eq!(next.send(scraped(&format!("c/x d/x {name}/x"))), name);
    }
}

#[tokio::test]
async fn series_of_a_handover_are_forgotten_after_three_intervals() {
    let harness = Harness::new("max_series = 1");
    harness.send(scraped_by(TARGET.key, "a/x"));
    harness.limiter().export(TARGET, 1000);

    assert_eq!(admitted_count(&harness.limiter(), harness.limiter().now() + 3000), 0);
    assert_eq!(harness.send(scraped("b/x a/x")), "b");
}

#[tokio::test]
async fn successor_gets_only_the_series_of_its_target_after_a_restart_and_during_a_handover() {
    let of_target = |target: u64, text: &str| Batch {
        slot: Some(Slot { target, is_assigned: true, ..Slot::default() }),
        ..scraped(text)
    };
    let successor = crate::admissions::Successor { source: SourceId { key: 8, replica: 0 }, target: 1 };

    let directory = tempfile::tempdir().unwrap();
    let mut stopped = Harness::storing_in(directory.path(), "max_series = 2");
    stopped.send(of_target(1, "a/x"));
    stopped.send(of_target(2, "b/x"));
    stopped.limit.checkpoints.close().await;

    let restarted = Harness::storing_in(directory.path(), "max_series = 2").limiter();
    let stored = restarted.predecessor_records(&[successor]);
    restarted.export(TARGET, 1000);

    for records in [stored, restarted.predecessor_records(&[successor])] {
        let next = Harness::new("max_series = 1");
        records.iter().for_each(|record| next.limiter().restore(record));

        assert_eq!(next.limiter().waiting_sources(), [successor.source]);
        assert_eq!(next.send(scraped_by(8, "c/x b/x a/x")), "a");
    }
}

/// Returns a node that has the series of another node's `a/x b/x` as the predecessor of the key 8.
fn successor_node(body: &str) -> Harness {
    let previous = Harness::new("max_series = 2");
    previous.send(scraped("a/x b/x"));

    let source = SourceId { key: 8, replica: 0 };
    let successor = crate::admissions::Successor { source, target: Slot::default().target };

    let next = Harness::new(body);
    for record in previous.limiter().predecessor_records(&[successor]) {
        next.limiter().restore(&record);
    }
    next
}

#[tokio::test]
async fn series_of_a_predecessor_count_only_from_their_first_sample() {
    let next = successor_node("max_series = 2");
    assert_eq!(admitted_count(&next.limiter(), 0), 0);

    assert_eq!(next.send(scraped_by(8, "c/x d/x")), "c d", "another endpoint has the whole budget");
    assert_eq!(next.send(scraped_by(9, "b/x")), "", "only the successor continues them");

    assert_eq!(next.send(scraped_by(8, "e/x a/x")), "a");
    assert_eq!(admitted_count(&next.limiter(), 0), 3);
}

#[tokio::test]
async fn series_of_a_predecessor_outlast_the_handover_of_another_component() {
    let next = successor_node("max_series = 1");
    assert_eq!(next.limiter().export(SourceId { key: 8, replica: 0 }, 1000), None);

    assert_eq!(next.send(scraped_by(8, "c/x a/x")), "a");
}

#[tokio::test]
async fn series_of_a_predecessor_are_forgotten_after_the_idle_timeout() {
    let next = successor_node("max_series = 1");
    assert_eq!(admitted_count(&next.limiter(), next.limiter().now() + 600_000), 0);

    assert_eq!(next.send(scraped_by(8, "c/x a/x")), "c");
}
