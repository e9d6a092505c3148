//! The aggregation branch of a run. All series are aggregated, and the aggregates of some targets are
//! verified.

use std::fmt;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use futures_util::future::BoxFuture;
use loadtest::clock::{millis, now_ms};
use loadtest::engine::{Check, CheckResult};
use loadtest::loss_model::TAKEOVER_MS;
use loadtest::report::Report;
use loadtest::scenario::{Action, DEFAULT_LOAD, Scenario, TargetChange};
use loadtest::targets::{PROBE_SEQ, Targets};
use parking_lot::Mutex;
use serde::Serialize;

use super::status;
use crate::aggregation::{AggregateCheck, RECEIVER};
use crate::history::{History, Kill, Settings, TimeRange, aggregation_periods};

/// The scrape intervals that the verifier supports.
const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(500)..=Duration::from_secs(30);
/// The maximum number of verified targets.
const MAX_TARGETS: usize = 32;
/// The number of slots, summed over all groups, that the verifier can store. Each takes ten samples of its
/// one million, and the rest is a margin.
const MAX_SLOTS: i64 = 80_000;
/// The timeout for the last window, in addition to the component's delay.
const LAST_WINDOW_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of mismatches listed in the report.
const MAX_LISTED_MISMATCHES: usize = 10;

/// The receiver and verifier of the aggregates.
#[derive(Debug)]
pub(super) struct AggregateFlow {
    check: AggregateCheck,
    targets: Range<usize>,
    kills: Mutex<Vec<Kill>>,
    report: Mutex<AggregateReport>,
}

impl AggregateFlow {
    /// Starts the receiver. Returns `None` if the scenario has no target that can be verified.
    pub(super) async fn start(scenario: &Scenario) -> io::Result<Option<Self>> {
        let targets = verified_targets(scenario);
        if targets.is_empty() {
            return Ok(None);
        }
        let check = AggregateCheck::start(scenario.interval()).await?;
        Ok(Some(Self { check, targets, kills: Mutex::default(), report: Mutex::default() }))
    }

    /// Waits for the last window of a period, and verifies all of its windows.
    async fn verify(&self, period: Range<i64>) -> AggregateReport {
        let delay = Duration::from_millis(self.check.setup().delay_ms().unsigned_abs());
        let complete = self.check.wait_for_windows(period.end, delay + LAST_WINDOW_TIMEOUT).await;

        let started_ms = period.start;
        let history = History {
            interval_ms: self.check.setup().scrape_interval_ms,
            start_ms: started_ms,
            end_ms: period.end,
            kills: self.kills.lock().clone(),
            // CPU waits are not recorded here, so the takeover gets a fixed margin.
            settings: Settings { detection_ms: TAKEOVER_MS, ..Settings::default() },
            ..History::default()
        };
        let verdict = self.check.verify(&aggregation_periods(&history, self.check.setup()));

        let listed = verdict.mismatches.iter().take(MAX_LISTED_MISMATCHES).map(|mismatch| {
            format!("at {} s: {}", (mismatch.window_end_ms - started_ms) / 1000, mismatch.message)
        });
        AggregateReport {
            passed: complete && verdict.windows.exact > 0 && verdict.mismatches.is_empty(),
            complete,
            targets: self.targets.len(),
            exact: verdict.windows.exact,
            bounded: verdict.windows.bounded,
            mismatches: verdict.mismatches.len(),
            first_mismatches: listed.collect(),
        }
    }
}

