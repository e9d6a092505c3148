//! Tests of the gauges that the next process ends after a crash, and of the windows that it omits.

use std::io::Write as _;
use std::path::Path;

use component::{Component as _, MetricsReceiver, Services, Setup};
use model::flow::Consume as _;
use model::stale::is_stale;
use model::{Batch, Slot};
use testkit::MockQueue;

use super::gauge_journal::{self, FILE_NAME};
use super::run_marker::RunMarker;
use super::tests::{arguments, samples_of_target};
use super::{Aggregate, shared};

const WITHIN_SCRAPE: &str = "without = [\"cpu\"]";
const ACROSS_TARGETS: &str = "without = [\"instance\"]\ninterval = \"1s\"";

/// A component that never ticks, and so never rewrites its file by itself. Dropping it is a crash.
struct Process {
    component: Aggregate,
    input: MetricsReceiver,
    queue: MockQueue,
}

impl Process {
    fn start(storage: &Path, selector: &str, grouping: &str) -> Self {
        let queue = MockQueue::default();
        let to = MetricsReceiver::new("to");
        to.fill(queue.clone());

        let body = format!(
            "delay = \"1s\"\nrule {{\nmatch = `{selector}`\n{grouping}\noutputs = [\"max\"]\n\
             keep_metric_names = true\n}}"
        );
        let setup = Setup::detached("prometheus.aggregate.x", storage, Services::default());
        let (component, exports) = Aggregate::build(arguments(&to, &body).unwrap(), &setup).unwrap();

        Self { component, input: exports.receiver, queue }
    }

    /// Scrapes `count` metrics, `second` seconds from now, and writes their window.
    fn aggregate(&self, second: i64, count: usize) {
        let start = shared::now_ms(&self.component.shared.clock) + 1000 * second;
        let slot = Some(Slot { start, interval: 1000, ..Slot::default() });
        self.input.consume(Batch { slot, ..samples_of_target(1, start, 1.0, count) });

        self.component.shared.aggregator.lock().tick(start + 2000);
        self.component.partitions.write(start + 2000);
    }
}

/// Returns the sorted names of the series that a process without the rule ends at its start.
fn ended_by_next_process(storage: &Path) -> Vec<String> {
    let batches = Process::start(storage, "other", WITHIN_SCRAPE).queue.batches();
    let markers = batches.iter().flat_map(Batch::iter).filter(|(.., value)| is_stale(*value));

    let mut names: Vec<String> = markers.map(|(series, ..)| series.metric_name().to_owned()).collect();
    names.sort();
    names
}

#[tokio::test]
async fn gauges_end_after_a_crash_that_directly_follows_their_first_samples() {
    for grouping in [WITHIN_SCRAPE, ACROSS_TARGETS] {
        let storage = tempfile::tempdir().unwrap();
        let crashed = Process::start(storage.path(), "{}", grouping);
        crashed.aggregate(1, 1);
        crashed.aggregate(3, 2);
        assert!(crashed.component.shared.journal.is_synced(), "a power loss would lose entries");
        drop(crashed);

        assert_eq!(ended_by_next_process(storage.path()), ["m0", "m1"], "{grouping}");
    }
}

#[tokio::test]
async fn gauges_that_appear_during_a_rewrite_are_kept() {
    let storage = tempfile::tempdir().unwrap();
    let crashed = Process::start(storage.path(), "{}", WITHIN_SCRAPE);
    let shared = &crashed.component.shared;

    shared.journal.begin_rewrite();
    crashed.aggregate(1, 1);
    let record = shared.aggregator.lock().gauge_record();
    crashed.aggregate(2, 2);
    shared.journal.rewrite(record.as_ref()).unwrap();
    crashed.aggregate(3, 3);

    assert_eq!(ended_by_next_process(storage.path()), ["m0", "m1", "m2"]);
}

#[tokio::test]
async fn truncated_entry_hides_no_other_gauges() {
    let storage = tempfile::tempdir().unwrap();
    let first = Process::start(storage.path(), "{}", WITHIN_SCRAPE);
    first.aggregate(1, 1);

    let path = first.component.setup.data_path().join(FILE_NAME);
    std::fs::File::options().append(true).open(path).unwrap().write_all(&[7; 11]).unwrap();
    Process::start(storage.path(), "m1", WITHIN_SCRAPE).aggregate(1, 2);

    assert_eq!(ended_by_next_process(storage.path()), ["m0", "m1"]);
}

#[tokio::test]
async fn new_receivers_are_stored_before_they_get_results() {
    let storage = tempfile::tempdir().unwrap();
    let mut crashed = Process::start(storage.path(), "{}", WITHIN_SCRAPE);
    crashed.aggregate(1, 1);

    let body = format!("rule {{\nmatch = `{{}}`\n{WITHIN_SCRAPE}\noutputs = [\"max\"]\n}}");
    crashed.component.update(arguments(&MetricsReceiver::new("other"), &body).unwrap()).await.unwrap();

    let (destinations, _) = gauge_journal::read(crashed.component.shared.journal.path()).unwrap();
    assert_eq!(destinations.next, ["other"]);
}

/// Scrapes once at `time`, and returns whether its window of one hour is written.
fn writes_first_window(process: &Process, time: i64) -> bool {
    let slot = Some(Slot { start: time, interval: 1000, ..Slot::default() });
    process.input.consume(Batch { slot, ..samples_of_target(1, time, 1.0, 1) });

    let due = (time / 3_600_000 + 1) * 3_600_000 + 1000;
    process.component.shared.aggregator.lock().tick(due);
    process.component.partitions.write(due);

    process.queue.batches().iter().flat_map(Batch::iter).any(|(.., value)| !is_stale(value))
}

#[tokio::test]
async fn window_that_a_crash_has_interrupted_is_omitted() {
    const HOURLY: &str = "without = [\"instance\"]\ninterval = \"1h\"";

    let storage = tempfile::tempdir().unwrap();
    let mut crashed = Process::start(storage.path(), "{}", HOURLY);
    crashed.component.run_marker.set();

    let directory = crashed.component.setup.data_path();
    testkit::until("the marker exists", || RunMarker::open(directory).was_left_behind()).await;
    assert!(writes_first_window(&crashed, shared::now_ms(&crashed.component.shared.clock)));

    let before_restart = shared::now_ms(&crashed.component.shared.clock);
    drop(crashed);

    let mut restarted = Process::start(storage.path(), "{}", HOURLY);
    assert!(!writes_first_window(&restarted, before_restart));

    restarted.component.save().await;
    assert!(!Process::start(storage.path(), "{}", HOURLY).component.run_marker.was_left_behind());
}
