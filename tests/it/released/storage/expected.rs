//! Compares what a restored collector delivers with the `.received` file of its archive.

use super::received::ReceivedData;
use super::restored::RestoredCollector;
use crate::released::fixture;

/// Asserts that the receiver gets each item of the archive's `.received` file once, and no other item.
pub async fn assert_listed_items_arrive(collector: RestoredCollector) {
    assert_listing_matches(collector, ReceivedData::listing).await;
}

/// Asserts that the receiver gets each series of the archive's `.received` file, and no other series.
///
/// It applies to series that are scraped during the test, whose samples no file can list.
pub async fn assert_listed_series_arrive(collector: RestoredCollector) {
    assert_listing_matches(collector, ReceivedData::series_listing).await;
}

async fn assert_listing_matches(mut collector: RestoredCollector, list: fn(&ReceivedData) -> Vec<String>) {
    let file = format!("{}.received", collector.archive_name());
    let text = std::fs::read_to_string(fixture(&file)).unwrap();
    let expected: Vec<String> = text.lines().map(str::to_owned).collect();
    assert!(!expected.is_empty(), "{file} is empty");

    collector.receive_until(|data| list(data).len() >= expected.len()).await;
    let received = list(&collector.stop().await);

    let missing = subtract(&expected, &received);
    let unexpected = subtract(&received, &expected);
    assert!(
        missing.is_empty() && unexpected.is_empty(),
        "{file}: missing items: {missing:#?}\nunexpected or repeated items: {unexpected:#?}"
    );
}

/// Returns `items` without one occurrence of each element of `removed`.
fn subtract<'a>(items: &'a [String], removed: &[String]) -> Vec<&'a String> {
    let mut remaining: Vec<&String> = items.iter().collect();
    for item in removed {
        if let Some(index) = remaining.iter().position(|candidate| *candidate == item) {
            remaining.remove(index);
        }
    }
    remaining
}
