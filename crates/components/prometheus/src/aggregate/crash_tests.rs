//! Tests of what a process concludes from the files of a crashed one.

use std::path::Path;

use component::{Component as _, MetricsReceiver, Services, Setup};
use model::flow::Consume as _;
use model::stale::is_stale;
use model::{Batch, Slot};
use testkit::MockQueue;

use super::tests::{arguments, samples_of_target};
use super::{Aggregate, shared};

const HOURLY: &str = "without = [\"instance\"]\ninterval = \"1h\"";

/// A component that never ticks by itself.
struct Process {
    component: Aggregate,
    input: MetricsReceiver,
    queue: MockQueue,
}

impl Process {
    fn start(storage: &Path, selector: &str) -> Self {
        let queue = MockQueue::default();
        let to = MetricsReceiver::new("to");
        to.fill(queue.clone());

        let body = format!(
            "delay = \"1s\"\nrule {{\nmatch = `{selector}`\n{HOURLY}\noutputs = [\"max\"]\n\
             keep_metric_names = true\n}}"
        );
        let setup = Setup::detached("prometheus.aggregate.x", storage, Services::default());
        let (component, exports) = Aggregate::build(arguments(&to, &body).unwrap(), &setup).unwrap();

        Self { component, input: exports.receiver, queue }
    }

    /// Ends the process after its first tick has reached the disk.
    async fn crash(mut self) {
        self.component.tick();
        self.component.run_marker.wait().await;
    }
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
    let storage = tempfile::tempdir().unwrap();
    let crashed = Process::start(storage.path(), "{}");
    assert!(writes_first_window(&crashed, shared::now_ms(&crashed.component.shared.clock)));

    let before_restart = shared::now_ms(&crashed.component.shared.clock);
    crashed.crash().await;

    let mut restarted = Process::start(storage.path(), "{}");
    assert!(!writes_first_window(&restarted, before_restart));

    restarted.component.save().await;
    assert!(Process::start(storage.path(), "{}").component.run_marker.coverage().is_none());
}

#[tokio::test]
async fn replaced_gauges_get_markers_only_if_the_crashed_process_had_other_rules() {
    for (selector, expected) in [("{}", 0), ("other", 1)] {
        let storage = tempfile::tempdir().unwrap();
        Process::start(storage.path(), selector).crash().await;

        let restarted = Process::start(storage.path(), "{}");
        writes_first_window(&restarted, shared::now_ms(&restarted.component.shared.clock));

        let batches = restarted.queue.batches();
        let markers = batches.iter().flat_map(Batch::iter).filter(|(.., value)| is_stale(*value));
        assert_eq!(markers.count(), expected, "{selector}");
    }
}

#[tokio::test]
async fn corrupt_gauge_file_of_an_earlier_release_is_deleted() {
    let storage = tempfile::tempdir().unwrap();
    let directory = Process::start(storage.path(), "{}").component.setup.data_path().to_owned();
    let path = directory.join("aggregate.gauges");
    std::fs::create_dir_all(directory).unwrap();
    std::fs::write(&path, [0xff; 20]).unwrap();

    let restarted = Process::start(storage.path(), "{}");

    assert!(writes_first_window(&restarted, shared::now_ms(&restarted.component.shared.clock)));
    assert!(!path.exists());
}
