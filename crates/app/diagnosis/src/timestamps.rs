//! Detects samples whose exposed timestamp is too old for an instant query.

use std::time::Duration;

use node_state::NodeState;
use scrape::{JobInspector, Target};

use crate::{response, series};

/// The default lookback of an instant query.
const LOOKBACK: Duration = Duration::from_secs(300);
/// Smaller timestamps are in seconds, as in OpenMetrics. In milliseconds, they would be before 1974.
const MIN_MILLISECONDS: f64 = 1e11;

/// Whether a writer has received samples of the target with their own timestamps.
pub(super) fn are_exposed(this_node: &NodeState, target: &Target) -> bool {
    this_node.writers.writers().values().any(|writer| {
        let layouts = writer.snapshot().layouts;
        layouts.iter().any(|sent| {
            sent.has_timestamps && sent.slot.is_some_and(|slot| slot.target == target.slot_target())
        })
    })
}

/// Requests the target, and returns a note if the newest sample of `metric` is older than the lookback.
pub(super) async fn describe_age(target: &Target, inspector: &JobInspector, metric: &str) -> Option<String> {
    let _permit = response::acquire_permit().await.ok()?;
    let excerpt = inspector.response(target, response::MAX_BYTES).await.ok()?;

    // The last line of a truncated response may end within its timestamp.
    let body = String::from_utf8_lossy(&excerpt.body);
    let (lines, _) = body.rsplit_once('\n')?;
    let newest = newest_timestamp(lines, metric)?;

    let age =
        Duration::from_millis(jiff::Timestamp::now().as_millisecond().checked_sub(newest)?.try_into().ok()?);
    (age > LOOKBACK).then(|| {
        format!(
            "Its timestamp is {} min old, so an instant query does not find it. Correct the timestamp at the target, \
             or set honor_timestamps = false.",
            age.as_secs() / 60
        )
    })
}

/// Returns the time in milliseconds, or `None` if the metric is absent or has a sample without a timestamp.
fn newest_timestamp(page: &str, metric: &str) -> Option<i64> {
    let mut newest = None;

    for line in page.lines() {
        let Some(end) = line.find(['{', ' ']).filter(|end| series::is_of_metric(metric, &line[..*end]))
        else {
            continue;
        };

        let sample = line.rsplit_once(" # {").map_or(line, |(sample, _exemplar)| sample);
        let fields = sample.rsplit_once('}').map_or(sample.get(end..)?, |(_, fields)| fields);
        let time: f64 = fields.split_whitespace().nth(1)?.parse().ok()?;
        let milliseconds = if time < MIN_MILLISECONDS { time * 1000.0 } else { time };
        newest = newest.max(Some(milliseconds as i64));
    }
    newest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_timestamp_is_read_in_both_text_formats() {
        let page =
            "# TYPE a gauge\na{x=\"} 1\"} 1 1700000000000\na 2 1700000001.5 # {id=\"1\"} 1\nab 1 9\nb 1";

        assert_eq!(newest_timestamp(page, "a"), Some(1_700_000_001_500));
        assert_eq!(newest_timestamp(page, "b"), None);
        assert_eq!(newest_timestamp(page, "c"), None);
    }
}
