//! Decides which target events to log. Each change is logged once, simultaneous changes are summarized in one
//! line, and flapping targets are rate-limited. This module reads no clock and does no I/O.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use model::Labels;

use crate::identity::TargetId;
use crate::target::{Health, Target, TargetStatus};

/// The number of single-target lines per kind and [`RATE_LIMIT_WINDOW`]. Beyond it, one line summarizes the
/// targets.
const MAX_LINES_PER_MINUTE: usize = 3;
const RATE_LIMIT_WINDOW: Duration = Duration::from_secs(60);
/// How long a repeatedly failing target must be up before its recovery is logged.
const STABLE_PERIOD: Duration = Duration::from_secs(600);

/// An event to log. It is displayed as a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetEvent {
    /// Scrapes of targets are failing.
    Down {
        /// The number of targets.
        targets: usize,
        /// The URL of the first target.
        url: Box<str>,
        /// Its error.
        error: Box<str>,
    },
    /// Targets have recovered.
    Recovered {
        /// The number of targets.
        targets: usize,
        /// The URL of the first target.
        url: Box<str>,
    },
    /// Samples of targets that are up are dropped.
    SamplesDropped {
        /// The number of targets.
        targets: usize,
        /// The URL of the first target.
        url: Box<str>,
        /// The reason for the first target.
        reason: Box<str>,
    },
    /// Discovered label sets are not valid targets.
    Dropped(DroppedTargets),
    /// Targets write the same series.
    LabelCollision(LabelCollision),
}

/// Discovered label sets that are not valid targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedTargets {
    /// The number of dropped label sets.
    pub count: usize,
    /// The number of discovered label sets.
    pub discovered: usize,
    /// The distinct reasons, up to ten.
    pub reason: Box<str>,
}

/// Targets with identical labels, which write different values to the same series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelCollision {
    /// The number of targets that repeat the labels of an earlier target.
    pub targets: usize,
    /// The labels of the first two.
    pub labels: Labels,
    /// The URLs of those two targets.
    pub urls: [Box<str>; 2],
}

/// The maximum number of reasons in [`DroppedTargets`], which bounds the length of the message.
const MAX_DROP_REASONS: usize = 10;

impl DroppedTargets {
    /// Summarizes the `count` invalid ones among `discovered` label sets. Returns `None` if there are none.
    pub(crate) fn new<'a>(
        count: usize,
        reasons: impl Iterator<Item = &'a String>,
        discovered: usize,
    ) -> Option<Self> {
        let mut reasons: Vec<&str> = reasons.map(String::as_str).take(MAX_DROP_REASONS + 1).collect();
        if let Some(surplus) = reasons.get_mut(MAX_DROP_REASONS) {
            *surplus = "further reasons omitted";
        }

        (count > 0).then(|| Self { count, discovered, reason: reasons.join("; ").into() })
    }
}

impl fmt::Display for DroppedTargets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} targets dropped: {}", self.count, self.discovered, self.reason)
    }
}

impl fmt::Display for LabelCollision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { targets, labels, urls: [one, other] } = self;
        write!(f, "{one} and {other} have the same labels {labels} and write to the same series")?;
        if *targets > 1 {
            write!(f, ", as do {} more targets", targets - 1)?;
        }
        f.write_str("; give each target a distinguishing label, such as instance")
    }
}

impl fmt::Display for TargetEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down { targets: 1, url, error } => write!(f, "target {url} is down: {error}"),
            Self::Down { targets, url, error } => {
                write!(f, "{targets} targets are down, for example {url}: {error}")
            }
            Self::Recovered { targets: 1, url } => write!(f, "target {url} is up again"),
            Self::Recovered { targets, url } => {
                write!(f, "{targets} targets are up again, for example {url}")
            }
            Self::SamplesDropped { targets: 1, url, reason } => write!(f, "target {url}: {reason}"),
            Self::SamplesDropped { targets, url, reason } => {
                write!(f, "dropped samples of {targets} targets, for example {url}: {reason}")
            }
            Self::Dropped(dropped) => dropped.fmt(f),
            Self::LabelCollision(collision) => collision.fmt(f),
        }
    }
}

