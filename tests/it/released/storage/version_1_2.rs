//! The stored formats that are new in version 1.2.0.

use std::io::Read as _;

use flate2::read::GzDecoder;
use loadtest::fleet::recording::Recording;
use serde_json::Value;

use super::dead_letters;
use super::expected::assert_listed_items_arrive;
use super::restored::RestoredCollector;
use crate::released::fixture;

/// The archive holds 20 scrapes and 25 log lines that a receiver rejected.
#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_are_replayed() {
    const ARCHIVE: &str = "7764f828-dead-letters";

    let directory = dead_letters::extract(ARCHIVE).await;
    let collector = RestoredCollector::start_in(directory, ARCHIVE, &[]).await;
    collector.replay_dead_letters().await;

    assert_listed_items_arrive(collector).await;
}

/// The recording has a job with an excerpt of its page, and one with a built-in page.
#[test]
fn fleet_recording_is_read_whole() {
    let decode = |compressed: &[u8]| -> Value {
        let mut json = String::new();
        GzDecoder::new(compressed).read_to_string(&mut json).unwrap();
        serde_json::from_str(&json).unwrap()
    };
    let file = fixture("7764f828-fleet.json.gz");

    let recording = Recording::read(&file).unwrap();

    assert_eq!(recording.targets(), 4);
    assert_eq!(decode(&recording.encode().unwrap()), decode(&std::fs::read(file).unwrap()));
}
