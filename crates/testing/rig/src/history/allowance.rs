//! The losses that each event may cause. Anything that no rule here covers is a violation; in particular,
//! joins, leaves, graceful restarts, reloads, outages, slow targets and slow discovery may cost nothing.
//!
//! Every rule starts from an observed event, and every time limit is extended by the observed CPU wait.

use std::ops::Range;

use loadtest::loss_model::{CONSENT_MS, OUTPUT_LAG_MS, RECOVERY_MS, TAKEOVER_MS, UNSYNCED_MS};
use loadtest::targets::Scrape;

use super::{History, ImpairedNode, Kill, Outcome, Stall, TimeRange};
use crate::aggregation::{Periods, Setup};

/// The time from a batch's deadline until it is overdue and the node has published that.
const OVERDUE_MS: i64 = 2_500;
/// Targets may still be moving to a node for this long after it became ready.
const RAMP_UP_MS: i64 = 10_000;
/// A stall of this length within one sampling period can make a node stop scraping, or its peers drop it.
const FREEZE_MS: i64 = 2_500;
/// A killed node counts as a voter for up to this long, although the others have a majority.
const VOTER_REMOVAL_MS: i64 = 9_000;
/// A CPU wait of this length within twice that time can delay partials beyond the output of their window.
const LATE_PARTIALS_MS: i64 = 1_000;
/// The time until a node has applied a discovery update, and its peers know of that.
const UPDATE_LAG_MS: i64 = 1_000;

/// Why a deviation is not a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Allowance {
    /// A scrape was missed between a kill and the takeover, or a series ended in that time without a marker.
    Takeover,
    /// A killed node had not written the scrape to disk yet.
    Unsynced,
    /// The scrape was in the backlog of a killed node whose storage was lost.
    StorageLost,
    /// The scrape arrived out of order because a killed node returned after `--cluster.backlog-wait`.
    LateReturn,
    /// The scrape arrived out of order because it is from the last seconds of a killed node that had no
    /// backlog.
    LastSeconds,
    /// The scrape was sent again because its acknowledgement may have been lost.
    Resent,
    /// The machine did not give a process enough CPU time.
    Overload,
    /// Both sides of a partition scraped the target, or its move crossed the partition.
    Partition,
    /// The node was suspended.
    Stall,
    /// A node whose discovery lagged scraped a removed target at the time of its staleness markers.
    StaleDiscovery,
}

/// A slot without a scrape.
pub(super) struct MissedSlot<'a> {
    pub(super) target: usize,
    pub(super) at_ms: i64,
    /// The nodes that scraped the target directly before and after the gap, where known.
    pub(super) before: Option<&'a str>,
    pub(super) after: Option<&'a str>,
}

/// A claim needs the consent of every member, so it also waits for one that is suspended or cut off.
fn takeover_deadline_ms(history: &History, kill: &Kill) -> i64 {
    let detected_ms = kill.span.to_ms + history.settings.detection_ms;
    let takeover = TimeRange::new(kill.span.from_ms, detected_ms + TAKEOVER_MS);

    let silences = history.partitions.iter().chain(&history.suspensions).map(|impaired| impaired.span);
    let ends =
        silences.filter(|span| span.overlaps(takeover)).map(|span| span.to_ms.min(span.from_ms + CONSENT_MS));
    ends.fold(detected_ms, i64::max) + TAKEOVER_MS
}

/// Returns the age of the oldest sample that a node may have before its peers know that it is behind.
fn unsent_ms(history: &History) -> i64 {
    history.settings.batch_deadline_ms + OVERDUE_MS
}

/// Returns the nodes whose impairment can have affected the time `at_ms`.
fn impaired_at<'a>(
    history: &History,
    impaired: &'a [ImpairedNode],
    at_ms: i64,
) -> impl Iterator<Item = &'a str> {
    let causes = TimeRange::new(at_ms - RECOVERY_MS, at_ms + history.interval_ms + unsent_ms(history));
    impaired
        .iter()
        .filter(move |impaired| impaired.span.overlaps(causes))
        .map(|impaired| impaired.node.as_str())
}

