//! Verifies the age of each target's newest stored sample, which is what an alert sees.

use std::collections::BTreeMap;

use loadtest::loss_model::TAKEOVER_MS;
use loadtest::targets::Targets;

use super::allowance;
use super::verify::{Violation, ViolationKind};
use super::{History, Metric, Outcome, TimeRange};

/// The age that is allowed beyond one scrape, a batch deadline and a backoff: a takeover and a margin.
const DELIVERY_MS: i64 = TAKEOVER_MS + 2_500;
/// The additional time that the cluster may need to work around an impaired node.
const IMPAIRMENT_MS: i64 = 10_000;

/// Returns a violation for each time that a target was stale for longer than the events allow.
pub fn late_samples(history: &History) -> Vec<Violation> {
    let mut newest = BTreeMap::new();
    let mut violations = Vec::new();

    for write in &history.writes {
        if write.metric != Metric::Up || !matches!(write.outcome, Outcome::Stored | Outcome::Deduplicated) {
            continue;
        }

        if history.is_removed(write.target, write.arrival_ms) {
            continue;
        }

        let newest_ms = newest.entry((write.target, write.replica)).or_insert(write.timestamp_ms);
        let stale = TimeRange::new(*newest_ms, write.arrival_ms);
        *newest_ms = write.timestamp_ms.max(*newest_ms);

        if stale.to_ms > deadline_ms(history, stale) && allowance::freeze(history, stale.to_ms).is_none() {
            let target = Targets::instance(write.target);
            violations.push(Violation {
                kind: ViolationKind::LateSample,
                at_ms: stale.to_ms - history.start_ms,
                message: format!(
                    "{target}: the newest sample was from {}",
                    history.format_time(stale.from_ms)
                ),
            });
        }
    }
    violations
}

/// Returns when the sample was due that ended the period `stale`.
fn deadline_ms(history: &History, stale: TimeRange) -> i64 {
    let outages = history.outages.iter().filter(|outage| outage.from_ms < stale.to_ms);
    let deliverable_ms =
        outages.map(|outage| outage.to_ms + history.settings.replay_ms).fold(stale.from_ms, i64::max);
    let mut deadline_ms = deliverable_ms + history.interval_ms + history.latency_ms + DELIVERY_MS;
    deadline_ms += history.settings.batch_deadline_ms + history.settings.max_backoff_ms;

    let impairments = [&history.partitions, &history.suspensions, &history.denials];
    let impairments = impairments.into_iter().flatten().map(|impaired| impaired.span);
    let is_impaired = impairments.clone().any(|span| span.overlaps(stale));
    if is_impaired {
        deadline_ms += IMPAIRMENT_MS;
    }

    // A target waits once for all nodes that were lost while they may have had a backlog.
    let wait_ms = history.settings.backlog_wait_ms;
    // A suspended node still has its last samples, which its targets' next ones must not overtake.
    let suspensions = history.suspensions.iter().map(|node| node.span).filter(|span| span.overlaps(stale));
    deadline_ms += suspensions.map(|span| span.to_ms - span.from_ms).sum::<i64>().min(wait_ms);

    let recent = TimeRange::new(stale.from_ms - wait_ms - history.settings.detection_ms, stale.to_ms);
    let incidents = history.outages.iter().copied().chain(impairments);
    let first_incident_ms = incidents.map(|span| span.from_ms).min().unwrap_or(i64::MAX);

    let mut kills = history.kills.iter().filter(|kill| kill.span.overlaps(recent));
    deadline_ms += history.settings.detection_ms * kills.clone().count() as i64;

    // A missed scrape costs a whole interval, which the time for a takeover covers only if it is short.
    if history.interval_ms > TAKEOVER_MS {
        let causes = kills.clone().count() + usize::from(is_impaired);
        deadline_ms += history.interval_ms * causes as i64;
    }

    if kills.any(|kill| kill.span.to_ms > first_incident_ms) {
        deadline_ms += wait_ms;
    }

    deadline_ms + history.waited_ms(stale, |_| false)
}
