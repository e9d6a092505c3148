//! Bounds the state that a component accumulates from its input, such as series or buffered records.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use memory::{Budget, Charge, ChargeKind, Restriction};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use self_metrics::{AccountEntry, ItemTotals, LossCause};

use crate::{BuildError, Metrics, SeriesUsage, Setup};

/// The minimum time between two warnings of one limit.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Limits one kind of state of a component to a share of the memory budget.
///
/// All limits of a budget together admit half of it. State of up to [`Budget::small_reservation`] may raise
/// the total to 5/8, so that large state cannot starve it.
///
/// The usage is stored in the gauge `collector_state_bytes`, so all limits of a component with the same state
/// name share one total, also across reloads. Concurrent callers can each exceed the limit by one entry.
pub struct StateLimit {
    budget: &'static Budget,
    max_bytes: usize,
    used: IntGauge,
    rejected_at_limit: IntCounter,
    rejected_under_pressure: IntCounter,
    evicted: IntCounterVec,
    /// What is left of the memory that the last eviction freed. New state may reuse it under memory pressure,
    /// because the measured usage does not fall when scattered entries are freed.
    reusable_bytes: AtomicUsize,
    component_id: Box<str>,
    state: &'static str,
    last_warning: Mutex<Option<Instant>>,
    account: ItemTotals,
    /// The items of which each rejection loses one.
    lost_items: Option<&'static str>,
}

/// The estimated memory of one entry. Dropping the charge returns the memory to its [`StateLimit`].
#[derive(Debug)]
pub struct StateCharge {
    charge: Charge,
    used: IntGauge,
}

impl StateLimit {
    /// Limits `state` to the memory limit of the process divided by `divisor`.
    ///
    /// # Errors
    /// Fails if the metrics cannot be registered.
    pub fn new(setup: &Setup, state: &'static str, divisor: usize) -> Result<Self, BuildError> {
        Self::with_budget(memory::budget(), setup.metrics(), setup.id(), state, divisor)
    }

    /// Like [`StateLimit::new`], for callers that have their own budget or no [`Setup`].
    ///
    /// # Errors
    /// Fails if the metrics cannot be registered.
    pub fn with_budget(
        budget: &'static Budget,
        metrics: &Metrics,
        component_id: &str,
        state: &'static str,
        divisor: usize,
    ) -> Result<Self, BuildError> {
        let help = "Estimated memory of the state that the component keeps.";
        let used = metrics.custom("collector_state_bytes", help, |opts| IntGaugeVec::new(opts, &["state"]));
        let help = "Number of times that the component rejected new state to stay within the memory limit.";
        let rejected = metrics.counters("collector_state_rejected_total", help, &["state", "reason"]);
        let rejected = rejected.map_err(BuildError::new)?;
        let help = "Number of idle entries that the component evicted to admit new ones.";
        let evicted = metrics.counters("collector_state_evicted_total", help, &["state"]);

        Ok(Self {
            budget,
            max_bytes: budget.share(divisor),
            used: used.map_err(BuildError::new)?.with_label_values(&[state]),
            rejected_at_limit: rejected.with_label_values(&[state, "limit"]),
            rejected_under_pressure: rejected.with_label_values(&[state, "memory_pressure"]),
            evicted: evicted.map_err(BuildError::new)?,
            reusable_bytes: AtomicUsize::new(0),
            component_id: component_id.into(),
            state,
            last_warning: Mutex::default(),
            account: metrics.account().clone(),
            lost_items: None,
        })
    }

    /// Counts each rejection as the loss of one of `items`, for a component that cannot do without the state.
    #[must_use]
    pub fn losing(self, items: &'static str) -> Self {
        Self { lost_items: Some(items), ..self }
    }

    /// Returns the limit in bytes.
    #[must_use]
    pub fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    /// Charges a new entry, or returns `None` if [`StateLimit::allows`] rejects it.
    #[must_use]
    pub fn admit(&self, bytes: usize) -> Option<StateCharge> {
        self.allows(bytes).then(|| self.charge(bytes))
    }

    /// Returns whether `bytes` more fit within the limit and the process accepts new state. Counts and logs a
    /// rejection.
    #[must_use]
    pub fn allows(&self, bytes: usize) -> bool {
        if !self.is_admitted_at_usage(bytes) {
            self.budget.restrict(Restriction::Rejecting);
            self.reject(&self.rejected_under_pressure, "the process is close to its memory limit");
            return false;
        }
        if !self.fits(bytes) {
            return false;
        }

        self.reusable_bytes.store(self.reusable_bytes.load(Relaxed).saturating_sub(bytes), Relaxed);
        true
    }

    /// Like [`StateLimit::allows`], but has no side effects.
    pub(crate) fn has_capacity(&self, bytes: usize) -> bool {
        self.is_admitted_at_usage(bytes) && self.used_with(bytes) <= self.max_bytes && self.fits_total(bytes)
    }

    /// Returns whether the measured memory usage permits `bytes` more.
    fn is_admitted_at_usage(&self, bytes: usize) -> bool {
        let is_small = self.is_small(self.used_with(bytes));
        let is_admitted =
            if is_small { self.budget.admits_state() } else { self.budget.admits_large_state() };

        is_admitted || (1..=self.reusable_bytes.load(Relaxed)).contains(&bytes)
    }

    /// Returns whether `bytes` more fit within the total of all components.
    fn fits_total(&self, bytes: usize) -> bool {
        let is_small = self.is_small(self.used_with(bytes));
        let max_total = if is_small { self.budget.share(8) * 5 } else { self.budget.share(2) };

        self.budget.charged(ChargeKind::State).saturating_add(bytes) <= max_total.max(self.max_bytes)
    }

