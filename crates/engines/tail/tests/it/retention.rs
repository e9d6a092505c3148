//! Tests how long the position of a deleted file is kept.

use std::time::{Duration, Instant};

use model::Labels;
use tail::{Options, Positions, TailedFiles, Target};

use crate::support::{MockSink, NoopObserver};

#[test]
fn position_of_a_deleted_file_is_removed_soon_after_the_retention() {
    let (day, minute) = (Duration::from_secs(24 * 3600), Duration::from_secs(60));
    let short = Options { position_retention: minute, ..Options::default() };

    for (options, retention) in [(Options::default(), day), (short, minute)] {
        let dir = tempfile::tempdir().unwrap();
        let (log, data) = (dir.path().join("app.log"), dir.path().join("data"));
        let is_stored =
            || Positions::open(&data).unwrap().iter().any(|(_, entry)| entry.key.contains("app.log"));
        std::fs::write(&log, "a line\n").unwrap();

        let mut files = TailedFiles::open(&data, options).unwrap();
        let (sink, start) = (MockSink::default(), Instant::now());
        files.follow([Target { path: log.to_str().unwrap().into(), labels: Labels::empty() }], start);
        files.poll_round(start, &sink, &mut NoopObserver);
        sink.acknowledge();

        std::fs::remove_file(&log).unwrap();
        files.follow([], start);
        for percent in 1..=125 {
            assert!(percent > 100 || is_stored(), "removed after {percent}% of {retention:?}");
            files.poll_round(start + retention * percent / 100, &sink, &mut NoopObserver);
        }
        assert!(!is_stored(), "{retention:?}");
    }
}