/// Two nodes scraped a target in one slot.
pub(super) fn second_owner(history: &History, at_ms: i64) -> Option<Allowance> {
    let partition = impaired_at(history, &history.partitions, at_ms).next().map(|_| Allowance::Partition);
    partition.or_else(|| freeze(history, at_ms))
}

/// A sample and a staleness marker with the same timestamp.
pub(super) fn scrape_at_marker(history: &History, target: usize, at_ms: i64) -> Option<Allowance> {
    let is_lagging = history.discovery_faults.iter().any(|fault| fault.contains(at_ms));

    (is_lagging && history.is_removed(target, at_ms)).then_some(Allowance::StaleDiscovery)
}

/// A scrape that was still running when its node exited, because the handover had waited for a killed node.
/// The next owner must scrape the target within an interval.
pub(super) fn abandoned_scrape(history: &History, target: usize, scrape: &Scrape) -> Option<Allowance> {
    let running = TimeRange::new(scrape.at_ms, scrape.at_ms + history.latency_near(scrape.at_ms));
    let stop =
        history.stops.iter().find(|stop| stop.node == scrape.client && running.contains(stop.span.to_ms))?;

    let takeover = |kill: &Kill| TimeRange::new(kill.span.from_ms, takeover_deadline_ms(history, kill));
    let was_delayed = history.kills.iter().any(|kill| takeover(kill).overlaps(stop.span));
    let is_repeated = history.scrapes[target]
        .iter()
        .any(|next| next.seq > scrape.seq && next.at_ms < scrape.at_ms + history.interval_ms);

    (was_delayed && is_repeated).then_some(Allowance::Takeover)
}

/// A scrape that did not arrive because a suspension interrupted it, or because the other side of a partition
/// stored one with the same timestamp. Many such rejections also spend the budget for halving requests.
pub(super) fn superseded_scrape(history: &History, target: usize, scrape: &Scrape) -> Option<Allowance> {
    if impaired_at(history, &history.suspensions, scrape.at_ms).any(|node| node == scrape.client) {
        return Some(Allowance::Stall);
    }

    let mut by_other_nodes = history.scrapes[target].iter().filter(|other| other.client != scrape.client);
    let is_duplicate =
        by_other_nodes.any(|other| (other.at_ms - scrape.at_ms).abs() < history.interval_ms / 2);
    let has_shared_a_rejection = || {
        history.writes.iter().any(|write| {
            let is_of_scrape =
                write.target == target && (write.timestamp_ms - scrape.at_ms).abs() < history.interval_ms / 2;
            is_of_scrape && write.outcome == Outcome::RolledBack
        })
    };

    second_owner(history, scrape.at_ms).filter(|_| is_duplicate || has_shared_a_rejection())
}

/// Returns whether the target had left its last scraper by the end of the slot. A node may get a target back
/// before another one has scraped it: after its own restart, or if the recipient has fallen silent.
fn has_moved(history: &History, slot: &MissedSlot<'_>) -> bool {
    let Some(node) = slot.before.filter(|_| slot.before == slot.after) else { return true };
    let scrapes = history.scrapes[slot.target].iter().filter(|scrape| scrape.client == node);
    let last_ms = scrapes.map(|scrape| scrape.at_ms).filter(|at_ms| *at_ms < slot.at_ms).max();

    let since_last_scrape = TimeRange::new(last_ms.unwrap_or(slot.at_ms), slot.at_ms);
    let has_stopped =
        history.stops.iter().any(|stop| stop.node == node && stop.span.overlaps(since_last_scrape));

    let until_end_of_slot = TimeRange::new(since_last_scrape.from_ms, slot.at_ms + history.interval_ms);
    let has_released = history.listings.iter().any(|listing| {
        listing.node == node
            && until_end_of_slot.contains(listing.at_ms)
            && !listing.targets.contains(&slot.target)
    });

    has_stopped || has_released
}

