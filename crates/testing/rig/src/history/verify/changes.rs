//! Verifies the staleness markers of the changing series. A series gets one marker, with the timestamp of the
//! first scrape that lacks it, on whichever node that scrape runs.

use loadtest::targets::Scrape;

use super::{Deliveries, Delivery, Deviation, ViolationKind};
use crate::history::{History, TimeRange, WrittenSample, allowance};

/// A series that has had a sample and no marker since.
#[derive(Clone, Copy)]
struct OpenSeries<'a> {
    sample: &'a WrittenSample,
    scraper: Option<&'a str>,
}

/// `lost` are the target's scrapes that did not arrive completely. They are reported separately, and would
/// have had markers and series of their own.
pub(super) fn check(history: &History, deliveries: &Deliveries<'_>, lost: &[&Scrape]) -> Vec<Deviation> {
    let mut deviations = Vec::new();
    let mut open: Option<OpenSeries<'_>> = None;
    let mut previous_ms = i64::MIN;

    for (&timestamp_ms, delivery) in deliveries {
        let since_previous = TimeRange::new(previous_ms, timestamp_ms + history.interval_ms / 2);
        let has_loss = lost.iter().any(|scrape| since_previous.contains(scrape.at_ms));

        if !has_loss && timestamp_ms < history.end_ms {
            deviations.extend(false_markers(history, delivery, open));
            deviations.extend(open.and_then(|open| missing_marker(history, delivery, open)));
        }

        open = match delivery.changing_sample {
            Some(sample) => {
                previous_ms = timestamp_ms;
                Some(OpenSeries { sample, scraper: delivery.scraper() })
            }
            None => open.filter(|open| !ends(delivery, *open)),
        };
    }

    deviations.extend(open.and_then(|open| missing_final_marker(history, open, lost)));
    deviations
}

fn ends(delivery: &Delivery<'_>, open: OpenSeries<'_>) -> bool {
    delivery.changing_markers.iter().any(|marker| marker.series == open.sample.series)
}

/// Finds markers for a series that continues, or that the previous scrape did not have.
fn false_markers(history: &History, delivery: &Delivery<'_>, open: Option<OpenSeries<'_>>) -> Vec<Deviation> {
    let is_false = |marker: &&&WrittenSample| {
        // Several nodes can end a removed target, each with the series that it knows.
        let is_removed = history.is_removed(marker.target, marker.arrival_ms) && delivery.samples == 0;
        let is_replaced = delivery.changing_sample.is_some()
            && open.is_some_and(|open| open.sample.series == marker.series);

        !is_removed && !is_replaced
    };

    let deviation = |marker: &&WrittenSample| {
        let detail =
            format!("a changing series that did not end here is marked stale, sent by {}", marker.sender);
        let allowance = allowance::second_owner(history, marker.timestamp_ms);
        Deviation::from_write(marker, ViolationKind::StalenessMarker, detail, allowance)
    };
    delivery.changing_markers.iter().filter(is_false).map(deviation).collect()
}

/// Finds a series that a scrape has replaced without a marker.
fn missing_marker(history: &History, delivery: &Delivery<'_>, open: OpenSeries<'_>) -> Option<Deviation> {
    let successor = delivery.changing_sample?;
    if successor.series == open.sample.series || ends(delivery, open) {
        return None;
    }

    let between = TimeRange::new(open.sample.timestamp_ms, successor.timestamp_ms);
    let scrapers = [open.scraper, delivery.scraper()];

    // A node need not send every sample of a backlog that the receiver rejects.
    let rejection = allowance::out_of_order(history, successor.timestamp_ms, successor.arrival_ms)
        .filter(|_| delivery.is_rejected);
    let allowance = allowance::lost_series_list(history, successor.target, between, scrapers).or(rejection);

    let [before, after] = scrapers.map(|node| node.unwrap_or("an unknown node"));
    let detail =
        format!("a series ended between the scrapes of {before} and {after}, and has no staleness marker");
    Some(Deviation::from_write(successor, ViolationKind::StalenessMarker, detail, allowance))
}

/// Finds a series that has outlived its target.
fn missing_final_marker(history: &History, open: OpenSeries<'_>, lost: &[&Scrape]) -> Option<Deviation> {
    let WrittenSample { target, timestamp_ms, .. } = *open.sample;
    let removed_ms = *history.removed_ms.get(&target)?;

    // A scrape that the removal has canceled does not change the series.
    let had_marker = |scrape: &&Scrape| {
        scrape.at_ms >= timestamp_ms && scrape.at_ms + history.latency_near(scrape.at_ms) < removed_ms
    };
    if lost.iter().any(had_marker) {
        return None;
    }

    let pending = TimeRange::new(timestamp_ms, history.markers_due_ms(removed_ms));
    let allowance = allowance::missing_marker(history, target, pending);
    let detail = "removed, but the changing series has no staleness marker".to_owned();

    // At this time, it is reported together with the other series of the target.
    let deviation = Deviation::from_write(open.sample, ViolationKind::StalenessMarker, detail, allowance);
    Some(Deviation { at_ms: removed_ms, ..deviation })
}
