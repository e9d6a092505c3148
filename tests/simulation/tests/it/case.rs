//! Runs a schedule on a simulated cluster, and verifies every sample.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use rig::chaos::{Driver, Event, Schedule, SeedReport, Step};
use rig::history::{Allowance, History};

use crate::testbed::{Options, SimulatedCluster};
use crate::virtual_time;

/// The most common scrape interval, and the default one.
pub const INTERVALS: [Duration; 2] = [Duration::from_secs(15), Duration::from_secs(60)];

pub struct Case {
    pub schedule: Schedule,
    pub options: Options,
}

impl Case {
    /// Creates a case from events and their times in seconds.
    pub fn new(nodes: usize, interval: Duration, events: &[(u64, Event)]) -> Self {
        let steps = events.iter().map(|&(seconds, event)| Step { at_ms: seconds * 1_000, event });

        Self { schedule: Schedule::of_steps(nodes, interval, steps.collect()), options: Options::default() }
    }

    pub fn with(self, options: Options) -> Self {
        Self { options, ..self }
    }

    pub fn run(self) -> Outcome {
        self.run_with(async |_| {})
    }

    /// Runs `observer` concurrently, from before the first node starts.
    pub fn run_with(self, observer: impl AsyncFnOnce(&SimulatedCluster)) -> Outcome {
        let Self { schedule, options } = self;

        // Aggregation windows are aligned to the clock, so each seed starts at another point of a window.
        let time_of_day = Duration::from_secs(schedule.seed % 61);

        virtual_time::run(time_of_day, async |log| {
            let cluster = SimulatedCluster::new(&schedule, options);
            let driver = Driver::new(cluster, schedule, options.settings());
            let (report, ()) = tokio::join!(driver.run(), observer(driver.testbed()));

            let cluster = driver.testbed();
            let outcome = Outcome {
                report,
                options,
                history: driver.history(),
                transferred_samples: cluster.counter("collector_remote_write_backlog_taken_samples_total"),
                expired_holds: cluster.counter("collector_remote_write_holds_expired_total"),
                timeline: driver.trace() + &log.text(),
            };

            if std::env::var_os("SIMULATION_LOG").is_some() {
                println!("{}", outcome.describe());
            }
            outcome
        })
    }
}

#[must_use]
pub struct Outcome {
    pub report: SeedReport,
    pub history: History,
    /// The backlog that the nodes which run at the end have accepted from others.
    pub transferred_samples: f64,
    /// How often those nodes gave up waiting for older samples.
    pub expired_holds: f64,
    options: Options,
    /// The driver's trace and the nodes' log.
    timeline: String,
}

impl Outcome {
    /// Asserts that every slot was scraped once, and stored once, in order and on time.
    #[track_caller]
    pub fn assert_lossless(&self) {
        self.assert_loses_only(&[]);
    }

    /// Asserts that there is no violation, and that each deviation has one of these causes.
    #[track_caller]
    pub fn assert_loses_only(&self, causes: &[Allowance]) {
        let is_expected = self.report.verdict.allowed.keys().all(|cause| causes.contains(cause));

        assert!(self.report.passed && is_expected, "{}\nExpected losses: {causes:?}", self.describe());
    }

    /// Returns the nodes that scraped within a period of the schedule.
    pub fn scrapers(&self, seconds: Range<i64>) -> BTreeSet<&str> {
        let scrapes = self.history.scrapes.iter().flatten();
        let within =
            scrapes.filter(|scrape| seconds.contains(&((scrape.at_ms - self.history.start_ms) / 1_000)));

        within.map(|scrape| scrape.client.as_str()).collect()
    }

    /// Returns the history, followed by the seed, the schedule and the violations.
    pub fn describe(&self) -> String {
        let mut lines: Vec<&str> = self.timeline.lines().collect();
        lines.sort_by_key(|line| line.split(' ').next());

        format!("{}\n{:?}\n{}", lines.join("\n"), self.options, self.report)
    }
}

/// Returns an outage in which the receiver responds with 503.
pub fn outage(seconds: u64) -> Event {
    Event::Outage { refuse_connections: false, for_ms: seconds * 1_000 }
}
