//! Tests of the files and limits of a dead-letter queue.

use std::ops::Range;
use std::sync::Arc;

use super::file::{DIRECTORY, MAX_AGE};
use super::letter::{Note, now_millis};
use super::*;
use crate::budget::Quota;
use crate::config::{BufferConfig, Config, DiskConfig, QueueConfig, WhenFull};
use crate::files;
use crate::testing::Rows;

const QUOTA_BYTES: u64 = 1 << 20;

struct Fixture {
    directory: tempfile::TempDir,
    quota: Arc<Quota>,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { quota: Quota::new(directory.path(), Some(QUOTA_BYTES)).unwrap(), directory }
    }

    /// Returns the store of a new process.
    fn store(&self) -> DeadLetterStore<Rows> {
        let disk = DiskConfig {
            directory: self.directory.path().to_owned(),
            max_bytes: None,
            fsync: crate::SyncPolicy::Never,
        };
        let config = Config {
            name: "test".into(),
            url: "http://localhost".into(),
            queue: QueueConfig::default(),
            buffer: BufferConfig { disk: Some(disk), ..BufferConfig::default() },
            when_full: WhenFull::DropOldest,
        };
        DeadLetterStore::new(&config, Arc::downgrade(&self.quota))
    }

    fn bytes_on_disk(&self) -> u64 {
        let paths = files::list(&self.directory.path().join(DIRECTORY)).unwrap();
        paths.iter().map(|path| path.metadata().unwrap().len()).sum()
    }
}

/// Returns a letter of one row for each of `times`.
fn letters(times: Range<i64>) -> Vec<Letter<Rows>> {
    let note = Note { time: now_millis(), sources: [("app".to_owned(), 1)].into(), ..Note::default() };
    times.map(|time| Letter { note: note.clone(), payload: Rows { source: 1, time, rows: 1 } }).collect()
}

/// Removes all letters, and returns the times of their payloads.
async fn take_all(store: &DeadLetterStore<Rows>) -> Vec<i64> {
    let mut times = Vec::new();
    for file in store.seal().await.unwrap() {
        let read = store.open(file).await.unwrap().unwrap().read(usize::MAX).unwrap();
        times.extend(read.iter().map(|stored| stored.letter.payload.time));

        store.commit(file, read, Vec::new()).await.unwrap();
        store.finish(file).await.unwrap();
    }
    times
}

#[tokio::test]
async fn restart_keeps_the_letters_that_were_not_replayed() {
    let fixture = Fixture::new();
    let store = fixture.store();
    store.append(letters(0..3)).await;

    let file = store.seal().await.unwrap()[0];
    let first = store.open(file).await.unwrap().unwrap().read(1).unwrap();
    store.commit(file, first, Vec::new()).await.unwrap();
    let on_disk = read_dead_letters(fixture.directory.path()).unwrap();
    assert_eq!(on_disk, (store.state.summary(), store.state.bytes()));

    let restarted = fixture.store();
    restarted.append(letters(3..4)).await;
    assert_eq!(restarted.state.items(), 3);
    assert_eq!(take_all(&restarted).await, [1, 2, 3]);
    assert_eq!(fixture.bytes_on_disk(), 0);
}

#[tokio::test]
async fn size_limit_drops_and_counts_the_oldest_letters() {
    let fixture = Fixture::new();
    let store = fixture.store();
    store.append(letters(0..2000)).await;

    assert!((QUOTA_BYTES / 12..=QUOTA_BYTES / 10).contains(&fixture.bytes_on_disk()));
    let dropped = store.state.dropped(DropReason::Size) as i64;
    assert_eq!(take_all(&store).await, Vec::from_iter(dropped..2000));
}

#[tokio::test]
async fn backlog_takes_the_space_before_its_sources_must_wait() {
    let fixture = Fixture::new();
    let store = fixture.store();
    store.append(letters(0..100)).await;

    let backlog = fixture.quota.open_account(fixture.directory.path(), QUOTA_BYTES / 100 * 85);
    assert!(!backlog.needs_backpressure(0));
    assert_eq!(backlog.limit(), QUOTA_BYTES);

    store.append(letters(100..101)).await;
    assert_eq!((fixture.bytes_on_disk(), store.state.dropped(DropReason::Size)), (0, 101));
}

