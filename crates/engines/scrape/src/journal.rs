//! Decides which target events to log. Each change is logged once, simultaneous changes are summarized in one
//! line, and flapping targets are rate-limited. This module reads no clock and does no I/O.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use model::Labels;

use crate::target::{Health, Status, Target};

/// The number of single-target lines per kind and [`MINUTE`]. Beyond it, one line summarizes the targets.
const SINGLE_LINES: usize = 3;
const MINUTE: Duration = Duration::from_secs(60);
/// How long a repeatedly failing target must be up before its recovery is logged.
const PROOF: Duration = Duration::from_secs(600);

/// An event to log. It is displayed as a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum News {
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
    Back {
        /// The number of targets.
        targets: usize,
        /// The URL of the first target.
        url: Box<str>,
    },
    /// Samples of targets that are up are dropped.
    Bad {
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
    Clash(Clash),
}

/// Discovered label sets that are not valid targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedTargets {
    /// The number of dropped label sets.
    pub count: usize,
    /// The number of discovered label sets.
    pub of: usize,
    /// The reason for the first one.
    pub reason: Box<str>,
}

/// Targets with identical labels, which write different values to the same series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clash {
    /// The number of targets that repeat the labels of an earlier target.
    pub targets: usize,
    /// The labels of the first two.
    pub labels: Labels,
    /// The URLs of those two targets.
    pub urls: [Box<str>; 2],
}

impl fmt::Display for DroppedTargets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} targets dropped: {}", self.count, self.of, self.reason)
    }
}

impl fmt::Display for Clash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { targets, labels, urls: [one, other] } = self;
        write!(f, "{one} and {other} have the same labels {labels} and write to the same series")?;
        if *targets > 1 {
            write!(f, ", as do {} more targets", targets - 1)?;
        }
        f.write_str("; give each target a distinguishing label, such as instance")
    }
}

impl fmt::Display for News {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down { targets: 1, url, error } => write!(f, "target {url} is down: {error}"),
            Self::Down { targets, url, error } => {
                write!(f, "{targets} targets are down, for example {url}: {error}")
            }
            Self::Back { targets: 1, url } => write!(f, "target {url} is up again"),
            Self::Back { targets, url } => write!(f, "{targets} targets are up again, for example {url}"),
            Self::Bad { targets: 1, url, reason } => write!(f, "target {url}: {reason}"),
            Self::Bad { targets, url, reason } => {
                write!(f, "dropped samples of {targets} targets, for example {url}: {reason}")
            }
            Self::Dropped(dropped) => dropped.fmt(f),
            Self::Clash(clash) => clash.fmt(f),
        }
    }
}

