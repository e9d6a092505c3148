//! Decides which sources pause, and records which components the budget restricts. Both apply to the
//! component that the calling thread is working for.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant, SystemTime};

use attribution::CostOwner;

use crate::{Budget, ChargeKind, Pressure};

/// What the user can do about a [`Restriction`].
pub const REMEDY: &str = "reduce the load, or raise the container's memory limit or --memory.limit";

/// Under backpressure, each source may still allocate the limit divided by this in a round.
const FLOOR_DIVISOR: usize = 128;
/// The usage at which even that stops, in percent of the limit.
const MAX_FLOOR_PERCENT: u8 = 95;
/// How long a restriction is reported after it last applied.
const REPORT_DURATION: Duration = Duration::from_secs(10);

/// What the budget does to a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restriction {
    /// The source waits, or makes its senders retry.
    Paused,
    /// A buffer or new state did not fit.
    Rejecting,
    /// Some targets are not scraped.
    Yielding,
}

impl fmt::Display for Restriction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Paused => "input is paused",
            Self::Rejecting => "new work is rejected",
            Self::Yielding => "targets are not scraped",
        })
    }
}

#[derive(Debug)]
struct Report {
    restriction: Restriction,
    since: SystemTime,
    last_applied: Instant,
}

/// Each map has at most one entry per component.
#[derive(Debug)]
pub(crate) struct Restrictions {
    /// How much each source had allocated when it first wanted input in this round.
    allocated_before: BTreeMap<CostOwner, u64>,
    reports: BTreeMap<CostOwner, Report>,
}

impl Restrictions {
    pub(crate) const fn new() -> Self {
        Self { allocated_before: BTreeMap::new(), reports: BTreeMap::new() }
    }

    pub(crate) fn start_round(&mut self) {
        self.allocated_before.clear();
        self.reports.retain(|_, report| report.last_applied.elapsed() < REPORT_DURATION);
    }
}

impl Budget {
    /// Returns whether a source may accept more data. Backpressure pauses only sources that allocate quickly,
    /// because a pause of the others would free next to nothing.
    pub fn admits_input(&self) -> bool {
        if self.pressure() < Pressure::Backpressure {
            return true;
        }

        let source = CostOwner::current();
        let allocated = source.usage().allocated_bytes;
        let before = *self.restrictions.lock().allocated_before.entry(source).or_insert(allocated);

        let is_within_floor = allocated.saturating_sub(before) < self.share(FLOOR_DIVISOR) as u64;
        let is_admitted = is_within_floor && self.used() < self.percent(MAX_FLOOR_PERCENT);
        if !is_admitted {
            self.restrict(Restriction::Paused);
        }
        is_admitted
    }

    /// Records that a lack of memory affects the current component.
    pub fn restrict(&self, restriction: Restriction) {
        let component = CostOwner::current();
        let reports = &mut self.restrictions.lock().reports;

        let since = reports.get(&component).map_or_else(SystemTime::now, |report| report.since);
        reports.insert(component, Report { restriction, since, last_applied: Instant::now() });
    }

    /// Returns what has lately been done to a component, and since when.
    pub fn restriction_of(&self, component: &str) -> Option<(Restriction, SystemTime)> {
        let component = CostOwner::find(component)?;
        self.restrictions.lock().reports.get(&component).map(|report| (report.restriction, report.since))
    }

    /// Returns whether targets yield, or sources are subject to backpressure.
    pub fn is_short(&self) -> bool {
        self.pressure() >= Pressure::Backpressure || self.claim_totals().yielding > 0
    }

    /// Describes the usage and its largest holder. If targets do not fit, it also names a sufficient limit.
    pub fn describe_usage(&self) -> String {
        let socket_buffers =
            self.charged(ChargeKind::SocketBuffers).saturating_sub(self.excess_socket_buffers());
        let kernel = ((self.charged(ChargeKind::Kernel) + socket_buffers) as u64, "sockets and queue files");
        let component =
            CostOwner::largest().and_then(|account| Some((account.usage().live_bytes, account.name()?)));
        let (held, holder) = component.unwrap_or(kernel).max(kernel);

        let usage = format!(
            "{} of {} MiB are in use, {} of them by {holder}",
            self.used() >> 20,
            self.limit() >> 20,
            held >> 20
        );

        // The demand of other sources is unknown.
        let lacks_targets = self.claim_totals().yielding > 0 || self.omitted_target_bytes() > 0;
        if lacks_targets { format!("{usage}; {}", self.describe_sufficient_limit(0)) } else { usage }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backpressure_pauses_and_reports_only_the_source_that_exceeds_its_floor() {
        static BUDGET: Budget = Budget::new(100 << 20);
        let [busy, quiet] = ["source.busy", "source.quiet"].map(CostOwner::named);
        let admitted = || [busy, quiet].map(|source| source.scope(|| BUDGET.admits_input()));

        BUDGET.observe(85 << 20);
        assert_eq!(admitted(), [true, true]);

        busy.record_allocation(30 << 20);
        quiet.record_allocation(100 << 10);
        assert_eq!(admitted(), [false, true]);
        assert!(matches!(BUDGET.restriction_of("source.busy"), Some((Restriction::Paused, _))));
        assert_eq!(BUDGET.restriction_of("source.quiet"), None);
        assert_eq!(BUDGET.describe_usage(), "85 of 100 MiB are in use, 30 of them by source.busy");

        BUDGET.rebalance();
        assert_eq!(admitted(), [true, true]);
        BUDGET.observe(96 << 20);
        assert_eq!(admitted(), [false, false]);
    }
}