/// Tracks what has been logged about the targets of one job.
#[derive(Debug, Default)]
pub struct TargetJournal {
    /// The current and recent problems, by target ID.
    problems: HashMap<(TargetId, Problem), ProblemState>,
    down: RateLimit,
    recovered: RateLimit,
    samples_dropped: RateLimit,
    dropped: ChangeTracker,
    collision: ChangeTracker,
    check_count: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Problem {
    /// The last scrape failed.
    Down,
    /// Samples of the last scrape were dropped.
    Samples,
    /// The target has a label that is invalid for its series.
    Label,
}

#[derive(Debug, Default)]
struct ProblemState {
    /// Whether the problem was logged and its end was not.
    is_logged: bool,
    /// How often the problem was logged.
    log_count: u32,
    /// When the problem was last resolved.
    resolved_at: Option<Instant>,
    /// The last check that included the target.
    last_check: u64,
}

/// The pending events of one kind: the affected targets, and the first few as examples.
#[derive(Default)]
struct PendingEvents {
    ids: Vec<(TargetId, Problem)>,
    examples: Vec<(Box<str>, Box<str>)>,
}

impl PendingEvents {
    fn add(&mut self, target: &Target, problem: Problem, reason: &str) {
        self.ids.push((target.id, problem));
        if self.examples.len() < MAX_LINES_PER_MINUTE {
            self.examples.push((target.url.clone(), without_url(reason, &target.url).into()));
        }
    }
}

/// The number of lines logged in the current minute.
#[derive(Debug, Default)]
struct RateLimit {
    window_start: Option<Instant>,
    logged: usize,
}

impl RateLimit {
    /// Adds as many lines as the rate limit allows. Returns whether they cover all pending targets.
    fn log(
        &mut self,
        pending: &PendingEvents,
        events: &mut Vec<TargetEvent>,
        now: Instant,
        make_event: impl Fn(usize, Box<str>, Box<str>) -> TargetEvent,
    ) -> bool {
        let lines = self.acquire_lines(pending.ids.len(), now);
        let targets_per_line = if lines == pending.ids.len() { 1 } else { pending.ids.len() };

        for (url, reason) in pending.examples.iter().take(lines) {
            events.push(make_event(targets_per_line, url.clone(), reason.clone()));
        }
        lines > 0
    }

    /// Returns how many lines may be logged for `targets` targets: one each, one summary, or none yet.
    fn acquire_lines(&mut self, targets: usize, now: Instant) -> usize {
        if targets == 0 {
            return 0;
        }
        if self.window_start.is_none_or(|window_start| now - window_start >= RATE_LIMIT_WINDOW) {
            *self = Self { window_start: Some(now), logged: 0 };
        }
        if self.logged + targets <= MAX_LINES_PER_MINUTE {
            self.logged += targets;
            return targets;
        }

        // One summary replaces the lines and uses up the window.
        let first = self.logged == 0;
        self.logged = MAX_LINES_PER_MINUTE;
        usize::from(first)
    }
}

/// A job-wide condition that is logged when it changes.
#[derive(Debug, Default)]
struct ChangeTracker {
    last: Option<(Box<str>, Instant)>,
}

impl ChangeTracker {
    fn should_log(&mut self, condition: Option<&str>, now: Instant) -> bool {
        let Some(condition) = condition else {
            self.last.take_if(|(_, logged_at)| now - *logged_at >= STABLE_PERIOD);
            return false;
        };
        let suppressed = self
            .last
            .as_ref()
            .is_some_and(|(last, logged_at)| **last == *condition || now - *logged_at < RATE_LIMIT_WINDOW);
        if !suppressed {
            self.last = Some((condition.into(), now));
        }
        !suppressed
    }
}

impl TargetJournal {
    /// Returns whether the target with this ID has a current or recent problem.
    pub(crate) fn is_tracking(&self, id: TargetId) -> bool {
        let problems = [Problem::Down, Problem::Samples, Problem::Label];
        !self.problems.is_empty()
            && problems.into_iter().any(|problem| self.problems.contains_key(&(id, problem)))
    }