impl Check for AggregateFlow {
    fn name(&self) -> &'static str {
        "aggregates"
    }

    fn scrape_receivers(&self) -> &'static [&'static str] {
        &["prometheus.aggregate.all.receiver", "prometheus.relabel.verified.receiver"]
    }

    /// Renders the components. The results of `all` are not verified; its additional grouping label keeps
    /// their names distinct from the verified ones.
    fn configuration(&self) -> String {
        let instances = self.targets.clone().map(Targets::instance).collect::<Vec<_>>().join("|");
        let (window_ms, delay_ms) = (self.check.setup().window_ms(), self.check.setup().delay_ms());
        let verified = self.check.components();
        format!(
            r#"
prometheus.aggregate "all" {{
	forward_to = [prometheus.remote_write.aggregates.receiver]
	delay      = "{delay_ms}ms"

	rule {{
		match    = `{{__name__=~".+"}}`
		by       = ["cluster", "job"]
		interval = "{window_ms}ms"
		outputs  = ["total"]
	}}

	clustering {{
		enabled = true
	}}
}}

prometheus.relabel "verified" {{
	forward_to = [{RECEIVER}]

	rule {{
		source_labels = ["__name__", "instance"]
		regex         = "{PROBE_SEQ};({instances})"
		action        = "keep"
	}}
}}

{verified}"#
        )
    }

    fn before_kill(&self) {
        let now = now_ms();
        self.kills.lock().push(Kill { span: TimeRange::new(now, now), ..Kill::default() });
    }

    fn drain(&self, period: Range<i64>) -> BoxFuture<'_, ()> {
        Box::pin(async { *self.report.lock() = self.verify(period).await })
    }

    fn result(&self, _: &Report) -> CheckResult {
        let report = self.report.lock();
        CheckResult::new(report.passed, &*report)
    }
}

/// The results of verifying `prometheus.aggregate`. Windows are counted once per group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct AggregateReport {
    /// Whether all windows arrived and matched, and at least one was compared exactly.
    passed: bool,
    /// Whether the last window of every group arrived.
    complete: bool,
    /// The number of targets whose aggregates were verified.
    targets: usize,
    /// The windows that were compared exactly.
    exact: usize,
    /// The windows that only had an upper bound, because of a kill or a missing raw sample.
    bounded: usize,
    /// The windows that violated their guarantee.
    mismatches: usize,
    /// Descriptions of the first ten mismatches.
    first_mismatches: Vec<String>,
}

impl fmt::Display for AggregateReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { targets, exact, bounded, mismatches, .. } = self;
        write!(f, "aggregates of {targets} targets: {exact} exact and {bounded} bounded windows, ")?;
        write!(f, "{mismatches} mismatches: {}", status(self.passed))?;
        if !self.complete {
            f.write_str("\n  the last window did not arrive")?;
        }
        self.first_mismatches.iter().try_for_each(|mismatch| write!(f, "\n  {mismatch}"))
    }
}

/// Selects targets that are listed during the whole run, as many as the verifier can store.
fn verified_targets(scenario: &Scenario) -> Range<usize> {
    if !INTERVALS.contains(&scenario.interval()) {
        return 0..0;
    }
    let (mut start, mut end) = (0, scenario.load.targets.unwrap_or(DEFAULT_LOAD.targets));
    for step in &scenario.steps {
        match step.action {
            Action::Targets(TargetChange::Replace(count)) => start += count,
            Action::Targets(TargetChange::Remove(count)) => end = end.saturating_sub(count),
            _ => {}
        }
    }
    let slots = (millis(scenario.length()) / millis(scenario.interval())).max(1);
    // The group of all targets takes as much space as a target.
    let capacity = usize::try_from(MAX_SLOTS / slots - 1).unwrap_or(0);
    start..end.min(start + capacity.min(MAX_TARGETS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use loadtest::load::Load;

    #[test]
    fn verified_targets_are_never_replaced_and_fit_the_verifier() {
        let select = |hours: u64, targets| {
            let load = Load { targets: Some(targets), ..Load::default() };
            verified_targets(&crate::endurance::scenario(Duration::from_secs(hours * 3600), &load, 1))
        };
        assert_eq!(select(2, 2_000), 1_200..1_232);
        assert_eq!(select(12, 2_000), 1_200..1_226);
        assert!(select(2, 10).is_empty());
    }
}
