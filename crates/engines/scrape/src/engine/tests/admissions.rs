//! The admitted series of targets whose next owner gets no handover, or an incomplete one.

use super::ownership::slot;
use super::*;

/// A node whose target responds with the current `body`.
struct Node {
    harness: Harness,
    body: Arc<Mutex<String>>,
}

impl Node {
    fn new(series_limit: usize, new_series_per_hour_limit: usize) -> Self {
        let mut config = Config { ownership: Ownership::Assigned, ..config() };
        config.rules.series_limit = series_limit;
        config.rules.new_series_per_hour_limit = new_series_per_hour_limit;

        Self::with_config(config)
    }

    fn with_config(config: Config) -> Self {
        let body = Arc::new(Mutex::new(String::new()));
        let served = body.clone();
        let harness = Harness::new(config, move |_| respond(&served.lock()));
        harness.engine.set_targets(vec![target("t")]);

        Self { harness, body }
    }

    /// Acquires the target at this time since the epoch.
    fn acquire(&self, seconds: i64, state: Option<Bytes>) {
        self.harness.clock.offset.store(1000 * seconds, Ordering::Relaxed);
        self.harness.engine.own(key("t"), slot(seconds), state);
    }

    fn restore(&self, records: Vec<AdmissionRecord>) {
        for record in records {
            self.harness.engine.admissions().restore(record.key, &record.state).unwrap();
        }
    }

    /// Removes the job, while `other` has a target with the same labels.
    async fn remove_beside(&self, other: &Self) {
        *self.harness.slots.continuing.lock() = other.harness.engine.targets().to_vec();
        self.harness.engine.stop(StopReason::Removed).await;
    }

    fn records(&self) -> Vec<AdmissionRecord> {
        self.harness.engine.admissions().records()
    }

