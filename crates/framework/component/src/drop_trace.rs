//! Determines whether the data that a component forwards is accepted downstream, or dropped on every branch.
//!
//! Item counts cannot show this for a filter that has several senders. Forwarding is a synchronous call
//! without a result, so thread-local state carries the outcome back to each sender. The trace ends at the
//! first component that may keep the data, because its later output mixes the data of all its senders.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

/// What happened to a batch. For several branches or calls, the greatest outcome counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    /// No item is left.
    Dropped,
    /// An item has reached a destination or a buffer.
    Accepted,
}

/// A component at which all items of a batch were dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropSite {
    /// The component's ID.
    pub component: Arc<str>,
    /// The rule, stage or condition that dropped the last items, if the component reports it.
    pub rule: Option<String>,
}

/// The details of the current batch.
#[derive(Default)]
struct Details {
    sites: Vec<DropSite>,
    /// The rule that the innermost running component has reported.
    rule: Option<String>,
}

thread_local! {
    /// The outcome of the last call of a receiver.
    static RECEIVED: Cell<Outcome> = const { Cell::new(Outcome::Accepted) };
    /// The outcome of what the innermost running component has forwarded, or `None` if that is nothing.
    static FORWARDED: Cell<Option<Outcome>> = const { Cell::new(None) };
    /// `Some` while a sender collects the drop sites of the current batch.
    static DETAILS: RefCell<Option<Details>> = const { RefCell::new(None) };
}

/// Whether a sender needs to know which rule drops the batch that this thread is processing.
#[must_use]
pub fn is_rule_requested() -> bool {
    DETAILS.with_borrow(Option::is_some)
}

/// Reports the rule that has dropped the whole batch that this thread is processing.
pub fn report_rule(rule: &str) {
    DETAILS.with_borrow_mut(|details| {
        if let Some(details) = details {
            details.rule = Some(rule.to_owned());
        }
    });
}

/// Records that the current batch ends at `component`.
pub(crate) fn record_site(component: &Arc<str>) {
    DETAILS.with_borrow_mut(|details| {
        if let Some(Details { sites, rule }) = details {
            sites.push(DropSite { component: component.clone(), rule: rule.take() });
        }
    });
}

/// Calls a receiver. It has accepted the batch unless it reports otherwise through [`process`].
pub(crate) fn deliver(call: impl FnOnce()) -> Outcome {
    RECEIVED.set(Outcome::Accepted);
    call();
    RECEIVED.replace(Outcome::Accepted)
}

/// Runs the processing of a batch by `component`, and reports the outcome to its sender.
///
/// `may_keep` is called only if nothing was accepted downstream. It gets whether anything was forwarded, and
/// returns whether the component may still hold some of the batch.
pub(crate) fn process(component: &Arc<str>, work: impl FnOnce(), may_keep: impl FnOnce(bool) -> bool) {
    let outer = FORWARDED.take();
    work();
    let forwarded = FORWARDED.replace(outer);

    if forwarded == Some(Outcome::Accepted) || may_keep(forwarded.is_some()) {
        return RECEIVED.set(Outcome::Accepted);
    }

    if forwarded.is_none() {
        record_site(component);
    }
    RECEIVED.set(Outcome::Dropped);
}

/// The outcomes of one kind of a component's output since the previous report.
#[derive(Debug, Default)]
pub struct OutputReport {
    /// Whether any item was accepted downstream.
    pub has_accepted: bool,
    /// The number of items in the batches that were dropped on every branch.
    pub dropped: u64,
    /// Where one of those batches ended. Empty if none of them was sampled.
    pub sites: Vec<DropSite>,
}

/// Accumulates an [`OutputReport`].
#[derive(Default)]
pub(crate) struct OutputTracker {
    has_accepted: AtomicBool,
    dropped: AtomicU64,
    /// Cleared to sample the next batch. Finding a rule is costly, so a working pipeline samples only its
    /// first batch.
    is_sampled: AtomicBool,
    sites: Mutex<Vec<DropSite>>,
}

impl OutputTracker {
    /// Runs `forward`, which passes a batch of `items` to all receivers, and records its outcome.
    pub fn track(&self, items: u64, forward: impl FnOnce() -> Outcome) {
        let outer = FORWARDED.get();

        // An empty batch, such as one that only carries a receipt, is no evidence for either outcome.
        if items == 0 {
            forward();
            return FORWARDED.set(outer);
        }

        let is_sampled =
            self.is_sampled.load(Ordering::Relaxed) || self.is_sampled.swap(true, Ordering::Relaxed);
        let outcome = if is_sampled { forward() } else { self.sample(forward) };

        match outcome {
            Outcome::Accepted => self.has_accepted.store(true, Ordering::Relaxed),
            Outcome::Dropped => {
                self.dropped.fetch_add(items, Ordering::Relaxed);
            }
        }
        FORWARDED.set(outer.max(Some(outcome)));
    }

    /// Runs `forward`, and keeps the drop sites if the batch is dropped.
    fn sample(&self, forward: impl FnOnce() -> Outcome) -> Outcome {
        // A sender further upstream may be collecting sites too.
        let is_outermost = !is_rule_requested();
        let first_site = DETAILS.with_borrow_mut(|details| details.get_or_insert_default().sites.len());

        let outcome = forward();

        DETAILS.with_borrow_mut(|details| {
            let sites = details.as_ref().and_then(|details| details.sites.get(first_site..));
            if let (Outcome::Dropped, Some(sites)) = (outcome, sites) {
                *self.sites.lock() = sites.to_vec();
            }
            if is_outermost {
                *details = None;
            }
        });
        outcome
    }

    /// Returns the report, and starts the next one.
    pub fn take_report(&self) -> OutputReport {
        let report = OutputReport {
            has_accepted: self.has_accepted.swap(false, Ordering::Relaxed),
            dropped: self.dropped.swap(0, Ordering::Relaxed),
            sites: std::mem::take(&mut *self.sites.lock()),
        };

        if report.dropped > 0 && !report.has_accepted {
            self.is_sampled.store(false, Ordering::Relaxed);
        }
        report
    }
}
