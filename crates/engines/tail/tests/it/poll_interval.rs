//! Tests the delay between rounds.

use std::time::{Duration, Instant};

use model::Labels;
use tail::{Options, TailedFiles, Target};

use crate::support::{MockSink, NoopObserver};

#[test]
fn poll_delay_is_independent_of_the_number_of_growing_files() {
    for count in [1, 50, 200] {
        let dir = tempfile::tempdir().unwrap();
        let target = |number| {
            let path = dir.path().join(format!("{number}.log"));
            std::fs::write(&path, "a line\n").unwrap();
            Target { path: path.to_str().unwrap().into(), labels: Labels::empty() }
        };
        let (sink, now) = (MockSink::default(), Instant::now());
        let mut files = TailedFiles::open(&dir.path().join("data"), Options::default()).unwrap();
        files.follow((0..count).map(target), now);
        let delay = files.poll_round(now, &sink, &mut NoopObserver);
        assert_eq!((delay, sink.lines().len()), (Duration::from_millis(250), count));
        assert_eq!(
            files.poll_round(now + delay, &sink, &mut NoopObserver),
            Duration::from_millis(250),
            "no file has grown"
        );
    }
}