    /// Scrapes these metrics once, and returns the sorted names of those that get a sample.
    async fn scrape(&self, metrics: &str) -> String {
        *self.body.lock() = metrics.split(' ').map(|name| format!("{name} 1\n")).collect();
        tokio::time::sleep(Duration::from_secs(10)).await;

        let samples = self.harness.take_samples();
        let live = samples.iter().filter(|line| !line.ends_with("stale"));
        let mut names: Vec<&str> = live.filter_map(|line| line.split(' ').next()).collect();
        names.retain(|name| *name != "up");
        names.sort_unstable();
        names.join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn records_keep_the_series_and_the_hourly_count() {
    let crashed = Node::new(0, 2);
    crashed.acquire(0, None);
    assert_eq!(crashed.scrape("a").await, "a");
    assert_eq!(crashed.scrape("a b").await, "a b");

    let next = Node::new(0, 2);
    next.restore(crashed.records());
    next.acquire(20, None);
    assert_eq!(next.scrape("x y z a b").await, "a b x");
}

#[tokio::test(start_paused = true)]
async fn series_that_do_not_fit_into_the_handover_wait_for_the_next_owner() {
    let names: Vec<String> = (10..60).map(|number| format!("m{number}")).collect();
    let admitted = names.join(" ");

    let previous = Node::new(50, 0);
    previous.acquire(0, None);
    previous.scrape(&admitted).await;

    let state = previous.harness.engine.release(key("t"), 200).await.state;
    let store = previous.harness.engine.admissions();
    assert!(state.is_some());
    assert_eq!(store.waiting_keys(), [key("t")]);

    let next = Node::new(50, 0);
    next.restore(store.waiting_records(|_| true));
    next.acquire(10, state);
    assert_eq!(next.scrape(&format!("x y {admitted}")).await, admitted);
}

#[tokio::test(start_paused = true)]
async fn late_records_replace_only_the_series_that_were_admitted_without_them() {
    let crashed = Node::new(2, 0);
    crashed.acquire(0, None);
    crashed.scrape("a b").await;
    let records = crashed.records();

    let next = Node::new(2, 0);
    next.acquire(10, None);
    assert_eq!(next.scrape("x y a b").await, "x y");

    next.restore(records.clone());
    assert_eq!(next.scrape("x y a b").await, "a b");

    // The same records are outdated once the target has continued from them.
    assert_eq!(next.scrape("a b").await, "a b");
    assert_eq!(next.scrape("a c").await, "a c");
    next.restore(records);
    assert_eq!(next.scrape("b a c").await, "a c");
}

#[tokio::test(start_paused = true)]
async fn records_do_not_replace_series_that_have_been_admitted_for_an_hour() {
    let returning = Node::new(2, 0);
    returning.acquire(0, None);
    returning.scrape("a b").await;

    let owner = Node::new(2, 0);
    owner.acquire(10, None);
    assert_eq!(owner.scrape("x y").await, "x y");

    tokio::time::sleep(Duration::from_secs(3600)).await;
    owner.harness.take_samples();

    owner.restore(returning.records());
    assert_eq!(owner.scrape("a b x y").await, "x y");
}

#[tokio::test(start_paused = true)]
async fn removed_target_has_no_record() {
    let node = Node::new(2, 0);
    node.acquire(0, None);
    node.scrape("a").await;
    assert_eq!(node.records().len(), 1);

    node.harness.engine.set_targets(Vec::new());
    node.scrape("a").await;
    assert!(node.harness.engine.admissions().is_empty());
}

#[tokio::test(start_paused = true)]
async fn target_that_moves_during_its_fetch_leaves_its_series_for_the_next_owner() {
    let crashed = Node::new(2, 0);
    crashed.acquire(0, None);
    crashed.scrape("a").await;

    let node = Node::new(2, 0);
    *node.harness.slots.fetch_time.lock() = Some(Duration::from_secs(2));
    node.restore(crashed.records());
    node.acquire(10, None);

    // The first scrape starts after 2.5 s.
    node.harness.advance_to(3.0).await;
    node.harness.engine.disown(key("t"));
    node.harness.advance_to(9.0).await;

    let store = node.harness.engine.admissions();
    assert!(store.active_keys().is_empty());
    assert_eq!(store.waiting_keys(), [key("t")]);
}

/// Returns the configuration of a job without clustering that admits two series from this path.
fn limited_at(path: &str) -> Config {
    let mut config = Config { metrics_path: path.to_owned(), ..config() };
    config.rules.series_limit = 2;
    config
}

#[tokio::test(start_paused = true)]
async fn target_keeps_its_series_when_a_reload_changes_its_key() {
    let node = Node::with_config(limited_at("/old"));
    assert_eq!(node.scrape("a b").await, "a b");

    node.harness.engine.reload(limited_at("/new"), None).unwrap();
    assert_eq!(node.scrape("x y a b").await, "a b");
}

#[tokio::test(start_paused = true)]
async fn job_that_replaces_another_keeps_its_series() {
    for path in ["/old", "/new"] {
        let removed = Node::with_config(limited_at("/old"));
        assert_eq!(removed.scrape("a b").await, "a b");

        let successor = Node::with_config(limited_at(path));
        removed.remove_beside(&successor).await;
        assert_eq!(successor.scrape("x y a b").await, "a b", "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn removed_job_displaces_only_the_series_of_the_same_url() {
    for (path, expected) in [("/old", "a b"), ("/other", "x y")] {
        let removed = Node::with_config(limited_at("/old"));
        assert_eq!(removed.scrape("a b").await, "a b");

        // Each clock starts at the epoch, but this job must have the later admissions.
        let other = Node::with_config(limited_at(path));
        other.harness.clock.offset.store(10_000, Ordering::Relaxed);
        assert_eq!(other.scrape("x y a b").await, "x y");

        removed.remove_beside(&other).await;
        assert_eq!(other.scrape("x y a b").await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn series_of_a_predecessor_apply_only_to_a_target_without_its_own() {
    let predecessor = Node::new(2, 0);
    predecessor.acquire(0, None);
    predecessor.scrape("a b").await;

    let id = predecessor.harness.engine.targets()[0].id.0;
    let state = predecessor.harness.engine.admissions().predecessor_record(id).unwrap();
    let inherited = vec![AdmissionRecord { key: key("t"), state }];

    let crashed = Node::new(2, 0);
    crashed.acquire(10, None);
    crashed.scrape("x y").await;

    for (own, expected) in [(Vec::new(), "a b"), (crashed.records(), "x y")] {
        let next = Node::new(2, 0);
        next.restore(own);
        next.restore(inherited.clone());

        next.acquire(20, None);
        assert_eq!(next.scrape("z a b x y").await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn predecessor_is_requested_for_each_target_without_state() {
    let joining: Labels = [("__address__", "t"), ("instance", "joining")].into_iter().collect();
    let request_for = |labels: &Labels| {
        let target = Target::new(labels, &config()).unwrap();
        StatelessTarget { source: target.source(), id: target.id.0, has_series_limit: true }
    };

    let previous = Node::new(2, 0);
    previous.acquire(0, None);
    previous.scrape("a b").await;
    let state = previous.harness.engine.release(key("t"), usize::MAX >> 1).await.state;

    // A target joins the key either before or after the handover, which has only the other target.
    for joins_first in [true, false] {
        let next = Node::new(2, 0);
        if !joins_first {
            next.acquire(20, state.clone());
            next.scrape("a b").await;
        }

        next.harness.engine.set_targets(vec![target("t"), joining.clone()]);
        if joins_first {
            next.acquire(20, state.clone());
        }
        next.scrape("a b").await;

        assert_eq!(*next.harness.slots.successors.lock(), [request_for(&joining)], "{joins_first}");
    }
    assert_eq!(*previous.harness.slots.successors.lock(), [request_for(&target("t"))]);
}