/// Tracks what has been logged about the targets of one job.
#[derive(Debug, Default)]
pub struct Journal {
    /// The current and recent problems, by target ID.
    notes: HashMap<(u64, Trouble), Note>,
    down: Rate,
    back: Rate,
    bad: Rate,
    dropped: Told,
    clash: Told,
    looks: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Trouble {
    /// The last scrape failed.
    Down,
    /// Samples of the last scrape were dropped.
    Samples,
    /// The target has a label that is invalid for its series.
    Label,
}

#[derive(Debug, Default)]
struct Note {
    /// Whether the problem was logged and its end was not.
    open: bool,
    /// How often the problem was logged.
    times: u32,
    /// When the problem was last resolved.
    good_since: Option<Instant>,
    /// The last check that included the target.
    seen: u64,
}

/// The pending events of one kind: the affected targets, and the first few as examples.
#[derive(Default)]
struct Pending {
    ids: Vec<(u64, Trouble)>,
    examples: Vec<(Box<str>, Box<str>)>,
}

impl Pending {
    fn add(&mut self, target: &Target, trouble: Trouble, reason: &str) {
        self.ids.push((target.id, trouble));
        if self.examples.len() < SINGLE_LINES {
            self.examples.push((target.url.clone(), without_url(reason, &target.url).into()));
        }
    }
}

/// The number of lines logged in the current minute.
#[derive(Debug, Default)]
struct Rate {
    began: Option<Instant>,
    told: usize,
}

impl Rate {
    /// Returns how many lines may be logged for `targets` targets: one each, one summary, or none yet.
    fn lines(&mut self, targets: usize, now: Instant) -> usize {
        if targets == 0 {
            return 0;
        }
        if self.began.is_none_or(|began| now - began >= MINUTE) {
            *self = Self { began: Some(now), told: 0 };
        }
        if self.told + targets <= SINGLE_LINES {
            self.told += targets;
            return targets;
        }
        let first = self.told == 0;
        self.told = SINGLE_LINES;
        usize::from(first)
    }
}

/// A job-wide condition that is logged when it changes.
#[derive(Debug, Default)]
struct Told {
    last: Option<(Box<str>, Instant)>,
}

impl Told {
    fn is_news(&mut self, what: Option<&str>, now: Instant) -> bool {
        let Some(what) = what else {
            self.last.take_if(|(_, at)| now - *at >= PROOF);
            return false;
        };
        let known = self.last.as_ref().is_some_and(|(last, at)| **last == *what || now - *at < MINUTE);
        if !known {
            self.last = Some((what.into(), now));
        }
        !known
    }
}

impl Journal {
    /// Returns the events since the last check.
    pub(crate) fn look(&mut self, targets: &[Arc<Target>], now: Instant) -> Vec<News> {
        self.looks += 1;
        let (mut down, mut back, mut bad) = (Pending::default(), Pending::default(), Pending::default());
        for target in targets {
            let status = target.status.lock();
            for (trouble, reason) in troubles(&status, target) {
                let reason = reason.filter(|_| status.owned);
                if reason.is_none() && !self.notes.contains_key(&(target.id, trouble)) {
                    continue;
                }
                match (self.note((target.id, trouble), reason.is_some(), now), trouble) {
                    (false, _) => {}
                    (true, Trouble::Down) if reason.is_none() => back.add(target, trouble, ""),
                    (true, Trouble::Down) => down.add(target, trouble, reason.unwrap_or_default()),
                    (true, _) => bad.add(target, trouble, reason.unwrap_or_default()),
                }
            }
        }
        self.notes.retain(|_, note| note.seen == self.looks);
        let mut news = Vec::new();
        if self.may_tell(
            &down,
            &mut news,
            now,
            |journal| &mut journal.down,
            |targets, url, error| News::Down { targets, url, error },
        ) {
            self.told(&down, true);
        }
        if self.may_tell(
            &bad,
            &mut news,
            now,
            |journal| &mut journal.bad,
            |targets, url, reason| News::Bad { targets, url, reason },
        ) {
            self.told(&bad, true);
        }
        if self.may_tell(
            &back,
            &mut news,
            now,
            |journal| &mut journal.back,
            |targets, url, _| News::Back { targets, url },
        ) {
            self.told(&back, false);
        }
        news
    }

    /// Records whether a target has a problem. Returns whether to log that it has the problem or is no longer
    /// down.
    fn note(&mut self, id: (u64, Trouble), is_there: bool, now: Instant) -> bool {
        let note = self.notes.entry(id).or_default();
        note.seen = self.looks;
        if is_there {
            note.good_since = None;
            return !note.open;
        }
        let good_for = now - *note.good_since.get_or_insert(now);
        if note.open && id.1 == Trouble::Down {
            return note.times <= 1 || good_for >= PROOF;
        }
        if good_for >= PROOF {
            self.notes.remove(&id);
        }
        false
    }

    /// Adds as many lines as the rate limit allows. Returns whether they cover all pending targets.
    fn may_tell(
        &mut self,
        pending: &Pending,
        news: &mut Vec<News>,
        now: Instant,
        rate: impl Fn(&mut Self) -> &mut Rate,
        line: impl Fn(usize, Box<str>, Box<str>) -> News,
    ) -> bool {
        let lines = rate(self).lines(pending.ids.len(), now);
        let each = if lines == pending.ids.len() { 1 } else { pending.ids.len() };
        news.extend(
            pending.examples.iter().take(lines).map(|(url, reason)| line(each, url.clone(), reason.clone())),
        );
        lines > 0
    }

    fn told(&mut self, pending: &Pending, is_there: bool) {
        for id in &pending.ids {
            if let Some(note) = self.notes.get_mut(id) {
                note.open = is_there;
                note.times += u32::from(is_there);
            }
        }
    }

    /// Returns the new events that concern the whole target set.
    pub(crate) fn look_at_set(
        &mut self,
        dropped: Option<&DroppedTargets>,
        clash: Option<&Clash>,
        now: Instant,
    ) -> Vec<News> {
        let tell_dropped = self.dropped.is_news(dropped.map(|dropped| &*dropped.reason), now);
        let tell_clash = self.clash.is_news(clash.map(|clash| clash.labels.to_string()).as_deref(), now);
        let dropped = dropped.filter(|_| tell_dropped).cloned().map(News::Dropped);
        dropped.into_iter().chain(clash.filter(|_| tell_clash).cloned().map(News::Clash)).collect()
    }
}

/// Returns each kind of problem with its reason, if the target has it. While a target is down, nothing new is
/// known about its samples.
fn troubles<'a>(status: &'a Status, target: &'a Target) -> [(Trouble, Option<&'a str>); 3] {
    let down = (status.health == Health::Down).then_some(&*status.last_error);
    let samples = Some(&*status.warning).filter(|warning| !warning.is_empty());
    [(Trouble::Down, down), (Trouble::Samples, samples), (Trouble::Label, target.left_out.as_deref())]
}