    /// Returns the events since the last check. `targets` may omit those that have no problem and are not
    /// tracked.
    pub(crate) fn poll_targets(&mut self, targets: &[Arc<Target>], now: Instant) -> Vec<TargetEvent> {
        self.check_count += 1;

        let mut down = PendingEvents::default();
        let mut recovered = PendingEvents::default();
        let mut samples_dropped = PendingEvents::default();
        for target in targets {
            let status = target.status.lock();
            for (problem, reason) in problems_of(&status, target) {
                let reason = reason.filter(|_| status.owned);
                if reason.is_none() && !self.problems.contains_key(&(target.id, problem)) {
                    continue;
                }

                if !self.record((target.id, problem), reason.is_some(), now) {
                    continue;
                }

                let pending = match problem {
                    Problem::Down if reason.is_none() => &mut recovered,
                    Problem::Down => &mut down,
                    Problem::Samples | Problem::Label => &mut samples_dropped,
                };
                pending.add(target, problem, reason.unwrap_or_default());
            }
        }

        self.problems.retain(|_, record| record.last_check == self.check_count);

        // Only logged problems are marked, so those that the rate limit suppresses return in the next check.
        let mut events = Vec::new();
        if self.down.log(&down, &mut events, now, |targets, url, error| TargetEvent::Down {
            targets,
            url,
            error,
        }) {
            self.mark_logged(&down);
        }

        if self.samples_dropped.log(&samples_dropped, &mut events, now, |targets, url, reason| {
            TargetEvent::SamplesDropped { targets, url, reason }
        }) {
            self.mark_logged(&samples_dropped);
        }

        if self
            .recovered
            .log(&recovered, &mut events, now, |targets, url, _| TargetEvent::Recovered { targets, url })
        {
            self.mark_recovery_logged(&recovered);
        }

        events
    }

    /// Records whether a target has a problem. Returns whether to log that it has the problem or is no longer
    /// down.
    fn record(&mut self, id: (TargetId, Problem), is_active: bool, now: Instant) -> bool {
        let record = self.problems.entry(id).or_default();
        record.last_check = self.check_count;
        if is_active {
            record.resolved_at = None;
            return !record.is_logged;
        }

        // A target that keeps flapping must be stable before its recovery is logged again.
        let resolved_for = now - *record.resolved_at.get_or_insert(now);
        if record.is_logged && id.1 == Problem::Down {
            return record.log_count <= 1 || resolved_for >= STABLE_PERIOD;
        }
        if resolved_for >= STABLE_PERIOD {
            self.problems.remove(&id);
        }
        false
    }

    fn mark_logged(&mut self, pending: &PendingEvents) {
        for id in &pending.ids {
            if let Some(record) = self.problems.get_mut(id) {
                record.is_logged = true;
                record.log_count += 1;
            }
        }
    }

    fn mark_recovery_logged(&mut self, pending: &PendingEvents) {
        for id in &pending.ids {
            if let Some(record) = self.problems.get_mut(id) {
                record.is_logged = false;
            }
        }
    }

    /// Returns the new events that concern the whole target set.
    pub(crate) fn poll_target_set(
        &mut self,
        dropped: Option<&DroppedTargets>,
        collision: Option<&LabelCollision>,
        now: Instant,
    ) -> Vec<TargetEvent> {
        let log_dropped = self.dropped.should_log(dropped.map(|dropped| &*dropped.reason), now);
        let log_collision = self
            .collision
            .should_log(collision.map(|collision| collision.labels.to_string()).as_deref(), now);

        let mut events = Vec::new();
        if log_dropped {
            events.extend(dropped.cloned().map(TargetEvent::Dropped));
        }
        if log_collision {
            events.extend(collision.cloned().map(TargetEvent::LabelCollision));
        }
        events
    }
}

/// Returns each kind of problem with its reason, if the target has it. While a target is down, nothing new is
/// known about its samples.
fn problems_of<'a>(status: &'a TargetStatus, target: &'a Target) -> [(Problem, Option<&'a str>); 3] {
    let down = (status.health == Health::Down).then_some(&*status.last_error);
    let samples = Some(&*status.warning).filter(|warning| !warning.is_empty());
    [(Problem::Down, down), (Problem::Samples, samples), (Problem::Label, target.label_warning.as_deref())]
}