    /// Like [`StateLimit::allows`], but ignores the measured memory usage.
    #[must_use]
    pub fn fits(&self, bytes: usize) -> bool {
        if self.used_with(bytes) > self.max_bytes {
            self.budget.restrict(Restriction::Rejecting);
            self.record_limit_reached();
            return false;
        }
        if !self.fits_total(bytes) {
            self.budget.restrict(Restriction::Rejecting);
            self.reject(&self.rejected_under_pressure, "the state of all components reached its limit");
            return false;
        }
        true
    }

    /// Returns the size of this state.
    pub(crate) fn used_bytes(&self) -> usize {
        usize::try_from(self.used.get()).unwrap_or(0)
    }

    /// Returns the size of this state after adding `bytes`.
    fn used_with(&self, bytes: usize) -> usize {
        self.used_bytes().saturating_add(bytes)
    }

    fn is_small(&self, used: usize) -> bool {
        used <= self.budget.small_reservation()
    }

    /// Charges an entry regardless of the limit.
    #[must_use]
    pub fn charge(&self, bytes: usize) -> StateCharge {
        let mut charge =
            StateCharge { charge: self.budget.charge(ChargeKind::State, 0), used: self.used.clone() };
        charge.resize(bytes);
        charge
    }

    /// Counts and logs a rejection that the caller decided, for example because of a limit on entries.
    pub fn record_limit_reached(&self) {
        self.reject(&self.rejected_at_limit, "the component reached its limit");
    }

    /// Counts evicted entries, and lets new state reuse their `bytes`.
    pub(crate) fn record_eviction(&self, entries: usize, bytes: usize) {
        self.evicted.with_label_values(&[self.state]).inc_by(entries as u64);
        self.reusable_bytes.store(bytes, Relaxed);
    }

    fn reject(&self, counter: &IntCounter, reason: &str) {
        counter.inc();
        if let Some(items) = self.lost_items {
            self.account.add(AccountEntry::lost(items, LossCause::Memory), 1);
        }
        let mut last_warning = self.last_warning.lock();
        if last_warning.is_none_or(|logged_at| logged_at.elapsed() >= WARNING_INTERVAL) {
            *last_warning = Some(Instant::now());
            tracing::warn!(
                component_id = &*self.component_id,
                state = self.state,
                used_bytes = self.used.get(),
                max_bytes = self.max_bytes,
                "rejecting new state because {reason}; reduce the cardinality or volume of the input, or \
                 raise the memory limit (--memory.limit)"
            );
        }
    }
}

impl StateCharge {
    /// Describes the entry as a candidate for [`IdleEviction`](crate::IdleEviction).
    #[must_use]
    pub fn usage(&self, last_used: Instant) -> SeriesUsage {
        SeriesUsage { last_used, bytes: self.charge.bytes() }
    }

    /// Changes the size of the entry, regardless of the limit.
    pub fn resize(&mut self, bytes: usize) {
        if bytes != self.charge.bytes() {
            self.used.add(bytes as i64 - self.charge.bytes() as i64);
            self.charge.resize(bytes);
        }
    }
}

impl Drop for StateCharge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_with_one_name_share_a_total_that_drops_release() {
        static BUDGET: Budget = Budget::new(400);
        let metrics = Metrics::detached();
        let new = || StateLimit::with_budget(&BUDGET, &metrics, "a.b", "series", 4).unwrap();
        let (first, second) = (new(), new());
        let mut charge = first.admit(60).unwrap();
        assert!(second.admit(41).is_none());
        charge.resize(59);
        assert!(second.allows(41));
        drop(charge);
        assert!(second.allows(100));
        assert_eq!((first.used.get(), first.rejected_at_limit.get()), (0, 1));
    }

    #[test]
    fn new_state_is_rejected_until_memory_pressure_ends() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let limit = StateLimit::with_budget(&BUDGET, &Metrics::detached(), "a.b", "series", 4).unwrap();
        BUDGET.observe(1 << 30);
        assert!(limit.admit(1).is_none() && limit.fits(1));
        BUDGET.observe(0);
        assert!(limit.admit(1).is_some());
        assert_eq!(limit.rejected_under_pressure.get(), 1);
    }

    fn quarter_of(budget: &'static Budget) -> StateLimit {
        StateLimit::with_budget(budget, &Metrics::detached(), "a.b", "series", 4).unwrap()
    }

    #[test]
    fn components_share_half_of_the_budget() {
        static BUDGET: Budget = Budget::new(25_600);
        let [first, second, third] = [(); 3].map(|()| quarter_of(&BUDGET));
        let mut charges = vec![first.admit(6400).unwrap(), second.admit(6400).unwrap()];
        assert!(!third.allows(101) && !third.fits(101));
        assert!(third.allows(100), "small state is still admitted");
        charges[0].resize(6000);
        assert!(third.allows(400) && !third.allows(401));
        charges.clear();
        assert_eq!(BUDGET.charged(ChargeKind::State), 0);
    }

    #[test]
    fn backpressure_ends_while_all_admitted_state_is_retained() {
        static BUDGET: Budget = Budget::new(100_000);
        let limits = [(); 4].map(|()| quarter_of(&BUDGET));
        // Other data takes 40% of the limit, and each entry is twice as large as its estimate.
        let usage = |entries: usize| 40_000 + entries * 1000;
        let mut charges = Vec::new();
        for limit in limits.iter().cycle().take(200) {
            BUDGET.observe(usage(charges.len()));
            charges.extend(limit.admit(500));
        }
        assert_eq!(charges.len(), 35);
        BUDGET.observe(95_000);
        assert!(!BUDGET.admits_input());
        BUDGET.observe(usage(charges.len()));
        assert!(BUDGET.admits_input());
    }
}