/// Strips a leading URL from an error, for messages that already contain the URL.
fn without_url<'a>(error: &'a str, url: &str) -> &'a str {
    error.strip_prefix(url).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    struct Bench {
        targets: Vec<Arc<Target>>,
        journal: Journal,
        began: Instant,
    }

    impl Bench {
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
                journal: Journal::default(),
                began: Instant::now(),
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
        fn at(&mut self, second: u64) -> Vec<String> {
            let now = self.began + Duration::from_secs(second);
            self.journal.look(&self.targets, now).iter().map(ToString::to_string).collect()
        }
    }

    #[test]
    fn down_and_recovery_are_logged_once() {
        let mut bench = Bench::new(2);
        assert!(bench.at(0).is_empty());
        bench.set(0..1, Health::Down, "");
        assert_eq!(bench.at(1), ["target http://h0/metrics is down: refused"]);
        assert!(bench.at(2).is_empty() && bench.at(5000).is_empty());
        bench.set(0..1, Health::Up, "");
        assert_eq!(bench.at(5001), ["target http://h0/metrics is up again"]);
        assert!(bench.at(5002).is_empty());
    }

    #[test]
    fn mass_failures_log_one_line_per_minute() {
        let mut bench = Bench::new(5000);
        let mut lines = Vec::new();
        for second in 0..120 {
            bench.set(0..(100 * (second + 1)).min(5000), Health::Down, "");
            lines.extend(bench.at(second as u64));
        }
        let of = |targets| format!("{targets} targets are down, for example http://h0/metrics: refused");
        assert_eq!(lines, [of(100), of(4900).replace("h0", "h100")]);
        bench.set(0..5000, Health::Up, "");
        assert_eq!(bench.at(200), ["5000 targets are up again, for example http://h0/metrics"]);
    }

    #[test]
    fn flapping_target_recovery_is_logged_when_stable() {
        let mut bench = Bench::new(1);
        let mut lines = Vec::new();
        for minute in 0..100 {
            bench.set(0..1, if minute % 2 == 0 { Health::Down } else { Health::Up }, "");
            lines.extend(bench.at(60 * minute));
        }
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(bench.at(6000).is_empty());
        assert_eq!(bench.at(7000), ["target http://h0/metrics is up again"]);
    }

    #[test]
    fn dropped_samples_are_logged_once_for_owned_targets() {
        let mut bench = Bench::new(2);
        bench.set(0..2, Health::Up, "dropped 1 sample: x");
        bench.targets[1].status.lock().owned = false;
        assert_eq!(bench.at(0), ["target http://h0/metrics: dropped 1 sample: x"]);
        bench.set(0..1, Health::Up, "");
        assert!(bench.at(1).is_empty());
        bench.set(0..1, Health::Up, "dropped 1 sample: x");
        assert!(bench.at(2).is_empty(), "an intermittent problem is not logged again");
    }

    #[test]
    fn recovery_is_logged_despite_dropped_samples() {
        let mut bench = Bench::new(1);
        let dropped = "dropped 1 sample: x";
        bench.set(0..1, Health::Up, dropped);
        assert_eq!(bench.at(0), ["target http://h0/metrics: dropped 1 sample: x"]);
        bench.set(0..1, Health::Down, "");
        bench.targets[0].status.lock().last_error = "http://h0/metrics: refused".into();
        assert_eq!(bench.at(1), ["target http://h0/metrics is down: refused"]);
        bench.set(0..1, Health::Up, dropped);
        assert_eq!(bench.at(2), ["target http://h0/metrics is up again"]);
    }

    #[test]
    fn job_wide_conditions_are_logged_on_change() {
        let mut journal = Journal::default();
        let began = Instant::now();
        let dropped = |count, reason: &str| DroppedTargets { count, of: 9, reason: reason.into() };
        let mut told = |dropped: DroppedTargets, second| {
            let news = journal.look_at_set(Some(&dropped), None, began + Duration::from_secs(second));
            news.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(told(dropped(1, "no address"), 0), ["1 of 9 targets dropped: no address"]);
        assert!(told(dropped(2, "no address"), 100).is_empty());
        assert_eq!(told(dropped(2, "no port"), 101), ["2 of 9 targets dropped: no port"]);
        assert!(told(dropped(2, "no address"), 102).is_empty(), "not more than once a minute");
    }
}