pub(super) fn missed_slot(history: &History, slot: &MissedSlot<'_>) -> Option<Allowance> {
    let interval = history.interval_ms;
    let caused_by = |kill: &Kill| {
        let was_owner = slot.before == Some(kill.node.as_str()) || kill.targets.contains(&slot.target);
        // A target that was moving to the killed node appears in neither the scrape log nor the node's list.
        let was_moving = slot.before.is_none()
            || slot.before != slot.after
            || kill.span.from_ms - kill.ready_ms < RAMP_UP_MS;
        let waited =
            history.waited_ms(TimeRange::new(kill.span.from_ms, slot.at_ms), |n| Some(n) == slot.after);
        let window =
            TimeRange::new(kill.span.from_ms - interval, takeover_deadline_ms(history, kill) + waited);
        (was_owner || was_moving) && window.contains(slot.at_ms)
    };
    if history.kills.iter().any(caused_by) {
        return Some(Allowance::Takeover);
    }

    // A target that stays on a healthy node misses nothing.
    let is_involved = |node| slot.before == Some(node) || has_moved(history, slot);
    if impaired_at(history, &history.suspensions, slot.at_ms).any(is_involved) {
        return Some(Allowance::Stall);
    }
    if impaired_at(history, &history.partitions, slot.at_ms).any(is_involved) {
        return Some(Allowance::Partition);
    }

    // A slot is skipped only if the delays add up to the idle part of an interval.
    let around = TimeRange::new(slot.at_ms - interval, slot.at_ms + interval);
    let waited = history.waited_ms(around, |node| [slot.before, slot.after].contains(&Some(node)));
    let starved = waited >= interval - history.latency_near(slot.at_ms);
    starved.then_some(Allowance::Overload).or_else(|| freeze(history, slot.at_ms))
}

/// A scrape that a target served and the receiver did not get completely. `overtaken_ms` is the first arrival
/// of a later scrape of the same series by the same node.
pub(super) fn lost_scrape(
    history: &History,
    scrape: &Scrape,
    overtaken_ms: Option<i64>,
) -> Option<Allowance> {
    let allowed_by = |kill: &Kill| {
        // A node delivers a series in order, so a kill can only cost the end of its queue.
        if scrape.at_ms > kill.span.to_ms + history.interval_ms
            || overtaken_ms.is_some_and(|arrival| arrival < kill.span.from_ms)
        {
            return None;
        }
        let acquired_ms = latest_acquisition_ms(history, scrape, kill)?;
        let waited =
            history.waited_ms(TimeRange::new(acquired_ms, kill.span.to_ms), |node| node == kill.node);
        if kill.span.from_ms <= acquired_ms + UNSYNCED_MS + waited {
            return Some(Allowance::Unsynced);
        }

        // A node need not send every sample of a backlog that the receiver rejects.
        let late_return = history.has_late_return.then_some(Allowance::LateReturn);
        kill.storage_lost.then_some(Allowance::StorageLost).or(late_return)
    };
    history.kills.iter().filter_map(allowed_by).min().or_else(|| freeze(history, scrape.at_ms))
}

/// The latest time at which the killed node can have received a scrape's samples, if it can have held them.
fn latest_acquisition_ms(history: &History, scrape: &Scrape, kill: &Kill) -> Option<i64> {
    // The target can log a request shortly after its sender was killed, but not after the node has returned.
    let scraped_by_killed_node =
        scrape.client == kill.node && kill.returned_ms.is_none_or(|returned| scrape.at_ms < returned);
    let scraped = scraped_by_killed_node.then(|| scrape.at_ms + history.latency_near(scrape.at_ms));
    // A node that stops transfers its backlog to its peers, which transfer it again when they stop.
    let stops = || {
        let between = TimeRange::new(scrape.at_ms, kill.span.to_ms);
        history.stops.iter().filter(move |stop| stop.span.overlaps(between))
    };
    let transferred = stops().any(|stop| stop.node == scrape.client);
    let inherited = stops().filter(|_| transferred).map(|stop| stop.span.to_ms).max();

    // A node that the receiver denies transfers its backlog too. The recipient syncs it at once.
    let until_kill = TimeRange::new(scrape.at_ms, kill.span.to_ms);
    let was_denied = |denial: &ImpairedNode| denial.node == scrape.client && denial.span.overlaps(until_kill);
    let evacuated =
        (scrape.at_ms < kill.span.to_ms && history.denials.iter().any(was_denied)).then_some(scrape.at_ms);

    scraped.max(inherited).max(evacuated)
}