#[tokio::test]
async fn age_limit_drops_only_old_letters() {
    let fixture = Fixture::new();
    let store = fixture.store();
    let mut all = letters(0..3);
    all[0].note.time -= MAX_AGE.as_millis() as i64 + 1;
    all[1].note.time -= MAX_AGE.as_millis() as i64 / 2;
    store.append(all).await;

    assert_eq!(take_all(&store).await, [1, 2]);
    assert_eq!(store.state.dropped(DropReason::Age), 1);
}

#[tokio::test]
async fn only_recent_letters_of_a_comparison_are_in_the_files_for_automatic_retries() {
    let fixture = Fixture::new();
    let store = fixture.store();

    let mut all = letters(0..4);
    all[1..].iter_mut().for_each(|letter| letter.note.recovery = Recovery::Automatic);
    all[2].note.time -= 2 * 3600 * 1000;
    store.append(all).await;

    for store in [store, fixture.store()] {
        let [file] = store.seal_automatic().await.unwrap()[..] else { panic!("expected one file") };
        let read = store.open(file).await.unwrap().unwrap().read(usize::MAX).unwrap();

        assert_eq!(Vec::from_iter(read.iter().map(|stored| stored.letter.payload.time)), [1, 3]);
    }
}

#[tokio::test]
async fn any_corrupt_byte_costs_one_counted_letter() {
    let fixture = Fixture::new();
    let store = fixture.store();
    store.append(letters(0..1)).await;
    let letter_bytes = fixture.bytes_on_disk() as usize;
    take_all(&store).await;

    for offset in letter_bytes..2 * letter_bytes {
        let store = fixture.store();
        store.append(letters(0..3)).await;

        let path = files::list(&fixture.directory.path().join(DIRECTORY)).unwrap().remove(0);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[offset] ^= 0x10;
        std::fs::write(&path, bytes).unwrap();

        assert_eq!(take_all(&store).await, [0, 2], "byte {offset}");
        assert_eq!(store.state.dropped(DropReason::Disk), 1);
    }
}

#[tokio::test]
async fn store_counts_disk_faults_and_recovers() {
    let fixture = Fixture::new();
    let store = fixture.store();
    store.append(letters(0..2)).await;

    let directory = fixture.directory.path().join(DIRECTORY);
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::write(&directory, "not a directory").unwrap();
    store.append(letters(2..4)).await;

    std::fs::remove_file(&directory).unwrap();
    store.append(letters(4..5)).await;
    assert_eq!(take_all(&store).await, [4]);
    assert_eq!(store.state.dropped(DropReason::Disk), 4);
}

/// Returns the samples of the dead-letter metrics in the text format, without their common prefix.
fn exposed(metrics: &prometheus::Registry) -> Vec<String> {
    let text = prometheus::TextEncoder::new().encode_to_string(&metrics.gather()).unwrap();

    text.lines().filter_map(|line| line.strip_prefix("collector_dead_letter_")).map(str::to_owned).collect()
}

#[tokio::test]
async fn metrics_report_stored_and_dropped_items_while_the_endpoint_exists() {
    const LABELS: &str = r#"component_id="loki.write.default",endpoint="main""#;
    let (queues, metrics) = (DeadLetterRegistry::default(), prometheus::Registry::new());
    queues.register_metrics(&metrics).unwrap();

    let fixture = Fixture::new();
    let store = fixture.store();
    let id = EndpointId { component: "loki.write.default".into(), endpoint: "main".into() };
    queues.register(id, &store.state);

    let mut all = letters(0..3);
    all[0].note.time -= MAX_AGE.as_millis() as i64 + 1;
    store.append(all).await;
    store.seal().await.unwrap();

    let expected = [
        format!("bytes{{{LABELS}}} {}", fixture.bytes_on_disk()),
        format!(r#"dropped_total{{{LABELS},reason="age"}} 1"#),
        format!(r#"dropped_total{{{LABELS},reason="disk"}} 0"#),
        format!(r#"dropped_total{{{LABELS},reason="size"}} 0"#),
        format!("items{{{LABELS}}} 2"),
    ];
    assert_eq!(exposed(&metrics), expected);
    assert_eq!(exposed(&metrics), expected, "a scrape must not add to the counters");

    drop(store);
    assert_eq!(exposed(&metrics), Vec::<String>::new());
}