/// Strips a leading URL from an error, for messages that already contain the URL.
fn without_url<'a>(error: &'a str, url: &str) -> &'a str {
    error.strip_prefix(url).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    struct Harness {
        targets: Vec<Arc<Target>>,
        journal: TargetJournal,
        start: Instant,
    }

    impl Harness {
        fn new(targets: usize) -> Self {
            let target = |n: usize| {
                let address = format!("h{n}");
                let target = Target::new(
                    &[("__address__", address.as_str())].into_iter().collect(),
                    &Config::default(),
                )
                .unwrap();
                target.status.lock().owned = true;
                Arc::new(target)
            };
            Self {
                targets: (0..targets).map(target).collect(),
                journal: TargetJournal::default(),
                start: Instant::now(),
            }
        }

        fn set(&self, range: std::ops::Range<usize>, health: Health, warning: &str) {
            for target in &self.targets[range] {
                let mut status = target.status.lock();
                (status.health, status.warning) = (health, warning.into());
                status.last_error = if health == Health::Down { "refused".into() } else { Box::default() };
            }
        }

        /// Returns the lines that are logged this many seconds after the start.
        fn lines_at(&mut self, second: u64) -> Vec<String> {
            let now = self.start + Duration::from_secs(second);
            self.journal.poll_targets(&self.targets, now).iter().map(ToString::to_string).collect()
        }
    }

    #[test]
    fn down_and_recovery_are_logged_once() {
        let mut harness = Harness::new(2);
        assert!(harness.lines_at(0).is_empty());
        harness.set(0..1, Health::Down, "");
        assert_eq!(harness.lines_at(1), ["target http://h0/metrics is down: refused"]);
        assert!(harness.lines_at(2).is_empty() && harness.lines_at(5000).is_empty());
        harness.set(0..1, Health::Up, "");
        assert_eq!(harness.lines_at(5001), ["target http://h0/metrics is up again"]);
        assert!(harness.lines_at(5002).is_empty());
    }

    #[test]
    fn mass_failures_log_one_line_per_minute() {
        let mut harness = Harness::new(5000);
        let mut lines = Vec::new();
        for second in 0..120 {
            harness.set(0..(100 * (second + 1)).min(5000), Health::Down, "");
            lines.extend(harness.lines_at(second as u64));
        }
        let summary_line =
            |targets| format!("{targets} targets are down, for example http://h0/metrics: refused");
        assert_eq!(lines, [summary_line(100), summary_line(4900).replace("h0", "h100")]);
        harness.set(0..5000, Health::Up, "");
        assert_eq!(harness.lines_at(200), ["5000 targets are up again, for example http://h0/metrics"]);
    }

    #[test]
    fn flapping_target_recovery_is_logged_when_stable() {
        let mut harness = Harness::new(1);
        let mut lines = Vec::new();
        for minute in 0..100 {
            harness.set(0..1, if minute % 2 == 0 { Health::Down } else { Health::Up }, "");
            lines.extend(harness.lines_at(60 * minute));
        }
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(harness.lines_at(6000).is_empty());
        assert_eq!(harness.lines_at(7000), ["target http://h0/metrics is up again"]);
    }

    #[test]
    fn dropped_samples_are_logged_once_for_owned_targets() {
        let mut harness = Harness::new(2);
        harness.set(0..2, Health::Up, "dropped 1 sample: x");
        harness.targets[1].status.lock().owned = false;
        assert_eq!(harness.lines_at(0), ["target http://h0/metrics: dropped 1 sample: x"]);
        harness.set(0..1, Health::Up, "");
        assert!(harness.lines_at(1).is_empty());
        harness.set(0..1, Health::Up, "dropped 1 sample: x");
        assert!(harness.lines_at(2).is_empty(), "an intermittent problem is not logged again");
    }

    #[test]
    fn recovery_is_logged_despite_dropped_samples() {
        let mut harness = Harness::new(1);
        let dropped = "dropped 1 sample: x";
        harness.set(0..1, Health::Up, dropped);
        assert_eq!(harness.lines_at(0), ["target http://h0/metrics: dropped 1 sample: x"]);
        harness.set(0..1, Health::Down, "");
        harness.targets[0].status.lock().last_error = "http://h0/metrics: refused".into();
        assert_eq!(harness.lines_at(1), ["target http://h0/metrics is down: refused"]);
        harness.set(0..1, Health::Up, dropped);
        assert_eq!(harness.lines_at(2), ["target http://h0/metrics is up again"]);
    }

    #[test]
    fn job_wide_conditions_are_logged_on_change() {
        let mut journal = TargetJournal::default();
        let start = Instant::now();
        let dropped = |count, reason: &str| DroppedTargets { count, discovered: 9, reason: reason.into() };
        let mut logged_lines = |dropped: DroppedTargets, second| {
            let events = journal.poll_target_set(Some(&dropped), None, start + Duration::from_secs(second));
            events.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(logged_lines(dropped(1, "no address"), 0), ["1 of 9 targets dropped: no address"]);
        assert!(logged_lines(dropped(2, "no address"), 100).is_empty());
        assert_eq!(logged_lines(dropped(2, "no port"), 101), ["2 of 9 targets dropped: no port"]);
        assert!(logged_lines(dropped(2, "no address"), 102).is_empty(), "not more than once a minute");
    }
}