/// A removed target without staleness markers. They were `pending` from its last stored scrape until they
/// were due. Prometheus also loses them if it crashes in that time.
pub(super) fn missing_marker(history: &History, target: usize, pending: TimeRange) -> Option<Allowance> {
    let last_scrapes = history.scrapes[target]
        .iter()
        .filter(|scrape| scrape.at_ms >= pending.from_ms - history.interval_ms / 2);
    let was_owner = |node: &str| last_scrapes.clone().any(|scrape| scrape.client == node);

    // A removed target moves to the node that lists it longest, which need not scrape it.
    let dropped_by_owners = last_scrapes.clone().map(|scrape| history.dropped_ms(&scrape.client, target));
    let released_ms = dropped_by_owners.min().flatten();
    let may_have_outlasted_owner = |node: &str| {
        let times = history.dropped_ms(node, target).zip(released_ms);
        times.is_none_or(|(dropped_ms, released_ms)| dropped_ms + UPDATE_LAG_MS >= released_ms)
    };

    let allowed_by = |kill: &Kill| {
        let until_kill = TimeRange::new(pending.from_ms, kill.span.to_ms);
        let may_have_listed_it =
            history.is_removed(target, kill.span.to_ms) && may_have_outlasted_owner(&kill.node);
        let may_have_inherited = may_have_listed_it
            || kill.span.from_ms - kill.ready_ms < RAMP_UP_MS
            || history.stops.iter().any(|stop| was_owner(&stop.node) && stop.span.overlaps(until_kill));
        if !(was_owner(&kill.node) || kill.targets.contains(&target) || may_have_inherited) {
            return None;
        }
        if kill.span.overlaps(pending) {
            return Some(Allowance::Unsynced);
        }

        let had_backlog = history.outages.iter().any(|outage| {
            let undelivered = TimeRange::new(outage.from_ms, outage.to_ms + RECOVERY_MS);
            undelivered.overlaps(pending) && undelivered.overlaps(kill.span)
        });
        (kill.storage_lost && had_backlog).then_some(Allowance::StorageLost)
    };

    let is_split = history.partitions.iter().any(|ImpairedNode { node, span }| {
        span.overlaps(pending) && (was_owner(node) || may_have_outlasted_owner(node))
    });
    history.kills.iter().filter_map(allowed_by).min().or(is_split.then_some(Allowance::Partition))
}

/// A series that has ended `between` two scrapes without a marker, because the second of the `scrapers` did not
/// know the series of the first. Prometheus also forgets them in a crash.
pub(super) fn lost_series_list(
    history: &History,
    target: usize,
    between: TimeRange,
    scrapers: [Option<&str>; 2],
) -> Option<Allowance> {
    let [before, after] = scrapers;
    let caused_by = |kill: &Kill| {
        let was_owner = before == Some(kill.node.as_str()) || kill.targets.contains(&target);
        // The target may have been moving to the killed node.
        kill.span.overlaps(between) && (was_owner || before != after)
    };
    if history.kills.iter().any(caused_by) {
        return Some(Allowance::Takeover);
    }

    second_owner(history, between.from_ms).or_else(|| second_owner(history, between.to_ms))
}

/// A scrape with `up == 0`. The targets never fail, so only a timeout on an overloaded machine explains it.
pub(super) fn failed_scrape(
    history: &History,
    target: usize,
    timestamp_ms: i64,
    sender: &str,
) -> Option<Allowance> {
    let until_timeout = TimeRange::new(timestamp_ms, timestamp_ms + history.interval_ms);

    // After a transfer, the sender is not the node that scraped. The target's log has that node, unless the
    // request never arrived.
    let requests = history.scrapes[target].iter().filter(|scrape| until_timeout.contains(scrape.at_ms));
    let scrapers = requests.map(|scrape| scrape.client.as_str()).chain([sender]);
    let waits = scrapers.map(|scraper| history.waited_ms(until_timeout, |node| node == scraper));

    let waited = waits.max().unwrap_or_default();
    let starved = 2 * waited >= history.interval_ms - history.latency_near(timestamp_ms);
    starved.then_some(Allowance::Overload).or_else(|| freeze(history, timestamp_ms))
}

