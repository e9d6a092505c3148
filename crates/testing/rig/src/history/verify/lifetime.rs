//! Verifies the ends of a stream: scrapes begin when the target is added, continue until it is removed or
//! the run ends, and are then followed by staleness markers.

use std::collections::HashSet;

use loadtest::loss_model::TAKEOVER_MS;

use super::{Deliveries, Deviation, Stream, ViolationKind};
use crate::history::allowance::{self, MissedSlot};
use crate::history::{History, TimeRange};

pub(super) fn check(history: &History, stream: Stream, deliveries: &Deliveries<'_>) -> Vec<Deviation> {
    let (target, replica) = stream;
    let deviation = |kind, at_ms, detail: &str, allowance| Deviation {
        kind,
        stream: (target, Some(replica)),
        at_ms,
        detail: detail.to_owned(),
        allowance,
    };

    let missed = unserved_slots(history, target).into_iter().map(|slot| {
        let allowance = allowance::missed_slot(history, &slot);
        deviation(ViolationKind::MissedScrape, slot.at_ms, "listed, but not scraped", allowance)
    });
    let mut deviations: Vec<Deviation> = missed.collect();

    let last = deliveries.values().rfind(|delivery| delivery.samples > 0);
    let last_ms = last.map(|delivery| delivery.first.timestamp_ms);

    let Some(&removed_ms) = history.removed_ms.get(&target) else {
        if last_ms.is_none_or(|last_ms| last_ms < history.end_ms) {
            let at_ms = last_ms.unwrap_or(history.start_ms);
            let detail = "no later scrape arrived before the timeout";
            deviations.push(deviation(ViolationKind::MissedScrape, at_ms, detail, None));
        }
        return deviations;
    };
    let Some(last_ms) = last_ms else { return deviations };

    // A series that has ended twice does not make up for one that has not ended.
    let markers = deliveries.range(last_ms..).flat_map(|(_, delivery)| &delivery.marked_series);
    let ended: HashSet<_> = markers.collect();
    let open = last.map_or(0, |last| last.samples).saturating_sub(ended.len());

    if open > 0 {
        let pending = TimeRange::new(last_ms, history.markers_due_ms(removed_ms));
        let allowance = allowance::missing_marker(history, target, pending);
        let detail = format!("removed, but {open} series have no staleness marker");
        deviations.push(deviation(ViolationKind::StalenessMarker, removed_ms, &detail, allowance));
    }
    deviations
}

/// Returns the slots between a target's addition and its first scrape, and between its last scrape and its
/// removal. They come from the target's log, because a lost scrape is reported separately.
fn unserved_slots(history: &History, target: usize) -> Vec<MissedSlot<'_>> {
    let interval = history.interval_ms;
    let due_ms = history.added_ms.get(&target).map(|at_ms| history.discovered_ms(*at_ms) + TAKEOVER_MS);
    let removed_ms = history.removed_ms.get(&target).copied();
    let served = &history.scrapes[target];
    let mut slots = Vec::new();

    if let Some((due_ms, first_ms)) = due_ms.zip(served.first().map(|first| first.at_ms).or(removed_ms)) {
        let after = served.first().map(|first| first.client.as_str());
        let times = (1..=(first_ms - due_ms) / interval).map(|slot| first_ms - slot * interval);
        slots.extend(times.map(|at_ms| MissedSlot { target, at_ms, before: None, after }));
    }

    if let Some((removed_ms, last)) = removed_ms.zip(served.last()) {
        // The removal cancels a scrape that has just begun.
        let idle_ms = removed_ms - history.latency_near(removed_ms) - interval / 10 - last.at_ms;
        let before = Some(last.client.as_str());
        let times = (1..=idle_ms / interval).map(|slot| last.at_ms + slot * interval);
        slots.extend(times.map(|at_ms| MissedSlot { target, at_ms, before, after: None }));
    }
    slots
}