/// A sample that arrived after a newer one of its series.
pub(super) fn out_of_order(history: &History, timestamp_ms: i64, arrival_ms: i64) -> Option<Allowance> {
    let returned_late = |kill: &Kill| {
        let Some(returned) = kill.returned_ms else { return false };
        let expired_ms = kill.span.from_ms + history.settings.backlog_wait_ms;
        !kill.storage_lost && returned > expired_ms && timestamp_ms < returned && arrival_ms > expired_ms
    };
    let late = history.kills.iter().any(returned_late);
    if late {
        return Some(Allowance::LateReturn);
    }

    let is_from_last_seconds = |kill: &Kill| {
        let waited =
            history.waited_ms(TimeRange::new(timestamp_ms, kill.span.to_ms), |node| node == kill.node);
        let last_seconds = TimeRange::new(kill.span.from_ms - unsent_ms(history) - waited, kill.span.to_ms);

        // Peers must wait for a node whose requests had been failing.
        let covers_last_seconds =
            |outage: &TimeRange| outage.contains(last_seconds.from_ms) && outage.contains(kill.span.from_ms);

        // The samples of a slow target enter the queue long after their timestamp.
        let scraping = TimeRange::new(timestamp_ms, timestamp_ms + history.latency_near(timestamp_ms));
        !kill.storage_lost
            && last_seconds.overlaps(scraping)
            && !history.outages.iter().any(covers_last_seconds)
    };
    let is_unawaited = history.kills.iter().any(is_from_last_seconds);
    is_unawaited.then_some(Allowance::LastSeconds).or_else(|| second_owner(history, timestamp_ms))
}

/// An exact copy of a sample. `between` spans the two arrivals.
pub(super) fn resent(history: &History, between: TimeRange) -> Option<Allowance> {
    // The receiver can process a request after its sender has aborted it.
    let between = TimeRange::new(between.from_ms - UNSYNCED_MS, between.to_ms);
    let exits = history.kills.iter().map(|kill| kill.span).chain(history.stops.iter().map(|stop| stop.span));
    let aborted = exits.chain(history.aborts.iter().copied()).any(|event| event.overlaps(between));
    aborted.then_some(Allowance::Resent).or_else(|| freeze(history, between.to_ms))
}

/// Returns the periods in which aggregates may be too low, and those without guarantees.
pub(crate) fn aggregation_periods(history: &History, setup: Setup) -> Periods {
    // An event also affects the windows that have ended but are not delivered yet.
    let undelivered_ms = setup.delay_ms() + OUTPUT_LAG_MS + UNSYNCED_MS;
    let mut periods = Periods { verified: history.start_ms..history.end_ms, ..Periods::default() };
    for kill in &history.kills {
        // The node may still have held its output back because of an earlier kill.
        let hold_ms = history.settings.backlog_wait_ms + TAKEOVER_MS;
        let kills = history.kills.iter().map(|other| other.span.from_ms);
        let first_ms =
            kills.filter(|at_ms| *at_ms >= kill.span.from_ms - hold_ms).fold(kill.span.from_ms, i64::min);
        let takeover = TimeRange::new(kill.span.from_ms, takeover_deadline_ms(history, kill));
        // The first scrape after the takeover only sets a baseline.
        let recovered_ms = takeover.to_ms + history.interval_ms;
        // A kill cannot affect the windows that had already arrived.
        let pending_ms = kill.aggregated_ms.map_or(i64::MIN, |at_ms| at_ms + 1);
        periods.lossy.push(pending_ms.max(first_ms - undelivered_ms)..recovered_ms);
        let waited_ms = history.waited_ms(takeover, |_| true);
        if waited_ms > 0 {
            periods.overloaded.push(recovered_ms..recovered_ms + waited_ms);
        }
    }
    // A partition that resumes without its state omits `sum` for one more window.
    let without_majority = periods_without_majority(history).into_iter();
    periods.lossy.extend(without_majority.map(|period| period.start..period.end + setup.window_ms()));

    for ImpairedNode { span, .. } in history.partitions.iter().chain(&history.suspensions) {
        periods.excluded.push(span.from_ms - undelivered_ms..span.to_ms + RECOVERY_MS + history.interval_ms);
        // A node that was cut off contributes again only when no target can have two owners.
        periods.lossy.push(span.to_ms..span.to_ms + 2 * RECOVERY_MS);
    }
    for stall in &history.stalls {
        let (from_ms, to_ms) = (stall.span.from_ms - undelivered_ms, stall.span.to_ms);
        let recent = TimeRange::new(to_ms - 2 * LATE_PARTIALS_MS, to_ms);
        if stall.waited_ms >= FREEZE_MS {
            periods.excluded.push(from_ms - stall.waited_ms..to_ms + RECOVERY_MS + history.interval_ms);
        } else if history.waited_ms(recent, |node| stall.node.as_deref() == Some(node)) >= LATE_PARTIALS_MS {
            // A late increase is added to the next window.
            periods.overloaded.push(from_ms..to_ms + setup.window_ms());
        }
    }
    periods
}

/// Returns the periods in which aggregation may stop, because killed nodes are half of the voters. Two other
/// nodes are ready at each kill or stop, so that takes two kills, or nodes that are too new to vote.
fn periods_without_majority(history: &History) -> Vec<Range<i64>> {
    let mut kills: Vec<&Kill> = history.kills.iter().collect();
    kills.sort_by_key(|kill| kill.span.from_ms);

    let mut periods = Vec::new();
    let mut regained_ms = i64::MIN;
    for (position, kill) in kills.iter().enumerate() {
        // No voter is removed while the majority is missing.
        let voting_period = |killed: &Kill| {
            let removed_ms = killed.span.to_ms.max(regained_ms) + VOTER_REMOVAL_MS;
            killed.span.from_ms..removed_ms.min(absent_until_ms(history, killed))
        };
        let overlapping =
            kills[..position].iter().rfind(|earlier| voting_period(earlier).contains(&kill.span.from_ms));
        let has_shortage = history.voter_shortages_ms.iter().any(|at_ms| voting_period(kill).contains(at_ms));

        let missing_until_ms = match overlapping {
            _ if kill.was_vote_needed || has_shortage => absent_until_ms(history, kill),
            Some(earlier) => absent_until_ms(history, earlier).min(absent_until_ms(history, kill)),
            None => continue,
        };

        regained_ms = regained_ms.max(missing_until_ms);
        periods.push(kill.span.from_ms..regained_ms + RECOVERY_MS + TAKEOVER_MS + history.interval_ms);
    }
    periods
}

/// Returns whether aggregation may still have lacked a majority at the end of the run.
pub(super) fn may_end_without_majority(history: &History) -> bool {
    periods_without_majority(history).iter().any(|period| period.contains(&history.end_ms))
}

/// Returns when a killed node has returned or is forgotten.
fn absent_until_ms(history: &History, kill: &Kill) -> i64 {
    kill.returned_ms.unwrap_or(kill.span.to_ms + history.settings.forget_after_ms)
}

/// A freeze acts like a network partition, in which the cluster guarantees neither order nor one owner.
pub(super) fn freeze(history: &History, at_ms: i64) -> Option<Allowance> {
    let covers = |stall: &Stall| {
        let affected =
            TimeRange::new(stall.span.from_ms - history.interval_ms, stall.span.to_ms + RECOVERY_MS);
        stall.waited_ms >= FREEZE_MS && affected.contains(at_ms)
    };
    history.stalls.iter().any(covers).then_some(Allowance::Overload)
}
